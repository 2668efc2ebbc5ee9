
// Our additions to the page of stateright's Explorer. They come with its first script, so they run before its `app.js`.

// Firefox fails the open requests of a page that the user leaves. That does not mean that the Explorer is gone.
let isLeaving = false;
addEventListener("beforeunload", () => (isLeaving = true));
addEventListener("pageshow", () => (isLeaving = false));

// The page sends its requests to the root, but each of our worlds has a path of its own.
const fetchFromRoot = window.fetch;
window.fetch = async (path, options) => {
  try {
    const response = await fetchFromRoot(`.${path}`, options);
    // Reading the answer can fail, too, so it is read here.
    const text = await response.text();
    response.json = async () => JSON.parse(text);
    if (find("#trouble")?.textContent === GONE) showTrouble("");
    return response;
  } catch (error) {
    await new Promise((done) => setTimeout(done, LEAVING_NOTICE_MS));
    if (isLeaving) return new Promise(() => {});
    showTrouble(GONE);
    throw error;
  }
};

const GONE = "The Explorer does not answer, so nothing can move. Start `check explore` again: this address stays valid.";
const NO_SUCH_PATH = "The steps in this address are not possible in this world, so the path ends before the first of them.";

/** Time after a failed request within which the page learns that the user is leaving it, in milliseconds. */
const LEAVING_NOTICE_MS = 300;

/** Time between two requests for the status, in milliseconds. By itself, the page asks only every five seconds. */
const STATUS_INTERVAL_MS = 500;

/** How many steps each key goes forward. */
const KEY_STEPS = { ArrowLeft: -1, ArrowRight: 1 };

const find = (selector) => document.querySelector(selector);

/** The parts of the course's viewer that this page uses, once they are loaded. */
const viewer = {};
/** The world that this page shows, as `page.rs` describes it. */
let world;
/** The main properties, each with the step that violates it on the way to the selected state. */
let verdicts = [];
/** The results of the search of this world: for each property its kind, name, counterexample and outcome. */
let searched = [];

/** The number of the step that the page is on its way to, if it is. Keys can be faster than the server. */
let wanted = null;

function showTrouble(text) {
  find("#trouble").textContent = text;
}

/** Cuts the path in the address off before its first impossible step. The page itself would show nothing. */
async function mendPath() {
  const [path] = location.hash.replace(/^#\/steps/, "").split("?");
  const steps = path.split("/");
  const isPossible = async () => steps.length < 2 || (await fetch(`/.view${steps.join("/")}`)).ok;
  if (await isPossible()) return;

  do steps.pop();
  while (!(await isPossible()));
  location.replace(`#/steps/0${["", ...steps.slice(2)].join("/")}`);
  showTrouble(NO_SUCH_PATH);
}

/** Calls `open` with the value that the user has chosen in a list. Arrow keys only move the choice, until Enter. */
function onChoice(list, open) {
  const shown = list.value;
  let isBrowsing = false;
  list.onkeydown = ({ key }) => {
    isBrowsing = key !== "Enter";
    if (key === "Enter" && list.value !== shown) open(list.value);
  };
  list.onpointerdown = () => (isBrowsing = false);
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
  find("header").after(find("#world"), find("#trouble"), find(".ask"));

  const path = find(".path-list");
  const [, flatActions] = document.querySelectorAll(".path-list ~ *");
  flatActions.hidden = true;
  const pathSection = html("section", {}, path.previousElementSibling, path, find(".whole-state"));
  find("main").prepend(find(".now"), find(".next"), find(".hscroll"), pathSection);
  find(".whole-state").append(find(".main-flex-right > :last-child"));
  window.app.isCompleteState(true);

  // Keys can scroll the picture, and the path has the same numbers as the picture.
  find(".hscroll").tabIndex = 0;
  path.start = -1;

  // The first screen gets the height that the lines above it leave.
  const main = find("main");
  new ResizeObserver(() => main.style.setProperty("--top", `${main.offsetTop}px`)).observe(find(".ask"));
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

  const rules = world.rules.toSorted().map(([value, title]) => html("option", { value, title }, value));
  find("#rules").append(html("option", { value: "" }, "none"), ...rules);
  find("#rules").value = world.disabled ?? "";
  onChoice(find("#rules"), (name) => location.assign(name ? `/rule-${name}/` : "/play/"));
}

/** Returns the number of steps up to a step of the page, whose path begins with two that are none of the model's. */
function numberOf(step) {
  return step.pathSteps().length - 2;
}

/** Goes along the path by a number of steps, unless that would leave it. */
function go(steps) {
  const farthest = window.app.farthestStep();
  const target = (wanted ?? numberOf(window.app.selectedStep())) + steps;
  if (target < 0 || target > numberOf(farthest)) return;
  wanted = target;
  location.assign(farthest.computeUriWithOffset(numberOf(farthest) - target));
}

function enableStepping() {
  find("#start").onclick = () => go(-numberOf(window.app.selectedStep()));
  find("#back").onclick = () => go(-1);
  find("#forward").onclick = () => go(1);

  // This replaces stateright's keys, which would also step while a question is typed.
  const onKeyDown = (event) => {
    event.stopPropagation();
    const steps = KEY_STEPS[event.key];
    if (!steps || event.altKey || event.target.matches("input, select")) return;
    event.preventDefault();
    go(steps);
  };
  document.addEventListener("keydown", onKeyDown, { capture: true });
}

/** Shows where the selected step is on the path, and what can happen next. */
function showStep() {
  const step = window.app.selectedStep();
  const farthest = window.app.farthestStep();
  const number = numberOf(step);
  const last = numberOf(farthest);
  if (number < 0) return;
  if (number === wanted) wanted = null;

  find("#position").textContent = last > 0 ? `Step ${number} of ${last}` : "The start";
  find("#start").disabled = number === 0;
  find("#back").disabled = number === 0;
  find("#forward").disabled = number >= last;
  find("#advice").textContent =
    step.nextSteps().length > 0
      ? "Click what happens next. The bounds limit this list."
      : "No action is left within the bounds of this world. Go back to try another.";

  // An answer belongs to its path.
  if (world.answer && farthest.path === world.start) showAnswer(world.answer[1]);
  else if (find("#cancel").hidden) showAnswer(null);

  showState(step, farthest.pathSteps()[number + 2]);
}

/** Shows the logs, the properties and the actions after a `step`. Forward would take the step `following`. */
async function showState(step, following) {
  const { stream, properties } = await (await fetch(`/.view${step.path}`)).json();
  if (step !== window.app.selectedStep()) return;

  const timeline = new viewer.Timeline(stream);
  const grid = new viewer.Grid(timeline, new viewer.Introduced());
  find("#logs").replaceChildren(grid.element);
  grid.draw(timeline.last, null);
  viewer.trimLegend(find("#logs"));

  const lastStep = timeline.last > 0 ? viewer.describeEvent(timeline, timeline.last) : ["Nothing has happened yet."];
  find("#last-step").replaceChildren(...lastStep);
  find("#last-step").scrollTop = find("#last-step .rv-violated, #last-step .rv-mistake") ? 1000 : 0;

  verdicts = properties;
  showProperties();
  showActions(step.nextSteps(), timeline.serversAt(timeline.last), following);
}

/** Lists the possible steps under their servers, and folds the stale messages away. */
function showActions(steps, servers, following) {
  const { html, counted } = viewer;
  const link = (step) => {
    const href = `#/steps${step.path}`;
    // A click on the step that Forward would take keeps the rest of the path.
    const keepPath = (event) => {
      event.preventDefault();
      go(1);
    };
    const forward = step === following && { class: "forward", onclick: keepPath };
    return html("a", { href, title: step.action, ...forward }, step.outcome.words);
  };

  const group = (server, heading) => {
    const own = steps.filter(({ outcome }) => outcome.server === server);
    const stale = own.filter(({ outcome }) => outcome.is_stale);
    const fresh = own.filter(({ outcome }) => !outcome.is_stale);
    const summary = html("summary", {}, counted(stale.length, "stale message"));
    const folded = stale.length > 0 && html("details", { open: stale.includes(following) }, summary, stale.map(link));
    return html("div", { "data-server": server }, html("h3", {}, heading), fresh.map(link), folded);
  };

  const groups = servers.map(({ name, state }) => group(name, `${name} · ${state.role}, term ${state.term}`));
  if (steps.some(({ outcome }) => outcome.server === null)) groups.push(group(null, "network"));
  find(".next-actions").replaceChildren(...groups);
}

/** Says of each main property whether it has held on the way to this state, and what the search has found. */
function showProperties() {
  const { html } = viewer;
  const row = ({ name, violated_in: step }) => {
    const [, , path, outcome = ""] = searched.find((property) => property[1] === name) ?? [];
    const onPath = step === null ? "✔ holds so far" : `✗ violated in step ${step}`;
    const inWorld = path ? html("a", { href: `#/steps/${path}` }, outcome) : outcome;
    const cells = [
      html("td", { class: step === null ? "holds" : "violated" }, onPath),
      html("td", { class: path && "violated" }, inWorld),
    ];
    return html("tr", {}, html("th", { scope: "row" }, name), cells);
  };

  const headings = ["property", "on this path", "in a search of this world"].map((text) => html("th", {}, text));
  find("#properties").replaceChildren(html("tr", {}, headings), ...verdicts.map(row));
}

/** Scrolls a new picture to its end, and repeats its key and the names of the servers in a strip that stays in sight. */
function showPicture(frame) {
  const picture = frame.querySelector("svg");
  if (!picture || frame.querySelector(".names")) return;

  const { width } = picture.viewBox.baseVal;
  const height = picture.querySelector(".lane rect").getAttribute("y");
  const strip = picture.cloneNode(true);
  strip.setAttribute("viewBox", `0 0 ${width} ${height}`);
  strip.setAttribute("height", height);
  strip.classList.add("names");
  strip.ariaHidden = true;
  frame.append(strip);
  frame.scrollTop = frame.scrollHeight;
}

/** Shows a reply of the server, or with `null` removes it. */
function showAnswer(reply) {
  const parts = reply ? [viewer.html("b", {}, reply.headline), " ", ...viewer.withCode(reply.text)] : [];
  find(".ask output").replaceChildren(...parts);
}

function showSearching(isSearching) {
  for (const button of document.querySelectorAll(".ask button")) button.disabled = isSearching;
  find("#cancel").disabled = false;
  find("#cancel").hidden = !isSearching;
  find(".ask progress").hidden = !isSearching;
  find(".ask progress").value = 0;
}

/** Shows how much of its budget the search for an answer has spent. */
async function showProgress() {
  find(".ask progress").value = await (await fetch("/.percent")).json();
}

/** Searches for the expression in the field, and opens the execution that is found. It begins with `path`. */
async function ask(path) {
  const field = find("#question");
  showAnswer({ headline: "Searching …", text: "If there is no example, this takes a minute or two." });
  showSearching(true);
  const timer = setInterval(showProgress, STATUS_INTERVAL_MS);
  try {
    const response = await fetch(`/.ask${path}?${encodeURIComponent(field.value)}`, { method: "POST" });
    const reply = await response.json();
    showSearching(false);
    if (reply.world) return location.assign(`/${reply.world}/`);

    showAnswer(reply);
    if (reply.mistake) {
      const [question, start, end] = reply.mistake;
      field.value = question;
      field.focus();
      field.setSelectionRange(start, end);
    }
  } catch {
    showSearching(false);
    showAnswer({ headline: "Error:", text: "the Explorer does not answer. Start `check explore` again." });
  } finally {
    clearInterval(timer);
  }
}

function enableQuestions() {
  // Typed text belongs to its world, and survives a reload.
  const field = find("#question");
  field.value = sessionStorage.getItem(location.pathname) ?? world.answer?.[0] ?? "";
  field.oninput = () => sessionStorage.setItem(location.pathname, field.value);
  find(".ask").onsubmit = (event) => {
    event.preventDefault();
    ask(event.submitter?.id === "ask-here" ? window.app.selectedStep().path : "");
  };
  for (const example of document.querySelectorAll(".examples button")) {
    example.onclick = () => {
      find("#question").value = example.value;
      ask("");
    };
  }

  find("#cancel").onclick = () => {
    find("#cancel").disabled = true;
    showAnswer({ headline: "Stopping …", text: "" });
    fetch("/.cancel", { method: "POST" });
  };
  addEventListener("pagehide", () => !find("#cancel").hidden && navigator.sendBeacon(".cancel"));
}

/** Keeps the status up to date. If the page `isWaiting` at the initial state, it opens the first violation. */
async function followStatus(isWaiting) {
  const response = await fetch("/.status").catch(() => null);
  if (!response?.ok) return void setTimeout(() => followStatus(false), STATUS_INTERVAL_MS);

  const status = await response.json();
  window.app.status(new window.Status(status));
  find(".heading-with-controls button").disabled = status.done;
  if (String(searched) !== String(status.properties)) {
    searched = status.properties;
    showProperties();
  }

  const [, , violation] = status.properties.find(([kind, , path]) => kind === "Always" && path) ?? [];
  const isUntouched = isWaiting && location.hash === "#/steps/0" && !find("#question").value;
  if (isUntouched && violation) location.assign(`#/steps/${violation}`);
  if (!status.done) setTimeout(() => followStatus(isUntouched && !violation), STATUS_INTERVAL_MS);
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
  ko.computed(showStep).extend({ deferred: true });

  const frame = find(".hscroll");
  new MutationObserver(() => showPicture(frame)).observe(frame, { childList: true });
  showPicture(frame);

  // In free play, the path lies ahead.
  const isNew = !location.hash;
  const offset = world.is_free ? `?offset=${world.start.split("/").length - 2}` : "";
  if (isNew) location.replace(`#/steps${world.start}${offset}`);
  else mendPath();
  followStatus(isNew && !world.is_free);
});
