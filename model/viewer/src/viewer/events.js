// The list of events, each with its effects and reasons.

/** @import { Timeline } from "#viewer/timeline.js" */
import { html, icon, withCode } from "#viewer/dom.js";
import { plainText, shownMark, violationText } from "#viewer/words.js";

/** Minimum distance of the current event from the edges of the list, in pixels. */
const MARGIN = 30;

export class EventList {
  #timeline;
  #seek;
  #list = html("ol", { class: "rv-events", "aria-label": "Events" });
  /** The item of each event. A quiet event shares the item of the event before it. */
  #items = [];
  #current;
  element = html("section", { class: "rv-section rv-log" }, html("h2", {}, "Events"), this.#list);

  /**
   * @param {Timeline} timeline
   * @param {(moment: number) => void} seek
   */
  constructor(timeline, seek) {
    this.#timeline = timeline;
    this.#seek = seek;
  }

  /** Adds items for new events. */
  extend() {
    for (let moment = this.#items.length + 1; moment <= this.#timeline.last; moment++) {
      if (this.#timeline.isQuiet(moment)) {
        this.#items.push(this.#items.at(-1));
        continue;
      }
      const onclick = () => this.#seek(moment);
      const item = html(
        "li",
        { class: "rv-event", onclick },
        describeEvent(this.#timeline, moment),
      );
      this.#items.push(item);
      this.#list.append(item);
    }
  }

  /** Removes the items of all events after a moment. */
  truncate(moment) {
    const removed = this.#items.splice(moment);
    const kept = new Set(this.#items);
    for (const item of removed) {
      if (!kept.has(item)) item?.remove();
    }
  }

  draw(moment) {
    this.#current?.removeAttribute("aria-current");
    this.#current = this.#items[moment - 1];
    if (!this.#current) {
      this.#list.scrollTop = 0;
      return;
    }
    this.#current.setAttribute("aria-current", "step");

    // Unlike `scrollIntoView`, this scrolls only the list, and never the page.
    const item = this.#current.getBoundingClientRect();
    const list = this.#list.getBoundingClientRect();
    if (item.top < list.top + MARGIN) {
      this.#list.scrollTop -= list.top + MARGIN - item.top;
    } else if (item.bottom > list.bottom - MARGIN) {
      this.#list.scrollTop += item.bottom - list.bottom + MARGIN;
    }
  }
}

/**
 * Returns the elements that describe an event: its time, label, effects, reasons and violation.
 * @param {Timeline} timeline
 */
export function describeEvent(timeline, moment) {
  const event = timeline.event(moment);
  const time = timeline.hasClock ? (event.at / 1e6).toFixed(3) : event.at;
  const mark = shownMark(event) && icon(shownMark(event), 13);

  const effects = timeline.effects(moment).map((text) => html("p", { class: "rv-effect" }, text));
  const label = html("p", { class: effects.length ? "rv-label" : "rv-effect" }, event.label);

  // The effects list all changes, but a cause explains only one thing. So each reason is a sentence
  // of its own, which names that thing.
  const reasons = (event.because ?? []).map((reason) =>
    html("p", { class: "rv-because" }, withCode(`${plainText(reason)}.`)),
  );

  const readings = (event.readings ?? []).map((line) => html("p", { class: "rv-reading" }, line));

  return [
    html("span", { class: `rv-time rv-in-${timeline.unit}` }, time, mark),
    html("div", {}, label, effects, reasons, readings, mistakeLine(event), violationLine(event)),
  ];
}

/**
 * Like `describeEvent`, but with only one sentence for what has happened, and one for why.
 * @param {Timeline} timeline
 */
export function summarizeEvent(timeline, moment) {
  const event = timeline.event(moment);
  if (event.violation) return [violationLine(event), mistakeLine(event)].filter(Boolean);

  if (!timeline.hasClock) {
    const text = event.main_reason ?? [event.label, ...timeline.effects(moment)].join(". ");
    return [html("p", { class: "rv-effect" }, `${plainText(text)}.`), mistakeLine(event)].filter(
      Boolean,
    );
  }

  // The label of a delivery or of a disk's work says less than its effect. And why a server has
  // waited for its disk is a detail, unless that decides an election or a commit.
  const isOfDisk = event.kind === "disk";
  const prefersEffect = isOfDisk || timeline.delivered(moment);
  const [effect = event.label] = prefersEffect ? timeline.effects(moment) : [];
  const reason = isOfDisk && !event.mark ? "" : plainText(event.main_reason ?? "");
  const lines = [html("p", { class: "rv-effect" }, effect)];
  if (reason) lines.push(html("p", { class: "rv-because" }, withCode(`${reason}.`)));
  return lines;
}

function mistakeLine({ mistake = null }) {
  return mistake && html("p", { class: "rv-mistake" }, plainText(mistake).replace(/\.?$/, "."));
}

function violationLine({ violation = null }) {
  return violation && html("p", { class: "rv-violated" }, withCode(violationText(violation)));
}
