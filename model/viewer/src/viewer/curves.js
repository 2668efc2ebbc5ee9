// Charts of measurements, above each other on one time axis.

/** @import { Curve } from "#viewer/stream.js" */
/** @import { Timeline } from "#viewer/timeline.js" */
import { evenTimes, ticks } from "#viewer/axis.js";
import { html, svg } from "#viewer/dom.js";
import { roundUp } from "#viewer/numbers.js";

// Height of a chart and its margins, in pixels.
const HEIGHT = 130;
const MARGIN_TOP = 20;
const MARGIN_BOTTOM = 8;

/** Number of colors that `viewer.css` has for curves. */
const COLORS = 7;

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

    const { curves } = this.#timeline;
    const titles = new Set(curves.map((curve) => curve.chart));
    const charts = [...titles].map((title) =>
      this.#chart(
        title,
        curves.filter((curve) => curve.chart === title),
      ),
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

  /**
   * Returns one chart with these curves, and adds its playhead to `#playheads`.
   * @param {string} title
   * @param {Curve[]} curves
   */
  #chart(title, curves) {
    const axis = this.#axis;
    const scaleMax = roundUp(highestValue(curves) || 1);
    const plotHeight = HEIGHT - MARGIN_TOP - MARGIN_BOTTOM;
    const yOf = (value) => MARGIN_TOP + (1 - value / scaleMax) * plotHeight;

    const grid = ticks(evenTimes(axis), axis, MARGIN_TOP, HEIGHT - MARGIN_BOTTOM);
    const scale = [0, scaleMax / 2, scaleMax].map((value) => {
      const position = { x: axis.left - 12, y: yOf(value) + 4, "text-anchor": "end" };
      return svg("text", { class: "rv-tick", ...position }, shortNumber(value));
    });

    // The curves go into a nested SVG element, which cuts them off at the ends of the axis.
    const paths = curves.map((curve, index) =>
      svg("path", { class: curveClass(index), d: stepPath(curve.points, axis, yOf) }),
    );
    const width = axis.right - axis.left;
    const viewBox = `${axis.left} 0 ${width} ${HEIGHT}`;
    const plot = svg("svg", { x: axis.left, width, height: HEIGHT, viewBox }, paths);

    const playhead = svg(
      "g",
      { class: "rv-playhead" },
      svg("line", { y1: MARGIN_TOP, y2: HEIGHT }),
    );
    this.#playheads.push(playhead);

    const size = { width: axis.width, height: HEIGHT, viewBox: `0 0 ${axis.width} ${HEIGHT}` };
    const picture = svg(
      "svg",
      { ...size, role: "img", "aria-label": title },
      grid,
      scale,
      plot,
      playhead,
    );
    return html("figure", {}, caption(title, curves), picture);
  }
}

/** Returns the title of a chart with its unit, and the legend. */
function caption(title, curves) {
  const legend = curves.map((curve, index) => {
    const line = svg("path", { class: curveClass(index), d: "M0 5h22" });
    const sample = svg("svg", { width: 22, height: 10, "aria-hidden": "true" }, line);
    return html("span", {}, sample, curve.name);
  });
  const heading = [title, curves[0].unit].filter(Boolean).join(", ");
  return html("figcaption", {}, html("b", {}, heading), legend);
}

function curveClass(index) {
  return `rv-curve rv-curve-${index % COLORS}`;
}

/** @param {Curve[]} curves */
function highestValue(curves) {
  const points = curves.flatMap((curve) => curve.points);
  return points.reduce((highest, [, value]) => Math.max(highest, value ?? 0), 0);
}

/** Returns the SVG path of a curve, as steps: each value applies to the time before its point. */
function stepPath(points, axis, yOf) {
  let path = "";
  let isPenDown = false;
  for (const { x, value } of pixelColumns(withStart(points), axis)) {
    if (value !== null) {
      const y = yOf(value).toFixed(1);
      path += isPenDown ? `V${y}H${x}` : `M${x} ${y}`;
    }
    isPenDown = value !== null;
  }
  return path;
}

/** Repeats the first point one interval earlier, so that the first step has a width too. */
function withStart(points) {
  if (points.length < 2) return points;
  const [[firstTime, firstValue], [secondTime]] = points;
  return [[2 * firstTime - secondTime, firstValue], ...points];
}

/** Merges the points that fall on the same pixel into the highest of them. Gaps (`null`) stay. */
function pixelColumns(points, axis) {
  const columns = [];
  for (const [time, value] of points) {
    const x = Math.round(axis.x(time));
    const previous = columns.at(-1);
    if (previous?.x === x && previous.value !== null && value !== null) {
      previous.value = Math.max(previous.value, value);
    } else {
      columns.push({ x, value });
    }
  }
  return columns;
}

function shortNumber(value) {
  return value >= 10000 ? `${value / 1000}k` : String(Number(value.toPrecision(3)));
}
