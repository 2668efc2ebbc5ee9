// Charts of measurements, above each other on one time axis.

/** @import { Timeline } from "#viewer/timeline.js" */
import { MARGIN_TOP, byChart, chart } from "#viewer/chart.js";
import { html, svg } from "#viewer/dom.js";

/** Height of a chart, in pixels. */
const HEIGHT = 180;

export class Curves {
  element = html("section", { class: "rv-section rv-curves" });
  moment = 0;
  #timeline;
  #axis;
  /** The line that marks the present moment, one for each chart. */
  #playheads = [];

  /** @param {Timeline} timeline */
  constructor(timeline) {
    this.#timeline = timeline;
  }

  /** Draws all charts on this time axis. */
  resize(axis) {
    this.#axis = axis;
    this.#playheads = [];

    const charts = [...byChart(this.#timeline.curves).values()].map((curves) =>
      this.#chart(curves),
    );
    this.element.hidden = charts.length === 0;
    this.element.replaceChildren(html("h2", {}, "Measurements"), ...charts);
    this.draw(this.moment);
  }

  draw(moment) {
    this.moment = moment;
    for (const playhead of this.#playheads) {
      const x = this.#axis.x(this.#timeline.time(moment));
      playhead.setAttribute("transform", `translate(${x} 0)`);
    }
  }

  /** Returns one chart with these curves, and adds its playhead to `#playheads`. */
  #chart(curves) {
    const { figure, picture } = chart(curves, { axis: this.#axis, height: HEIGHT });
    const line = svg("line", { y1: MARGIN_TOP, y2: HEIGHT });
    const playhead = svg("g", { class: "rv-playhead" }, line);
    this.#playheads.push(playhead);
    picture.append(playhead);
    return figure;
  }
}
