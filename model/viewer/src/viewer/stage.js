// The stage: servers in a circle, the links between them, messages on their way, and the client.

import { arrowhead, button, clip, html, icon, svg, textWidth } from "./dom.js";
import { counted, describe, messageText, quorum, roleName } from "./words.js";

// Sizes are in the stage's own units, which scale with it.
const RADIUS = 37;
// Distance between the middle of a server and the edge of the stage.
const BORDER = RADIUS + 15;
// Width of the client's column.
const CLIENT = 135;
// Font size of messages.
const PILL = 12.5;
// Number of requests that the client shows.
const CLIENT_ROWS = 3;

export class Stage {
  constructor(timeline, handlers) {
    this.timeline = timeline;
    this.handlers = handlers;
    const layers = Array.from({ length: 5 }, () => svg("g", {}));
    [this.islands, this.links, this.client, this.traces, this.pills] = layers;
    // A server stays the same element, so that it keeps the focus.
    this.groups = new Map(timeline.servers.map((name) => [name, svg("g", { "data-server": name, ...button((event) => handlers.onServerClick(name, event)) })]));
    this.picture = svg("svg", { class: "rv-stage", role: "group", "aria-label": "Servers and messages" }, arrowhead("rv-head", 5), layers, [...this.groups.values()]);
    this.quorum = html("p", { class: "rv-quorum" });
    this.requests = html("ul", { class: "rv-requests", "aria-label": "Requests of clients" });
    this.frame = html("div", { class: "rv-frame" }, this.picture);
    this.element = html("div", { class: "rv-cluster" }, this.quorum, this.frame, this.requests);
    this.moment = 0;
  }

  // Fits the picture into its frame.
  resize() {
    const { clientWidth: width, clientHeight: height } = this.frame;
    const isNarrow = getComputedStyle(this.requests).position === "static";
    this.left = isNarrow || this.timeline.unit === "step" ? 0 : CLIENT;
    const least = this.timeline.servers.length > 5 ? 380 : 330;
    const scale = Math.min(height / least, width / (least + 70 + this.left)) || 1;
    [this.width, this.height] = [width / scale, height / scale];
    this.picture.setAttribute("viewBox", `0 0 ${this.width} ${this.height}`);
    this.requests.style.cssText = `--scale: ${scale}; --top: ${this.frame.offsetTop}px`;
    this.draw(this.moment, this.isPlaying);
  }

  // Places the servers on an ellipse. They change places only if that brings the groups of a partition together.
  arrange(names, groups) {
    const groupOf = (name) => groups.find((group) => group.includes(name));
    const borders = names.filter((name, at) => groupOf(name) !== groupOf(names.at(at - 1)));
    const order = borders.length > groups.length ? groups.flat() : names;
    // Two servers stand next to each other, and others start at the top.
    const angles = order.map((_, at) => (order.length === 2 ? Math.PI : -Math.PI / 2) + (2 * Math.PI * at) / order.length);
    const spread = (values, middle, length) => {
      const [low, high] = [Math.min(...values), Math.max(...values)];
      return values.map((value) => (high - low < 0.01 ? middle : middle + ((value - low) / (high - low) - 0.5) * length));
    };
    const [across, down] = [this.width - this.left - 2 * BORDER - 12, this.height - 2 * BORDER];
    const xs = spread(angles.map(Math.cos), (this.width + this.left) / 2, Math.min(across, down * 1.6));
    const ys = spread(angles.map(Math.sin), this.height / 2, Math.min(down, across * 1.1));
    this.places = new Map(order.map((name, at) => [name, { x: xs[at], y: ys[at] }]));
  }

  // Draws a moment.
  draw(moment, isPlaying = false) {
    this.moment = moment;
    this.isPlaying = isPlaying;
    this.next = null;
    const [event, faults] = [this.timeline.event(moment), this.timeline.faultsAt(moment)];
    const states = new Map(this.timeline.serversAt(moment));
    const cut = new Set(faults.flatMap((fault) => fault.cut || []).map((pair) => pair.join(" ")));
    const groups = connected([...states.keys()], cut);
    this.arrange([...states.keys()], groups);
    this.drawGroups(groups, states);
    this.drawLinks(faults, cut, groups);
    this.rings = [];
    for (const [name, group] of this.groups) {
      const [state, place] = [states.get(name), this.places.get(name)];
      group.style.cssText = state ? `transform: translate(${place.x}px, ${place.y}px)` : "display: none";
      if (!state) continue;
      const isActive = event?.server === name && !this.timeline.isQuiet(moment);
      const isWrong = event?.violation?.servers?.includes(name);
      group.setAttribute("class", `rv-server rv-${state.role} rv-is-${state.status || "running"}${isActive ? " rv-active" : ""}${isWrong ? " rv-wrong" : ""}`);
      group.setAttribute("aria-label", describe(name, state));
      group.replaceChildren(...this.server(name, state, isWrong ? "violation" : this.tag(name, state, event, faults)).filter(Boolean));
    }
    if (this.timeline.unit === "us") this.drawClient();
    this.slots = this.layout(moment);
    this.drawArrival(moment);
    this.pills.replaceChildren(...[...this.slots.values()].map((slot) => slot.element));
  }

  // Shows the quorum, and each group of a partition with its running voters against it.
  drawGroups(groups, states) {
    const all = this.timeline.votersAt(this.moment);
    const sides = (groups.length > 1 ? groups : []).map((names) => {
      // The groups disagree about the voters if a membership change has reached only one of them.
      const voters = this.timeline.votersAt(this.moment, names);
      const size = names.filter((name) => voters.includes(name) && states.get(name).status !== "down").length;
      return { names, look: size >= quorum(voters) ? "rv-majority" : "rv-minority", text: `${size} of ${voters.length}, ${size >= quorum(voters) ? "has" : "lacks"} quorum ${quorum(voters)}` };
    });
    const outline = (names) => `M${names.map((name) => Object.values(this.places.get(name))).join("L")}z`;
    this.islands.replaceChildren(...sides.map(({ names, look }) => svg("path", { class: `rv-island ${look}`, d: outline(names), "stroke-width": 2 * BORDER - 4 })));
    this.quorum.replaceChildren(
      html("b", {}, all.length > 0 && `${counted(all.length, "voter")} · quorum ${quorum(all)} · tolerates ${counted(all.length - quorum(all), "failure")}`),
      ...sides.map(({ names, look, text }) => html("span", { class: look }, `${names.join(" ")}: ${text}`)));
  }

  // Draws the client with its last requests, and an arrow while one is open or has just been answered.
  drawClient() {
    const shown = [...this.timeline.requests.values()].filter(({ from }) => from <= this.moment).slice(-CLIENT_ROWS).reverse();
    this.requests.replaceChildren(...shown.map(({ text, server, to, answer, isDone, took, label, violation }) => {
      const look = !(to <= this.moment) ? "waiting" : violation ? "stale" : isDone ? "done" : "unconfirmed";
      return html("li", { class: `rv-${look}`, title: to <= this.moment && label }, text, this.places.has(server) && html("span", {}, ` → ${server}`),
        html("b", {}, look === "waiting" ? "waiting …" : violation ? `stale: ${answer}` : !isDone ? answer : `${answer} · ${(took / 1000).toFixed(took < 1e4 ? 1 : 0)} ms`));
    }));
    const client = { x: 34, y: 30 };
    // A client that is not bound to a server looks for the leader.
    const target = (server) => this.places.get(server) || (server !== "follower" && this.places.get(this.timeline.leadersAt(this.moment)[0]?.[0]));
    const arrows = shown.filter(({ to, server }) => !(to < this.moment) && target(server)).map(({ to, server }) => {
      const way = between(client, target(server), 0);
      return arrow("rv-asks", ...(to === this.moment ? [way.at(1), way.at(0)] : [way.at(0), way.at(1)]));
    });
    this.client.replaceChildren(svg("g", { transform: "translate(18 8)" }, icon("client", 32)), svg("text", { x: client.x, y: 54, "font-size": 13, "text-anchor": "middle" }, "client"), ...arrows);
  }

  // Returns a short warning about a server.
  tag(name, state, event, faults) {
    if (event?.server === name && event.kind === "crash" && state.status !== "down") return "crashed";
    if (state.disk_stalled) return "disk stalled";
    const tags = [...new Set(faults.filter(({ tag, servers, cut }) => tag && !cut && String(servers) === name).map(({ tag }) => tag))];
    return tags.length > 1 ? `${tags.at(-1)} +${tags.length - 1}` : tags[0];
  }

  server(name, state, tag) {
    const line = (text, y, size, weight) => svg("text", { y, "font-size": size, "font-weight": weight, "text-anchor": "middle" }, clip(text, 2 * RADIUS - 4, size, weight));
    const [disc, warning] = [svg("circle", { class: "rv-disc", r: RADIUS }), tag && plate(tag, { x: 0, y: -RADIUS - 2 })];
    if (state.fields) return [disc, line(name, 6, 18, 700), warning];
    // A candidate has a dot for each voter, which is filled when it has that vote.
    const ballots = (state.votes && state.status !== "down" && state.voters) || [];
    return [disc, this.timer(name, state), line(name, -10, 19, 700), line(roleName(state, name), 6, 12, 400), line(`term ${state.term}`, 22, 12, 700), warning,
      ...ballots.map((voter, at) => svg("circle", { class: `rv-ballot${state.votes.includes(voter) ? " rv-granted" : ""}`, cx: (at - (ballots.length - 1) / 2) * 14, cy: RADIUS + 3, r: 5.5 }))];
  }

  // Draws the rest of the time until an election as a ring.
  timer(name, state) {
    const timer = this.timeline.timer(name, this.moment);
    if (!timer || state.status === "paused" || timer.to <= timer.from) return null;
    const left = Math.max(0, Math.min(1, (timer.to - this.timeline.time(this.moment)) / (timer.to - timer.from)));
    const ring = svg("circle", { class: "rv-timer", r: RADIUS + 3, pathLength: 1, "stroke-dasharray": `${left} 1`, transform: "rotate(-90)" }, svg("title", {}, "Time until an election"));
    this.rings.push({ ring, timer });
    return ring;
  }

  drawLinks(faults, cut, groups) {
    const [parts, tags, names] = [[], [], groups.flat()];
    // Boxes that labels must not cover.
    this.taken = [...this.places.values()].map((place) => ({ ...place, width: 1.8 * RADIUS, height: 1.8 * RADIUS }));
    names.forEach((from, at) => names.slice(at + 1).forEach((to) => {
      if (!groups.some((group) => group.includes(from) && group.includes(to))) return;
      const [a, b] = [0, 1].map(this.path(from, to, 0).at);
      const ends = { x1: a.x, y1: a.y, x2: b.x, y2: b.y };
      const [there, back] = [cut.has(`${from} ${to}`), cut.has(`${to} ${from}`)];
      const slow = faults.findLast(({ tag, servers }) => tag && servers.includes(from) && servers.includes(to));
      const word = there && back ? "cut" : there ? `${from} ↛ ${to}` : back ? `${to} ↛ ${from}` : slow?.tag;
      parts.push(svg("line", { class: `rv-link${there || back ? " rv-cut" : slow ? " rv-faulty" : ""}`, ...ends }));
      if (word) tags.push(this.linkTag(from, to, word));
      if (this.handlers.onLinkClick) {
        const click = button((event) => this.handlers.onLinkClick(from, to, event));
        parts.push(svg("line", { class: "rv-hit", ...ends, ...click }, svg("title", {}, `Link between ${from} and ${to}`)));
      }
    }));
    // Links that have not changed stay, so that they keep the focus.
    const links = svg("g", {}, parts, tags);
    if (!links.isEqualNode(this.links)) this.links.replaceChildren(...links.children);
  }

  // Names the fault of a link in its middle.
  linkTag(from, to, word) {
    const [width, height] = [textWidth(word, 11, 700) + 12, 18];
    const spot = free(this.path(from, to, 0), 0.5, { width, height }, this.taken);
    // If the label does not fit, only the dotted line shows the fault.
    if (!spot) return null;
    this.taken.push({ ...spot, width, height });
    return plate(word, spot);
  }

  path(from, to, aside) {
    return between(this.places.get(from), this.places.get(to), aside);
  }

  // Draws the way of the message that has just arrived.
  drawArrival(moment) {
    const message = this.timeline.messages.get(this.timeline.event(moment)?.delivered);
    if (!message || (this.isPlaying && this.timeline.unit === "us") || this.timeline.isRoutine(message) || !this.places.has(message.from) || !this.places.has(message.to)) return this.traces.replaceChildren();
    const path = this.path(message.from, message.to, ASIDE);
    this.traces.replaceChildren(arrow(family(message.kind), path.at(0), path.at(1)));
  }

  // Returns a free place for each message that is on its way, and for the one that has just arrived.
  layout(moment) {
    const slots = new Map();
    const taken = [...this.taken];
    const arrived = this.timeline.messages.get(this.timeline.event(moment)?.delivered);
    const shown = this.timeline.inFlight(moment);
    if (arrived && !(this.isPlaying && this.timeline.unit === "us") && !this.timeline.isRoutine(arrived) && this.places.has(arrived.from) && this.places.has(arrived.to)) {
      shown.unshift({ message: arrived, fate: "arrived", progress: 0.5 });
      taken.push({ ...this.path(arrived.from, arrived.to, ASIDE).at(0.97), width: 12, height: 12 });
    }
    for (const { message, fate, progress } of shown) {
      if (slots.has(message.id) || !this.places.has(message.from) || !this.places.has(message.to)) continue;
      const path = this.path(message.from, message.to, ASIDE);
      if (this.timeline.isRoutine(message)) {
        const spot = path.at(progress);
        slots.set(message.id, { ...spot, path, fate, element: this.pill(message, fate, spot, { width: 9, height: 9 }, false) });
        continue;
      }
      const whole = { width: textWidth(message.label, PILL, 600) + 12, height: PILL + 7 };
      // Without room for its label, a message is a dot.
      const dot = { width: 13, height: 13 };
      const box = free(path, progress, whole, taken) ? whole : dot;
      const spot = free(path, progress, box, taken) || path.at(progress);
      taken.push({ ...spot, ...box });
      slots.set(message.id, { ...spot, path, fate, element: this.pill(message, fate, spot, box, box === whole) });
    }
    return slots;
  }

  pill(message, fate, { x, y }, { width, height }, hasLabel) {
    const isOpen = this.handlers.onMessageClick && fate !== "arrived";
    const click = isOpen ? button((event) => this.handlers.onMessageClick(message, event)) : {};
    const title = `${messageText(message)}${fate === "lost" ? " (never arrives)" : ""}`;
    return svg("g", { class: `rv-pill rv-${fate} ${family(message.kind)}${isOpen ? " rv-open" : ""}`, "data-message": message.id, transform: `translate(${x} ${y})`, ...click, tabindex: isOpen && !this.isPlaying && 0 },
      svg("title", {}, title),
      svg("rect", { x: -width / 2, y: -height / 2, width, height, rx: height / 2 }),
      hasLabel && svg("text", { y: PILL * 0.35, "font-size": PILL, "text-anchor": "middle" }, message.label));
  }

  // Moves messages and election timers towards the next moment. `part` is 0 at the present moment, and 1 at the next.
  travel(part) {
    const event = this.timeline.event(this.moment + 1);
    if (!event) return;
    const now = this.timeline.time(this.moment);
    for (const { ring, timer } of this.rings) {
      const left = (timer.to - now - (event.at - now) * part) / (timer.to - timer.from);
      ring.setAttribute("stroke-dasharray", `${Math.max(0, Math.min(1, left))} 1`);
    }
    if (!this.next || this.next.moment !== this.moment + 1) this.next = { moment: this.moment + 1, slots: this.layout(this.moment + 1) };
    for (const [id, slot] of this.slots) {
      const isArriving = event && event.delivered === id;
      const goal = isArriving ? slot.path.at(1) : this.next.slots.get(id);
      if (slot.fate === "arrived" || !goal) {
        slot.element.style.opacity = isArriving ? 1 : 1 - part;
        if (!isArriving) continue;
      }
      const eased = this.timeline.unit === "step" ? part * part * (3 - 2 * part) : part;
      slot.element.setAttribute("transform", `translate(${slot.x + (goal.x - slot.x) * eased} ${slot.y + (goal.y - slot.y) * eased})`);
    }
  }
}

// Returns the groups of servers between which no message passes. `cut` has the links that are cut, such as `n1 n2`.
function connected(names, cut) {
  const groups = [];
  for (const name of names) {
    if (groups.flat().includes(name)) continue;
    const reached = new Set([name]);
    for (const one of reached) for (const other of names) if (!cut.has(`${one} ${other}`) || !cut.has(`${other} ${one}`)) reached.add(other);
    groups.push(names.filter((member) => reached.has(member)));
  }
  return groups;
}

// Returns the visible part of the line between two servers, moved to its right by `aside`.
function between(a, b, aside) {
  const length = Math.hypot(b.x - a.x, b.y - a.y) || 1;
  const [dx, dy, edge] = [(b.x - a.x) / length, (b.y - a.y) / length, RADIUS + 5];
  const visible = Math.max(0, length - 2 * edge);
  const at = (part) => ({ x: a.x + dx * (edge + visible * part) - dy * aside, y: a.y + dy * (edge + visible * part) + dx * aside });
  return { at, visible, dx, dy };
}

const arrow = (look, tail, head) => svg("line", { class: `rv-trace ${look}`, x1: tail.x, y1: tail.y, x2: head.x, y2: head.y, "marker-end": "url(#rv-head)" });

// Returns a few words on a colored plate, with its middle at a point.
function plate(words, { x, y }) {
  const width = textWidth(words, 11, 700) + 12;
  return svg("g", { class: "rv-tag" }, svg("rect", { x: x - width / 2, y: y - 9, width, height: 18, rx: 9 }), svg("text", { x, y: y + 4, "font-size": 11, "text-anchor": "middle" }, words));
}

// Distance between a message and the middle of its link.
const ASIDE = 10;

// Returns the classes that color a kind of message.
export function family(kind) {
  const topic = /Vote/.test(kind) ? "rv-vote" : /Append|Snapshot/.test(kind) ? "rv-append" : "rv-other";
  return kind.endsWith("Reply") ? `${topic} rv-reply` : topic;
}

// Returns the place on a path that is nearest to `wanted` and overlaps nothing, or `null` if there is none.
function free({ at, visible, dx, dy }, wanted, box, taken) {
  const overlaps = (spot) => taken.some((other) => Math.abs(spot.x - other.x) * 2 < box.width + other.width && Math.abs(spot.y - other.y) * 2 < box.height + other.height);
  // Part of the path that half of the box takes.
  const half = (Math.min(box.width / 2 / Math.abs(dx || 1e-9), box.height / 2 / Math.abs(dy || 1e-9)) + 1) / (visible || 1);
  const nearest = half < 0.5 ? half + (1 - 2 * half) * wanted : 0.5;
  for (let step = 0; step <= 80; step++) {
    const part = nearest + (step % 2 ? 1 : -1) * Math.ceil(step / 2) * 0.025;
    if (part < 0 || part > 1) continue;
    const spot = at(part);
    if (!overlaps(spot)) return spot;
  }
  return null;
}
