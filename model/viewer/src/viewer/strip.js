// The strip below the logs that draws the last seconds to scale, whenever time is the subject.

/** @import { Span } from "#viewer/periods.js" */
/** @import { Timeline } from "#viewer/timeline.js" */
import { evenTimes, ticks, timeAxis } from "#viewer/axis.js";
import { termClass } from "#viewer/cells.js";
import { classes, html, svg, textWidth } from "#viewer/dom.js";
import { clamp } from "#viewer/numbers.js";
import { overlaps, recentPast } from "#viewer/periods.js";
import { tooltip } from "#viewer/shapes.js";
import { durationText } from "#viewer/words.js";

// Sizes in pixels. A lane has two tracks: the server's role, and below it what it waits for.
const AXIS_HEIGHT = 18;
const HEIGHTS = { belowLogs: { track: 16, lane: 37 }, alone: { track: 28, lane: 68 } };
const CUT_HEIGHT = 16;
const FONT_SIZE = 12;
/** Width of the sign of an answer, with the space around it. */
const MARK_WIDTH = 18;
/** Width beyond which the strip is magnified, as on a projector. */
const WIDTH_MAX = 600;

const LANES_MAX = 3;
/** The axis grows in steps of this many microseconds, so that it mostly stands still. */
const STEP_US = 1e6;

export class Strip {
  element = html("div", { class: "rv-strip" });
  #timeline;
  #isWhole;
  #axis;
  #height;
  #now = 0;
  /** The servers that have a lane. */
  #servers = [];

  /** @param {Timeline} timeline */
  constructor(timeline, { isWhole = false } = {}) {
    this.#isWhole = isWhole;
    this.#timeline = timeline;
  }

  /** Draws the time around a fault of a disk or clock. Without one, a strip that `isWanted` shows the whole run. */
  draw(moment, isWanted = false) {
    const past =
      recentPast(this.#timeline, moment, this.#isWhole) ??
      recentPast(this.#timeline, moment, isWanted);
    this.element.hidden = !past;
    if (!past) return;

    const logs = this.element.parentElement.querySelector(".rv-table");
    this.#height = logs?.clientHeight ? HEIGHTS.belowLogs : HEIGHTS.alone;

    const { from, spans, cuts } = past;
    const width = Math.min(this.element.clientWidth, WIDTH_MAX) || WIDTH_MAX;
    this.#now = this.#timeline.time(moment);
    const duration = Math.ceil((this.#now - from) / STEP_US + 0.6) * STEP_US;
    this.#axis = timeAxis(from, from + duration, width, "us");
    this.#servers = mainServers(this.#timeline, moment, past);

    // The cuts of the network have a track of their own, below the lanes.
    const lanesBottom = AXIS_HEIGHT + this.#servers.length * this.#height.lane;
    const bottom = lanesBottom + (cuts.length > 0 ? CUT_HEIGHT : 0);
    const shown = spans.filter(({ server }) => this.#servers.includes(server));
    const x = this.#x(this.#now);
    const parts = [
      ticks(evenTimes(this.#axis), this.#axis, AXIS_HEIGHT, bottom),
      this.#servers.map((name) => this.#lane(name, moment)),
      svg("line", { class: "rv-now", x1: x, x2: x, y1: AXIS_HEIGHT, y2: bottom }),
      shown.map((span, place) => this.#bar(span, shown.slice(place + 1), moment)),
      cuts.map((cut) => this.#cut(cut, lanesBottom)),
      overlaps(spans).map((overlap) => this.#overlap(overlap, lanesBottom)),
      this.#answers(moment, bottom + this.#height.track - 3),
    ];

    const viewBox = `0 0 ${width} ${bottom + this.#height.track + 2}`;
    const summary = shown.slice(-12).map((span) => `${span.server}: ${labelsOf(span)[0]}`);
    const label = `The last seconds. ${summary.join("; ")}`;
    this.element.replaceChildren(svg("svg", { viewBox, role: "img", "aria-label": label }, parts));
  }

  #x(time) {
    return clamp(this.#axis.x(time), this.#axis.left, this.#axis.right);
  }

  #top(server) {
    return AXIS_HEIGHT + this.#servers.indexOf(server) * this.#height.lane + 2;
  }

  /** Draws the name of a server, and a dot for each time that it has heard from a leader. */
  #lane(name, last) {
    const timeline = this.#timeline;
    const top = this.#top(name);
    const size = { width: this.#axis.right, height: 2 * this.#height.track };
    const parts = [
      svg("rect", { class: "rv-strip-lane", y: top, rx: 4, ...size }),
      svg("text", { class: "rv-lane-name", x: 6, y: top + this.#height.track + 5 }, name),
    ];

    // Heartbeats that the stream leaves out would look like a silent leader.
    if (!timeline.hasHeartbeats || this.#axis.from < timeline.heartbeatsFrom) return parts;

    const places = new Set();
    for (let moment = timeline.momentAtTime(this.#axis.from) + 1; moment <= last; moment++) {
      const message = timeline.delivered(moment);
      const isHeard = message?.kind === "AppendEntries" && message.to === name;
      if (isHeard) places.add(Math.round(this.#x(timeline.time(moment))));
    }
    const dot = (cx) =>
      svg("circle", { class: "rv-beat", cx, cy: top + this.#height.track / 2, r: 3.5 });
    return [parts, [...places].map(dot)];
  }

  /** Returns the left edge, the width and the top of a span's bar. */
  #place({ server, kind, from, to }) {
    const isOffice = kind === "office";
    const x = this.#x(from);
    const width = Math.max(2, this.#x(isOffice ? Math.min(to, this.#now) : to) - x);
    const y = this.#top(server) + (isOffice || kind === "timeout" ? 0 : this.#height.track + 1);
    return { x, width, y };
  }

  /**
   * @param {Span} span
   * @param {Span[]} later The spans that are drawn after it, and so may cover it.
   */
  #bar(span, later, moment) {
    const { server, kind, to, term } = span;
    const isOffice = kind === "office";
    const { x, width, y } = this.#place(span);
    const covers = later.map((other) => this.#place(other)).filter((other) => other.y === y);
    const free = widestFreePart({ x, width }, covers);

    const isOfClock = (fault) => fault.percent !== undefined && fault.servers.includes(server);
    const labels = labelsOf(span, this.#timeline.faultsAt(moment).findLast(isOfClock));
    // The newest bar of a track has room to its right.
    const within = (room) => labels.find((text) => textWidth(text, FONT_SIZE) + 6 < room);
    const inside = within(free.width);
    const isGrowing = span.isOpen || (isOffice && to > this.#now);
    const beside = isGrowing && width < 70 && within(this.#axis.width - x - width);
    const baseline = y + this.#height.track / 2 + 4;
    const text = beside
      ? svg("text", { x: x + width + 4, y: baseline }, beside)
      : svg("text", { class: "rv-inside", x: free.x + 3, y: baseline }, inside);

    const box = svg("rect", { x, y, width, height: this.#height.track - 1, rx: 3 });
    const look = classes(`rv-span rv-span-${kind}`, isOffice && termClass(term));
    return svg("g", { class: look }, tooltip(labels[0]), box, text);
  }

  #cut({ from, to, server }, top) {
    const x = this.#x(from);
    const width = Math.max(2, this.#x(to) - x);
    const label = server ? `${server} is cut off` : "links are cut";
    const box = svg("rect", { x, y: top, width, height: CUT_HEIGHT - 1, rx: 3 });

    // A short cut has its label beside its bar.
    const fits = textWidth(label, FONT_SIZE) + 6 < width;
    const place = fits ? { class: "rv-inside", x: x + 3 } : { x: x + width + 4 };
    const text = svg("text", { ...place, y: top + CUT_HEIGHT - 4 }, label);
    return svg("g", { class: "rv-span rv-span-cut" }, box, text);
  }

  #overlap({ from, to }, bottom) {
    const x = this.#x(from);
    const size = { width: this.#x(to) - x, height: bottom - AXIS_HEIGHT };
    return svg("rect", { class: "rv-overlap", x, y: AXIS_HEIGHT, ...size });
  }

  /** Marks the client's answers as far as there is room: the first stale read, the writes, the rest. */
  #answers(moment, y) {
    const timeline = this.#timeline;
    const requests = [...timeline.requests.values()]
      .filter(({ to }) => to <= moment && timeline.time(to) >= this.#axis.from)
      .sort((a, b) => b.to - a.to);
    const firstStale = requests.filter(({ violation }) => violation).slice(-1);
    const writes = requests.filter(({ command }) => command);

    const label = { x: 4, width: textWidth("client", FONT_SIZE, 700) };
    const marks = [svg("text", { class: "rv-tick", x: label.x, y }, "client")];
    const taken = [label];
    const isFree = ({ x, width }) =>
      x > this.#axis.left - MARK_WIDTH &&
      x + width < this.#axis.width &&
      widestFreePart({ x, width }, taken).width === width;

    for (const { to, text, isDone, violation } of new Set([
      ...firstStale,
      ...writes,
      ...requests,
    ])) {
      const x = this.#x(timeline.time(to));
      const answered = violation ? "✗" : "✓";
      const sign = isDone ? answered : "?";
      const words = violation ? "stale read" : text;

      // The sign is at the time of the answer, with the words on whichever side has room.
      const width = textWidth(words, FONT_SIZE, 700) + MARK_WIDTH;
      const toRight = { x: x - 5, width, text: `${sign} ${words}` };
      const toLeft = { x: x - 5 - width, width, text: `${words} ${sign}` };
      const mark = [toRight, toLeft].find(isFree);
      if (!mark) continue;

      taken.push(mark);
      const look = classes(isDone ? "rv-done" : "rv-unconfirmed", violation && "rv-stale");
      marks.push(svg("text", { class: `rv-answer ${look}`, x: mark.x, y }, mark.text));
    }
    return marks;
  }
}

/** Returns the widest part of a bar that none of the `covers` hides. Each has an `x` and a `width`. */
function widestFreePart(bar, covers) {
  const end = bar.x + bar.width;
  const inside = covers.filter(({ x, width }) => x < end && x + width > bar.x);
  if (inside.length === 0) return bar;

  let widest = { x: bar.x, width: 0 };
  let start = bar.x;
  for (const cover of [...inside.toSorted((a, b) => a.x - b.x), { x: end, width: 0 }]) {
    if (cover.x - start > widest.width) widest = { x: start, width: cover.x - start };
    start = Math.max(start, cover.x + cover.width);
  }
  return widest;
}

/** Returns the servers that matter most: a faulty one, the latest leaders, and who timed out. */
function mainServers(timeline, moment, { faults, spans }) {
  const having = (wanted) => spans.filter(({ kind }) => kind === wanted).map((span) => span.server);
  const all = timeline.serversAt(moment).map(({ name }) => name);
  const faulty = faults.at(-1)?.servers ?? [];
  const ranked = new Set([...faulty, ...having("office").reverse(), ...having("timeout"), ...all]);
  return all.filter((name) => [...ranked].indexOf(name) < LANES_MAX);
}

/** Returns the labels of a span, the longest first. `skew` is the fault of its server's clock. */
function labelsOf({ kind, from, to, term = 0, isOpen = false }, skew = null) {
  const time = durationText(to - from);
  const clock = skew ? `by its own clock, which runs at ${skew.percent} %` : "by its own clock";
  return {
    office: [`leads term ${term}`, `term ${term}`, String(term)],
    timeout: [`no heartbeat for ${time}: timeout`, `timeout ${time}`, "timeout"],
    fsync: isOpen
      ? [`fsync ${time} so far`, "still in fsync", "fsync"]
      : [`fsync ${time}`, "fsync"],
    repair: ["the disk is fast again", "fast disk"],
    lease: [`lease, ${clock}`, "lease"],
    promise: [`promise not to vote, ${clock}`, "promise not to vote", "promise"],
  }[kind];
}
