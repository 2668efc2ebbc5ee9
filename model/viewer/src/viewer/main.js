// The viewer, which shows a stream of events (`raftlab-events/2`) in an element.

/** @import { Preview, Selection } from "#viewer/stage.js" */
/** @import { Message, Stream, StreamEvent } from "#viewer/stream.js" */
import { Curves } from "#viewer/curves.js";
import { html } from "#viewer/dom.js";
import { EventList, describeEvent, summarizeEvent } from "#viewer/events.js";
import { Grid } from "#viewer/grid.js";
import { Inspector } from "#viewer/inspector.js";
import { Introduced } from "#viewer/introduced.js";
import { Lanes } from "#viewer/lanes.js";
import { trimLegend } from "#viewer/legend.js";
import { Player } from "#viewer/player.js";
import { point } from "#viewer/pointing.js";
import { details, fullOutput, headline } from "#viewer/sections.js";
import { Stage } from "#viewer/stage.js";
import { Timeline } from "#viewer/timeline.js";

/**
 * @typedef {object} Options
 * @property {(name: string, event: Event) => void} [onServerClick] Handles a click on a server,
 *   instead of opening the panel with its state.
 * @property {(from: string, to: string, event: Event) => void} [onLinkClick] Makes links clickable.
 * @property {(message: Message, event: Event) => void} [onMessageClick] Handles a click on a
 *   message, instead of opening the panel with its fields.
 * @property {(moment: number) => number[] | null} [waiting] Returns the ids of the messages that
 *   the user can deliver, or `null` if there is nothing to choose at that moment. While playback is
 *   paused, each is shown as a card.
 * @property {(moment: number, event?: StreamEvent) => void} [onSeek] Is called after each change of
 *   the moment.
 * @property {boolean} [live] True if more events follow. Messages without an arrival are then still
 *   on their way.
 * @property {() => void} [onMore] Is called when playback nears the last event, to `update` the
 *   stream. With it, playback never ends by itself.
 * @property {boolean} [keepsUp] True if the events come from real servers as they happen. Playback
 *   then speeds up whenever it falls behind, and the logs fold what all servers share.
 * @property {() => number} [onResume] Is called if playback starts at the last event. Returns the
 *   moment from which to play.
 * @property {(event?: StreamEvent) => Node[]} [explain] Returns elements to show after the
 *   description of an event.
 * @property {Introduced} [introduced] The symbols to show. Without it, all are shown.
 * @property {boolean} [isBrief] True if the page has captions of its own. An event then gets only
 *   one line, and the slider has no marks.
 * @property {Element} [tools] An element to show beside the player.
 * @property {boolean} [hasNoKeys] True if the arrow keys and the space key keep their usual
 *   meaning.
 * @property {boolean} [isEmbedded] True if the page around the viewer has the headline, owns the
 *   address, and shows `lists` itself.
 */

/**
 * Shows a stream in an element, and returns the viewer.
 * @param {Element} element
 * @param {Stream} stream
 * @param {Options} options
 */
export function mount(element, stream, options = {}) {
  return new Viewer(element, stream, options);
}

export class Viewer {
  /** @type {HTMLElement} The element with the lanes, the list of events and the curves. */
  lists;
  /** The column with the logs. Whatever the page puts into it covers no server. */
  side = html("div", { class: "rv-side" });

  #options;
  #timeline;
  #stage;
  #grid;
  #inspector;
  #lanes;
  #events;
  #curves;
  #player;

  #root;
  #screen;
  #caption = html("div", { class: "rv-caption", "aria-live": "polite" });
  /** The caption before the first event. */
  #textAtStart = "Nothing has happened yet.";
  /** The event that the caption describes. */
  #captioned = null;
  /** Width of the lists. It is 0 while they are hidden, and they are not drawn then. */
  #listsWidth = 0;
  #addressTimer = 0;
  #resizeObserver = new ResizeObserver(() => this.#onResize());
  /** Removes the listeners on the document and the window when it is aborted. */
  #listeners = new AbortController();

  /**
   * @param {Element} element
   * @param {Stream} stream
   * @param {Options} options
   */
  constructor(element, stream, options) {
    const timeline = new Timeline(stream, options.live);
    const seek = (moment) => this.seek(moment);
    const introduced = options.introduced ?? new Introduced();
    this.#options = options;
    this.#timeline = timeline;

    this.#stage = new Stage(timeline, introduced, {
      onServerClick: options.onServerClick ?? ((name) => this.inspect(name)),
      onLinkClick: options.onLinkClick,
      waiting: options.waiting,
      keepsUp: options.keepsUp,
      onMessageClick: options.onMessageClick ?? ((message) => this.#inspectMessage(message)),
    });
    this.#grid = new Grid(timeline, introduced, { foldsShared: options.keepsUp });
    this.#inspector = new Inspector(timeline, seek);
    this.#events = new EventList(timeline, seek);
    this.#curves = new Curves(timeline);
    this.#lanes = new Lanes(timeline, seek, (axis) => this.#curves.resize(axis));
    this.#player = new Player(timeline, {
      hasMarks: !options.isBrief,
      keepsUp: options.keepsUp,
      show: (moment) => this.#draw(moment),
      travel: (part) => this.#stage.travel(part),
      onMore: options.onMore,
      onResume: options.onResume,
    });

    this.#caption.hidden = !introduced.has("reasons");
    this.#caption.classList.toggle("rv-new", introduced.isNew("reasons"));
    this.#assemble(stream);
    element.replaceChildren(this.#root);
    this.#listen();

    this.#fitScreen();
    this.#stage.resize();
    this.#layOutLists();
    this.#player.seek(firstMoment(timeline));
  }

  /** The moment that is shown: 0 is before the first event, and `length` is after the last. */
  get moment() {
    return this.#player.moment;
  }

  get length() {
    return this.#timeline.last;
  }

  /** The event that led to the present moment, if any. */
  get event() {
    return this.#timeline.event(this.moment);
  }

  /** The event that the caption and the card explain. */
  get explainedEvent() {
    return this.#captioned;
  }

  get isAtEnd() {
    return this.moment === this.length;
  }

  get isPlaying() {
    return this.#player.isPlaying;
  }

  /** The moment at which playback begins: just before the first fault or request of a client. */
  get opening() {
    return this.#timeline.prelude;
  }

  /** The playback speed as a factor: 1 is normal. */
  get speed() {
    return this.#player.speed;
  }

  set speed(factor) {
    this.#player.speed = factor;
  }

  /** The time of the present moment, in the stream's unit. */
  get time() {
    return this.#timeline.time(this.moment);
  }

  /** The messages that are on their way, oldest first. */
  get messages() {
    return this.#timeline.network.inFlight(this.moment).map(({ message }) => message);
  }

  /** The faults that are in effect at the present moment. */
  get faults() {
    return this.#timeline.faultsAt(this.moment);
  }

  /** The strength of the cluster. */
  get quorum() {
    return this.#timeline.quorumAt(this.moment);
  }

  /** The first event up to the present moment that violated a property, if there is one. */
  get violation() {
    return this.#timeline.events.slice(0, this.moment).find((event) => event.violation);
  }

  /** The states of all servers at the present moment, by name. */
  get state() {
    const servers = this.#timeline.serversAt(this.moment);
    return Object.fromEntries(servers.map(({ name, state }) => [name, state]));
  }

  /** The names of the running servers that call themselves leader, the newest first. */
  get leaders() {
    return this.#timeline.leadersAt(this.moment).map(({ name }) => name);
  }

  /** Returns the last moment that is not after a time. */
  momentAt(time) {
    return this.#timeline.momentAtTime(time);
  }

  /**
   * Like `momentAt`, but of several events at the same time, prefers one that changes something.
   */
  eventAt(time) {
    const timeline = this.#timeline;
    const last = timeline.momentAtTime(time);
    for (let moment = last; moment > 0 && timeline.time(moment) === timeline.time(last); moment--) {
      if (!timeline.isQuiet(moment)) return moment;
    }
    return last;
  }

  /** Stops playback, and shows a moment. */
  seek(moment) {
    this.#player.stopAt(moment);
  }

  play() {
    this.#player.play();
  }

  pause() {
    this.#player.pause();
  }

  /** Opens or closes the panel with the whole state of a server. */
  inspect(name) {
    this.#inspector.toggle(name, this.moment);
  }

  #inspectMessage(message) {
    this.pause();
    this.#inspector.showMessage(message);
  }

  /**
   * Highlights a server, a link or a message on the stage. `null` ends that.
   * @param {Selection | null} selection
   */
  select(selection) {
    this.#stage.select(selection);
  }

  /**
   * Shows a partition that has not been made yet. `null` ends that.
   * @param {Preview | null} preview
   */
  previewPartition(preview) {
    this.#stage.previewPartition(preview);
  }

  /** Lets a caption that was made `withNames` point at the picture of the present moment. */
  pointFrom(caption) {
    const introduced = this.#options.introduced ?? new Introduced();
    point(caption, {
      screen: this.#screen,
      timeline: this.#timeline,
      moment: this.moment,
      introduced,
    });
  }

  /** Counts the voters of a group that can work, and says whether they are a quorum. */
  strengthOf(group) {
    return this.#timeline.countAt(this.moment, group);
  }

  /**
   * Replaces the stream by one that has the same events up to a moment.
   * @param {Stream} stream
   */
  update(stream, moment) {
    this.#events.truncate(moment);
    for (const part of [this.#player, this.#stage, this.#lanes, this.#curves]) {
      part.moment = Math.min(part.moment, moment);
    }

    // The stage is not drawn again, so that messages keep moving.
    this.#timeline.update(stream, moment);
    this.#player.extend();
    if (this.#listsWidth) this.#layOutLists();
  }

  /**
   * Lists writes as waiting, until playback reaches the events in which they are sent.
   * @param {{ command: string, server?: string }[]} writes
   */
  announce(writes) {
    this.#timeline.announced = writes;
    this.#stage.draw(this.moment, this.isPlaying);
  }

  /** Removes the viewer from the page. */
  destroy() {
    this.pause();
    clearTimeout(this.#addressTimer);
    this.#resizeObserver.disconnect();
    this.#listeners.abort();
    this.#root.remove();
    this.lists.remove();
  }

  /**
   * Puts the elements of all parts together, and stores the result in `#root`.
   * @param {Stream} stream
   */
  #assemble(stream) {
    this.side.append(this.#grid.element, this.#inspector.element);
    const scene = html("div", { class: "rv-scene" }, this.#stage.element, this.side);
    const controls = html(
      "div",
      { class: "rv-controls" },
      this.#options.tools,
      this.#player.element,
    );
    this.#screen = html("div", { class: "rv-screen" }, this.#caption, scene, controls);
    const { isEmbedded, keepsUp } = this.#options;
    this.#screen.classList.toggle("rv-unscaled", !isEmbedded || Boolean(keepsUp));

    const sections = [this.#lanes, this.#events, this.#curves].map((part) => part.element);
    this.lists = html(
      "div",
      { class: "rv-lists" },
      sections,
      details(stream),
      fullOutput(this.#timeline),
    );

    // If a model's execution has no step, all that happens is in the open section, with the events that follow.
    const hasNoSteps = !isEmbedded && !this.#timeline.hasClock && this.length === 0;
    const sequel = hasNoSteps && this.lists.querySelector("details[open]");
    if (sequel) {
      this.side.append(sequel);
      this.#textAtStart =
        "No step is needed: the events that follow this state show the violation.";
    }

    const content = isEmbedded ? this.#screen : [headline(stream), this.#screen, this.lists];
    this.#root = html("div", { class: "rv" }, content);
  }

  #listen() {
    // Playback waits while a finger or mouse button is down, so that a click hits what it points
    // at.
    const hold = () => {
      this.#player.isHeld = true;
    };
    const release = () => {
      this.#player.isHeld = false;
    };
    this.#screen.addEventListener("pointerdown", hold);
    for (const type of ["pointerup", "pointercancel", "pointerleave"]) {
      this.#screen.addEventListener(type, () => setTimeout(release, 50));
    }

    this.#resizeObserver.observe(this.#stage.frame);
    this.#resizeObserver.observe(this.lists);

    const { signal } = this.#listeners;
    const closePanel = ({ key }) => key === "Escape" && this.#inspector.close();
    document.addEventListener("keydown", closePanel, { signal });
    if (!this.#options.hasNoKeys) {
      document.addEventListener("keydown", (event) => this.#player.handleKey(event), { signal });
    }
    if (!this.#options.isEmbedded) {
      addEventListener("hashchange", () => this.seek(firstMoment(this.#timeline)), { signal });
    }
  }

  #onResize() {
    requestAnimationFrame(() => this.#fitScreen());
    this.#stage.resize();
    if (this.lists.clientWidth !== this.#listsWidth) {
      requestAnimationFrame(() => this.#layOutLists());
    }
  }

  /** Lets the picture take the part of the window that the headline leaves. */
  #fitScreen() {
    this.#screen.style.setProperty("--above", `${this.#screen.offsetTop}px`);
    this.#screen.style.setProperty("--stage-height", `${this.#stage.sizeNeeded.height}px`);
  }

  #layOutLists() {
    this.#listsWidth = this.lists.clientWidth;
    if (!this.#listsWidth) return;
    this.#events.extend();
    this.#lanes.resize(this.#listsWidth);
    this.#drawLists(this.moment);
  }

  #drawLists(moment) {
    for (const list of [this.#lanes, this.#events, this.#curves]) list.draw(moment);
  }

  #draw(moment) {
    const important = this.#lastImportant(moment);
    this.#stage.draw(moment, this.isPlaying);
    this.#grid.draw(moment, this.#timeline.event(important)?.decision);
    trimLegend(this.#screen);
    if (this.#listsWidth) this.#drawLists(moment);
    this.#inspector.draw(moment);
    this.#drawCaption(important);
    this.#updateAddressSoon(moment);
    this.#options.onSeek?.(moment, this.#timeline.event(moment));
  }

  /**
   * Returns the moment of the event to explain. Heartbeats do not replace the last important one.
   * During playback, writes under load do not replace it either.
   */
  #lastImportant(now) {
    const timeline = this.#timeline;
    const isSkipped = (moment) =>
      this.isPlaying ? timeline.isMinor(moment) : timeline.isQuiet(moment);
    let moment = now;
    while (moment > 0 && isSkipped(moment)) moment--;
    return this.#options.keepsUp && this.isPlaying ? this.#lastDecisive(moment) : moment;
  }

  /**
   * Real servers are too fast for the eye. So while they play, the last vote, commit or conflict
   * stays until the next one, or until a fault or a request.
   */
  #lastDecisive(now) {
    for (let moment = now; moment > 0; moment--) {
      const decision = this.#timeline.event(moment)?.decision;
      const isRoutine = decision?.is_yes && ["append", "learn"].includes(decision.subject);
      if ((decision && !isRoutine) || this.#timeline.isMajor(moment)) return moment;
    }
    return now;
  }

  #drawCaption(moment) {
    const timeline = this.#timeline;
    const event = timeline.event(moment);
    if (event && event === this.#captioned) return;
    this.#captioned = event;

    const describe = this.#options.isBrief ? summarizeEvent : describeEvent;
    const description = event
      ? describe(timeline, moment)
      : [html("p", { class: "rv-effect" }, this.#textAtStart)];
    const explanation = this.#options.explain?.(event) ?? [];
    this.#caption.replaceChildren(...description, ...explanation);
  }

  /** Writes the time to the address after a delay: browsers allow only a few changes per second. */
  #updateAddressSoon(moment) {
    clearTimeout(this.#addressTimer);
    if (this.#options.isEmbedded || this.isPlaying) return;

    const update = () => history.replaceState(null, "", `#at=${this.#timeline.time(moment)}`);
    this.#addressTimer = setTimeout(update, 200);
  }
}

/**
 * Returns the moment to show first: that of the time in the address (`#at=12`), of the stream's
 * `focus`, or of the last violation. Without any of these, it is the start.
 * @param {Timeline} timeline
 */
function firstMoment(timeline) {
  const inAddress = /[#&]at=(\d+)/.exec(location.hash);
  if (inAddress) return timeline.momentAtTime(Number(inAddress[1]));
  if (timeline.stream.focus !== undefined) return timeline.momentAtTime(timeline.stream.focus);
  return timeline.events.findLastIndex((event) => event.violation) + 1;
}
