// The stage: servers in a circle, the links between them, and messages on their way.

import { arrowhead, button, clip, svg, textWidth } from "./dom.js";
import { contentText, deletedEntries, describe, lastIndex, messageText, roleName, voteText, votersText, written } from "./words.js";

// Sizes of a server's card in pixels, for stages of three widths.
const LARGE = { width: 240, height: 114, badge: 19, title: 18, text: 14, slot: 30, slotHeight: 29, pill: 13.5, isNarrow: false };
const WIDE = { width: 196, height: 104, badge: 15, title: 15, text: 12.5, slot: 25, slotHeight: 24, pill: 12, isNarrow: false };
const NARROW = { width: 118, height: 86, badge: 11, title: 12, text: 11, slot: 20, slotHeight: 19, pill: 10.5, isNarrow: true };
const GAP = 3;
// Width of the mark for entries that are left out.
const DOTS = 13;
// Maximum width of the value in an entry.
const VALUE = 62;
// Height of the line with the voters, which is shown if the configuration changes.
const VOTERS = 17;

export class Stage {
  constructor(timeline, handlers) {
    this.timeline = timeline;
    this.handlers = handlers;
    this.links = svg("g", { class: "rv-links" });
    this.traces = svg("g", { class: "rv-traces", "aria-hidden": "true" });
    this.cards = svg("g", {});
    this.pills = svg("g", { class: "rv-pills" });
    this.element = svg("svg", { class: "rv-stage", role: "group", "aria-label": "Servers and messages" }, arrowhead("rv-head", 7), this.links, this.traces, this.pills, this.cards);
    this.groups = new Map(timeline.servers.map((name) => [name, this.server(name)]));
    this.cards.append(...this.groups.values());
    this.tags = new Map();
    this.moment = 0;
  }

  // Creates the group of a server. It stays the same element, so that it keeps the focus.
  server(name) {
    return svg("g", { class: "rv-server", "data-server": name, ...button((event) => this.handlers.onServerClick(name, event)) });
  }

  // Places the servers for this width and returns the height.
  resize(width) {
    const count = this.timeline.servers.length;
    const size = { ...(width < 620 ? NARROW : width < 760 || count > 5 ? WIDE : LARGE) };
    if (size.isNarrow && count > 5) size.width = 104;
    this.showsVoters = this.timeline.members.size > 1;
    if (this.showsVoters) size.height += VOTERS;
    const height = this.height(width, count, size) + (this.showsVoters ? 2 * VOTERS : 0);
    // Two servers stand next to each other, four in a square, and others start at the top.
    const start = { 2: Math.PI, 4: -Math.PI * 0.75 }[count] || -Math.PI / 2;
    const place = (at) => start + (2 * Math.PI * at) / count;
    const angles = this.timeline.servers.map((_, at) => place(at));
    const [sines, cosines] = [angles.map(Math.sin), angles.map(Math.cos)];
    // Six or more servers stand in rows of the same height, so that their cards have room.
    const rows = [...new Set(sines.map((sine) => sine.toFixed(6)))].sort((one, other) => one - other);
    if (count > 5) sines.forEach((sine, at) => (sines[at] = rows.indexOf(sine.toFixed(6))));
    const [highest, lowest] = [Math.min(...sines), Math.max(...sines)];
    // The outermost cards touch the margins. Above a card is room for its tag.
    const [top, bottom] = [size.height / 2 + 18, height - size.height / 2 - 12];
    const y = (sine) => (lowest - highest < 0.01 ? (top + bottom) / 2 : top + ((sine - highest) / (lowest - highest)) * (bottom - top));
    const radius = count === 1 ? 0 : Math.min((width - size.width) / 2 - 8, count < 4 ? 270 : 300) / Math.max(...cosines);
    this.size = size;
    this.width = width;
    this.places = new Map(this.timeline.servers.map((name, at) => [name, { x: width / 2 + cosines[at] * radius, y: y(sines[at]) }]));
    this.element.setAttribute("viewBox", `0 0 ${width} ${height}`);
    this.element.setAttribute("width", width);
    this.element.setAttribute("height", height);
    for (const [name, group] of this.groups) {
      const { x, y } = this.places.get(name);
      group.setAttribute("transform", `translate(${x - size.width / 2} ${y - size.height / 2})`);
    }
    this.draw(this.moment);
  }

  height(width, count, size) {
    if (count < 3) return size.height + (count === 1 ? 40 : 110);
    if (width < 620) return { 3: 270, 4: 280, 5: 390 }[count] || 460;
    return ({ 3: 370, 4: 370, 5: 480 }[count] || 530) + (this.handlers.isEmbedded ? 60 : 0);
  }

  // Draws a moment.
  draw(moment, isPlaying = false) {
    this.moment = moment;
    this.isPlaying = isPlaying;
    this.next = null;
    const event = this.timeline.event(moment);
    const states = this.timeline.statesAt(moment);
    const isQuiet = this.timeline.isQuiet(moment);
    const faults = this.timeline.faultsAt(moment);
    this.drawLinks(faults);
    this.rings = [];
    for (const [name, group] of this.groups) {
      const isActive = Boolean(event) && event.server === name && !isQuiet;
      const violation = event && event.violation;
      const isWrong = Boolean(violation) && (violation.servers || []).includes(name);
      const state = states[name];
      group.setAttribute("class", `rv-server rv-${state.role} rv-is-${state.status || "running"}${isActive ? " rv-active" : ""}${isWrong ? " rv-wrong" : ""}`);
      group.setAttribute("aria-label", describe(name, state));
      const tag = this.tag(name, state, event, isWrong, faults);
      this.tags.set(name, tag);
      group.replaceChildren(...this.card(name, state, tag));
    }
    this.slots = this.layout(moment);
    this.drawArrival(moment);
    this.pills.replaceChildren(...[...this.slots.values()].map((slot) => slot.element));
  }

  // Returns a short warning for the edge of a card.
  tag(name, state, event, isWrong, faults) {
    if (isWrong) return "violation";
    if (event && event.server === name && event.kind === "crash") return "crashed";
    const gone = event && event.server === name ? deletedEntries(this.timeline.states[this.moment - 1][name], state) : [];
    if (gone.length) return gone.length > 1 ? `${gone.length} entries deleted` : `entry ${gone[0].index}${written(gone[0]) && ` (${written(gone[0])})`} deleted`;
    // A long log is not known in full.
    if (event && event.server === name && event.kind === "truncate") return "entries deleted";
    if (state.disk_stalled) return "disk stalled";
    const tags = [...new Set(faults.filter(({ tag, servers }) => tag && servers.length === 1 && servers[0] === name).map(({ tag }) => tag))];
    const all = tags.join(", ");
    return tags.length < 2 || textWidth(all, 11, 700) < this.size.width - 20 ? all : `${tags.at(-1)} +${tags.length - 1}`;
  }

  card(name, state, tag) {
    const { width, height, badge, title, text, isNarrow } = this.size;
    const center = { cx: badge + 10, cy: badge + 11 };
    const frame = [
      svg("rect", { class: "rv-card", width, height, rx: 10 }),
      svg("circle", { class: "rv-badge", ...center, r: badge }),
      svg("text", { class: "rv-name", x: center.cx, y: center.cy + title * 0.35, "font-size": title - 1, "text-anchor": "middle" }, name),
    ];
    if (state.fields) return [...frame, ...this.fields(state.fields)];
    const left = center.cx + badge + 9;
    const role = isNarrow && state.role === "pre-candidate" ? "Pre-vote" : roleName(state);
    const parts = [...frame, this.timer(name, state, center, badge), this.line(role, left, isNarrow ? 26 : center.cy - 2, title, "rv-role")];
    const facts = `term ${state.term} · ${voteText(state)}`;
    parts.push(isNarrow ? this.line(facts, 9, 50, text) : this.line(facts, left, center.cy + text + 2, text));
    parts.push(...this.log(state, isNarrow ? 59 : 2 * badge + 28));
    if (this.showsVoters) {
      const whole = votersText(state);
      const size = textWidth(whole, text) < width - 16 ? text : text - 1.5;
      const voters = textWidth(whole, size) < width - 14 ? whole : votersText(state, "");
      parts.push(this.line(voters, 10, height - 10, size));
    }
    if (tag) {
      const size = textWidth(tag, 11, 700) + 14;
      // The tag can be wider than the card, but stays on the stage.
      const x = Math.max(width - size - 8, width / 2 + 4 - this.places.get(name).x);
      parts.push(plate(tag, { x: x + size / 2, y: 0 }, size));
    }
    return parts.filter(Boolean);
  }

  // Draws a line of text on a card, as far as it fits.
  line(content, x, y, size, className = "rv-facts") {
    return svg("text", { class: className, x, y, "font-size": size }, clip(content, this.size.width - x - 4, size, className === "rv-role" ? 700 : 400));
  }

  // Draws the state of a server that does not run Raft. Short fields share a line if there are many. The panel shows those for which
  // there is still no room.
  fields(fields) {
    const { width, height, badge, title, text, isNarrow } = this.size;
    const [center, left] = [badge + 10, 2 * badge + 19];
    // A struct begins with its name.
    const [first, ...rest] = /: /.test(fields[0]) ? ["", ...fields] : fields;
    const above = first && !isNarrow ? 1 : 0;
    const room = Math.floor((height - 2 * badge - 14) / (text + 4));
    const below = shareLines(rest.slice(above), room, (content) => textWidth(content, text) < width - 14);
    return [
      first && this.line(first, left, isNarrow ? 26 : center - 1, title, "rv-role"),
      first && !isNarrow && rest[0] && this.line(rest[0], left, center + text + 3, text),
      ...below.map((field, at) => this.line(field, 10, 2 * badge + 26 + at * (text + 4), text)),
    ];
  }

  // Draws the rest of the time until an election as a ring.
  timer(name, state, { cx, cy }, radius) {
    const timer = this.timeline.timer(name, this.moment);
    if (!timer || state.status === "paused" || timer.to <= timer.from) return null;
    const left = Math.max(0, Math.min(1, (timer.to - this.timeline.time(this.moment)) / (timer.to - timer.from)));
    const ring = svg("circle", { class: "rv-timer", cx, cy, r: radius, pathLength: 1, "stroke-dasharray": `${left} 1`, transform: `rotate(-90 ${cx} ${cy})` }, svg("title", {}, "Time until an election"));
    this.rings.push({ ring, timer });
    return ring;
  }

  // Draws the newest entries of a log, and an older one if it matters more.
  log(state, top) {
    const { slot, slotHeight, text, width } = this.size;
    const indexSize = this.size.isNarrow ? 0 : text * 0.76;
    const y = top + (indexSize ? 8 : 0);
    const last = lastIndex(state);
    if (!last) return [svg("text", { class: "rv-empty", x: 10, y: y + slotHeight / 2 + 4, "font-size": text }, "empty log")];
    // Returns as many of the newest entries as fit beside something of this width.
    const newest = (used) => {
      const entries = [];
      let room = width - 20 - used + GAP;
      for (let at = state.log.length - 1; at >= 0 && state.log[at].index === last - entries.length; at--) {
        room -= this.slot(state.log[at]) + GAP;
        if (room < 0) break;
        entries.unshift(state.log[at]);
      }
      return entries;
    };
    const older = Math.max(slot, textWidth(`≤${last}`, text - 1) + 4) + GAP;
    let shown = newest(0);
    if (shown.length < last) shown = newest(older);
    const notable = this.notable(state, shown);
    if (notable) shown = [notable, ...newest(older + this.slot(notable) + GAP + DOTS + GAP)];
    const parts = [];
    let [x, next] = [10, 1];
    const leaveOut = (to) => {
      const [label, size] = next === 1 ? [`≤${to}`, older - GAP] : ["…", DOTS];
      const title = `Index ${next} to ${to}${state.snapshot >= to ? ", in the snapshot" : ""}`;
      parts.push(svg("g", { class: "rv-older" }, svg("title", {}, title), svg("rect", { x, y, width: size, height: slotHeight, rx: 3 }), svg("text", { x: x + size / 2, y: y + slotHeight / 2 + 4, "font-size": text - 1, "text-anchor": "middle" }, label)));
      x += size + GAP;
    };
    for (const entry of shown) {
      if (entry.index > next) leaveOut(entry.index - 1);
      parts.push(this.entry(entry, state, x, y, indexSize));
      x += this.slot(entry) + GAP;
      next = entry.index + 1;
    }
    if (next <= last) leaveOut(last);
    return parts;
  }

  // Returns the older entry that matters most, if the newest ones do not tell the story: the first one that is not
  // committed, or the last one that a client wrote by name.
  notable({ log }, newest) {
    const older = log.filter((entry) => !newest.includes(entry));
    const open = older.filter((entry) => !this.timeline.isCommitted(entry, this.moment));
    return open.find(written) || open[0] || (!newest.some(written) && older.findLast(written));
  }

  // Returns what a client wrote with an entry, if the card has room for such texts.
  value(entry) {
    const value = entry.kind === "configuration" ? "conf" : written(entry);
    return this.size.isNarrow ? "" : clip(value, VALUE, this.size.text * 0.68);
  }

  // Returns the width of an entry.
  slot(entry) {
    return Math.max(this.size.slot, textWidth(this.value(entry), this.size.text * 0.68) + 7);
  }

  entry(entry, state, x, y, indexSize) {
    const { slotHeight, text } = this.size;
    const [slot, shown] = [this.slot(entry), this.value(entry)];
    const isKnown = entry.index <= state.commit;
    const isCommitted = isKnown || this.timeline.isCommitted(entry, this.moment);
    const commitment = isKnown ? ", committed" : isCommitted ? ", committed, but this server does not know that" : "";
    const title = `index ${entry.index}, term ${entry.term}${contentText(entry)}${commitment}${entry.durable ? "" : ", not on disk"}`;
    const middle = x + slot / 2;
    return svg("g", { class: `rv-entry rv-term-${(entry.term + 7) % 8}${isKnown ? " rv-committed" : isCommitted ? " rv-elsewhere" : ""}${entry.durable ? "" : " rv-unsynced"}` },
      svg("title", {}, title),
      indexSize && svg("text", { class: "rv-index", x: middle, y: y - 3.5, "font-size": indexSize, "text-anchor": "middle" }, entry.index),
      svg("rect", { x, y, width: slot, height: slotHeight, rx: 3 }),
      svg("text", { x: middle, y: y + (shown ? slotHeight * 0.48 : slotHeight / 2 + text * 0.36), "font-size": shown ? text - 1 : text, "text-anchor": "middle" }, entry.term),
      shown && svg("text", { class: "rv-value", x: middle, y: y + slotHeight * 0.86, "font-size": text * 0.68, "text-anchor": "middle" }, shown));
  }

  drawLinks(faults) {
    const cut = new Set(faults.flatMap((fault) => fault.cut || []).map((pair) => pair.join(" ")));
    const [parts, tags] = [[], []];
    this.cuts = [];
    const names = this.timeline.servers;
    names.forEach((from, at) => names.slice(at + 1).forEach((to) => {
      const [a, b] = [this.places.get(from), this.places.get(to)];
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
    this.links.replaceChildren(...parts, ...tags.filter(Boolean));
  }

  // Names the fault of a link in its middle.
  linkTag(from, to, word) {
    const [width, height] = [textWidth(word, 11, 700) + 12, 18];
    const cards = [...this.places.values()].map((place) => ({ ...place, width: this.size.width + 6, height: this.size.height + 24 }));
    const spot = free(this.path(from, to, 0), 0.5, { width, height }, [...cards, ...this.cuts]);
    // If the label does not fit, only the dotted line shows the fault.
    if (!spot) return null;
    this.cuts.push({ ...spot, width, height });
    return plate(word, spot, width);
  }

  // Returns the visible part of a link. Messages keep to its right side, at a distance of `aside` pixels.
  path(from, to, aside) {
    const [a, b] = [this.places.get(from), this.places.get(to)];
    const length = Math.hypot(b.x - a.x, b.y - a.y) || 1;
    const [dx, dy] = [(b.x - a.x) / length, (b.y - a.y) / length];
    const edge = Math.min(this.size.width / 2 / Math.abs(dx || 1e-9), this.size.height / 2 / Math.abs(dy || 1e-9)) + 3;
    const visible = Math.max(0, length - 2 * edge);
    const at = (part) => ({ x: a.x + dx * (edge + visible * part) - dy * aside, y: a.y + dy * (edge + visible * part) + dx * aside });
    return { at, visible, dx, dy };
  }

  // Draws the way of the message that has just arrived.
  drawArrival(moment) {
    const message = this.timeline.messages.get(this.timeline.event(moment)?.delivered);
    if (!message || (this.isPlaying && this.timeline.isRoutine(message)) || !this.places.has(message.from) || !this.places.has(message.to)) return this.traces.replaceChildren();
    const path = this.path(message.from, message.to, ASIDE);
    const [tail, head] = [path.at(0), path.at(1)];
    this.traces.replaceChildren(svg("line", { class: `rv-trace ${family(message.kind)}`, x1: tail.x, y1: tail.y, x2: head.x, y2: head.y, "marker-end": "url(#rv-head)" }));
  }

  // Returns a free place for each message that is on its way, and for the one that has just arrived.
  layout(moment) {
    const slots = new Map();
    const taken = [...this.places].map(([name, { x, y }]) => {
      const tag = this.tags.get(name) ? 10 : 0;
      return { x, y: y - tag / 2, width: this.size.width, height: this.size.height + tag };
    });
    taken.push(...this.cuts);
    const arrived = this.timeline.messages.get(this.timeline.event(moment)?.delivered);
    const shown = this.timeline.inFlight(moment);
    if (arrived && !(this.isPlaying && this.timeline.unit === "us") && this.places.has(arrived.from) && this.places.has(arrived.to)) {
      shown.unshift({ message: arrived, fate: "arrived", progress: 0.5 });
      taken.push({ ...this.path(arrived.from, arrived.to, ASIDE).at(0.97), width: 12, height: 12 });
    }
    for (const { message, fate, progress } of shown) {
      if (slots.has(message.id) || !this.places.has(message.from) || !this.places.has(message.to)) continue;
      const size = this.size.pill;
      const path = this.path(message.from, message.to, ASIDE);
      if (this.timeline.isRoutine(message)) {
        const spot = path.at(progress);
        slots.set(message.id, { ...spot, path, fate, element: this.pill(message, fate, spot, { width: 9, height: 9 }, false) });
        continue;
      }
      const whole = { width: textWidth(message.label, size, 600) + 12, height: size + 7 };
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
    return svg("g", { class: `rv-pill rv-${fate} ${family(message.kind)}${isOpen ? " rv-open" : ""}`, "data-message": message.id, transform: `translate(${x} ${y})`, ...click },
      svg("title", {}, title),
      svg("rect", { x: -width / 2, y: -height / 2, width, height, rx: height / 2 }),
      hasLabel && svg("text", { y: this.size.pill * 0.35, "font-size": this.size.pill, "text-anchor": "middle" }, message.label));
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
      if (slot.fate === "arrived" || slot.fate === "lost" || !goal) {
        slot.element.style.opacity = isArriving ? 1 : 1 - part;
        if (!isArriving) continue;
      }
      const eased = part * part * (3 - 2 * part);
      slot.element.setAttribute("transform", `translate(${slot.x + (goal.x - slot.x) * eased} ${slot.y + (goal.y - slot.y) * eased})`);
    }
  }
}

// Joins neighbouring fields that fit into one line, until there are at most `room` lines.
function shareLines(fields, room, fits) {
  const lines = [...fields];
  for (let at = 0; lines.length > room && at + 1 < lines.length; ) {
    const both = `${lines[at]}, ${lines[at + 1]}`;
    if (fits(both)) lines.splice(at, 2, both);
    else at += 1;
  }
  return lines.slice(0, room);
}

// Returns a few words on a colored plate, with its middle at a point.
function plate(words, { x, y }, width) {
  return svg("g", { class: "rv-tag" }, svg("rect", { x: x - width / 2, y: y - 9, width, height: 18, rx: 9 }), svg("text", { x, y: y + 4, "font-size": 11, "text-anchor": "middle" }, words));
}

// Distance between a message and the middle of its link.
const ASIDE = 13;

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
