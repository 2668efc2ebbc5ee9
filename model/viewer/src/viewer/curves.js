// Charts of measurements, above each other on one time axis.

import { evenTimes, roundUp, ticks } from "./axis.js";
import { html, svg } from "./dom.js";

const CAPTION = 20;
const HEIGHT = 130;

export class Curves {
  constructor(timeline) {
    this.timeline = timeline;
    this.element = html("section", { class: "rv-section rv-curves" });
    this.moment = 0;
  }

  // Draws the curves on this time axis.
  resize(axis) {
    const charts = new Map();
    for (const curve of this.timeline.curves) charts.set(curve.chart, [...(charts.get(curve.chart) || []), curve]);
    this.element.hidden = charts.size === 0;
    this.axis = axis;
    this.heads = [];
    this.element.replaceChildren(html("h2", {}, "Measurements"), ...[...charts].map(([title, curves]) => this.chart(title, curves)));
    this.draw(this.moment);
  }

  draw(moment) {
    this.moment = moment;
    for (const head of this.heads || []) head.setAttribute("transform", `translate(${this.axis.x(this.timeline.time(moment))} 0)`);
  }

  chart(title, curves) {
    const { axis } = this;
    const values = curves.flatMap((curve) => curve.points.map(([, value]) => value)).filter((value) => value !== null);
    const most = roundUp(values.reduce((most, value) => Math.max(most, value), 0) || 1);
    const y = (value) => CAPTION + (1 - value / most) * (HEIGHT - CAPTION - 8);
    const head = svg("g", { class: "rv-playhead" }, svg("line", { y1: CAPTION, y2: HEIGHT }));
    this.heads.push(head);
    const scale = [0, most / 2, most].map((value) => svg("text", { class: "rv-tick", x: axis.left - 12, y: y(value) + 4, "text-anchor": "end" }, short(value)));
    const look = (at) => `rv-curve rv-curve-${at % 7}`;
    const drawn = curves.map((curve, at) => svg("path", { class: look(at), d: line(curve.points, axis, y) }));
    const [x, width] = [axis.left, axis.right - axis.left];
    const frame = svg("svg", { x, width, height: HEIGHT, viewBox: `${x} 0 ${width} ${HEIGHT}` }, drawn);
    const sample = (at) => svg("svg", { width: 22, height: 10, "aria-hidden": "true" }, svg("path", { class: look(at), d: "M0 5h22" }));
    const legend = curves.map((curve, at) => html("span", {}, sample(at), curve.name));
    const picture = svg("svg", { width: axis.width, height: HEIGHT, viewBox: `0 0 ${axis.width} ${HEIGHT}`, role: "img", "aria-label": title }, ...ticks(evenTimes(axis), axis, CAPTION, HEIGHT - 8), ...scale, frame, head);
    return html("figure", {}, html("figcaption", {}, html("b", {}, [title, curves[0].unit].filter(Boolean).join(", ")), legend), picture);
  }
}

// Returns the path of a curve. Each value applies to the time before its point. Of the points in one pixel, the highest
// is drawn.
function line(points, axis, y) {
  let path = "";
  let column = null;
  let isOpen = false;
  const end = () => {
    const height = column && y(column.value).toFixed(1);
    if (column) path += isOpen ? `V${height}H${column.x}` : `M${column.x} ${height}`;
    isOpen = isOpen || column !== null;
    column = null;
  };
  const start = points.length > 1 ? [[2 * points[0][0] - points[1][0], points[0][1]]] : [];
  for (const [time, value] of [...start, ...points]) {
    const x = Math.round(axis.x(time));
    if (value === null || (column && column.x !== x)) end();
    if (value === null) isOpen = false;
    else column = { x, value: Math.max(value, column ? column.value : value) };
  }
  end();
  return path;
}

function short(value) {
  return value >= 10000 ? `${value / 1000}k` : String(Number(value.toPrecision(3)));
}
