// Time axes for lanes and curves.

import { svg } from "./dom.js";

const LEFT = 44;
const RIGHT = 18;

// Returns the axis for a range of times and a width in pixels.
export function axis(from, to, width, unit) {
  const length = Math.max(to - from, 1);
  const room = Math.max(1, width - LEFT - RIGHT);
  return {
    from, to, width, unit, left: LEFT, right: width - RIGHT,
    x: (time) => LEFT + ((time - from) / length) * room,
    time: (x) => from + ((x - LEFT) / room) * length,
  };
}

// Rounds up to 1, 2 or 5 times a power of ten.
export const roundUp = (value) => [1, 2, 5, 10].map((factor) => factor * 10 ** Math.floor(Math.log10(value))).find((round) => round >= value);

// Returns round times at equal distances.
export function evenTimes({ from, to, x, unit }) {
  const smallest = (unit === "us" ? 64 : 34) / (x(from + 1) - x(from));
  const step = Math.max(1, roundUp(smallest));
  const times = [];
  for (let time = Math.ceil(from / step) * step; time <= to; time += step) times.push(time);
  return times;
}

// Returns the roundest times near equal distances, for an axis on which time is stretched.
export function nearTimes({ left, right, time, x: place }) {
  const times = [];
  for (let x = left; x < right - 45; x += 100) {
    const [from, to] = [time(x), time(x + 55)];
    let step = 1e7;
    while (step > 1 && Math.ceil(from / step) * step > to) step /= 10;
    const round = Math.ceil(from / step) * step;
    // Between two events at the same time, there is no round time to show.
    if (step > 1 && (!times.length || place(round) - place(times[times.length - 1]) > 66)) times.push(round);
  }
  return times;
}

// Draws times and thin lines. The lines begin at `top`.
export function ticks(times, { x, unit }, top, bottom) {
  return times.flatMap((time) => {
    const text = unit === "us" ? `${Number((time / 1e6).toFixed(6))} s` : time;
    return [svg("line", { class: "rv-grid", x1: x(time), x2: x(time), y1: top, y2: bottom }), svg("text", { class: "rv-tick", x: x(time), y: top - 5, "text-anchor": "middle" }, text)];
  });
}
