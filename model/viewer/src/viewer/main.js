// Shows a stream of events (`raftlab-events/2`) in an element.

import { Curves } from "./curves.js";
import { button, html, marked } from "./dom.js";
import { Events, told } from "./events.js";
import { Grid } from "./grid.js";
import { Lanes } from "./lanes.js";
import { Player } from "./player.js";
import { Stage } from "./stage.js";
import { Timeline } from "./timeline.js";
import { roleName } from "./words.js";

// Shows `stream` in `element`, and returns an object to control the viewer.
//
// Options:
// - `onServerClick(name, event)`: is called when a server is clicked, instead of opening the panel with its state
// - `onLinkClick(from, to, event)`, `onMessageClick(message, event)`: make links and messages clickable
// - `onSeek(moment, event)`: is called after each change of the moment
// - `live`: true if more events follow; messages without an arrival are then still on their way
// - `onMore()`: is called near the last event of playback, to `update` the stream; playback then never ends by itself
// - `onResume()`: is called if playback starts at the last event, and returns the moment from which it plays
// - `explain(event)`: returns elements that are shown after the description of an event
// - `tools`: an element that is shown beside the player
// - `hasNoKeys`: true if the arrow keys and the space key keep their usual meaning
// - `isEmbedded`: true if the page around the viewer has the headline and owns the address, and shows `lists` itself
export function mount(element, stream, options = {}) {
  const timeline = new Timeline(stream, options.live);
  const caption = html("div", { class: "rv-caption", "aria-live": "polite" });
  const panel = html("div", { class: "rv-panel", hidden: "" });
  let inspected = null;
  let remembered = 0;
  const inspect = (name) => {
    inspected = name === inspected ? null : name;
    drawPanel(player.moment);
    // On a phone, the panel is below the screen.
    if (inspected) panel.scrollIntoView({ block: "nearest" });
  };
  const drawPanel = (moment) => {
    panel.hidden = inspected === null;
    if (panel.hidden) return;
    const name = inspected;
    const factsAt = (at) => facts(timeline.statesAt(at)[name], name);
    const origin = ([term, value]) => {
      const isSet = (at) => factsAt(at).some((fact) => fact[0] === term && fact[1] === value);
      let at = moment;
      while (at > 0 && isSet(at - 1)) at--;
      return at;
    };
    const link = (fact) => html("span", { title: "Show the event that set this", ...button(() => seek(origin(fact))) }, fact[1]);
    panel.replaceChildren(
      html("button", { type: "button", "aria-label": "Close", onclick: () => inspect(name) }, "×"), html("h2", {}, name),
      html("dl", {}, factsAt(moment).map((fact) => [html("dt", {}, fact[0]), html("dd", {}, link(fact))])));
  };
  const seek = (moment) => player.go(moment);
  const stage = new Stage(timeline, { onServerClick: inspect, ...options });
  const [grid, events, curves] = [new Grid(timeline), new Events(timeline, seek), new Curves(timeline)];
  const lanes = new Lanes(timeline, seek, (axis) => curves.resize(axis));
  let described = null;
  // The lists are drawn only while they are shown, and so have a width.
  let listsWidth = 0;
  const show = (moment) => {
    // Heartbeats do not replace the description of the last important event. During playback, writes under load do not
    // replace it either.
    let shown = moment;
    while (shown && (player.isPlaying ? timeline.isPassing(shown) : timeline.isQuiet(shown))) shown--;
    const event = timeline.event(shown);
    stage.draw(moment, player.isPlaying);
    grid.draw(moment);
    if (listsWidth) for (const list of [lanes, events, curves]) list.draw(moment);
    drawPanel(moment);
    if (event !== described || !shown) caption.replaceChildren(...(shown ? told(timeline, shown) : [html("p", { class: "rv-effect" }, "Nothing has happened yet.")]), ...((options.explain && options.explain(event)) || []));
    described = event;
    clearTimeout(remembered);
    // Browsers allow only a few changes of the address per second.
    if (!options.isEmbedded && !player.isPlaying) remembered = setTimeout(() => history.replaceState(null, "", `#at=${timeline.time(moment)}`), 200);
    if (options.onSeek) options.onSeek(moment, timeline.event(moment));
  };
  const player = new Player(timeline, show, (part) => stage.travel(part), options);
  // Playback waits while a finger or mouse button is down, so that a click hits what it points at.
  const hold = () => (player.isHeld = true);
  const release = () => setTimeout(() => (player.isHeld = false), 50);
  const scene = html("div", { class: "rv-scene" }, stage.element, grid.element, panel);
  const lists = html("div", { class: "rv-lists" }, lanes.element, events.element, curves.element, details(stream), log(timeline));
  const screen = html("div", { class: "rv-screen", onpointerdown: hold, onpointerup: release, onpointercancel: release, onpointerleave: release }, caption, scene, html("div", { class: "rv-controls" }, options.tools, player.element));
  // A plain model has one state, and no servers or messages to draw.
  const isPlain = !grid.isRaft && stream.servers.length === 1 && !stream.in_flight && !stream.events.some((event) => event.sent);
  const root = html("div", { class: isPlain ? "rv rv-plain" : "rv" }, options.isEmbedded ? screen : [headline(stream), screen, lists]);
  element.replaceChildren(root);

  const drawLists = () => {
    listsWidth = lists.clientWidth;
    if (!listsWidth) return;
    events.extend();
    lanes.resize(listsWidth);
    for (const list of [lanes, events, curves]) list.draw(player.moment);
  };
  // The picture takes the part of the window that the headline leaves.
  const fit = () => screen.style.setProperty("--above", `${screen.offsetTop}px`);
  const observer = new ResizeObserver(() => {
    requestAnimationFrame(fit);
    stage.resize();
    if (lists.clientWidth !== listsWidth) requestAnimationFrame(drawLists);
  });
  for (const part of [stage.frame, lists]) observer.observe(part);
  const key = (event) => player.key(event);
  const follow = () => seek(startOf(timeline));
  if (!options.hasNoKeys) document.addEventListener("keydown", key);
  if (!options.isEmbedded) addEventListener("hashchange", follow);
  fit();
  stage.resize();
  drawLists();
  player.seek(options.live && !options.onMore ? timeline.last : startOf(timeline));

  return {
    // The element with the list of events, the lanes and the curves.
    lists,
    // Replaces the stream by one that has the same events up to a moment. If the viewer shows the last of those, it moves
    // on to the new last event.
    update(next, moment) {
      events.cut(moment);
      for (const part of [player, stage, lanes, curves]) part.moment = Math.min(part.moment, moment);
      const isAtEnd = player.moment === moment;
      timeline.update(next, moment);
      player.extend();
      // The stage is not drawn again, so that messages keep moving.
      if (listsWidth) drawLists();
      if (isAtEnd && !player.isPlaying && !options.onMore) player.seek(timeline.last);
    },
    // Shows a moment: 0 is before the first event, and `length` is after the last.
    seek,
    get moment() { return player.moment; },
    get length() { return timeline.last; },
    get isPlaying() { return player.isPlaying; },
    // Returns the moment at which playback begins: just before the first fault or request of a client.
    get opening() { return timeline.prelude; },
    // Selected playback speed, as a factor: 1 is normal.
    get speed() { return player.speed.value; },
    set speed(value) { player.speed.value = value; },
    // Returns the time of the present moment, in the stream's unit.
    get time() { return timeline.time(player.moment); },
    // Returns the last moment that is not after a time.
    momentAt: (time) => timeline.moment(time),
    // Returns the last moment that is not after `time`. Of several events at the same time, it prefers the last one
    // that changes something.
    eventAt(time) {
      const last = timeline.moment(time);
      let moment = last;
      while (timeline.isQuiet(moment) && moment > 1 && timeline.time(moment - 1) === timeline.time(last)) moment--;
      return timeline.isQuiet(moment) ? last : moment;
    },
    // Returns the messages that are on their way, oldest first.
    get messages() { return timeline.inFlight(player.moment).map(({ message }) => message); },
    // Returns the faults that last at the present moment.
    get faults() { return timeline.faultsAt(player.moment); },
    // Returns the first event up to the present moment that violated a property, if there is one.
    get violation() { return timeline.events.slice(0, player.moment).find((event) => event.violation); },
    // Returns the states of all servers at the present moment, by name.
    get state() { return Object.fromEntries(timeline.serversAt(player.moment)); },
    // Returns the names of the running servers that call themselves leader, the newest first.
    get leaders() { return timeline.leadersAt(player.moment).map(([name]) => name); },
    play: () => player.isPlaying || player.toggle(),
    pause: () => player.pause(),
    // Opens or closes the panel with the whole state of a server.
    inspect,
    // Removes the viewer.
    destroy() {
      player.pause();
      clearTimeout(remembered);
      observer.disconnect();
      document.removeEventListener("keydown", key);
      removeEventListener("hashchange", follow);
      root.remove();
      lists.remove();
    },
  };
}

// Returns the moment to show first: that of the time in the address (`#at=12`), of the stream's `focus`, or of the last
// violation. Otherwise, this is the start.
function startOf(timeline) {
  const asked = /[#&]at=(\d+)/.exec(location.hash);
  if (asked) return timeline.moment(Number(asked[1]));
  if (timeline.stream.focus !== undefined) return timeline.moment(timeline.stream.focus);
  return timeline.events.findLastIndex((event) => event.violation) + 1;
}

function headline(stream) {
  const { verdict, summary = [], about, notes = [] } = stream;
  const tone = { VERIFIED: "good", VIOLATED: "bad", UNEXPECTED: "bad", ERROR: "bad" };
  return html("header", { class: "rv-headline" },
    verdict && html("p", { class: `rv-verdict rv-${tone[verdict.name] || "doubtful"}` }, html("strong", {}, verdict.name), " ", marked(verdict.text)),
    html("h1", {}, marked(summary[0] || stream.title)),
    summary.slice(1).map((line) => html("p", {}, marked(line))),
    notes.map((note) => html("p", { class: "rv-note" }, note)),
    about && html("details", {}, html("summary", {}, "Background"), html("p", {}, marked(about))));
}

// Returns the whole state of a server: names and values.
function facts(state, name) {
  const list = (values) => (values || []).join(", ") || null;
  const own = (state.fields || []).map((field) => (/^\w+: /.test(field) ? [field.split(": ")[0], field.slice(field.indexOf(": ") + 2)] : ["state", field]));
  const rows = state.fields ? own : [
    ["role", roleName(state, name)],
    ["term", `${state.term}`],
    ["vote", state.vote || "none"],
    ["leader", state.leader || "unknown"],
    ["votes", list(state.votes)],
    ["match/next index", list(Object.entries(state.progress || {}).map(([peer, { matched, next }]) => `${peer} ${matched}/${next}`))],
    ["log (index@term)", state.log.map((entry) => `${entry.index}@${entry.term}${entry.kind === "no-op" ? "" : `=${entry.value}`}`).join(" ") || "empty"],
    ["snapshot", state.snapshot ? `up to ${state.snapshot}` : null],
    ["commit, applied", state.applied ? `${state.commit}, ${state.applied}` : `${state.commit}`],
    ["configuration", state.members],
    ["on disk", state.disk.log && `term ${state.disk.term}, vote ${state.disk.vote || "none"}, log ${state.disk.log}`],
    ["not synced", list(state.unsynced)],
    ["executed", list(state.executed)],
    ["violates", state.broken],
  ];
  return rows.filter(([, value]) => value);
}

// Returns the folded log of all events. It is written only when it is opened.
function log(timeline) {
  const text = html("pre", { tabindex: 0 });
  const write = () => text.replaceChildren(timeline.events.flatMap((event) => event.output || []).join("\n"));
  const hasAny = timeline.events.some((event) => event.output);
  return hasAny && html("details", { class: "rv-details", ontoggle: write }, html("summary", {}, "Every step in full"), text);
}

// Returns the checks and the evidence of a run.
function details(stream) {
  return (stream.details || []).map(({ title, lines, is_open: isOpen }) => html("details", { class: "rv-details", open: isOpen && "" }, html("summary", {}, title), html("pre", { tabindex: 0 }, lines.join("\n"))));
}
