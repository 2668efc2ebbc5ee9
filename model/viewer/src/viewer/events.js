// The list of events, each with its effects and reasons.

import { html, icon, marked } from "./dom.js";
import { plainText, violationText } from "./words.js";

// Minimum distance of the current event from the edges of the list, in pixels.
const MARGIN = 30;

export class Events {
  constructor(timeline, seek) {
    this.timeline = timeline;
    this.seek = seek;
    this.list = html("ol", { class: "rv-events", "aria-label": "Events" });
    this.element = html("section", { class: "rv-section rv-log" }, html("h2", {}, "Events"), this.list);
    this.items = [];
  }

  // Adds items for new events. A quiet event shares the item of the event before it.
  extend() {
    while (this.items.length < this.timeline.last) {
      const moment = this.items.length + 1;
      if (this.timeline.isQuiet(moment)) {
        this.items.push(this.items[moment - 2]);
        continue;
      }
      this.items.push(html("li", { class: "rv-event", onclick: () => this.seek(moment) }, ...told(this.timeline, moment)));
      this.list.append(this.items[moment - 1]);
    }
  }

  // Removes the items of all events after a moment.
  cut(moment) {
    const kept = new Set(this.items.slice(0, moment));
    for (const item of this.items.splice(moment)) if (item && !kept.has(item)) item.remove();
  }

  draw(moment) {
    if (this.current) this.current.removeAttribute("aria-current");
    this.current = this.items[moment - 1];
    if (!this.current) return void (this.list.scrollTop = 0);
    this.current.setAttribute("aria-current", "step");
    // Scrolls the list only, never the page.
    const [item, list] = [this.current.getBoundingClientRect(), this.list.getBoundingClientRect()];
    if (item.top < list.top + MARGIN) this.list.scrollTop -= list.top + MARGIN - item.top;
    else if (item.bottom > list.bottom - MARGIN) this.list.scrollTop += item.bottom - list.bottom + MARGIN;
  }
}

// Returns the description of an event: number, label, effects, reasons, and the violation.
export function told(timeline, moment) {
  const event = timeline.event(moment);
  const time = timeline.unit === "step" ? event.at : (event.at / 1e6).toFixed(3);
  const effects = timeline.effects(moment);
  // For a fault in a real run, show its consequences instead of a reason.
  const isResult = timeline.unit === "us" && /fault|crash/.test(event.kind);
  const { because = [] } = event;
  return [
    html("span", { class: `rv-time rv-in-${timeline.unit}` }, time, event.mark && icon(event.mark, 13)),
    html("div", {},
      html("p", { class: effects.length ? "rv-label" : "rv-effect" }, event.label),
      effects.map((effect) => html("p", { class: "rv-effect" }, effect)),
      because.map((reason) => html("p", { class: "rv-because" }, !isResult && html("span", {}, "because "), marked(plainText(reason)))),
      event.violation && html("p", { class: "rv-violated" }, marked(violationText(event.violation)))),
  ];
}
