// The latencies of reads that a session has measured, side by side for the three read modes.

/** @import { Measurement } from "#page/answers.js" */
import { find } from "#page/widgets.js";
import { html } from "#viewer/dom.js";

const READ_MODES = { log: "Through the log", index: "ReadIndex", lease: "Lease" };

/**
 * Shows the last measurement of each read mode up to a time. Without any measurements, even later
 * ones, nothing is shown.
 * @param {Measurement[]} measurements
 */
export function drawLatencies(measurements, time) {
  const list = find("#latencies");
  const finished = measurements.filter(({ at }) => at <= time);
  const longestMs = Math.max(...measurements.map((measurement) => measurement.read_ms));

  const items = Object.entries(READ_MODES).map(([mode, name]) => {
    const measurement = finished.findLast(({ read_mode: readMode }) => readMode === mode);
    return modeItem(name, measurement, longestMs);
  });
  list.replaceChildren(...(measurements.length > 0 ? items : []));
}

/** @param {Measurement | undefined} measurement */
function modeItem(name, measurement, longestMs) {
  if (!measurement) {
    return html("li", {}, html("b", {}, name), html("span", {}, "not measured yet"));
  }

  const readMs = measurement.read_ms;
  return html(
    "li",
    { style: `--share: ${(100 * readMs) / longestMs}%` },
    html("b", {}, `${name}: ${Math.round(readMs)} ms`),
    html("span", {}, "median read under load"),
  );
}
