// The frame of our additions to the page of stateright's Explorer: its layout, its world, and the search in that.

/** Time between two requests for the status, in milliseconds. By itself, the page asks only every five seconds. */
const STATUS_INTERVAL_MS = 500;

/** The parts of the course's viewer that this page uses, once they are loaded. */
const viewer = {};
/** The world that this page shows, as `page.rs` describes it. */
let world;

/** Calls `open` with the value that the user has chosen in a list. Other keys only move the choice, until Enter. */
function onChoice(list, open) {
  const shown = list.value;
  // A closed list reports a change for each arrow key and each letter, while the browser handles that key.
  let isBrowsing = false;
  const browse = () => {
    isBrowsing = true;
    setTimeout(() => (isBrowsing = false));
  };
  list.onkeypress = browse;
  list.onkeydown = (event) => {
    if (event.key !== "Enter") return browse();
    if (list.value === shown) return;
    event.preventDefault();
    open(list.value);
  };
  list.onchange = () => isBrowsing || open(list.value);
  // The back button must find the list as it was.
  list.onblur = () => (list.value = shown);
  addEventListener("pageshow", list.onblur);
}

/** Moves stateright's parts and ours to their places. The state and the next actions come first. */
function arrange() {
  const { html } = viewer;
  document.documentElement.lang = "en";
  document.title = `raftlab · ${document.title}`;
  document.body.classList.add("rv-colors");
  find("h1").prepend(html("b", {}, "raftlab"));
  find("header").append(find(".choices"), find(".key"));
  find(".key").append(find(".header-links-container"));
  find("header").after(find("#world"), find("#gone"), find("#trouble"), find(".ask"));

  const path = find(".path-list");
  const [, flatActions] = document.querySelectorAll(".path-list ~ *");
  flatActions.hidden = true;
  const pathSection = html("section", {}, path.previousElementSibling, path, find("#fields"), find(".whole-state"));
  find("main").prepend(find(".now"), find(".next"), find(".hscroll"), pathSection);
  find(".whole-state").append(find(".main-flex-right > :last-child"));
  window.app.isCompleteState(true);

  // This replaces stateright's two counts of states, of which the first is one of steps.
  const method = html("code", {}, "check run --reduce dead");
  const counts = html("p", {}, html("span", { id: "counts" }), ", as ", method, " counts them with these bounds.");
  find("nav.main-flex-left > ul").after(counts);

  // Keys can scroll the picture, and the path has the same numbers as the picture.
  find(".hscroll").tabIndex = 0;
  path.start = -1;

  // The first screen gets the height that the lines above it leave.
  const main = find("main");
  const observer = new ResizeObserver(() => main.style.setProperty("--top", `${main.offsetTop}px`));
  for (const line of document.querySelectorAll(".ask, #gone, #trouble")) observer.observe(line);
}

/** Describes this world, and offers the others. */
function showWorld() {
  const { html } = viewer;
  find("#world").append(`${world.about} `, html("b", {}, "Bounds:"), ` ${world.bounds}`);

  const option = ([value, label]) => html("option", { value }, label);
  const isListed = [...world.examples, ...world.stories].some(([name]) => name === world.name);
  const worlds = isListed ? world.examples : [[world.name, world.label], ...world.examples];
  const stories = html("optgroup", { label: "Annotated counterexamples" }, world.stories.map(option));
  find("#worlds").append(...worlds.map(option), stories);
  find("#worlds").value = world.name;
  onChoice(find("#worlds"), (name) => location.assign(`/${name}/`));

  // The user's own bounds stay if another rule is chosen.
  const rules = world.rules.toSorted((first, second) => first.rule.localeCompare(second.rule));
  const nameWithout = (entry) => entry.in_own_bounds ?? entry.built_in;
  const ruleOption = (entry) => html("option", { value: nameWithout(entry), title: entry.statement }, entry.rule);
  find("#rules").append(html("option", { value: world.own_name ?? "play" }, "none"), ...rules.map(ruleOption));
  const disabled = rules.find(({ rule }) => rule === world.disabled);
  if (disabled) find("#rules").value = nameWithout(disabled);
  onChoice(find("#rules"), (name) => location.assign(`/${name}/`));

  if (disabled && world.own_name && !world.is_violated) {
    const link = html("a", { href: `/${disabled.built_in}/` }, "Open the rule's counterexample, in its own bounds");
    find("#world").append(". ", link);
  }
}

/** Shows the status of the search. Its button starts it, or stops it. */
function showStatus(status) {
  window.app.status(new window.Status(status));
  const steps = status.state_count.toLocaleString("en");
  find("#counts").textContent = `${steps} steps have led to ${status.states || "0 states"}`;
  const button = find(".heading-with-controls button");
  button.disabled = status.done;
  const label = status.is_searching ? "Stop the search" : "Run to completion";
  if (button.textContent !== label) button.textContent = label;
  button.onclick = () => fetch(status.is_searching ? "/.stop" : "/.runtocompletion", { method: "POST" });

  const hasChanged = String(searched.properties) !== String(status.properties) || searched.doubt !== status.doubt;
  searched = status;
  if (hasChanged) showProperties();
}

/** Keeps the status up to date. If the page `isWaiting` at the initial state, it opens the first violation. */
async function followStatus(isWaiting) {
  const status = await (await fetch("/.status")).json();
  showStatus(status);

  const [, , violation] = status.properties.find(([kind, , path]) => kind === "Always" && path) ?? [];
  const isUntouched = isWaiting && location.hash === "#/steps/0" && !find("#question").value;
  if (isUntouched && violation) location.assign(`#/steps/${violation}`);
  if (!status.done) setTimeout(() => followStatus(isUntouched && !violation), STATUS_INTERVAL_MS);
}

/** Completes the address with the name of the world and with a path, and shows its state. */
async function openAddress() {
  // Steps mean something else in each world, and an address without a name stands for whichever the program opens.
  const given = location.hash;
  const isNamed = location.pathname === `/${world.name}/`;
  const isNew = !given || !isNamed;
  if (isNew) {
    // In free play, the path lies ahead.
    const path = parsePath(`#/steps${world.start}`);
    const offset = world.is_free ? path.positions.length : 0;
    history.replaceState(null, "", `/${world.name}/${hashOf({ ...path, offset })}`);
  }

  const isInDoubt = given && !isNamed;
  followStatus(isNew && !isInDoubt && !world.is_free);
  await followAddress();
  if (isInDoubt) {
    const link = parsePath(given) && viewer.html("a", { href: given }, "Take its steps in this world");
    const text = "That address does not say to which world its steps belong, so this is what the Explorer starts with. ";
    find("#trouble").replaceChildren(text, link ?? "");
  }
}

document.addEventListener("DOMContentLoaded", async () => {
  // The page would tick every property without a counterexample, even one that nothing has exercised.
  window.getProperty = ([, name, discoveryPath, result]) => ({
    summary: `${result}: `,
    expectation: "",
    name,
    discoveryPath,
  });

  const modules = ["dom", "events", "grid", "introduced", "legend", "timeline", "words"];
  Object.assign(viewer, ...(await Promise.all(modules.map((name) => import(`#viewer/${name}.js`)))));
  world = JSON.parse(find("#world").dataset.world);

  arrange();
  showWorld();
  enableStepping();
  enableQuestions();

  const frame = find(".hscroll");
  new MutationObserver(() => showPicture(frame)).observe(frame, { childList: true });
  openAddress();
});
