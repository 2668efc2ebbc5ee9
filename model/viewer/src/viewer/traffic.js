// The messages on the stage. Each is a "pill" with a label, which moves along its link. One that
// waits for the user to deliver it is a larger "card", which also names its route and its term.

/** @import { Introduced } from "#viewer/introduced.js" */
/** @import { Timeline } from "#viewer/timeline.js" */
import { buttonRole, classes, svg, textWidth } from "#viewer/dom.js";
import { Path, RADIUS, nearestFreeSpot } from "#viewer/geometry.js";
import { arrow, messageClass, tooltip } from "#viewer/shapes.js";
import { messageText } from "#viewer/words.js";

const FONT_SIZE = 13;
/** Distance between a message and its link, so that the two directions do not collide. */
const OFFSET = 10;

const ARROWHEAD = { width: 12, height: 12 };
/** Size of a message that has no room for its label. */
const DOT = { width: 13, height: 13 };
/** Size of a heartbeat, or of another routine message. */
const SMALL_DOT = { width: 9, height: 9 };
const CARD = { width: 94, height: 33 };
/** The room that a card takes, with a gap to its neighbors. */
const CARD_ROOM = { width: CARD.width + 10, height: CARD.height + 8 };
/** The room that a server takes among cards, with its tags and the ring of a selection. */
const SERVER_ROOM = { width: 2 * RADIUS + 8, height: 2 * RADIUS + 14 };

export class Traffic {
  arrowLayer = svg("g");
  pillLayer = svg("g");
  #timeline;
  #introduced;
  #onClick;
  /** What `draw` was last called with. */
  #scene;
  /** The pills of the present moment, by the ids of their messages. */
  #pills = new Map();
  /** The pills of the next moment, once `travel` has needed them. */
  #nextPills = null;

  /**
   * @param {Timeline} timeline
   * @param {Introduced} introduced
   */
  constructor(timeline, introduced, onClick) {
    this.#timeline = timeline;
    this.#introduced = introduced;
    this.#onClick = onClick;
  }

  /**
   * @param {object} scene
   * @param {number} scene.moment
   * @param {boolean} scene.isPlaying
   * @param {Map<string, { x: number, y: number }>} scene.positions The position of each server.
   * @param {object[]} scene.obstacles Boxes that messages must not cover.
   * @param {{ width: number, height: number }} scene.area
   * @param {(moment: number) => number[] | null} [scene.waiting] See the options of the viewer.
   */
  draw(scene) {
    this.#scene = scene;
    this.#pills = this.#layOut(scene.moment);
    this.#nextPills = null;

    this.arrowLayer.replaceChildren();
    if (scene.waiting?.(scene.moment)) {
      const spots = [...this.#cardSpots()];
      this.pillLayer.replaceChildren(...spots.map(([id, spot]) => this.#card(id, spot)));
      return;
    }

    // Dots come first, so that they pass behind the labels.
    const pills = [...this.#pills.values()].sort((a, b) => a.hasLabel - b.hasLabel);
    this.pillLayer.replaceChildren(...pills.map((pill) => pill.element));

    const arrived = this.#shownArrival(scene.moment);
    if (arrived) {
      const path = this.#path(arrived);
      this.arrowLayer.append(arrow(messageClass(arrived.kind), path.at(0), path.at(1)));
    }
  }

  /** Moves the messages towards the next moment. `part` goes from 0 (now) to 1 (that moment). */
  travel(part) {
    const next = this.#scene.moment + 1;
    this.#nextPills ??= this.#layOut(next);
    // A step of a model starts and stops smoothly. The messages of a run keep their speed.
    const eased = this.#timeline.hasClock ? part : part * part * (3 - 2 * part);

    for (const [id, { spot, path, fate, element }] of this.#pills) {
      const isArriving = this.#timeline.event(next).delivered === id;
      const goal = isArriving ? path.at(1) : this.#nextPills.get(id)?.spot;

      // A message that has arrived or gets lost fades out where it is.
      if (!isArriving && (fate === "arrived" || !goal)) {
        element.style.opacity = 1 - part;
        continue;
      }
      const x = spot.x + (goal.x - spot.x) * eased;
      const y = spot.y + (goal.y - spot.y) * eased;
      element.setAttribute("transform", `translate(${x} ${y})`);
    }
  }

  /** Returns the message that has just arrived, if there is time to show it and it is worth it. */
  #shownArrival(moment) {
    const message = this.#timeline.delivered(moment);
    if (!message || !this.#isOnStage(message)) return null;

    const isTooFast = this.#scene.isPlaying && this.#timeline.hasClock;
    const isRoutine = this.#timeline.network.isRoutine(message) && this.#timeline.isMinor(moment);
    const isDull = isRoutine && !this.#introduced.isNew("heartbeat");
    return isTooFast || isDull ? null : message;
  }

  #isOnStage(message) {
    const { positions } = this.#scene;
    if (!positions.has(message.from) || !positions.has(message.to)) return false;
    if (message.kind.includes("Vote")) return this.#introduced.has("vote");
    if (message.is_refusal) return this.#introduced.has("progress");
    // A new leader's first messages carry only its no-op.
    const isFirst = this.#timeline.event(message.sent)?.mark === "election";
    if (isFirst) return this.#introduced.has("no-op");
    return this.#introduced.has("heartbeat") || !this.#timeline.network.isRoutine(message);
  }

  /** Returns the label of a message, without indexes while the logs show none. */
  #label({ label, plain_label: plainLabel = label, is_refusal: isRefusal = false }) {
    if (isRefusal) return `✗ ${label}`;
    return this.#introduced.has("no-op") ? label : plainLabel;
  }

  #path({ from, to }) {
    return new Path(this.#scene.positions.get(from), this.#scene.positions.get(to), OFFSET);
  }

  /** Returns a pill for each message that is on its way, and for the one that has just arrived. */
  #layOut(moment) {
    const taken = [...this.#scene.obstacles];
    const flights = this.#timeline.network.inFlight(moment);

    // The message that has just arrived gets the best spot, and its arrowhead stays visible.
    const arrived = this.#shownArrival(moment);
    if (arrived) {
      flights.unshift({ message: arrived, fate: "arrived", progress: 0.5 });
      taken.push({ ...this.#path(arrived).at(0.97), ...ARROWHEAD });
    }

    const pills = new Map();
    for (const { message, fate, progress } of flights) {
      if (pills.has(message.id) || !this.#isOnStage(message)) continue;
      const path = this.#path(message);

      let shape;
      if (this.#timeline.network.isRoutine(message) || this.#wouldHideVote(message, moment)) {
        shape = { spot: path.at(progress), size: SMALL_DOT, hasLabel: false };
      } else {
        shape = freeShape(this.#label(message), path, progress, taken);
        taken.push({ ...shape.spot, ...shape.size });
      }
      const element = this.#pill(message, fate, shape);
      pills.set(message.id, { ...shape, path, fate, element });
    }
    return pills;
  }

  /** Returns whether a message is one of a leader's first, at the moment of its deciding vote. */
  #wouldHideVote(message, moment) {
    const hasJustWon = this.#timeline.event(moment)?.mark === "election";
    const isSubject =
      this.#introduced.isNew("no-op") || this.#introduced.focus.includes("progress");
    return hasJustWon && message.sent === moment && !isSubject;
  }

  /** Returns the spot of each waiting message, by its id. It stays where it has first appeared. */
  #cardSpots() {
    const { waiting, positions, area, moment: now } = this.#scene;
    const servers = [...positions.values()].map((position) => ({ ...position, ...SERVER_ROOM }));

    let spots = new Map();
    for (let moment = 0; moment <= now; moment++) {
      const ids = waiting(moment) ?? [];
      spots = new Map([...spots].filter(([id]) => ids.includes(id)));

      // The newest messages matter most, so they get the best of the free spots.
      for (const id of ids.filter((other) => !spots.has(other)).sort((a, b) => b - a)) {
        const wanted = this.#path(this.#timeline.network.messages.get(id)).at(0.7);
        const spot = nearestFreeSpot(wanted, CARD_ROOM, [...servers, ...spots.values()], area);
        spots.set(id, { ...(spot ?? wanted), ...CARD_ROOM });
      }
    }
    return spots;
  }

  #card(id, spot) {
    const message = this.#timeline.network.messages.get(id);
    const { from, to, term, sent, arrivals } = message;
    const { moment } = this.#scene;
    const hasArrivedBefore = arrivals.some((arrival) => arrival <= moment);
    const route = `${from} → ${to}, ${hasArrivedBefore ? "again" : `term ${term}`}`;

    const card = this.#pill(message, "waiting", { spot, size: CARD, hasLabel: true });
    card.classList.toggle("rv-fresh", sent === moment);
    card.classList.toggle("rv-outdated", term < this.#timeline.states[moment][to].term);
    card.querySelector("rect").setAttribute("rx", "6");
    card.querySelector("text").setAttribute("y", "11");
    card.append(svg("text", { class: "rv-route", y: -4 }, route));
    return card;
  }

  #pill(message, fate, { spot, size, hasLabel }) {
    const attributes = {
      class: classes("rv-pill", `rv-${fate}`, messageClass(message.kind)),
      "data-message": message.id,
      "data-kind": message.kind,
      transform: `translate(${spot.x} ${spot.y})`,
      ...buttonRole((event) => this.#onClick(message, event)),
    };
    // A moving message is replaced too soon to keep the focus.
    if (this.#scene.isPlaying) attributes.tabindex = -1;

    const { width, height } = size;
    const title = messageText(message) + (fate === "lost" ? " (never arrives)" : "");
    const body = svg("rect", { x: -width / 2, y: -height / 2, width, height, rx: height / 2 });
    const font = { "font-size": FONT_SIZE, "text-anchor": "middle" };
    const text = hasLabel ? this.#label(message) : message.is_refusal && "✗";
    const label = text && svg("text", { y: FONT_SIZE * 0.35, ...font }, text);
    return svg("g", attributes, tooltip(title), body, label);
  }
}

/** Finds room for a message near its `progress` on a path: with its label, or else as a dot. */
function freeShape(label, path, progress, taken) {
  const size = { width: textWidth(label, FONT_SIZE, 600) + 12, height: FONT_SIZE + 7 };
  const spot = path.freeSpot(progress, size, taken);
  if (spot) return { spot, size, hasLabel: true };

  const dotSpot = path.freeSpot(progress, DOT, taken) ?? path.at(progress);
  return { spot: dotSpot, size: DOT, hasLabel: false };
}
