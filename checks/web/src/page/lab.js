// The web lab. A session is the text of a scenario, and the URL holds it: the browser's back button is undo. The
// "stage" is the animated picture of the cluster.

import { html, marked } from "../viewer/dom.js";
import { mount } from "../viewer/main.js";
import { plainText, timeText } from "../viewer/words.js";
import { abandon, call, request } from "./api.js";
import { address, drawHome, shortTitle, storyLink } from "./home.js";
import { boxOf, linkChoices, messageChoices, openMenu, serverChoices } from "./menus.js";
import { clientLine, disabledRule, extended, isKind, upTo, withoutRule } from "./scenario.js";

const find = (selector) => document.querySelector(selector);
const secondsText = (us) => timeText(us, "us");
// Simulated time in microseconds: during playback, the scenario is extended by `AHEAD` at a time. Playback stops after
// `IDLE` without a user action.
const AHEAD = 6e6;
const IDLE = 60e6;

let catalogue = null;
let viewer = null;
// The simulated scenario: its text, lines and whole stream. `null` for recordings.
let run = null;
// The model checker's world behind a counterexample: scenario, disabled rule, and path in stateright's Explorer.
let world = null;
let stopsAt = 0;
let remembering = 0;
let speed = "1";
// Promises that end when the page is open, and when the last action is done.
let opening = null;
let acting = Promise.resolve();

const operations = html("ul", { class: "operations", "aria-label": "Requests of clients" });
const editor = html("textarea", { spellcheck: "false", rows: 12, "aria-label": "Scenario" });
const tool = (text, action) => html("button", { type: "button", onclick: action }, text);
const script = html("details", { class: "rv-details", ontoggle: () => (editor.value = run.text) },
  html("summary", {}, "Save, share or edit this session"), editor,
  html("div", { class: "tools" }, tool("Run the edited text", () => inTurn(() => change(editor.value, 0, { plays: true }))), tool("Save", save), tool("Share as a page", share)));
const footer = html("div", {}, operations, script);

// Does something to the session as soon as earlier actions are done, so that it applies to their result.
function inTurn(action) {
  acting = acting.then(() => opening).then(() => run && action()).catch(complain);
}

// Shows an error, unless it only says that a request was abandoned for a newer one.
const complain = (error) => error.name !== "AbortError" && say(error.message);

// Undoes the last action, and waits until the page shows that.
async function undo() {
  const plays = flows();
  await new Promise((done) => {
    addEventListener("popstate", done, { once: true });
    history.back();
  });
  await opening;
  if (plays) viewer?.play();
}

// Returns the parts of the page's address.
const addressed = () => Object.fromEntries(new URLSearchParams(location.hash.slice(1)));

// Opens the session, counterexample or run that the URL names.
async function open() {
  const parts = addressed();
  abandon();
  const isHome = !["scenario", "counterexample", "run"].some((part) => parts[part]);
  say(null);
  viewer?.pause();
  find("#home").hidden = !isHome;
  find("#lab").hidden = isHome;
  // After a step back in a session, or one more step, the old stage stays until the new one is ready.
  if (parts.path ? !world : !run || !parts.scenario) {
    clear(html("p", { class: "loading" }, "Loading …"));
    head({ summary: [""] });
  }
  if (isHome) return;
  try {
    if (parts.path || parts.counterexample) await openSteps(parts);
    else if (parts.break) await openSearch(parts);
    else if (parts.scenario) await openScenario(parts);
    else await openRun(parts.run);
  } catch (error) {
    if (error.name === "AbortError") return;
    if (!viewer) clear();
    say(error.message);
  }
}

// Removes the viewer and everything that belongs to it, and shows `content` instead.
function clear(...content) {
  closeViewer();
  run = world = null;
  find("#tools").hidden = true;
  strip(null);
  find("#viewer").replaceChildren(...content);
}

async function openScenario({ scenario, at }) {
  const next = await patiently(scenario);
  say(null);
  show(next);
  head(next.stream, "Click a server, a link or a message, and see what Raft does about it.");
  stopsAt = lastAction() + IDLE;
  if (at !== undefined) return;
  viewer.seek(viewer.opening);
  viewer.play();
}

// Runs a scenario.
const simulated = async (text) => ({ ...(await call("play", { scenario: text })), text });

// Runs a scenario, and says so if that takes long.
function patiently(text) {
  const patience = setTimeout(() => viewer && say("Running the scenario …"), 400);
  return simulated(text).finally(() => clearTimeout(patience));
}

// Shows a scenario. If it continues the one on the page, `known` is the number of events that both have in common, and
// the viewer stays. Returns whether those events stay too.
function show(next, known = null) {
  const isSame = known !== null && ["servers", "notes"].every((part) => String(next.stream[part]) === String(run.stream[part]));
  const isKept = isSame && next.all_events_from === run.all_events_from;
  const isEdited = run && editor.value !== run.text;
  run = next;
  if (isSame) viewer.update(next.stream, isKept ? known : 0);
  else view(next.stream, { live: true, onMore: more, footer, onServerClick, onLinkClick, onMessageClick });
  find("#tools").hidden = false;
  find("[data-do=undo]").disabled = !history.state?.depth;
  if (script.open && !isEdited) editor.value = run.text;
  const rule = disabledRule(next.text);
  strip(rule && [
    html("p", {}, html("b", {}, "Disabled: "), ruleNamed(rule)?.statement || rule), goal(rule),
    tool("Break it", () => inTurn(() => search(rule))), tool("Enable again", () => inTurn(() => change(withoutRule(run.text, null), now())))]);
  drawMoment(viewer.moment);
  return isKept;
}

// Shows elements above the stage for as long as it shows the same thing, or removes them.
const strip = (elements) => find("#disabled").replaceChildren(...(elements || []));

// Removes the viewer. The next one keeps its speed.
function closeViewer() {
  speed = viewer?.speed || speed;
  viewer?.destroy();
  viewer = null;
}

function view(stream, options) {
  closeViewer();
  viewer = mount(find("#viewer"), stream, { isEmbedded: true, onSeek: drawMoment, explain, ...options });
  viewer.speed = speed;
  drawMoment(viewer.moment);
}

// Shows the title of a stream, a sentence, its results, and the command that repeats it if it is a story. The rest of
// the text is folded.
function head({ summary: [title, ...results], about = "" }, sentence = "") {
  const story = catalogue.stories.find((known) => known.title === title);
  const short = story && shortTitle(story.name);
  const linked = (part) => marked(plainText(part), (name) => storyLink(catalogue.stories, name));
  document.title = title ? `${(short || title).replaceAll("`", "")} · raftlab` : "raftlab";
  find("#title").replaceChildren(...marked(short || title));
  find("#about").replaceChildren(
    html("p", {}, linked([short ? title : "", sentence, ...results].join(" ")), " ", story && html("code", {}, `raftlab run ${story.name}`)),
    about && html("details", {}, html("summary", {}, "Background"), html("p", {}, linked(about))));
}

// Returns an invitation to do by hand what a counterexample shows.
const challenge = (rule) => (ruleNamed(rule)?.is_simulated
  ? [goal(rule, "Can you do it yourself? "), html("a", { href: address({ scenario: `up 3 --without ${rule}\nwait 3s\n` }) }, "Start a cluster without this rule")]
  : [html("p", {}, "Can it end differently? Stop at any step, click a server, and choose what happens next.")]);

// Returns what a person can try without a rule.
const goal = (rule, before = "") => html("p", {}, before, html("b", {}, "Your goal: "), ruleNamed(rule)?.consequence);

// Returns the time that the stage shows, in microseconds.
const now = () => viewer.time;
// Returns the time for the user's next action: one microsecond after everything that is shown.
const nextTime = () => now() + 1;
// Returns whether playback continues after an action: if it is running, or has reached the last event.
const flows = () => viewer.isPlaying || viewer.moment === viewer.length;
// Returns the lines that end all faults at the time shown.
const repairs = () => [...new Set(viewer.faults.flatMap(({ repair }) => repair || []))];
const lastAction = () => run.lines.findLast((line) => !isKind(line, "wait"))?.until_us || 0;

// Extends the scenario with more simulated time during playback.
async function more() {
  // Extend only when playback is near the end: the server omits heartbeats that are long before the end.
  if (run.isExtending || (run.end - now() > AHEAD / 2 && viewer.moment < viewer.length)) return;
  const text = extended(run, AHEAD);
  const isIdle = run.end >= stopsAt;
  if (!text || isIdle) {
    if (viewer.moment < viewer.length) return;
    viewer.pause();
    say(text ? "The clock stops after a while without an action. Click a server, a link or a message, or press play." : "The story ends here. Click a server or a link to go on.");
    stopsAt = run.end + IDLE;
    return;
  }
  const extending = run;
  extending.isExtending = true;
  const next = await simulated(text).catch((error) => error);
  extending.isExtending = false;
  if (next.name === "AbortError") return;
  if (next instanceof Error) return void (viewer.pause(), say(next.message));
  const [time, plays] = [now(), viewer.isPlaying];
  if (!show(next, viewer.length)) {
    viewer.seek(viewer.momentAt(time));
    if (plays) viewer.play();
  }
  remember();
}

// Adds a line to the scenario at the time that the stage shows. Everything after that time is replaced.
async function act(line, plays = flows()) {
  const time = nextTime();
  const { text, isPast } = upTo(run, time);
  await change(`${text}\n${line}\nwait 3s\n`, time, { isAdded: true, plays });
  if (isPast) say(`What came after ${secondsText(time)} is replaced.`, tool("Undo", () => history.back()));
}

// Replaces the scenario. The browser's back button undoes that. `isAdded` is true if only a line was added.
async function change(text, time, { isAdded = false, plays = false } = {}) {
  abandon();
  viewer.pause();
  try {
    const next = await patiently(text);
    push({ scenario: text, at: time });
    say(null);
    show(next, isAdded ? viewer.momentAt(time - 1) : null);
    stopsAt = Math.max(lastAction(), time) + IDLE;
    // An action made while the cluster starts is delayed until it has started, so seek to the action.
    viewer.seek(viewer.eventAt(Math.max(time, isAdded ? lastAction() : 0)));
    if (plays) viewer.play();
  } catch (error) {
    if (error.name === "AbortError") return;
    say(error.message);
    if (error.line && script.open) selectLine(error.line);
    else if (plays) viewer.play();
  }
}

function selectLine(line) {
  const rows = editor.value.split("\n");
  const from = rows.slice(0, line - 1).join("\n").length + (line > 1 ? 1 : 0);
  editor.focus();
  editor.setSelectionRange(from, from + (rows[line - 1] || "").length);
}

// Writes the scenario and the time that the stage shows to the address.
function remember() {
  clearTimeout(remembering);
  if (run && !location.hash.includes("break=")) history.replaceState(history.state, "", address({ scenario: run.text, at: now() }));
}

// Goes to a new address. The browser's back button returns to the present moment.
function push(parts) {
  remember();
  history.pushState({ depth: (history.state?.depth || 0) + 1 }, "", address(parts));
}

// Opens a menu. The clock stands still meanwhile. `choices` returns what is possible once earlier actions are done.
function menu(event, title, choices, extra) {
  const box = boxOf(event);
  // Remove the focus after a mouse click, so that the space key controls playback again.
  if (event.detail) event.currentTarget.blur();
  inTurn(() => {
    const [plays, wasPlaying] = [flows(), viewer.isPlaying];
    viewer.pause();
    let isDone = false;
    const note = upTo(run, nextTime()).isPast && `You are in the past, at ${secondsText(now())}. From here, the rest will be different.`;
    const choose = (line) => {
      isDone = true;
      inTurn(() => act(line, plays));
    };
    openMenu(box, { title, note, choices: choices(), more: extra }, choose, () => isDone || !wasPlaying || viewer?.play());
  });
}

function onServerClick(name, event) {
  menu(event, name, () => serverChoices(name, viewer.state[name], run), [["Show its state", () => viewer.inspect(name)]]);
}

function onLinkClick(from, to, event) {
  menu(event, `Link ${from} – ${to}`, () => linkChoices(from, to, run.stream.servers, repairs().includes("heal")));
}

function onMessageClick(message, event) {
  const place = () => viewer.messages.filter((other) => other.from === message.from && other.to === message.to).findIndex((other) => other.id === message.id) + 1;
  menu(event, `${message.kind} from ${message.from} to ${message.to}`, () => messageChoices(message, place()));
}

// Updates everything around the viewer for the moment that it shows.
function drawMoment(moment, event) {
  if (!viewer) return;
  const violated = viewer.violation;
  const leaders = Object.values(viewer.state).filter(({ role, status }) => role === "leader" && status !== "down").length;
  const line = find("#guarantees");
  // Some violations belong to no single event, such as those in the history of a load.
  const broken = violated ? `“${violated.violation.property}” is violated.` : moment === viewer.length && run?.stream.verdict?.text;
  line.className = broken ? "broken" : "";
  line.replaceChildren(broken || (leaders > 1 ? "All guarantees hold: each term has only one leader." : "All guarantees hold."));
  if (violated && event !== violated) line.append(" ", tool("Show", () => viewer.seek(viewer.momentAt(violated.at))));
  operations.replaceChildren(...viewer.requests.slice(-6).map(requestItem));
  find("[data-do=heal]").disabled = !run || !repairs().length;
  clearTimeout(remembering);
  if (run && !viewer.isPlaying) remembering = setTimeout(remember, 300);
}

// Returns links from the sections of the paper that the reasons of an event cite to the rules in them.
function explain(event) {
  const known = (event?.sections || []).filter((section) => catalogue.rules.some((rule) => rule.section.includes(section)));
  // The Explorer listens on the server's own machine only.
  const isNear = ["localhost", "127.0.0.1", "[::1]"].includes(location.hostname);
  const others = (run || world?.path) && isNear && tool("What else can happen next?", openExplorer);
  return [html("div", { class: "reasons" }, others, known.map((section) => tool(`Rules: ${TOPICS[section] || plainText(section)}`, () => openRules(section))))];
}

// Sections of the paper and the dissertation that reasons name.
const TOPICS = {
  "§5.1": "terms", "§5.2": "elections", "§5.3": "replication", "§5.4.1": "up-to-date logs", "§5.4.2": "commits", "§7": "snapshots", "§8": "clients",
  "D 4.1": "membership", "D 4.2.3": "disruption", "D 6.2": "lost majority", "D 9.6": "pre-vote",
};

// Returns a client's request, with its answer if it has one at the moment shown.
function requestItem({ text, to, answer, isDone, violation, label }) {
  if (!(to <= viewer.moment)) return html("li", {}, text, " ", html("b", {}, "waiting"));
  const kind = violation ? "stale" : isDone ? "done" : "doubtful";
  return html("li", { class: kind, title: violation?.text || label }, text, " ", html("b", {}, violation ? "stale" : answer));
}

const ruleNamed = (name) => catalogue.rules.find((rule) => rule.name === name);

// Lists the rules that have all words of `query`.
function openRules(query = "") {
  const [dialog, input, list] = [find("#rules"), find("#rules input"), find("#rules ul")];
  const item = ({ name, section, statement, consequence, code, is_simulated: isSimulated }) => html("li", {},
    html("p", {}, html("b", {}, statement), ` ${plainText(section)}`), html("p", {}, `Without it: ${consequence}`),
    code && html("p", { class: "code" }, html("span", {}, `${code.file}:${code.line}`), html("code", {}, code.text)),
    run && tool(isSimulated ? "Disable" : "Break it in the checker", () => {
      dialog.close();
      inTurn(() => (isSimulated ? change(withoutRule(run.text, name), now()) : search(name)));
    }),
    html("a", { href: address({ counterexample: name }), onclick: () => dialog.close() }, "Watch what goes wrong"));
  const draw = () => {
    const words = input.value.toLowerCase().split(/\s+/);
    const found = catalogue.rules.filter(({ code, ...rule }) => !rule.is_variant && words.every((word) => Object.values(rule).join(" ").toLowerCase().includes(word)));
    list.replaceChildren(...(found.length ? found.map(item) : [html("li", {}, "No rule has these words.")]));
  };
  input.oninput = draw;
  input.value = query;
  draw();
  dialog.showModal();
}

// Searches for a violation, from the cluster on the stage.
function search(rule) {
  push({ scenario: upTo(run, nextTime()).text, break: rule });
  return open();
}

async function openSearch({ scenario, break: rule }) {
  if (!run) {
    await openScenario({ scenario, at: 0 });
    viewer.seek(viewer.length);
  }
  say("Searching for the shortest way to break it, for up to 30 s …", tool("Stop", () => history.back()));
  const tell = ({ execution, holds, states, seconds }) => {
    const failure = holds ? `“${ruleNamed(rule).property}” holds in every state within the bounds` : "The search reached its limit of time or memory";
    const result = execution.path ? "This is the shortest way from your cluster." : `${failure}, so this execution starts with a new cluster.`;
    const effort = ` The checker explored ${states.toLocaleString("en")} states in ${seconds.toFixed(1)} s.`;
    openRecording(execution.stream, [result + effort, tool("Back to the cluster", () => history.back())], { scenario, rule, path: execution.path });
  };
  // Actions need not wait for the search.
  call("break", { scenario, rule }).then(tell, complain);
}

// Returns the path of the state on the stage in stateright's Explorer.
const pathHere = () => world.path.split("/").slice(0, viewer.moment + 2).join("/");

// Opens a menu with the steps that a server of a counterexample can take next. Each one starts another execution.
async function branch(name, event) {
  const [box, here] = [boxOf(event), pathHere()];
  viewer.pause();
  const next = (await call("follow", { ...world, path: here }).catch(complain))?.next;
  if (!next) return;
  const steps = next.map(([server, text], place) => server === name && [text, () => (location.hash = address({ ...addressed(), path: `${here}/${place}` }))]);
  openMenu(box, { title: `Continue from here: ${name}`, more: [...steps.filter(Boolean), ["Show its state", () => viewer.inspect(name)]] });
}

// Opens a counterexample. With `path`, opens an execution that was continued with `branch`, at its last step.
async function openSteps({ scenario = "", counterexample, break: rule = counterexample, path }) {
  const execution = await call(path ? "follow" : "counterexample", { scenario, rule, path });
  const back = path ? [tool("Undo the last step", () => history.back())] : [];
  openRecording(execution.stream, [...challenge(rule), ...back], { scenario, rule, path: execution.path });
  if (path) viewer.seek(viewer.length);
}

// Opens stateright's Explorer at the state on the stage.
async function openExplorer() {
  // Browsers open new windows only during a click.
  const page = window.open("about:blank");
  try {
    const { scenario, rule, path } = run ? { scenario: upTo(run, nextTime()).text, rule: disabledRule(run.text) || "", path: "/0" } : { ...world, path: pathHere() };
    page.location = `http://127.0.0.1:${await call("explorer", { scenario, rule })}/#/steps${path}`;
  } catch (error) {
    page.close();
    complain(error);
  }
}

// Shows a stream that cannot be changed, with a strip above it. `from` is the world of a counterexample.
function openRecording(stream, elements, from, live = false) {
  clear();
  say(null);
  world = from;
  strip(elements);
  head(stream, live || from ? "" : `${stream.verdict.name}${stream.verdict.text && `: ${stream.verdict.text}`}.`);
  view(stream, { live, ...(from?.path && { onServerClick: branch }) });
  if (!live && !location.hash.includes("at=")) {
    viewer.seek(viewer.opening);
    viewer.play();
  }
}

// Opens a recorded run. If it has not ended, the page follows it.
async function openRun(name) {
  const path = `runs/${encodeURIComponent(name)}`;
  const live = (await request("runs")).some(([known, summary]) => known === name && !summary);
  let stream = await request(path);
  // The journals of a long run were deleted, and only its own page has the events.
  if (!stream) return location.replace(`api/${path}`);
  openRecording(stream, null, null, live);
  const shown = viewer;
  while (live) {
    await new Promise((done) => setTimeout(done, 1000));
    if (viewer !== shown) return;
    const next = await request(path);
    viewer.update(next, viewer.length);
    // The folded text stays open until the results change.
    if (String(next.summary) !== String(stream.summary)) head(next);
    stream = next;
  }
}

// Shows a sentence above the stage, or removes it. Its place stays free, so that the stage does not move.
function say(text, ...tools) {
  find("#notice").replaceChildren(...(text ? [html("span", {}, marked(text)), ...tools, html("button", { type: "button", "aria-label": "Close", onclick: () => say(null) }, "×")] : []));
}

function download(text, name) {
  const link = html("a", { href: URL.createObjectURL(new Blob([text])), download: name });
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 1000);
}

function save() {
  download(run.text, "session.scenario");
  say("Saved. `raftlab run session.scenario` repeats it exactly.");
}

function share() {
  call("page", { scenario: run.text }).then((page) => download(page, "session.html"), complain);
}

const TOOLS = {
  put: () => inTurn(() => act(clientLine(run, "put"))),
  get: () => inTurn(() => act(clientLine(run, "get"))),
  heal: () => inTurn(() => act(repairs().join("\n"))),
  rules: () => openRules(),
  undo: () => inTurn(undo),
};
find("#tools").addEventListener("click", (event) => {
  // Remove the focus after a mouse click, so that the space key controls playback again.
  if (event.detail) event.target.blur();
  TOOLS[event.target.dataset.do]?.();
});
addEventListener("popstate", () => (opening = open()));

try {
  catalogue = await call("catalogue");
  drawHome(catalogue, await request("runs"));
  await (opening = open());
} catch (error) {
  document.body.prepend(html("p", { class: "strip" }, marked(error.message)));
}
