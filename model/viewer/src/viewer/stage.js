// The stage: servers in a circle, the links between them, messages on their way, and the client.

/** @import { Introduced } from "#viewer/introduced.js" */
/** @import { Timeline } from "#viewer/timeline.js" */
import { Client } from "#viewer/client.js";
import { arrowhead, buttonRole, classes, html, svg } from "#viewer/dom.js";
import { Path, RADIUS, onEllipse } from "#viewer/geometry.js";
import { linkKey } from "#viewer/network.js";
import { clamp } from "#viewer/numbers.js";
import { isRetired, majorityAvoiding, quorum } from "#viewer/raft.js";
import {
  VOTES_POSITION,
  WARNING_POSITION,
  serverDisc,
  serverLook,
  serverWarning,
} from "#viewer/server.js";
import { tag, tagSize, tooltip } from "#viewer/shapes.js";
import { Traffic } from "#viewer/traffic.js";
import { counted, serverText, voteText } from "#viewer/words.js";

/** The words for each reason why a server counts for no quorum. */
const INABILITIES = {
  down: "down",
  paused: "paused",
  silent: "not answering",
  stalled: "stalled",
  "out-of-touch": "out of touch",
};

/** Width of the client's column, in the stage's own units. */
const CLIENT_WIDTH = 135;
/** The part of a server that labels must not cover. */
const SERVER_SIZE = { width: 1.8 * RADIUS, height: 1.8 * RADIUS };

/** @typedef {{ server?: string, link?: [string, string], message?: number }} Selection */

/**
 * A partition that has not been made yet. While it is shown, it gets the clicks on servers.
 * @typedef {{ groups: string[][], onServerClick: (name: string) => void }} Preview
 */

export class Stage {
  moment = 0;
  #timeline;
  #introduced;
  #onLinkClick;
  #waiting;
  #isPlaying = false;
  /** @type {Selection | null} */
  #selection = null;
  /** @type {Preview | null} */
  #preview = null;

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
  /** The labels of links, which are drawn over the arrows. */
  #labelLayer = svg("g", { "pointer-events": "none" });
  #voterCount = html("b");
  #quorumLine = html("p", { class: "rv-quorum" }, this.#voterCount);
  /** The element of each server. It is never replaced, so that it keeps the focus. */
  #serverElements = new Map();

  /**
   * @param {Timeline} timeline
   * @param {Introduced} introduced
   */
  constructor(timeline, introduced, options) {
    const { onServerClick, onLinkClick, onMessageClick, waiting } = options;
    this.#timeline = timeline;
    this.#introduced = introduced;
    this.#onLinkClick = onLinkClick;
    this.#waiting = waiting;
    this.#client = new Client(timeline, introduced, options);
    this.#traffic = new Traffic(timeline, introduced, onMessageClick);
    this.#quorumLine.hidden = !introduced.has("quorum");
    this.#voterCount.classList.toggle("rv-new", introduced.isNew("quorum"));

    for (const name of timeline.servers) {
      const button = buttonRole((event) =>
        (this.#preview?.onServerClick ?? onServerClick)(name, event),
      );
      this.#serverElements.set(name, svg("g", { "data-server": name, ...button }));
    }

    const layers = [
      this.#partitionLayer,
      this.#linkLayer,
      this.#client.layer,
      this.#traffic.arrowLayer,
      this.#labelLayer,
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

  /** The size at which the picture is not scaled down, without the client's column. */
  get sizeNeeded() {
    return sizeNeeded(this.#timeline.servers.length, Boolean(this.#waiting));
  }

  /** Fits the picture into its frame. */
  resize() {
    // On a narrow screen, the style sheet moves the client's requests below the picture.
    const isNarrow = getComputedStyle(this.#client.list).position === "static";
    const left = this.#timeline.hasClock && !isNarrow ? CLIENT_WIDTH : 0;

    const { clientWidth, clientHeight, offsetTop } = this.frame;
    const needed = this.sizeNeeded;
    const scale = Math.min(clientHeight / needed.height, clientWidth / (needed.width + left)) || 1;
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

    // A removed server keeps its seat, but belongs to no group, and so has no links.
    const retired = names.filter((name) => isRetired(states.get(name)));
    const members = names.filter((name) => !retired.includes(name));
    const connected = connectedGroups(members, cutLinks);
    const groups = this.#previewedGroups(members) ?? connected;

    const positions = onEllipse(seatingOrder(names, groups), this.#area);
    this.#positions = positions;
    this.#obstacles = [...positions.values()].map((position) => ({ ...position, ...SERVER_SIZE }));

    this.#drawServers(states, faults);
    this.#drawQuorum(groups, connected, cutLinks.size > 0);
    // A preview leaves the links as they are, so that nobody takes it for a partition.
    this.#drawLinks(connected, faults, cutLinks);
    if (this.#timeline.hasClock) this.#client.draw(moment, positions, this.#area.left);
    this.#traffic.draw({
      moment,
      isPlaying,
      positions,
      obstacles: this.#obstacles,
      area: this.#area,
      waiting: isPlaying ? null : this.#waiting,
    });
    if (this.#selection) this.select(this.#selection);
  }

  /** @param {Selection | null} selection */
  select(selection) {
    this.#selection = selection;
    this.#picture.querySelector("[data-selected]")?.removeAttribute("data-selected");
    for (const [kind, id] of Object.entries(selection ?? {})) {
      const part = this.#picture.querySelector(`[data-${kind}="${CSS.escape(String(id))}"]`);
      part?.setAttribute("data-selected", "");
    }
  }

  /** @param {Preview | null} preview */
  previewPartition(preview) {
    this.#preview = preview;
    this.#picture.classList.toggle("rv-preview", preview !== null);
    this.draw(this.moment, this.#isPlaying);
  }

  /** Returns the groups of the preview, if there is one, with only these servers. */
  #previewedGroups(members) {
    return this.#preview?.groups
      .map((group) => group.filter((name) => members.includes(name)))
      .filter((group) => group.length > 0);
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

  /** A cut shows in the size of a group at once, and in the lab's observation a little later. */
  #strength({ leader, tolerates }, groups) {
    const count = (group) => this.#timeline.countAt(this.moment, group);
    const ofLeader = groups.find((group) => group.includes(leader));
    const spare = ofLeader ? count(ofLeader).spare : Infinity;
    return {
      tolerates: tolerates === null || spare < 0 ? null : Math.min(tolerates, spare),
      hasMajority: groups.some((group) => count(group).hasQuorum),
    };
  }

  /** Returns the old and new voters of a leader's last entry, until it is committed. */
  #changeOf(leader) {
    const last = leader?.state.log.at(-1);
    // A slide about the quorum keeps them for longer.
    const isShown = last?.index > leader?.state.commit || this.#introduced.focus.includes("quorum");
    return isShown ? last?.change?.voters : undefined;
  }

  /**
   * Writes the line about the size of the quorum. During a partition, also outlines each group of
   * servers, and says whether it has a quorum. A group is green only while its leader works.
   */
  #drawQuorum(groups, connected, hasCuts) {
    const whole = this.#timeline.quorumAt(this.moment);
    const counts = groups.map((group) => this.#timeline.countAt(this.moment, group));
    const isSplitBrain = counts.filter(({ hasQuorum }) => hasQuorum).length > 1;

    const { tolerates, hasMajority } = this.#strength(whole, connected);
    const isBridged = hasCuts && connected.length === 1;
    this.#voterCount.classList.toggle("rv-alarm", isSplitBrain || !hasMajority);
    const words = quorumText({ ...whole, tolerates }, { hasMajority, isBridged });
    this.#voterCount.replaceChildren(
      ...(isSplitBrain ? ["The groups disagree about the voters"] : words),
    );
    if (this.#preview) this.#voterCount.textContent = "Preview: this partition is not made yet";

    for (const label of this.#quorumLine.querySelectorAll("span")) label.remove();
    this.#partitionLayer.replaceChildren();
    if (groups.length < 2) {
      this.#drawOverlap();
      return;
    }

    for (const [index, group] of groups.entries()) {
      const { running, hasQuorum, isWorking, text } = counts[index];
      const ofQuorum = isWorking ? "rv-majority" : "rv-shared";
      const look = this.#introduced.has("quorum") && (hasQuorum ? ofQuorum : "rv-minority");
      const lack = hasQuorum && !isWorking && !this.#preview ? ", but no working leader" : "";
      if (running.length > 0) {
        const label = `${running.join(" ")}: ${text}${lack}`;
        this.#quorumLine.append(html("span", { class: look }, label));
      }
      this.#drawIsland(group, look);
    }
  }

  /**
   * Outlines two majorities that are as far apart as possible: an old and a new one while a change of
   * the voters is not committed, or else the leader's and any other, if a slide asks for it.
   */
  #drawOverlap() {
    const [leader] = this.#timeline.leadersAt(this.moment);
    const change = this.#changeOf(leader);
    const isWanted = change
      ? this.#introduced.has("quorum")
      : this.#introduced.focus.includes("overlap");
    if (!leader || !isWanted) return;

    const { voters } = leader.state;
    const [before, after] = change ?? [];
    const hasElected = (name) => this.#timeline.states[this.moment][name].vote === leader.name;
    const first = change ? majorityAvoiding(before, after) : voters.filter(hasElected);
    const second = majorityAvoiding(after?.toReversed() ?? voters, first);
    if (![...first, ...second].every((name) => this.#positions.has(name))) return;

    const labels = change
      ? ["an old majority", "a new one"]
      : [`elected ${leader.name}`, "another majority"];
    const shared = first.filter((name) => second.includes(name));
    this.#quorumLine.append(
      html("span", { class: "rv-old" }, `${labels[0]}: ${first.join(" ")}`),
      html("span", { class: "rv-next" }, `${labels[1]}: ${second.join(" ")}`),
      html("span", { class: "rv-shared" }, `in both: ${shared.join(" ") || "none"}`),
    );
    this.#drawIsland(first, "rv-old");
    this.#drawIsland(second, "rv-next");
  }

  /** A very thick line through some servers looks like an island around them. */
  #drawIsland(group, look) {
    const corners = group.map((name) => this.#positions.get(name)).map(({ x, y }) => `${x},${y}`);
    const outline = { d: `M${corners.join("L")}z`, "stroke-width": 2 * RADIUS + 20 };
    this.#partitionLayer.append(svg("path", { class: classes("rv-island", look), ...outline }));
  }

  /** Draws the links inside each group, and the cuts between the groups. */
  #drawLinks(groups, faults, cutLinks) {
    const { lines, labels } = this.#cutsBetween(groups);
    for (const [from, to] of groups.flatMap(pairs)) {
      const path = new Path(this.#positions.get(from), this.#positions.get(to));
      const fault = linkFault(from, to, faults, cutLinks);
      lines.push(...this.#link(from, to, path, fault));
      if (fault) labels.push(this.#linkLabel(path, fault.text));
    }

    this.#labelLayer.replaceChildren(...labels.filter(Boolean));

    // If nothing has changed, the old links stay, so that they keep the focus.
    const layer = svg("g", {}, lines);
    if (!layer.isEqualNode(this.#linkLayer)) this.#linkLayer.replaceChildren(...layer.children);
  }

  /** Draws the links between different groups as broken lines, and says "cut" on the outer ones. */
  #cutsBetween(groups) {
    const areApart = ([from, to]) =>
      !groups.some((group) => group.includes(from) && group.includes(to));
    const seats = [...this.#positions.keys()].filter((name) => groups.flat().includes(name));
    const areNeighbors = (from, to) =>
      [1, seats.length - 1].includes(seats.indexOf(to) - seats.indexOf(from));

    const lines = [];
    const labels = [];
    for (const [from, to] of pairs(seats).filter(areApart)) {
      const path = new Path(this.#positions.get(from), this.#positions.get(to));
      lines.push(svg("line", { class: "rv-link rv-severed", ...lineEnds(path) }));
      if (areNeighbors(from, to)) labels.push(this.#linkLabel(path, "cut"));
    }
    return { lines, labels };
  }

  /** Draws the line of a link. If links can be clicked, a wider, invisible line catches clicks. */
  #link(from, to, path, fault) {
    const ends = lineEnds(path);
    const line = svg("line", { class: classes("rv-link", fault?.look), ...ends });
    if (!this.#onLinkClick) return [line];

    const button = buttonRole((event) => this.#onLinkClick(from, to, event));
    const attributes = { class: "rv-hit", "data-link": String([from, to]), ...ends, ...button };
    const title = tooltip(`Link between ${from} and ${to}`);
    return [line, svg("line", attributes, title)];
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

      const isInViolation = event?.violation?.servers?.includes(name);
      const look = classes(
        "rv-server",
        serverLook(state, this.#introduced),
        isInViolation && "rv-wrong",
      );
      element.setAttribute("class", look);
      element.setAttribute("aria-description", serverText(name, state));

      // A fault may be the cause of the violation, so its name comes first.
      const warning = serverWarning(name, state, event, faults) ?? (isInViolation && "violation");
      const votes = this.#votesText(state, event);
      const parts = [
        this.#timerRing(name, state),
        ...serverDisc(name, state, this.#introduced),
        votes && this.#tagAt(name, votes, VOTES_POSITION, "rv-tag rv-votes"),
        warning && this.#tagAt(name, warning, WARNING_POSITION),
      ];
      element.replaceChildren(...parts.filter(Boolean));
    }
  }

  /** Returns a candidate's votes. A learner who knows no votes yet sees only their result. */
  #votesText(state, event) {
    if (this.#introduced.isNew("role")) {
      return event?.mark === "election" && state.role === "leader" && "elected";
    }
    return (
      state.votes && state.status !== "down" && this.#introduced.has("vote") && voteText(state)
    );
  }

  /** Draws a few words at an offset from the middle of a server, and keeps labels away from them. */
  #tagAt(name, text, offset, look) {
    const { x, y } = this.#positions.get(name);
    this.#obstacles.push({ x: x + offset.x, y: y + offset.y, ...tagSize(text) });
    return tag(text, offset, look);
  }

  /** Draws the time that remains until an election as a ring, if it is known. */
  #timerRing(name, state) {
    if (!this.#introduced.has("timer") || isRetired(state)) return null;
    const timer = this.#timeline.timers.at(name, this.moment);
    if (!timer || state.status === "paused" || timer.to <= timer.from) return null;

    const attributes = {
      class: "rv-timer",
      r: RADIUS + 3.5,
      pathLength: 1,
      transform: "rotate(-90)",
    };
    const ring = svg("circle", attributes, tooltip("Time until an election"));
    setRing(ring, timer, this.#timeline.time(this.moment));
    this.#rings.push({ ring, timer });
    return ring;
  }
}

/** Returns the attributes of a line along a path. */
function lineEnds(path) {
  const start = path.at(0);
  const end = path.at(1);
  return { x1: start.x, y1: start.y, x2: end.x, y2: end.y };
}

/** Shortens a ring to the part of its timer that remains at a time. */
function setRing(ring, timer, time) {
  const remaining = (timer.to - time) / (timer.to - timer.from);
  ring.setAttribute("stroke-dasharray", `${clamp(remaining, 0, 1)} 1`);
}

/** Returns the room that a number of servers need, with the messages between them. */
function sizeNeeded(serverCount, hasCards) {
  if (serverCount <= 3 && !hasCards) return { width: 335, height: 280 };
  return serverCount <= 5
    ? { width: hasCards ? 400 : 355, height: 330 }
    : { width: 460, height: 400 };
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

/**
 * Returns the parts of the line about the quorum. If a server bridges a cut, it matters which one
 * fails, so no number of failures is promised.
 * @param {import("#viewer/stream.js").Quorum} strength
 */
function quorumText({ voters, unable, tolerates: spare }, { hasMajority, isBridged }) {
  if (voters.length === 0) return [];
  const absences = Object.entries(INABILITIES).flatMap(([why, words]) => {
    const count = voters.filter((name) => unable[name] === why).length;
    return count > 0 ? [`${count} ${words}`] : [];
  });
  const size = [counted(voters.length, "voter"), ...absences].join(", ");
  if (!hasMajority) return [`${size} · no majority, so no write can be confirmed`];
  if (spare === null) return [`${size} · quorum ${quorum(voters)} · no working leader`];
  if (isBridged) return [`${size} · quorum ${quorum(voters)}`];

  const failure = spare < voters.length - quorum(voters) ? "further failure" : "failure";
  const tolerated = spare > 0 ? counted(spare, failure) : `no ${failure}`;
  return [`${size} · quorum ${quorum(voters)} · tolerates ${tolerated}`];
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
  if (groups.length < 2) return names;

  const outsiders = names.filter((name) => !groups.flat().includes(name));
  const parties = [...groups, ...outsiders.map((name) => [name])];
  const partyOf = (name) => parties.find((party) => party.includes(name));
  const borders = names.filter((name, index) => partyOf(name) !== partyOf(names.at(index - 1)));
  return borders.length > parties.length ? parties.flat() : names;
}

/** Returns each pair of these names once. */
function pairs(names) {
  return names.flatMap((first, index) => names.slice(index + 1).map((second) => [first, second]));
}
