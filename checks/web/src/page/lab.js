// The web lab. A session is the text of a scenario, and the URL holds it: the browser's back button is undo. The
// "stage" is the animated picture of the cluster.

import { html, marked } from "../viewer/dom.js";
import { mount } from "../viewer/main.js";
import { plainText, timeText } from "../viewer/words.js";
import { abandon, call, hasServer, request } from "./api.js";
import { DEMO, address, drawHome } from "./home.js";
import { drawGoals, drawSlide, judge, openHandIn, saveHandIn } from "./lesson.js";
import { boxOf, linkChoices, messageChoices, openMenu, partitionForm, serverChoices, settingsForm } from "./menus.js";
import { complain, download, drawSyntax, find, openPanel, openRules, say, selectLine, tool } from "./panels.js";
import { clientLine, disabledRule, extended, flagAt, isKind, newCluster, upTo, withoutRule } from "./scenario.js";

const secondsText = (us) => timeText(us, "us");
// Simulated time in microseconds: during playback, the scenario is extended by `STRETCH` at a time. Outside of lessons,
// playback stops after `IDLE` without a user action.
const STRETCH = 4e6;
const IDLE = 20e6;

let catalogue = null;
let viewer = null;
// The simulated scenario: its text, lines and whole stream. `null` for recordings.
let run = null;
// The open lesson, with its `source` (a name or a text), and its `slide` and that slide's `number`.
let lesson = null;
// The model checker's world behind a counterexample: scenario, disabled rule, and path in stateright's Explorer.
let world = null;
// Address of what the page shows. It differs from the browser's while something else is opened.
let shownAddress = null;
// The scenario that the next click is likely to ask for: its text, the run before it, and a promise of its result.
let prepared = null;
let stopsAt = 0;
let remembering = 0;
let speed = "1";
// Promises that end when the page is open, and when the last action is done.
let opening = null;
let acting = Promise.resolve();

const [tools, editor] = [find("#tools"), find("#text textarea")];
// Edited texts that have not been run yet, by lesson.
const drafts = new Map();
editor.oninput = () => drafts.set(lesson?.source, editor.value);

// Does something to the session as soon as earlier actions are done, so that it applies to their result.
function inTurn(action) {
  document.body.ariaBusy = true;
  const turn = acting.then(() => opening).then(() => run && action()).catch(complain).then(() => (document.body.ariaBusy = acting !== turn));
  acting = turn;
}

// Undoes the last action, and waits until the page shows that.
async function undo() {
  if (!history.state?.depth) return;
  await new Promise((done) => {
    addEventListener("popstate", done, { once: true });
    history.back();
  });
  await opening;
}

// Returns the parts of the page's address.
const addressed = () => Object.fromEntries(new URLSearchParams(location.hash.slice(1)));

// Opens what the URL names. If that fails, the page stays as it is.
async function open() {
  const parts = addressed();
  abandon();
  say(null);
  viewer?.pause();
  if (!find("#events").open) openPanel(null);
  try {
    if (parts.path || parts.counterexample) await openSteps(parts);
    else if (parts.break) await openSearch(parts);
    else if (parts.lesson || parts.scenario) await openSession(parts);
    else if (parts.run) await openRun(parts.run);
    else if (location.hash) throw new Error("It names no lesson and no session.");
    else await openHome();
    shownAddress = location.hash;
  } catch (error) {
    if (error.name === "AbortError") return;
    history.replaceState(null, "", shownAddress || "#");
    if (!viewer) await openHome();
    say(`This link cannot be opened. ${error.message.replace(/(?<=^.{280}).+/s, " …")}`);
  }
}

async function openHome() {
  const [runs, { stream }] = [hasServer ? await request("runs") : [], await simulated(DEMO)];
  clear(true);
  openPanel(null);
  document.title = "raftlab";
  drawHome(catalogue, runs);
  const again = () => {
    viewer.seek(viewer.opening);
    viewer.play();
  };
  const onServerClick = () => (location.hash = address({ scenario: DEMO, at: now() }));
  viewer = mount(find("#demo"), stream, { isEmbedded: true, hasNoKeys: true, onServerClick, onMore: () => viewer.moment === viewer.length && setTimeout(again) });
  again();
}

// Removes the viewer and everything that belongs to it.
function clear(isHome = false) {
  closeViewer();
  run = world = lesson = null;
  [find("#home").hidden, find("#lab").hidden] = [!isHome, isHome];
  find("#lesson").replaceChildren();
  strip(null);
}

// Returns a lesson at the slide with this number.
async function lessonAt(source, number) {
  if (source.includes("\n") && !number) throw new Error("Its end is cut off: ask for the whole link.");
  const parsed = source === lesson?.source ? lesson : await call("lesson", { lesson: source });
  const slide = parsed.slides[(number ?? 1) - 1];
  if (!slide) throw new Error(`This lesson has the slides 1 to ${parsed.slides.length}.`);
  return { ...parsed, source, slide, number: Number(number ?? 1) };
}

async function openSession({ lesson: source, slide, scenario, at }) {
  const opened = source ? await lessonAt(source, slide) : null;
  const next = await patiently(scenario || opened.slide.scenario, opened, !scenario && source === lesson?.source && preparedFor(opened.slide.scenario));
  clear();
  lesson = opened;
  const place = catalogue.course.findIndex(([name]) => name === source) + 1;
  if (lesson) drawSlide(lesson, place && catalogue.course[place]?.[0], () => inTurn(check));
  show(next);
  head(lesson ? { summary: [`${place ? `${place}. ` : ""}${lesson.title}`] } : next.stream);
  if (lesson?.slides[lesson.number]) prepareText(lesson.slides[lesson.number].scenario);
  if (at !== undefined) return;
  const first = lesson && !scenario && run.lines[lesson.slide.earlier];
  viewer.seek(first ? viewer.momentAt(first.from_us - 1) : lesson ? viewer.length : viewer.opening);
  if (first || !lesson) viewer.play();
  if (!lesson && run.lines.length === 2) say("Click a server, a link or a message, and see what Raft does about it.");
}

// Shows the end of the session, and says whether it solves the task.
function check() {
  viewer.seek(viewer.length);
  judge(lesson, run);
}

// Runs a scenario. If it is an attempt at a lesson's task, the result has the goals that it reaches.
const simulated = async (text, attempted) => ({ ...(await call("play", { scenario: text, lesson: attempted?.source })), text });

// Runs a scenario, and says so if that takes long. `early` may be a promise of its result.
async function patiently(text, attempted, early = null) {
  const patience = setTimeout(() => say("Running the scenario …"), 400);
  const result = await Promise.resolve(early).then((known) => known || simulated(text, attempted)).finally(() => clearTimeout(patience));
  say(null);
  stopsAt = attempted ? 0 : lastAction(result) + IDLE;
  return result;
}

// Shows a scenario. If it continues the one on the page, `known` is the number of events that both have in common, and
// the viewer stays. Returns whether those events stay too.
function show(next, known = null) {
  const isSame = known !== null && ["servers", "notes"].every((part) => String(next.stream[part]) === String(run.stream[part]));
  const isKept = isSame && next.all_events_from === run.all_events_from;
  run = next;
  if (isSame) viewer.update(next.stream, isKept ? known : 0);
  else view(next.stream, { live: true, onMore: more, onResume, tools, onServerClick, onLinkClick, onMessageClick });
  find("[data-do=undo]").disabled = !history.state?.depth;
  editor.defaultValue = isScripted() ? lesson.text : run.text;
  editor.value = drafts.get(lesson?.source) ?? editor.defaultValue;
  const rule = !isScripted() && disabledRule(next.text);
  strip(rule && [
    html("p", {}, html("b", {}, "Disabled: "), ruleNamed(rule)?.statement || rule, html("b", {}, " Your goal: "), ruleNamed(rule)?.consequence),
    tool("Break it", () => inTurn(() => search(rule))), tool("Enable again", () => inTurn(() => change(withoutRule(run.text, null), now())))]);
  return isKept;
}

// Returns whether the stage shows a slide as the lesson has it.
const isScripted = () => run.text === lesson?.slide.scenario;

// Shows elements above the stage for as long as it shows the same thing, or removes them.
const strip = (elements) => find("#disabled").replaceChildren(...(elements || []).filter(Boolean));

// Removes the viewer. The next one keeps its speed.
function closeViewer() {
  speed = viewer?.speed || speed;
  viewer?.destroy();
  viewer = null;
}

function view(stream, options) {
  const focused = document.activeElement;
  closeViewer();
  viewer = mount(find("#viewer"), stream, { isEmbedded: true, onSeek: drawMoment, explain, ...options });
  viewer.speed = speed;
  find("#events .rv").append(viewer.lists);
  find("[data-do=text]").disabled = !run;
  focused.focus({ preventScroll: true });
  drawMoment(viewer.moment);
}

// Shows the title of a stream. The rest of its text is in the panel with the timeline.
function head({ summary: [title, ...results], about = "", notes = [] }) {
  document.title = `${title.replaceAll("`", "")} · raftlab`;
  find("#title").replaceChildren(...marked(title));
  find("#about").replaceChildren(html("b", {}, marked(title)), html("p", {}, marked(plainText([...results, about, ...notes].join(" ")))));
}

// Returns the time that the stage shows, in microseconds.
const now = () => viewer.time;
// Returns the time for the user's next action: one microsecond after everything that is shown.
const nextTime = () => now() + 1;
// Returns whether playback continues after an action: if it is running, or has reached the last event.
const flows = () => viewer.isPlaying || viewer.moment === viewer.length;
// Returns the lines that end all faults at the time shown.
const repairs = () => [...new Set(viewer.faults.flatMap(({ repair }) => repair || []))];
const lastAction = ({ lines }) => lines.findLast((line) => !isKind(line, "wait"))?.until_us || 0;

// Extends the scenario with more simulated time during playback.
async function more() {
  // Extend only when playback is near the end: heartbeats that are long before the end are left out.
  if (run.isExtending || (run.end - now() > STRETCH / 2 && viewer.moment < viewer.length)) return;
  const text = extended(run, STRETCH);
  if (!text || run.end >= stopsAt) {
    if (viewer.moment < viewer.length) return;
    viewer.pause();
    if (!lesson) say(text ? "The clock stops after a while without an action. Click a server, a link or a message, or press play." : "The story ends here. Click a server or a link to go on.");
    return;
  }
  const extending = run;
  extending.isExtending = true;
  const next = await simulated(text, lesson).catch((error) => error);
  extending.isExtending = false;
  if (next.name === "AbortError" || run !== extending) return;
  if (next instanceof Error) return void (viewer.pause(), say(next.message));
  const [time, plays] = [now(), viewer.isPlaying];
  if (!show(next, viewer.length)) {
    viewer.seek(viewer.momentAt(time));
    if (plays) viewer.play();
  }
  remember();
}

// Handles the start of playback at the last event: a slide plays again, and any other session goes on.
function onResume() {
  const first = isScripted() && lesson.slide.kind !== "task" && run.lines[lesson.slide.earlier];
  stopsAt = first ? 0 : run.end + (lesson ? STRETCH : IDLE);
  return first ? viewer.momentAt(first.from_us - 1) : viewer.moment;
}

// Returns the scenario with a line at the time that the stage shows. Everything after that time is replaced. A wrong clock
// matters only together with a second fault, so a lesson waits for that.
function withLine(line) {
  // With a longer election timeout, an election must still fit in.
  const isPatient = /^[2-9]s$/.test(flagAt(run, now(), "election-timeout"));
  return `${upTo(run, nextTime()).text}\n${line}\nwait ${lesson && line.startsWith("skew") ? "1us" : isPatient ? "12s" : "4s"}\n`;
}

// Starts to simulate a line whose button is about to be clicked. Each click plays the whole session again, which takes
// about as long as a button is down.
const prepare = (line) => prepareText(withLine(line));

function prepareText(text) {
  prepared = { text, after: run, result: simulated(text, lesson).catch(() => null) };
}

// Returns the promise of a scenario's result, if that is prepared.
const preparedFor = (text) => prepared?.text === text && prepared.after === run && prepared.result;

// Adds a line to the scenario.
async function act(line, plays = flows()) {
  const [time, before] = [nextTime(), run];
  const { isPast } = upTo(run, time);
  await change(withLine(line), time, { isAdded: true, plays });
  if (run === before) return;
  if (isPast) say(`What came after ${secondsText(time)} is replaced.`, tool("Undo", () => history.back()));
  const refusal = run.stream.events.find(({ at, kind }) => kind === "refusal" && at >= time);
  if (refusal) say(`${refusal.label}, because ${plainText((refusal.because || []).join(" "))}. Let the cluster settle, and try again.`);
  find("#response")?.replaceChildren(lesson.slide.kind === "task" ? "" : "You have changed the story. “Next” returns to the lesson.");
}

// Replaces the scenario. The browser's back button undoes that. `isAdded` is true if only a line was added.
async function change(text, time, { isAdded = false, plays = false } = {}) {
  const early = preparedFor(text);
  if (!early || addressed().break) abandon();
  viewer.pause();
  try {
    const next = await patiently(text, lesson, early);
    push(sessionParts(text, time));
    show(next, isAdded ? viewer.momentAt(time - 1) : null);
    // An action made while the cluster starts is delayed until it has started, so seek to the action.
    viewer.seek(viewer.eventAt(Math.max(time, isAdded ? lastAction(run) : 0)));
  } catch (error) {
    return complain(error);
  }
  if (plays && viewer.moment < viewer.length) viewer.play();
}

// Opens the text in the box, as a lesson if it has captions. If it has a mistake, the session stays.
async function edit() {
  const text = editor.value;
  const isLesson = /^\s*(say|ask|conclude|task)\b/m.test(text);
  try {
    if (isLesson) await call("lesson", { lesson: text });
    const { stream: { verdict }, lines } = await patiently(text);
    if (isLesson && verdict?.name === "UNEXPECTED") throw Object.assign(new Error(verdict.text), { line: lines.at(-1).line });
  } catch (error) {
    if (error.line) selectLine(error.line);
    throw error;
  }
  drafts.delete(lesson?.source);
  push(isLesson ? { lesson: text, slide: 1 } : sessionParts(text));
  await open();
}

// Returns the address of a session. The slide follows the lesson's text, and so shows that a link is complete.
const sessionParts = (scenario, at) => ({ lesson: lesson?.source, scenario: scenario === lesson?.slide.scenario ? undefined : scenario, slide: lesson?.number, at });

// Writes the scenario and the time that the stage shows to the address.
function remember() {
  clearTimeout(remembering);
  if (!run || isScripted() || location.hash !== shownAddress || addressed().break) return;
  history.replaceState(history.state, "", address(sessionParts(run.text, now())));
  shownAddress = location.hash;
}

// Goes to a new address. The browser's back button returns to the present moment.
function push(parts) {
  remember();
  history.pushState({ depth: (history.state?.depth || 0) + 1 }, "", address(parts));
  shownAddress = location.hash;
}

// Opens a menu. The clock stands still meanwhile. `content` returns what is possible once earlier actions are done.
function menu(event, title, content) {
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
    openMenu(box, { title, note, prepare, ...content() }, choose, () => isDone || !wasPlaying || viewer?.play());
  });
}

function onServerClick(name, event) {
  menu(event, name, () => ({ choices: serverChoices(name, viewer.state[name], run, viewer.faults), more: [["Show its state", () => viewer.inspect(name)]] }));
}

function onLinkClick(from, to, event) {
  menu(event, `Link ${from} – ${to}`, () => ({ choices: linkChoices(from, to, repairs().includes("heal")) }));
}

function onMessageClick(message, event) {
  const place = () => viewer.messages.filter((other) => other.from === message.from && other.to === message.to).findIndex((other) => other.id === message.id) + 1;
  menu(event, `${message.kind} from ${message.from} to ${message.to}`, () => ({ choices: messageChoices(message, place()) }));
}

// Updates everything around the viewer for the moment that it shows.
function drawMoment(moment, event) {
  if (!viewer) return;
  const [violated, line] = [viewer.violation, find("#guarantees")];
  // Some violations belong to no single event, such as those in the history of a load.
  const broken = violated ? `“${violated.violation.property}” is violated.` : moment === viewer.length && run?.stream.verdict?.text;
  line.className = broken ? "broken" : "";
  line.replaceChildren(broken || (!run ? "" : viewer.leaders.length > 1 ? "All guarantees hold: each term has only one leader." : "All guarantees hold."));
  if (violated && event !== violated) line.append(" ", tool("Show", () => viewer.seek(viewer.momentAt(violated.at))));
  clearTimeout(remembering);
  if (!run) return;
  if (lesson) drawGoals(lesson, run, now());
  find("[data-do=heal]").disabled = !repairs().length;
  if (!viewer.isPlaying) remembering = setTimeout(remember, 300);
}

// Returns buttons for an event: other steps, and the rules in the section of the paper that its reasons cite.
function explain(event) {
  const section = event?.sections?.findLast((section) => catalogue.rules.some((rule) => rule.section.includes(section)));
  return [html("div", { class: "reasons" }, section && tool(`Rules of ${plainText(section)}`, () => listRules(section)),
    (run || world?.path) && tool("What else can happen next?", (event) => branch(null, event)))];
}

const ruleNamed = (name) => catalogue.rules.find((rule) => rule.name === name);

function listRules(query) {
  openRules(catalogue.rules, query, run && (({ name, is_simulated: isSimulated }) => {
    openPanel(null);
    inTurn(() => (isSimulated ? change(withoutRule(run.text, name), now()) : search(name)));
  }));
}

// Searches for a violation, from the cluster on the stage.
function search(rule) {
  push({ scenario: upTo(run, nextTime()).text, break: rule });
  return open();
}

// Returns sentences about how the model checker's first state differs from the stage.
function differences() {
  const down = Object.keys(viewer.state).filter((name) => viewer.state[name].status === "down");
  return (down.length ? `The checker first restarts ${down.join(" and ")}, which had crashed. ` : "") + (repairs().includes("heal") ? "Links, disks and clocks work again. " : "");
}

async function openSearch({ scenario = "", break: rule }) {
  if (!scenario || !ruleNamed(rule)) throw new Error("A search needs a session and the name of a rule.");
  if (!run || upTo(run, nextTime()).text !== scenario) {
    await openSession({ scenario, at: 0 });
    viewer.seek(viewer.length);
  }
  const [changes, began, count] = [differences(), performance.now(), html("output")];
  const effort = (states) => `${states.toLocaleString("en")} states in ${((performance.now() - began) / 1000).toFixed(1)} s`;
  const back = () => (history.state?.depth ? history.back() : (location.hash = address({ scenario })));
  strip([html("p", {}, `${changes}Searching for the shortest way to break it: `, count), tool("Stop", back)]);
  const tell = ({ execution, holds, states, is_out_of_memory: isOutOfMemory }) => {
    const failure = holds ? `“${ruleNamed(rule).property}” holds in every state within the bounds` : `The search reached its limit of ${isOutOfMemory ? "memory" : "time"}`;
    const result = execution.path ? `This is the shortest way from your cluster. ${changes}` : `${changes}${failure}, so this execution starts with a new cluster. `;
    const text = `${execution.stream.summary.slice(1).join(" ")} ${result}It explored ${effort(states)}.`;
    openRecording(execution.stream, [html("p", {}, plainText(text)), tool("Back to the cluster", back)], { scenario, rule, path: execution.path });
  };
  const fail = (error) => error.name !== "AbortError" && strip([html("p", {}, marked(error.message)), tool("Back to the cluster", back)]);
  // Actions need not wait for the search.
  call("break", { scenario, rule }, (states) => (count.value = effort(states))).then(tell, fail);
}

// Returns the model's state on the stage: its world, and its path in stateright's Explorer.
function here() {
  if (run) return { scenario: upTo(run, nextTime()).text, rule: disabledRule(run.text) || "", path: "/0" };
  return { ...world, path: world.path.split("/").slice(0, viewer.moment + 2).join("/") };
}

// Opens a menu with the steps that a server, or any server, can take next in the model. Each starts another execution.
async function branch(name, event) {
  const box = boxOf(event);
  viewer.pause();
  const { scenario, rule, path } = here();
  const next = (await call("follow", here()).catch(complain))?.next;
  if (!next) return;
  const steps = next.map(([server, text], place) => (!name || server === name) && [text, () => (location.hash = address({ scenario, break: rule, path: `${path}/${place}` }))]);
  // The Explorer listens on the server's own machine only.
  const isNear = hasServer && ["localhost", "127.0.0.1", "[::1]"].includes(location.hostname);
  const last = name ? ["Show its state", () => viewer.inspect(name)] : isNear && ["Open this state in stateright’s Explorer (new tab)", openExplorer];
  const note = run ? `The model checker goes on from here, without the messages on their way. ${differences()}` : !next.length && "Nothing, within the bounds of this model.";
  openMenu(box, { title: `What can happen next${name ? ` at ${name}` : ""}`, note, more: [...steps, last].filter(Boolean) });
}

// Opens a counterexample. With `path`, opens an execution that was continued with `branch`, at its last step.
async function openSteps({ scenario = "", counterexample, break: rule = counterexample, path }) {
  const { stream, path: end } = await call(path ? "follow" : "counterexample", { scenario, rule, path });
  openRecording(stream, [
    html("p", {}, plainText(stream.summary.slice(1).join(" ")), " ", stream.events.length ? "Stop at any step, click a server, and choose what happens next." : plainText(stream.verdict?.text || "")),
    ruleNamed(rule)?.is_simulated && html("a", { href: address({ scenario: withoutRule(newCluster(3), rule) }) }, "Can you do it yourself?"),
    path && tool("Undo the last step", () => history.back()),
  ], { scenario, rule, path: end });
  if (path) viewer.seek(viewer.length);
}

// Opens stateright's Explorer at the state on the stage.
async function openExplorer() {
  // Browsers open new windows only during a click.
  const page = window.open("about:blank");
  try {
    const { scenario, rule, path } = here();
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
  head(stream);
  view(stream, { live, ...(from?.path && { onServerClick: branch }) });
  if (!live && !addressed().at) {
    viewer.seek(viewer.opening);
    viewer.play();
  }
}

// Opens a recorded run. If it has not ended, the page follows it.
async function openRun(name) {
  if (!hasServer) throw new Error("Recorded runs need `raftlab serve`.");
  const path = `runs/${encodeURIComponent(name)}`;
  const live = (await request("runs")).some(([known, summary]) => known === name && !summary);
  let stream = await request(path);
  // The journals of a long run were deleted, and only its own page has the events.
  if (!stream) return location.replace(`api/${path}`);
  openRecording(stream, !live && [html("p", {}, html("b", {}, stream.verdict.name), " ", stream.verdict.text)], null, live);
  const follow = async (shown) => {
    await new Promise((done) => setTimeout(done, 1000));
    if (viewer !== shown) return;
    const next = await request(path);
    if (["servers", "notes"].every((part) => String(next[part]) === String(stream[part]))) viewer.update(next, viewer.length);
    else view(next, { live });
    head((stream = next));
    return follow(viewer);
  };
  if (live) follow(viewer).catch(complain);
}

async function copyLink() {
  if (editor.value !== editor.defaultValue) await edit();
  remember();
  const where = hasServer || location.protocol === "file:" ? " It names this copy of the lab; the part from `#` on works with any other." : "";
  const isCopied = await navigator.clipboard?.writeText(location.href).then(() => true, () => false);
  say(`The link is ${isCopied ? "copied" : "in the address bar"}.${where}`);
}

// Buttons that add a line to the session, and all others.
const LINES = {
  put: () => clientLine(run, "put", viewer.leaders[0]),
  get: () => clientLine(run, "get", viewer.leaders[0]),
  heal: () => repairs().join("\n"),
  add: () => `propose add n${Math.max(...Object.keys(viewer.state).map((name) => name.slice(1))) + 1}`,
};
const TOOLS = {
  partition: (event) => menu(event, "Partition into groups", () => partitionForm(Object.keys(viewer.state), viewer.leaders[0], viewer.faults)),
  settings: (event) => menu(event, "Settings of all servers", () => settingsForm(run, now())),
  undo: () => inTurn(undo),
  rules: () => listRules(""),
  events: () => openPanel("#events"),
  text: () => openPanel("#text"),
  edit: () => inTurn(edit),
  link: () => inTurn(copyLink),
  save() {
    download(editor.value, "session.scenario");
    say("Saved. `raftlab run session.scenario` repeats it exactly.");
  },
  share: () => inTurn(async () => download(await call("page", { scenario: editor.value }), "session.html")),
  handIn: () => openHandIn(catalogue.course),
  saveHandIn: () => saveHandIn(catalogue.course).catch(complain),
};
for (const element of document.querySelectorAll("[data-do]")) {
  const line = LINES[element.dataset.do];
  if (line) element.addEventListener("pointerdown", () => prepare(line()));
  element.addEventListener("click", (event) => {
    // Remove the focus after a mouse click, so that the space key controls playback again.
    if (event.detail) element.blur();
    if (line) inTurn(() => act(line()));
    else TOOLS[element.dataset.do](event);
  });
}
addEventListener("keydown", ({ key }) => key === "Escape" && openPanel(null));

try {
  catalogue = await call("catalogue");
  drawSyntax(catalogue.syntax);
  addEventListener("popstate", () => (opening = open()));
  await (opening = open());
} catch (error) {
  complain(error);
}
