// Time axes for lanes and curves.

import { svg } from "#viewer/dom.js";
import { roundUp } from "#viewer/numbers.js";

// Margins of an axis, in pixels.
export const MARGIN_LEFT = 44;
export const MARGIN_RIGHT = 18;

/** Returns the axis for a range of times. Its `x` and `time` convert between times and pixels. */
export function timeAxis(from, to, width, unit) {
  const duration = Math.max(to - from, 1);
  const innerWidth = Math.max(1, width - MARGIN_LEFT - MARGIN_RIGHT);
  return {
    from,
    to,
    width,
    unit,
    left: MARGIN_LEFT,
    right: width - MARGIN_RIGHT,
    x: (time) => MARGIN_LEFT + ((time - from) / duration) * innerWidth,
    time: (x) => from + ((x - MARGIN_LEFT) / innerWidth) * duration,
  };
}

/** Returns round times at equal distances, far enough apart for their labels. */
export function evenTimes(axis) {
  const labelWidth = axis.unit === "us" ? 64 : 34;
  const pixelsPerUnit = axis.x(axis.from + 1) - axis.x(axis.from);
  const step = Math.max(1, roundUp(labelWidth / pixelsPerUnit));

  const times = [];
  for (let time = Math.ceil(axis.from / step) * step; time <= axis.to; time += step) {
    times.push(time);
  }
  return times;
}

/** Returns a round time about every 100 pixels, for an axis on which time is stretched. */
export function stretchedTimes(axis) {
  const times = [];
  for (let x = axis.left; x < axis.right - 45; x += 100) {
    const time = roundestBetween(axis.time(x), axis.time(x + 55));
    if (time === null) continue;

    const hasRoom = times.length === 0 || axis.x(time) - axis.x(times.at(-1)) > 66;
    if (hasRoom) times.push(time);
  }
  return times;
}

/** Returns the time in a range that ends in the most zeros, or `null` if none ends in a zero. */
function roundestBetween(from, to) {
  for (let step = 1e7; step > 1; step /= 10) {
    const time = Math.ceil(from / step) * step;
    if (time <= to) return time;
  }
  return null;
}

/** Draws a thin line from `top` to `bottom` for each time, with the time above it. */
export function ticks(times, axis, top, bottom) {
  return times.flatMap((time) => {
    const x = axis.x(time);
    const text = axis.unit === "us" ? `${Number((time / 1e6).toFixed(6))} s` : time;
    return [
      svg("line", { class: "rv-grid", x1: x, x2: x, y1: top, y2: bottom }),
      svg("text", { class: "rv-tick", x, y: top - 5, "text-anchor": "middle" }, text),
    ];
  });
}
