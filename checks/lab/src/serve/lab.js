// The web lab. A session is the text of a scenario, and the URL holds it: the browser's back button is undo. The
// "stage" is the animated picture of the cluster.

import { html, marked } from "../viewer/dom.js";
import { mount } from "../viewer/main.js";
import { plainText, timeText } from "../viewer/words.js";
import { fetchCatalogue, fetchCounterexample, fetchPage, fetchRun, follow, searchViolation, simulate, startExplorer } from "./api.js";
import { address, drawHome, shortTitle, storyLink } from "./home.js";
import { boxOf, linkChoices, messageChoices, openMenu, serverChoices } from "./menus.js";
import { clientLine, disabledRule, extended, heading, requestText, upTo, withoutRule } from "./scenario.js";

const find = (selector) => document.querySelector(selector);
const secondsText = (us) => timeText(us, "us");
// Simulated time in microseconds: during playback, the scenario is extended by `AHEAD` at a time. Playback stops after
// `IDLE` without a user action.
const AHEAD = 6e6;
const IDLE = 60e6;

let catalogue = null;
let viewer = null;
// The simulated scenario: its text, lines, operations and whole stream. `null` for recordings.
let run = null;
// The model checker's world behind a counterexample: scenario, disabled rule, and path in stateright's Explorer.
let world = null;
// Increases when something else is opened or done, so that late answers are ignored.
let turn = 0;
// The last result of `prepare`.
let prepared = null;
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
  acting = acting.then(() => opening).then(() => run && action()).catch((error) => say(error.message));
}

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
  const mine = ++turn;
  const isHome = !["scenario", "counterexample", "run"].some((part) => parts[part]);
  say(null);
  viewer?.pause();
  find("#home").hidden = !isHome;
  find("#lab").hidden = isHome;
  if (isHome) {
    clear();
    document.title = "raftlab";
    return;
  }
  // After a step back in a session, or one more step, the old stage stays until the new one is ready.
  if (parts.path ? !world : !run || !parts.scenario) {
    clear(html("p", { class: "loading" }, "Loading …"));
    head("");
  }
  try {
    if (parts.path) await openSteps(parts, mine);
    else if (parts.break) await openSearch(parts, mine);
    else if (parts.scenario) await openScenario(parts, mine);
    else if (parts.counterexample) {
      const { stream, path } = await fetchCounterexample(parts.counterexample);
      openRecording(stream, mine, { strip: challenge(parts.counterexample), from: { scenario: "", rule: parts.counterexample, path } });
    }
    else await openRun(parts.run, mine);
  } catch (error) {
    if (mine !== turn) return;
    if (!viewer) clear();
    say(error.message);
  }
}

// Removes the viewer and everything that belongs to it, and shows `content` instead.
function clear(...content) {
  speed = viewer?.speed || speed;
  viewer?.destroy();
  viewer = run = world = null;
  for (const part of ["#tools", "#disabled"]) find(part).hidden = true;
  find("#viewer").replaceChildren(...content);
}

async function openScenario({ scenario, at }, mine) {
  const { title, about } = heading(scenario);
  const story = title && catalogue.stories.find((known) => heading(known.scenario).title === title);
  const count = /^up (\d+)/m.exec(scenario)?.[1] || "3";
  const short = story && shortTitle(story.name);
  if (story) head(short || title, short ? title : "", about, `lab run ${story.name}`);
  else head(title || (count === "1" ? "One server" : `${count} servers`), title ? "" : "Click a server, a link or a message, and see what Raft does about it.", about);
  const next = await patiently(simulated(scenario, 0));
  if (mine !== turn) return;
  say(null);
  show(next, 0);
  stopsAt = lastAction() + IDLE;
  if (at !== undefined) return;
  viewer.seek(viewer.opening);
  viewer.play();
}

// Says that a simulation is running, if it takes long.
function patiently(simulation) {
  const mine = turn;
  const patience = setTimeout(() => mine === turn && viewer && say("Running the scenario …"), 400);
  return simulation.finally(() => clearTimeout(patience));
}

// Runs a scenario. `known` is the number of events at its start that the page has already.
async function simulated(text, known) {
  const earlier = run;
  const answer = await simulate(text, known, earlier?.detail);
  const before = known ? earlier.stream.events.slice(0, answer.events_from) : [];
  return { ...answer, text, stream: { ...answer.stream, events: [...before, ...answer.stream.events] } };
}

// Shows a scenario, of which the first `from` events are on the page already. If it `continues` the one on the page, the
// viewer stays.
function show(next, from, continues) {
  const isSame = continues && ["servers", "notes"].every((part) => String(next.stream[part]) === String(run.stream[part]));
  const isEdited = run && editor.value !== run.text;
  run = next;
  if (isSame) {
    viewer.cut(from);
    viewer.append({ ...next.stream, events: next.stream.events.slice(from) });
  } else {
    // Hide the details (checks and evidence): only reports show them.
    view({ ...next.stream, details: [] }, { live: true, isTall: true, onMore: more, headline: false, footer, onServerClick, onLinkClick, onMessageClick });
  }
  find("#tools").hidden = false;
  find("[data-do=undo]").disabled = !history.state?.depth;
  if (script.open && !isEdited) editor.value = run.text;
  const rule = disabledRule(next.text);
  find("#disabled").hidden = !rule;
  if (rule) find("#disabled").replaceChildren(
    html("p", {}, html("b", {}, "Disabled: "), ruleNamed(rule)?.statement || rule), goal(rule),
    ...(isSearchable(rule) ? [tool("Break it", () => inTurn(() => search(rule)))] : []), tool("Enable again", () => inTurn(() => change(withoutRule(run.text, null), now()))));
  drawMoment(viewer.moment);
}

function view(stream, options) {
  speed = viewer?.speed || speed;
  viewer?.destroy();
  viewer = null;
  viewer = mount(find("#viewer"), stream, { address: false, onSeek: drawMoment, explain, ...options });
  viewer.speed = speed;
  drawMoment(viewer.moment);
}

// Shows a title, one or two sentences, and the command that repeats the story. The rest of the text is folded.
function head(title, text = "", about = "", command = "") {
  document.title = title ? `${title.replaceAll("`", "")} · raftlab` : "raftlab";
  const linked = (part) => marked(part, (name) => storyLink(catalogue.stories, name));
  find("#title").replaceChildren(...marked(title));
  find("#about").replaceChildren(
    html("p", {}, linked(text), " ", command && html("code", {}, command)),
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
// Returns the faults that are active at the time shown.
const faults = () => (run.stream.faults || []).filter(({ from, to }) => from <= now() && !(to <= now()));
// Returns whether there is a fault that `heal` removes.
const isFaulty = () => faults().some(({ kind }) => !["crash", "down", "pause"].includes(kind));
// Returns the lines that end all faults.
const repairs = () => [...(isFaulty() ? ["heal"] : []), ...faults().filter(({ text }) => text.startsWith("kill")).flatMap(({ servers }) => servers.map((name) => `start ${name}`))];
const lastAction = () => run.lines.findLast((line) => !/^\s*wait/.test(line.text))?.until || 0;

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
  const [mine, extending] = [turn, run];
  extending.isExtending = true;
  const next = await simulated(text, run.stream.events.length).catch((error) => error);
  extending.isExtending = false;
  if (mine !== turn) return;
  if (next instanceof Error) return void (viewer.pause(), say(next.message));
  const [time, plays] = [now(), viewer.isPlaying];
  show(next, next.events_from, true);
  if (!next.events_from) {
    viewer.seek(viewer.momentAt(time));
    if (plays) viewer.play();
  }
  remember();
}

// Simulates the scenario with one more line at the time that the stage shows. Menus call this while a person points at a
// choice, so that the result is there at the click.
function prepare(line) {
  const time = nextTime();
  const { text: before, isPast } = upTo(run, time);
  const text = `${before}\n${line}\nwait 3s\n`;
  if (prepared?.run !== run || prepared.text !== text) {
    const simulation = simulated(text, run.stream.events.findLastIndex((event) => event.at < time) + 1);
    // Ignore errors while the user only hovers. A click simulates again, and shows them.
    simulation.catch(() => (prepared = null));
    prepared = { run, text, simulation };
  }
  return { ...prepared, time, isPast };
}

// Adds a line to the scenario at the time that the stage shows. Everything after that time is replaced.
async function act(line, plays = flows()) {
  const { text, time, isPast, simulation } = prepare(line);
  await change(text, time, { simulation, plays });
  if (isPast) say(`What came after ${secondsText(time)} is replaced.`, tool("Undo", () => history.back()));
}

// Replaces the scenario. The browser's back button undoes that. `simulation` is given if only a line was added.
async function change(text, time, { simulation = null, plays = false } = {}) {
  const mine = ++turn;
  viewer.pause();
  try {
    const next = await patiently(simulation || simulated(text, 0));
    if (mine !== turn) return;
    remember();
    history.pushState({ depth: (history.state?.depth || 0) + 1 }, "", address({ scenario: text, at: time }));
    say(null);
    show(next, next.events_from, Boolean(simulation));
    stopsAt = Math.max(lastAction(), time) + IDLE;
    // An action made while the cluster starts is delayed until it has started, so seek to the action.
    viewer.seek(viewer.eventAt(Math.max(time, simulation ? lastAction() : 0)));
    if (plays) viewer.play();
  } catch (error) {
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

// Opens a menu. The clock stands still meanwhile. `choices` returns what is possible once earlier actions are done.
function menu(event, title, choices, extra) {
  const box = boxOf(event);
  // Remove the focus after a mouse click, so that the space key controls playback again.
  if (event.detail) event.currentTarget.blur();
  inTurn(() => {
    const [plays, wasPlaying] = [flows(), viewer.isPlaying];
    viewer.pause();
    let isDone = false;
    const { isPast } = upTo(run, nextTime());
    const notes = [isPast && `You are in the past, at ${secondsText(now())}. From here, the rest will be different.`];
    const choose = (line) => {
      isDone = true;
      inTurn(() => act(line, plays));
    };
    openMenu(box, { title, notes, choices: choices(), more: extra, prepare: (line) => run && prepare(line) }, choose, () => isDone || !wasPlaying || viewer?.play());
  });
}

function onServerClick(name, event) {
  menu(event, name, () => serverChoices(name, viewer.state[name], run.text), [["Show its state", () => viewer.inspect(name)]]);
}

function onLinkClick(from, to, event) {
  menu(event, `Link ${from} – ${to}`, () => linkChoices(from, to, run.stream.servers, isFaulty()));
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
  line.className = violated ? "broken" : "";
  line.replaceChildren(violated ? `“${violated.violation.property}” is violated.` : leaders > 1 ? "All guarantees hold: each term has only one leader." : "All guarantees hold.");
  if (violated && event !== violated) line.append(" ", tool("Show", () => viewer.seek(viewer.momentAt(violated.at))));
  drawOperations();
  find("[data-do=heal]").disabled = !run || !repairs().length;
  clearTimeout(remembering);
  if (run && !viewer.isPlaying) remembering = setTimeout(remember, 300);
}

// Returns links from the reasons of an event to the rules behind them.
function explain(event) {
  const because = (event?.because || []).join(" ");
  const sections = new Set(because.match(/(§|D )\d[\d.]*/g));
  const first = Object.keys(RULES).filter((name) => RULES[name].test(because));
  const known = [...sections].filter((section) => catalogue.rules.some((rule) => rule.section.includes(section)));
  // The Explorer listens on the server's own machine only.
  const isNear = ["localhost", "127.0.0.1", "[::1]"].includes(location.hostname);
  const others = (run || world?.path) && isNear && tool("What else can happen next?", openExplorer);
  return [html("div", { class: "reasons" }, others, known.map((section) => tool(`Rules: ${TOPICS[section] || plainText(section)}`, () => openRules(section, first))))];
}

// Sections of the paper and the dissertation that reasons name.
const TOPICS = {
  "§5.1": "terms", "§5.2": "elections", "§5.3": "replication", "§5.4.1": "up-to-date logs", "§5.4.2": "commits", "§7": "snapshots", "§8": "clients",
  "D 4.1": "membership", "D 4.2.3": "disruption", "D 6.2": "lost majority", "D 9.6": "pre-vote",
};

// Rules that decide a step, each with words of its reason.
const RULES = {
  "truncate-only-on-conflict": /conflicts with/, "prev-entry-matches": /did not append|match up to|lacks the entry/, "commit-within-match": /has committed index/,
  "majority-commits": /disks with index/, "commit-own-term": /counting replicas|not from its own term/, "ack-after-sync": /acknowledges entries once/,
  "one-vote-per-term": /no other vote|voted for/, "up-to-date-log": /candidate's/, "majority-elects": /votes of a majority|needs \d votes/,
  "step-down-on-higher-term": /newer than its own/, "leader-hears-majority": /itself included/, "pre-vote-out-of-contact": /refuses the pre-vote|hears from no leader/,
};

const RESULTS = {
  unknown: "The client got no answer. The write may still be committed later.",
  stale: "The client read an old value, although a newer one was confirmed before.",
};

// Shows the newest requests and their results at this time.
function drawOperations() {
  const time = now();
  const begun = ((run && run.operations) || []).filter((operation) => operation.at <= time).slice(-6);
  operations.replaceChildren(...begun.map(({ text, to, result, value }) => {
    const shown = to <= time ? result : "waiting";
    return html("li", { class: shown, title: RESULTS[shown] }, requestText(text), " ", html("b", {}, shown === "done" && value !== undefined ? `reads ${value}` : shown));
  }));
}

// Returns the rules of the core, and then those of the program around it.
const allRules = () => [
  ...catalogue.rules.map((rule) => ({ ...rule, is_simulated: true })),
  ...catalogue.counterexamples.filter((one) => !catalogue.rules.some((rule) => rule.statement === one.statement)).map((one) => ({ ...one, consequence: one.title })),
];
const ruleNamed = (name) => allRules().find((rule) => rule.name === name);
const isSearchable = (name) => catalogue.counterexamples.some((one) => one.name === name);

// Lists the rules that have all words of `query`. Those named in `first` are at the top.
function openRules(query = "", first = []) {
  const [dialog, input, list] = [find("#rules"), find("#rules input"), find("#rules ul")];
  const item = ({ name, section, statement, consequence, code, is_simulated: isSimulated }) => html("li", {},
    html("p", {}, html("b", {}, statement), ` ${plainText(section)}`), html("p", {}, `Without it: ${consequence}`),
    code && html("p", { class: "code" }, html("span", {}, `${code.file}:${code.line}`), html("code", {}, code.text)),
    run && tool(isSimulated ? "Disable" : "Break it in the checker", () => {
      dialog.close();
      inTurn(() => (isSimulated ? change(withoutRule(run.text, name), now()) : search(name)));
    }),
    isSearchable(name) && html("a", { href: address({ counterexample: name }), onclick: () => dialog.close() }, "Watch what goes wrong"));
  const draw = () => {
    const words = input.value.toLowerCase().split(/\s+/);
    const found = allRules().filter(({ code, ...rule }) => words.every((word) => Object.values(rule).join(" ").toLowerCase().includes(word)));
    found.sort((a, b) => first.includes(b.name) - first.includes(a.name));
    list.replaceChildren(...(found.length ? found.map(item) : [html("li", {}, "No rule has these words.")]));
  };
  input.oninput = draw;
  input.value = query;
  draw();
  dialog.showModal();
}

// Searches for a violation, from the cluster on the stage.
function search(rule) {
  remember();
  history.pushState({ depth: (history.state?.depth || 0) + 1 }, "", address({ scenario: upTo(run, nextTime()).text, break: rule }));
  return open();
}

async function openSearch({ scenario, break: rule }, mine) {
  if (!run) {
    await openScenario({ scenario, at: 0 }, mine);
    viewer.seek(viewer.length);
  }
  const stop = new AbortController();
  const started = performance.now();
  const tick = () => {
    if (mine !== turn) return stop.abort();
    if (!timer || find("#notice").firstChild) say(`Searching for the shortest way to break it: ${Math.round((performance.now() - started) / 1000)} s`, tool("Stop", () => history.back()));
    timer = setTimeout(tick, 1000);
  };
  let timer = 0;
  tick();
  const tell = (found) => {
    if (mine !== turn) return;
    const effort = ` The checker explored ${found.states.toLocaleString("en")} states in ${found.seconds.toFixed(1)} s.`;
    const result = [`${found.text[0].toUpperCase()}${found.text.slice(1)}.${found.states ? effort : ""}`, tool("Back to the cluster", () => history.back())];
    openRecording(found.stream, mine, { strip: result, from: { scenario, rule, path: found.path } });
  };
  // Actions need not wait for the search.
  searchViolation(scenario, rule, stop.signal).finally(() => clearTimeout(timer)).then(tell).catch((error) => mine === turn && say(error.message));
}

// Returns the path of the state on the stage in stateright's Explorer.
const pathHere = () => world.path.split("/").slice(0, viewer.moment + 2).join("/");

// Opens a menu with the steps that a server of a counterexample can take next. Each one starts another execution.
async function branch(name, event) {
  const [box, mine, here] = [boxOf(event), turn, pathHere()];
  viewer.pause();
  try {
    const { next } = await follow(world.scenario, world.rule, here);
    if (mine !== turn) return;
    const steps = next.map(([server, text], place) => server === name && [text, () => (location.hash = address({ ...addressed(), path: `${here}/${place}` }))]);
    openMenu(box, { title: `Continue from here: ${name}`, notes: [], choices: [], more: [...steps.filter(Boolean), ["Show its state", () => viewer.inspect(name)]] }, null, () => {});
  } catch (error) {
    say(error.message);
  }
}

// Opens an execution that was continued with `branch`, at its last step.
async function openSteps({ scenario = "", counterexample, break: rule = counterexample, path }, mine) {
  const { stream } = await follow(scenario, rule, path);
  openRecording(stream, mine, { strip: [...challenge(rule), tool("Undo the last step", () => history.back())], from: { scenario, rule, path } });
  if (mine === turn) viewer.seek(viewer.length);
}

// Opens stateright's Explorer at the state on the stage.
async function openExplorer() {
  // Browsers open new windows only during a click.
  const page = window.open("about:blank");
  try {
    const { scenario, rule, path } = run ? { scenario: upTo(run, nextTime()).text, rule: disabledRule(run.text) || "", path: "/0" } : { ...world, path: pathHere() };
    const port = await startExplorer(scenario, rule);
    page.location = `http://127.0.0.1:${port}/#/steps${path}`;
  } catch (error) {
    page.close();
    say(error.message);
  }
}

// Shows a stream that cannot be changed, with a strip above it.
function openRecording(stream, mine, { strip = [], live = false, from = null } = {}) {
  if (mine !== turn) return;
  say(null);
  run = null;
  world = from;
  find("#tools").hidden = true;
  find("#disabled").hidden = !strip.length;
  find("#disabled").replaceChildren(...strip);
  headOf(stream, !live && !from);
  view(stream, { live, isTall: true, headline: false, ...(from?.path && { onServerClick: branch }) });
  if (!live && !location.hash.includes("at=")) {
    viewer.seek(viewer.opening);
    viewer.play();
  }
}

// Shows the title and the results of a recording.
function headOf({ title, summary = [], about = "", verdict }, hasVerdict = false) {
  const [headline, ...results] = summary;
  if (hasVerdict) results.unshift(`${verdict.name}${verdict.text && `: ${verdict.text}`}.`);
  const isStory = catalogue.stories.some((known) => known.name === title);
  head(headline || title, plainText(results.join(" ")), plainText(about), isStory ? `lab run ${title}` : "");
}

async function openRun(name, mine) {
  catalogue = await fetchCatalogue();
  const live = catalogue.runs.some((known) => known.name === name && known.is_running);
  const { stream } = await fetchRun(name, 0);
  openRecording(stream, mine, { live });
  let [known, summary] = [stream.events.length, stream.summary];
  while (live && mine === turn) {
    await new Promise((done) => setTimeout(done, 1000));
    const part = await fetchRun(name, known);
    if (mine !== turn) return;
    // Every response repeats all faults and curves, so drop the old ones first.
    viewer.cut(known);
    viewer.append(part.stream);
    known += part.stream.events.length;
    // The folded text stays open until the results change.
    if (String(part.stream.summary) !== String(summary)) headOf(part.stream);
    summary = part.stream.summary;
  }
}

// Shows a sentence above the stage, or removes it. Its place stays free, so that the stage does not move.
function say(text, ...tools) {
  find("#notice").replaceChildren(...(text ? [html("span", {}, marked(text)), ...tools, html("button", { type: "button", "aria-label": "Close", onclick: () => say(null) }, "×")] : []));
}

function download(blob, name) {
  const link = html("a", { href: URL.createObjectURL(blob), download: name });
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 1000);
}

function save() {
  download(new Blob([run.text], { type: "text/plain" }), "session.scenario");
  say("Saved. `lab run session.scenario` repeats it exactly.");
}

async function share() {
  await fetchPage(run.text).then((page) => download(page, "session.html"), (error) => say(error.message));
}

const TOOLS = {
  put: () => inTurn(() => act(clientLine(run.text, "put"))),
  get: () => inTurn(() => act(clientLine(run.text, "get"))),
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
  catalogue = await fetchCatalogue();
  drawHome(catalogue);
  await (opening = open());
} catch (error) {
  document.body.prepend(html("p", { class: "strip" }, marked(error.message)));
}
