// The charts of the live page: the term, commitIndex and matchIndex of each server.

/** @import { Curve, States } from "#viewer/stream.js" */
import { timeAxis } from "#viewer/axis.js";
import { chart } from "#viewer/chart.js";
import { html } from "#viewer/dom.js";

/** Shortest and longest time that the charts show, in microseconds. The demo's story fits in. */
const WINDOW_US_MIN = 30e6;
const WINDOW_US_MAX = 90e6;
/** Time within which changes are drawn as one, in microseconds. */
const RESOLUTION_US = 100_000;
/** Height of a chart, in pixels. */
const HEIGHT = 130;

/** For each chart, the value of a running server. `leader` is the newest leader, if there is one. */
const CHARTS = {
  term: ({ state }) => state.term,
  commitIndex: ({ state }) => state.commit,
  matchIndex: ({ name, leader }) => leader?.progress?.[name]?.matched,
};

export class LiveCharts {
  #element;
  /** @type {{ at: number, states: States }[]} The states of all servers, whenever they change. */
  #history = [];

  /** @param {Element} element */
  constructor(element) {
    this.#element = element;
  }

  /**
   * Notes that some servers have new states from a time on.
   * @param {States} changed
   */
  add(at, changed) {
    const last = this.#history.at(-1);
    if (at < last?.at) return;
    if (at < last?.at + RESOLUTION_US) {
      Object.assign(last.states, changed);
      return;
    }

    this.#history.push({ at, states: { ...last?.states, ...changed } });
    while (this.#history[1]?.at < at - 2 * WINDOW_US_MAX) this.#history.shift();
  }

  /** Draws the charts of these servers up to a time. */
  draw(servers, now) {
    const columns = Object.keys(CHARTS).map(() => html("div"));
    this.#element.replaceChildren(...columns);

    const from = Math.max(0, now - WINDOW_US_MAX);
    const axis = timeAxis(from, Math.max(now, WINDOW_US_MIN), columns[0].clientWidth, "us");
    for (const [index, title] of Object.keys(CHARTS).entries()) {
      const curves = servers.map((name) => this.#curve(title, name, now));
      columns[index].append(chart(curves, { axis, height: HEIGHT }).figure);
    }
  }

  /** @returns {Curve} */
  #curve(title, name, now) {
    // In a curve, a value applies to the time before its point.
    const points = [];
    let value = null;
    for (const { at, states } of this.#history) {
      if (at > now) break;
      const next = valueOf(title, name, states);
      if (next === value) continue;
      if (value === null) points.push([at, null], [at, next]);
      else points.push([at, value]);
      value = next;
    }
    points.push([now, value]);
    return { chart: title, name, unit: "", points: /** @type {any} */ (points) };
  }
}

/** @param {States} states */
function valueOf(title, name, states) {
  const isRunning = (state) => state && state.status !== "down";
  if (!isRunning(states[name])) return null;

  const [leader] = Object.values(states)
    .filter((state) => isRunning(state) && state.role === "leader")
    .sort((a, b) => b.term - a.term);
  return CHARTS[title]({ name, state: states[name], leader }) ?? null;
}
