// The section "Over time": it chooses the range that the lanes show, and marks the present moment.

/** @import { Timeline } from "#viewer/timeline.js" */
import { MARGIN_LEFT, MARGIN_RIGHT, timeAxis } from "#viewer/axis.js";
import { html, svg, textWidth } from "#viewer/dom.js";
import { AXIS_HEIGHT, LANES_TOP, LaneDrawing } from "#viewer/lane-drawing.js";
import { clamp } from "#viewer/numbers.js";
import { timeText } from "#viewer/words.js";

/** Minimum distance between two steps in pixels. A longer execution is shown in part. */
const STEP_WIDTH = 11;
/** Minimum range that is shown, in steps or in milliseconds of playback. */
const RANGE_MIN = { step: 4, us: 100 };
const ZOOM_MAX = 4096;

export class Lanes {
  moment = 0;
  #timeline;
  #seek;
  #onRange;
  #width = 0;
  #zoom = 1;
  /** The axis of what is drawn, which runs over places. `null` if all must be drawn again. */
  #axis = null;

  #rangeLabel = html("span", { class: "rv-range" });
  #zoomOut = zoomButton("−", "Show more time", () => this.#zoomBy(0.5));
  #zoomIn = zoomButton("+", "Show less time", () => this.#zoomBy(2));
  #picture = svg("svg", { class: "rv-lanes", role: "img", "aria-label": "Servers over time" });

  // The playhead is a vertical line, with the present time on a plate at its top.
  #line = svg("line", { y1: LANES_TOP });
  #plate = svg("rect", { y: AXIS_HEIGHT, height: 18, rx: 4 });
  #clock = svg("text", { y: AXIS_HEIGHT + 13, "text-anchor": "middle" });
  #playhead = svg("g", { class: "rv-playhead" }, this.#line, this.#plate, this.#clock);

  /**
   * @param {Timeline} timeline
   * @param {(moment: number) => void} seek
   * @param {(axis: object) => void} onRange Gets an unstretched time axis when the range changes.
   */
  constructor(timeline, seek, onRange) {
    this.#timeline = timeline;
    this.#seek = seek;
    this.#onRange = onRange;
    this.#picture.addEventListener("click", (event) => this.#seekToClick(event));

    const tools = html(
      "span",
      { class: "rv-tools" },
      this.#rangeLabel,
      this.#zoomOut,
      this.#zoomIn,
    );
    const heading = html("h2", {}, "Over time", tools);
    this.element = html("section", { class: "rv-section" }, heading, this.#picture);
  }

  resize(width) {
    this.#width = width;
    this.#axis = null;
    this.draw(this.moment);
  }

  draw(moment) {
    this.moment = moment;
    if (!this.#width) return;

    const { from, to } = this.#visibleRange();
    if (this.#axis?.from !== from || this.#axis.to !== to) this.#drawRange(from, to);
    this.#drawPlayhead();
  }

  #zoomBy(factor) {
    this.#zoom = clamp(this.#zoom * factor, 1, ZOOM_MAX);
    this.resize(this.#width);
  }

  #seekToClick(event) {
    if (!this.#axis) return;
    const x = event.clientX - this.#picture.getBoundingClientRect().left;
    // In a model, a click selects the nearest step.
    const rounding = this.#timeline.hasClock ? 0 : 0.5;
    this.#seek(this.#timeline.momentAtPlace(this.#axis.time(x) + rounding));
  }

  /** Returns the range of places to show: everything, or a part around the present moment. */
  #visibleRange() {
    const { last, places, unit, hasClock } = this.#timeline;
    const total = Math.max(places[last], 1);
    const stepsThatFit = Math.floor((this.#width - MARGIN_LEFT - MARGIN_RIGHT) / STEP_WIDTH);
    const unzoomed = hasClock ? total : Math.min(total, stepsThatFit);
    const length = Math.max(RANGE_MIN[unit], unzoomed / this.#zoom);
    if (length >= total) return { from: 0, to: total };

    // The range moves only when the present moment comes near one of its ends.
    const now = places[this.moment];
    const shown = this.#axis;
    const margin = length * 0.1;
    if (shown && now >= shown.from + margin && now <= shown.to - margin) return shown;

    const from = Math.round(clamp(now - length / 2, 0, total - length));
    return { from, to: from + length };
  }

  /** Draws the lanes between two places, and updates the zoom buttons and the range's label. */
  #drawRange(from, to) {
    const timeline = this.#timeline;
    const { unit } = timeline;
    const width = this.#width;
    this.#axis = timeAxis(from, to, width, unit);

    const { elements, height } = new LaneDrawing(timeline, this.#axis).draw();
    this.#picture.setAttribute("width", String(width));
    this.#picture.setAttribute("height", String(height));
    this.#picture.setAttribute("viewBox", `0 0 ${width} ${height}`);
    this.#line.setAttribute("y2", String(height));
    this.#picture.replaceChildren(...elements, this.#playhead);

    this.#zoomOut.setAttribute("aria-disabled", String(this.#zoom <= 1));
    this.#zoomIn.setAttribute("aria-disabled", String(to - from <= RANGE_MIN[unit]));

    const start = timeline.timeOf(from);
    const showsEverything = from <= 0 && to >= timeline.places[timeline.last];
    // Measurements can go on after the last event, so the whole range ends only when they do.
    const end = showsEverything ? timeline.end : timeline.timeOf(to);
    if (showsEverything) {
      this.#rangeLabel.textContent = timeline.hasClock
        ? "Time is stretched where a lot happens."
        : "";
    } else {
      const ends = [start, end].map((time) => timeText(Math.round(time), unit));
      this.#rangeLabel.textContent = ends.join(" to ");
    }
    this.#onRange(timeAxis(start, end, width, unit));
  }

  #drawPlayhead() {
    const timeline = this.#timeline;
    const x = this.#axis.x(timeline.places[this.moment]);
    this.#playhead.setAttribute("transform", `translate(${x} 0)`);

    const time = timeline.time(this.moment);
    const text = timeline.hasClock ? timeText(time, timeline.unit) : String(time);
    this.#clock.textContent = text;

    // At the right edge, the plate moves to the left of its line.
    const width = textWidth(text, 11, 700) + 10;
    const shift = Math.min(0, this.#width - x - width / 2);
    this.#clock.setAttribute("x", String(shift));
    this.#plate.setAttribute("width", String(width));
    this.#plate.setAttribute("x", String(shift - width / 2));
  }
}

function zoomButton(text, title, onclick) {
  return html("button", { type: "button", "aria-label": title, title, onclick }, text);
}
