// The stage: servers in a circle, the links between them, messages on their way, and the client.

/** @import { ServerState } from "#viewer/stream.js" */
/** @import { Timeline } from "#viewer/timeline.js" */
import { Client } from "#viewer/client.js";
import { arrowhead, buttonRole, classes, clip, html, svg } from "#viewer/dom.js";
import { BORDER, Path, RADIUS, onEllipse } from "#viewer/geometry.js";
import { linkKey } from "#viewer/network.js";
import { clamp } from "#viewer/numbers.js";
import { quorum, statusOf } from "#viewer/raft.js";
import { tag, tagSize, tooltip } from "#viewer/shapes.js";
import { Traffic } from "#viewer/traffic.js";
import { counted, roleName, serverText } from "#viewer/words.js";

/** Width of the client's column, in the stage's own units. */
const CLIENT_WIDTH = 135;
/** The part of a server that labels must not cover. */
const SERVER_SIZE = { width: 1.8 * RADIUS, height: 1.8 * RADIUS };

export class Stage {
  moment = 0;
  #timeline;
  #onLinkClick;
  #isPlaying = false;

  /** Size of the picture in its own units. The servers are to the right of `left`. */
  #area = { left: 0, width: 0, height: 0 };
  /** The position of each server that is shown. */
  #positions = new Map();
  /** Boxes that labels must not cover. */
  #obstacles = [];
  /** The election timers that are shown, each with its ring. */
  #rings = [];

  #client;
  #traffic;
  #picture;
  #partitionLayer = svg("g");
  #linkLayer = svg("g");
  #quorumLine = html("p", { class: "rv-quorum" });
  /** The element of each server. It is never replaced, so that it keeps the focus. */
  #serverElements = new Map();

  /** @param {Timeline} timeline */
  constructor(timeline, { onServerClick, onLinkClick, onMessageClick }) {
    this.#timeline = timeline;
    this.#onLinkClick = onLinkClick;
    this.#client = new Client(timeline);
    this.#traffic = new Traffic(timeline, onMessageClick);

    for (const name of timeline.servers) {
      const button = buttonRole((event) => onServerClick(name, event));
      this.#serverElements.set(name, svg("g", { "data-server": name, ...button }));
    }

    const layers = [
      this.#partitionLayer,
      this.#linkLayer,
      this.#client.layer,
      this.#traffic.arrowLayer,
      this.#traffic.pillLayer,
      ...this.#serverElements.values(),
    ];
    const attributes = { class: "rv-stage", role: "group", "aria-label": "Servers and messages" };
    this.#picture = svg("svg", attributes, arrowhead("rv-head", 5), layers);
    this.frame = html("div", { class: "rv-frame" }, this.#picture);
    this.element = html(
      "div",
      { class: "rv-cluster" },
      this.#quorumLine,
      this.frame,
      this.#client.list,
    );
  }

  /** Fits the picture into its frame. */
  resize() {
    // On a narrow screen, the style sheet moves the client's requests below the picture.
    const isNarrow = getComputedStyle(this.#client.list).position === "static";
    const left = this.#timeline.hasClock && !isNarrow ? CLIENT_WIDTH : 0;

    const { clientWidth, clientHeight, offsetTop } = this.frame;
    const heightNeeded = this.#timeline.servers.length > 5 ? 380 : 330;
    const widthNeeded = heightNeeded + 70 + left;
    const scale = Math.min(clientHeight / heightNeeded, clientWidth / widthNeeded) || 1;
    this.#area = { left, width: clientWidth / scale, height: clientHeight / scale };

    this.#picture.setAttribute("viewBox", `0 0 ${this.#area.width} ${this.#area.height}`);
    this.#client.list.style.cssText = `--scale: ${scale}; --top: ${offsetTop}px`;
    this.draw(this.moment, this.#isPlaying);
  }

  draw(moment, isPlaying) {
    this.moment = moment;
    this.#isPlaying = isPlaying;
    const states = new Map(
      this.#timeline.serversAt(moment).map(({ name, state }) => [name, state]),
    );
    const names = [...states.keys()];

    const faults = this.#timeline.faultsAt(moment);
    const cutLinks = new Set(
      faults.flatMap((fault) => fault.cut ?? []).map(([from, to]) => linkKey(from, to)),
    );
    const groups = connectedGroups(names, cutLinks);

    const positions = onEllipse(seatingOrder(names, groups), this.#area);
    this.#positions = positions;
    this.#obstacles = [...positions.values()].map((position) => ({ ...position, ...SERVER_SIZE }));

    this.#drawQuorum(groups, states);
    this.#drawLinks(groups, faults, cutLinks);
    this.#drawServers(states, faults);
    if (this.#timeline.hasClock) this.#client.draw(moment, positions);
    this.#traffic.draw({ moment, isPlaying, positions, obstacles: this.#obstacles });
  }

  /** Moves messages and election timers towards the next moment, as `part` goes from 0 to 1. */
  travel(part) {
    const next = this.#timeline.event(this.moment + 1);
    if (!next) return;

    const now = this.#timeline.time(this.moment);
    const time = now + (next.at - now) * part;
    for (const { ring, timer } of this.#rings) setRing(ring, timer, time);
    this.#traffic.travel(part);
  }

  /**
   * Writes the line about the size of the quorum. During a partition, also outlines each group of
   * servers, and says whether it has a quorum.
   */
  #drawQuorum(groups, states) {
    const voters = this.#timeline.votersAt(this.moment);
    this.#quorumLine.replaceChildren(html("b", {}, voters.length > 0 && quorumText(voters)));
    this.#partitionLayer.replaceChildren();
    if (groups.length < 2) return;

    for (const group of groups) {
      // The groups disagree about the voters if a membership change has reached only one of them.
      const groupVoters = this.#timeline.votersAt(this.moment, group);
      const running = group.filter(
        (name) => groupVoters.includes(name) && states.get(name).status !== "down",
      );
      const needed = quorum(groupVoters);
      const hasQuorum = running.length >= needed;
      const look = hasQuorum ? "rv-majority" : "rv-minority";

      const count = `${running.length} of ${groupVoters.length}`;
      const text = `${group.join(" ")}: ${count}, ${hasQuorum ? "has" : "lacks"} quorum ${needed}`;
      this.#quorumLine.append(html("span", { class: look }, text));

      // A very thick line through the servers looks like an island around them.
      const corners = group.map((name) => this.#positions.get(name)).map(({ x, y }) => `${x},${y}`);
      const outline = { d: `M${corners.join("L")}z`, "stroke-width": 2 * BORDER - 4 };
      this.#partitionLayer.append(svg("path", { class: `rv-island ${look}`, ...outline }));
    }
  }

  /** Draws the links inside each group. */
  #drawLinks(groups, faults, cutLinks) {
    const lines = [];
    const labels = [];
    for (const [from, to] of groups.flatMap(pairs)) {
      const path = new Path(this.#positions.get(from), this.#positions.get(to));
      const fault = linkFault(from, to, faults, cutLinks);
      lines.push(this.#link(from, to, path, fault));
      if (fault) labels.push(this.#linkLabel(path, fault.text));
    }

    // If nothing has changed, the old links stay, so that they keep the focus.
    const layer = svg("g", {}, lines, labels);
    if (!layer.isEqualNode(this.#linkLayer)) this.#linkLayer.replaceChildren(...layer.children);
  }

  /** Draws the line of a link. If links can be clicked, a wider, invisible line catches clicks. */
  #link(from, to, path, fault) {
    const start = path.at(0);
    const end = path.at(1);
    const ends = { x1: start.x, y1: start.y, x2: end.x, y2: end.y };
    const line = svg("line", { class: classes("rv-link", fault?.look), ...ends });
    if (!this.#onLinkClick) return [line];

    const button = buttonRole((event) => this.#onLinkClick(from, to, event));
    const title = tooltip(`Link between ${from} and ${to}`);
    return [line, svg("line", { class: "rv-hit", ...ends, ...button }, title)];
  }

  /** Names the fault of a link near its middle. If there is no room, only the line shows it. */
  #linkLabel(path, text) {
    const size = tagSize(text);
    const spot = path.freeSpot(0.5, size, this.#obstacles);
    if (!spot) return null;
    this.#obstacles.push({ ...spot, ...size });
    return tag(text, spot);
  }

  /** Updates the element of each server, and hides those of servers that have not started yet. */
  #drawServers(states, faults) {
    const event = this.#timeline.event(this.moment);
    this.#rings = [];
    for (const [name, element] of this.#serverElements) {
      const state = states.get(name);
      if (!state) {
        element.style.cssText = "display: none";
        continue;
      }
      const { x, y } = this.#positions.get(name);
      element.style.cssText = `transform: translate(${x}px, ${y}px)`;

      const isActive = event?.server === name && !this.#timeline.isQuiet(this.moment);
      const isInViolation = event?.violation?.servers?.includes(name);
      const look = classes(
        "rv-server",
        `rv-${state.role}`,
        `rv-is-${statusOf(state)}`,
        isActive && "rv-active",
        isInViolation && "rv-wrong",
      );
      element.setAttribute("class", look);
      element.setAttribute("aria-label", serverText(name, state));

      const warning = isInViolation ? "violation" : serverWarning(name, state, event, faults);
      element.replaceChildren(...this.#serverParts(name, state, warning).filter(Boolean));
    }
  }

  /** @param {ServerState} state */
  #serverParts(name, state, warning) {
    const disc = svg("circle", { class: "rv-disc", r: RADIUS });
    const warningTag = warning && tag(warning, { x: 0, y: -RADIUS - 2 });
    if (state.fields) return [disc, textInDisc(name, { y: 6, size: 18 }), warningTag];

    return [
      disc,
      this.#timerRing(name, state),
      textInDisc(name, { y: -10, size: 19 }),
      textInDisc(roleName(state, name), { y: 6, size: 12, weight: 400 }),
      textInDisc(`term ${state.term}`, { y: 22, size: 12 }),
      warningTag,
      ...ballots(state),
    ];
  }

  /** Draws the time that remains until an election as a ring, if it is known. */
  #timerRing(name, state) {
    const timer = this.#timeline.timers.at(name, this.moment);
    if (!timer || state.status === "paused" || timer.to <= timer.from) return null;

    const attributes = {
      class: "rv-timer",
      r: RADIUS + 3,
      pathLength: 1,
      transform: "rotate(-90)",
    };
    const ring = svg("circle", attributes, tooltip("Time until an election"));
    setRing(ring, timer, this.#timeline.time(this.moment));
    this.#rings.push({ ring, timer });
    return ring;
  }
}

/** Shortens a ring to the part of its timer that remains at a time. */
function setRing(ring, timer, time) {
  const remaining = (timer.to - time) / (timer.to - timer.from);
  ring.setAttribute("stroke-dasharray", `${clamp(remaining, 0, 1)} 1`);
}

function textInDisc(text, { y, size, weight = 700 }) {
  const font = { "font-size": size, "font-weight": weight, "text-anchor": "middle" };
  return svg("text", { y, ...font }, clip(text, 2 * RADIUS - 4, size, weight));
}

/**
 * Draws a dot for each voter below a candidate. It is filled if the candidate has that vote.
 * @param {ServerState} state
 */
function ballots({ votes, voters = [], status }) {
  if (!votes || status === "down") return [];
  const middle = (voters.length - 1) / 2;
  return voters.map((voter, index) => {
    const look = classes("rv-ballot", votes.includes(voter) && "rv-granted");
    return svg("circle", { class: look, cx: (index - middle) * 14, cy: RADIUS + 3, r: 5.5 });
  });
}

/** Returns a word or two about what is wrong with a server, if anything is. */
function serverWarning(name, state, event, faults) {
  // In a model, a server crashes and restarts in the same step.
  if (event?.server === name && event.kind === "crash" && state.status !== "down") return "crashed";
  if (state.disk_stalled) return "disk stalled";

  const isOnlyHere = ({ servers, cut }) => !cut && servers.length === 1 && servers[0] === name;
  const tags = [
    ...new Set(faults.filter((fault) => fault.tag && isOnlyHere(fault)).map((fault) => fault.tag)),
  ];
  return tags.length > 1 ? `${tags.at(-1)} +${tags.length - 1}` : tags[0];
}

/** Returns the CSS class and the label of a faulty link, or `null` if the link works. */
function linkFault(from, to, faults, cutLinks) {
  const isCutForward = cutLinks.has(linkKey(from, to));
  const isCutBackward = cutLinks.has(linkKey(to, from));
  if (isCutForward && isCutBackward) return { look: "rv-cut", text: "cut" };
  if (isCutForward) return { look: "rv-cut", text: `${from} ↛ ${to}` };
  if (isCutBackward) return { look: "rv-cut", text: `${to} ↛ ${from}` };

  const newest = faults.findLast(
    (fault) => fault.tag && fault.servers.includes(from) && fault.servers.includes(to),
  );
  return newest ? { look: "rv-faulty", text: newest.tag } : null;
}

function quorumText(voters) {
  const tolerated = counted(voters.length - quorum(voters), "failure");
  return `${counted(voters.length, "voter")} · quorum ${quorum(voters)} · tolerates ${tolerated}`;
}

/** Splits the servers into groups between which no message passes, in either direction. */
function connectedGroups(names, cutLinks) {
  const areSeparated = (a, b) => cutLinks.has(linkKey(a, b)) && cutLinks.has(linkKey(b, a));
  const groups = [];
  for (const first of names) {
    if (groups.flat().includes(first)) continue;

    // A loop over a set also visits the members that are added on the way.
    const reached = new Set([first]);
    for (const member of reached) {
      for (const other of names) {
        if (!areSeparated(member, other)) reached.add(other);
      }
    }
    groups.push(names.filter((name) => reached.has(name)));
  }
  return groups;
}

/**
 * Returns the order of the servers around the circle. It changes only to bring a group together.
 */
function seatingOrder(names, groups) {
  const groupOf = (name) => groups.find((group) => group.includes(name));
  const borders = names.filter((name, index) => groupOf(name) !== groupOf(names.at(index - 1)));
  return borders.length > groups.length ? groups.flat() : names;
}

/** Returns each pair of these names once. */
function pairs(names) {
  return names.flatMap((first, index) => names.slice(index + 1).map((second) => [first, second]));
}
