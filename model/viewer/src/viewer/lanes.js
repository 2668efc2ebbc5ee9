// Lanes: one per server over time, with messages between them and faults as bands. Real time is stretched where much happens.

import { axis, evenTimes, nearTimes, ticks } from "./axis.js";
import { arrowhead, clip, html, svg, textWidth } from "./dom.js";
import { family } from "./stage.js";
import { messageText, news, timeText } from "./words.js";

// Heights of two rows in pixels: for the times of the axis, and for the present time.
const AXIS = 18;
const NOW = 20;
const TOP = AXIS + NOW;
const LANE = 66;
// Height and maximum number of rows for the requests of clients.
const REQUEST = 21;
const REQUESTS = 5;
// Maximum width of a request, and of its answer.
const WORDS = 150;
// Minimum distance between two steps in pixels. A longer execution is shown in part.
const STEP = 11;
// Minimum range that is shown, in steps or in milliseconds of playback.
const SHORTEST = { step: 4, us: 100 };

// Returns a text for a band of this width, or nothing if too little of it would be left.
function label(text, width) {
  const short = clip(text, width, 10.5);
  return short === text || short.length > 10 ? short : "";
}

// Returns whether an arrow passes through a text that is 11 pixels high. `y` is its baseline.
function isCrossed(arrows, left, right, y) {
  return arrows.some(({ x1, y1, x2, y2 }) => {
    const [top, bottom] = [Math.max(y - 10, Math.min(y1, y2)), Math.min(y + 3, Math.max(y1, y2))];
    const [one, other] = [top, bottom].map((height) => x1 + ((height - y1) / (y2 - y1)) * (x2 - x1));
    return top < bottom && Math.max(one, other) > left - 3 && Math.min(one, other) < right + 3;
  });
}

// Returns the first place between `left` and `right` at which no arrow passes through a text of this width.
function clearPlace(arrows, width, left, right, y) {
  for (let x = left; x + width <= right; x += 4) if (!isCrossed(arrows, x, x + width, y)) return x;
  return undefined;
}

export class Lanes {
  // `showRange` gets a plain time axis whenever the range changes.
  constructor(timeline, seek, showRange) {
    this.timeline = timeline;
    this.seek = seek;
    this.showRange = showRange;
    this.zoom = 1;
    const tool = (text, label, factor) => html("button", { type: "button", "aria-label": label, title: label, onclick: () => this.scale(factor) }, text);
    this.range = html("span", { class: "rv-range" });
    [this.more, this.less] = [tool("−", "Show more time", 0.5), tool("+", "Show less time", 2)];
    this.tools = html("span", { class: "rv-tools" }, this.range, this.more, this.less);
    this.picture = svg("svg", { class: "rv-lanes", role: "img", "aria-label": "Servers over time" });
    this.picture.addEventListener("click", (event) => {
      const x = event.clientX - this.picture.getBoundingClientRect().left;
      if (this.axis) this.seek(this.timeline.momentAt(this.axis.time(x) + (this.timeline.unit === "step" ? 0.5 : 0)));
    });
    this.element = html("section", { class: "rv-section" }, html("h2", {}, "Over time", this.tools), this.picture);
    this.moment = 0;
  }

  scale(factor) {
    this.zoom = Math.max(1, Math.min(4096, this.zoom * factor));
    this.resize(this.width);
  }

  resize(width) {
    this.width = width;
    this.axis = null;
    this.draw(this.moment);
  }

  // Returns the range of places to show: everything, or a part around the present moment.
  window() {
    const { last, places, unit } = this.timeline;
    const all = Math.max(places[last], 1);
    const most = unit === "step" ? Math.min(all, Math.floor((this.width - 62) / STEP)) : all;
    const length = Math.max(SHORTEST[unit], most / this.zoom);
    if (length >= all) return [0, all];
    const now = places[this.moment];
    // The range moves only when the present moment comes near its end.
    if (this.axis && now >= this.axis.from + length * 0.1 && now <= this.axis.to - length * 0.1) return [this.axis.from, this.axis.to];
    const from = Math.round(Math.max(0, Math.min(all - length, now - length / 2)));
    return [from, from + length];
  }

  // Returns the position of a moment in pixels.
  x(moment) {
    return this.axis.x(this.timeline.places[moment]);
  }

  draw(moment) {
    this.moment = moment;
    if (!this.width) return;
    const [from, to] = this.window();
    if (!this.axis || this.axis.from !== from || this.axis.to !== to) this.drawAll(from, to);
    const x = this.x(moment);
    this.head.setAttribute("transform", `translate(${x} 0)`);
    this.now.textContent = timeText(this.timeline.time(moment), this.timeline.unit, "");
    const width = textWidth(this.now.textContent, 11, 700) + 10;
    // At the right edge, the time is on the left of its line.
    const aside = Math.min(0, this.width - x - width / 2);
    this.now.setAttribute("x", aside);
    this.plate.setAttribute("width", width);
    this.plate.setAttribute("x", aside - width / 2);
  }

  drawAll(from, to) {
    const { timeline, width } = this;
    const { unit } = timeline;
    this.axis = axis(from, to, width, unit);
    const clients = TOP + timeline.servers.length * LANE;
    const { parts: asked, rows } = this.requests(clients + 6);
    const height = clients + (rows ? rows * REQUEST + 8 : 2);
    const times = axis(timeline.timeAt(from), timeline.timeAt(to), width, unit);
    const isWhole = from <= 0 && to >= timeline.places[timeline.last];
    this.more.setAttribute("aria-disabled", this.zoom <= 1);
    this.less.setAttribute("aria-disabled", to - from <= SHORTEST[unit]);
    this.range.textContent = isWhole ? (unit === "us" ? "Busy moments are stretched." : "") : `${timeText(Math.round(times.from), unit)} to ${timeText(Math.round(times.to), unit)}`;
    for (const [name, value] of [["width", width], ["height", height], ["viewBox", `0 0 ${width} ${height}`]]) this.picture.setAttribute(name, value);
    this.ys = new Map(timeline.servers.map((name, at) => [name, TOP + at * LANE + LANE / 2 + 2]));
    this.head = svg("g", { class: "rv-playhead" }, svg("line", { y1: TOP, y2: height }), this.plate = svg("rect", { y: AXIS, height: 18, rx: 4 }), this.now = svg("text", { y: AXIS + 13, "text-anchor": "middle" }));
    const [first, last] = [timeline.momentAt(from), timeline.momentAt(to)];
    // Distance between the first and the last shown event, in pixels.
    this.used = this.x(last) - this.x(first);
    let shown = 0;
    this.isDense = false;
    for (let moment = first + 1; moment <= last; moment++) shown += this.hasDot(moment) ? 1 : 0;
    this.isDense = shown * 7 > this.used;
    const arrows = this.arrows(first, last);
    const { bars, words } = this.bars(first, last, arrows);
    const { bands, names: faults } = this.faults(height, arrows);
    const inner = [bands, bars, this.messages(arrows), faults, words, this.marks(first, last, arrows), asked];
    const frame = svg("svg", { x: this.axis.left - 8, width: this.axis.right - this.axis.left + 16, height, viewBox: `${this.axis.left - 8} 0 ${this.axis.right - this.axis.left + 16} ${height}` }, inner);
    const names = timeline.servers.map((name) => svg("text", { class: "rv-lane-name", x: 6, y: this.ys.get(name) + 5 }, name));
    if (rows) names.push(svg("text", { class: "rv-tick", x: 0, y: clients + 17 }, "clients"));
    const stretched = { ...this.axis, x: (time) => this.axis.x(timeline.placeOf(time)), time: (x) => timeline.timeAt(this.axis.time(x)) };
    const grid = unit === "us" ? ticks(nearTimes(stretched), stretched, AXIS, height) : ticks(evenTimes(times), times, AXIS, height);
    this.picture.replaceChildren(arrowhead("rv-tip", 6), ...grid, ...names, frame, this.head);
    this.showRange(isWhole ? axis(times.from, timeline.end, width, unit) : times);
  }

  // Draws a band for each fault, with its name beside the arrows of messages.
  faults(height, arrows) {
    const { axis, timeline } = this;
    const names = [];
    const within = (place) => axis.x(Math.max(axis.from, Math.min(axis.to, place)));
    // Other events can have the same time as that of the fault.
    const start = ({ from, servers = [] }) => timeline.places[timeline.events.findIndex((event) => event.at === from && event.mark === "fault" && (!event.server || servers.includes(event.server))) + 1] || timeline.placeOf(from);
    const shown = timeline.faults.map((fault) => ({ ...fault, x1: within(start(fault)), x2: within(fault.to === undefined ? axis.to : timeline.placeOf(fault.to)) }));
    const bands = shown.filter(({ x1, x2 }) => x2 > axis.left && x1 < axis.right).flatMap((fault) => {
      const { x1, x2, servers = [], text } = fault;
      const own = servers.filter((name) => this.ys.has(name));
      const rows = own.length ? own.map((name) => [this.ys.get(name) - LANE / 2 + 2, LANE - 4]) : [[TOP, height - TOP]];
      // The text ends where that of the next fault begins.
      const next = shown.filter((other) => other.x1 > x1 && own.some((name) => (other.servers || []).includes(name)));
      const end = Math.min(x2, ...next.map((other) => other.x1));
      const name = label(text, end - x1 - 8);
      const y = rows[0][0] + 11;
      const x = clearPlace(arrows, textWidth(name, 10.5), x1 + 4, end - 4, y) ?? x1 + 4;
      if (name) names.push(svg("g", { class: "rv-band" }, svg("text", { x, y }, name)));
      return rows.map(([y, tall]) => svg("g", { class: "rv-band" }, svg("title", {}, text), svg("rect", { x: x1, y, width: Math.max(x2 - x1, 2), height: tall, rx: 3 })));
    });
    return { bands, names };
  }

  // Draws role and term of each server, with the text beside the arrows of messages.
  bars(first, last, arrows) {
    const { axis, timeline } = this;
    const [bars, words] = [[], []];
    for (const name of timeline.servers) {
      const y = this.ys.get(name);
      const look = (state) => `${state.status && state.status !== "running" ? state.status : state.role} ${state.term}`;
      let start = first;
      for (let moment = first + 1; moment <= last + 1; moment++) {
        const state = timeline.states[start][name];
        if (moment <= last && look(timeline.states[moment][name]) === look(state)) continue;
        const [x1, x2] = [this.x(start), moment <= last ? this.x(moment) : axis.right];
        const status = state.status || "running";
        const tall = { leader: 16, candidate: 10, "pre-candidate": 10, follower: 4 }[state.role];
        const role = state.role === "follower" ? "" : `${state.role} `;
        // The text before this one has the same term.
        const isKnown = start > first && state.role !== "leader" && timeline.states[start - 1][name].term === state.term && timeline.states[start - 1][name].status !== "down";
        const texts = state.fields ? [] : status !== "running" ? [status] : isKnown ? [role.trim()] : [`${role}term ${state.term}`, `term ${state.term}`, `${state.term}`];
        // A text on the line is between the dots of the server's events.
        const isOnLine = state.role === "leader" || status !== "running";
        const dots = [];
        for (let at = start + 1; at < moment; at++) if (isOnLine && timeline.event(at).server === name && this.hasDot(at)) dots.push(this.x(at));
        const width = (from, at) => (dots[at] ?? x2 + 4) - from - 4;
        const gaps = [x1, ...dots];
        const isWide = (from, at) => width(from, at) > textWidth(texts[0], 10.5, 600) + 9;
        const gap = Math.max(0, gaps.findIndex(isWide));
        const [begin, end] = [gaps[gap], gaps[gap] + width(gaps[gap], gap)];
        const base = isOnLine ? y + 4 : y - tall / 2 - 4;
        const place = (text) => clearPlace(arrows, textWidth(text, 10.5, 600), begin + 7, end - 2, base);
        // Only a leader's label is drawn even if an arrow crosses it.
        const text = texts.find((text) => (state.role === "leader" ? textWidth(text, 10.5, 600) < end - begin - 9 : place(text) !== undefined));
        const group = { class: `rv-bar rv-${state.role} rv-is-${status}` };
        bars.push(svg("g", group, svg("title", {}, state.fields ? name : `${name}: ${role || "follower "}term ${state.term}`), svg("rect", { x: x1, y: y - tall / 2, width: Math.max(x2 - x1 - 1, 1), height: tall, rx: 2 })));
        if (text) words.push(svg("g", group, svg("text", { x: place(text) ?? begin + 7, y: base }, text)));
        start = moment;
      }
    }
    return { bars, words };
  }

  // Returns the way of each message from its sender to its receiver.
  arrows(first, last) {
    const { timeline } = this;
    const ways = [];
    const isShown = (message) => message.sent >= timeline.prelude && message.sent <= last && message.arrivals.some((arrival) => arrival >= first) && this.ys.has(message.from) && this.ys.has(message.to) && !timeline.isRoutine(message);
    const shown = [...timeline.messages.values()].filter(isShown);
    // Arrows that are too close to tell apart are left out.
    if (shown.length * 6 >= this.used) return [];
    for (const message of shown) {
      for (const arrival of message.arrivals) {
        if (arrival < first) continue;
        const [y1, y2] = [this.ys.get(message.from), this.ys.get(message.to)];
        const side = Math.sign(y2 - y1);
        ways.push({ message, x1: this.x(message.sent), y1: y1 + 5 * side, x2: this.x(arrival), y2: y2 - 7 * side });
      }
    }
    return ways;
  }

  messages(arrows) {
    const title = (message) => svg("title", {}, messageText(message));
    return arrows.map(({ message, ...ends }) => svg("line", { class: `rv-arrow ${family(message.kind)}`, ...ends, "marker-end": "url(#rv-tip)" }, title(message)));
  }

  // Returns whether an event has a dot. In real time, most are too close together.
  hasDot(moment) {
    return !this.isDense && (this.timeline.unit === "step" || (moment > this.timeline.prelude && this.timeline.isKey(moment)));
  }

  // Draws the requests of clients, each from its start to its answer. Those without a free row are left out.
  requests(top) {
    const { left, right } = this.axis;
    const ends = [];
    const parts = [];
    for (const { text, answer, from, to, violation } of this.timeline.requests.values()) {
      const [x1, x2] = [this.x(from), answer ? this.x(to) : right];
      if (x2 < left || x1 > right) continue;
      const words = `${clip(text, WORDS, 11, 700)}: ${clip(answer || "waiting", WORDS, 11, 700)}`;
      const width = textWidth(words, 11, 700);
      const x = Math.max(left, Math.min(x1, right - width));
      const row = [...ends, 0].findIndex((end) => end <= x);
      if (row >= REQUESTS) continue;
      ends[row] = Math.max(x2, x + width) + 8;
      const y = top + row * REQUEST;
      parts.push(svg("g", { class: violation ? "rv-request rv-wrong" : "rv-request" }, svg("rect", { x: x1, y: y + 14, width: Math.max(3, x2 - x1), height: 3 }), svg("text", { class: "rv-news", x, y: y + 11 }, words)));
    }
    return { parts, rows: ends.length };
  }

  // Marks events, commits and crashes, and names the entries that a client wrote, or a server deleted.
  marks(first, last, arrows) {
    const { axis, timeline } = this;
    const parts = [];
    const ends = new Map();
    for (let moment = Math.max(1, first); moment <= last; moment++) {
      const event = timeline.event(moment);
      const y = this.ys.get(event.server);
      if (y === undefined || timeline.isPassing(moment)) continue;
      const x = this.x(moment);
      if (event.violation || event.kind === "crash") {
        parts.push(svg("path", { class: "rv-cross", d: `M${x - 6} ${y - 6}l12 12m0-12l-12 12` }, svg("title", {}, event.label)));
      } else if (this.hasDot(moment)) {
        parts.push(svg("circle", { class: "rv-dot", cx: x, cy: y, r: 4 }, svg("title", {}, event.label)));
      }
      const [before, after] = [timeline.states[moment - 1][event.server], timeline.states[moment][event.server]];
      if (timeline.unit === "us") {
        const text = news(before, after);
        const width = textWidth(text, 11, 700);
        const near = Math.max(axis.left, Math.min(x - 4, axis.right - width));
        if (!text || near < (ends.get(y) || 0)) continue;
        const from = clearPlace(arrows, width, near, Math.min(axis.right, near + width + 40), y + 21) ?? near;
        parts.push(svg("text", { class: "rv-news", x: from, y: y + 21 }, text));
        ends.set(y, from + width + 8);
      } else if (after.commit > before.commit && !this.isDense) {
        // Put the label on the side of the lane where no arrow arrives.
        const message = timeline.messages.get(event.delivered);
        const isBelow = !message || this.ys.get(message.from) < y;
        const isLast = x > axis.right - 20;
        parts.push(svg("text", { class: "rv-commit", x: isLast ? x + 6 : x - 5, y: isBelow ? y + 20 : y - 12, "text-anchor": isLast ? "end" : "start" }, `✓${after.commit}`));
      }
    }
    return parts;
  }
}
