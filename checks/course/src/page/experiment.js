// The knobs and charts of an experiment, in place of the stage. The address holds the settings that
// the learner has tried, and the knobs stand at the last one.

/** @import { Lesson } from "#page/answers.js" */
/** @import { Lab } from "#page/lab.js" */
import { address } from "#page/address.js";
import { seedOf } from "#page/scenario.js";
import { Turns } from "#page/turns.js";
import { find, showError } from "#page/widgets.js";
import { html } from "#viewer/dom.js";

/**
 * @param {Lab} lab
 * @param {Lesson} lesson
 * @param {(findings: (string | null)[]) => void} onFindings
 */
export function openExperiment({ engine, addressBar, learner }, lesson, onFindings) {
  const { experiment, source, number, learnerName: name } = lesson;
  const seed = Number(seedOf(lesson.slide.scenario));
  const tried = new Set(addressBar.parts.tried?.match(/\d-\d/g) ?? ["0-0"]);
  let trials = [];

  const start = parseSetting([...tried].at(-1));
  const columnKnob = knob(experiment.columns, start.column);
  const rowKnob = knob(experiment.rows, start.row);
  const watch = html("a", {}, "Watch this run");
  const charts = html("div", {});

  const measure = async (column, row) => {
    // The learner may have left while this turn was waiting.
    if (!charts.isConnected || !addressBar.isShown) return;
    tried.delete(`${column}-${row}`);
    tried.add(`${column}-${row}`);
    addressBar.replace({ lesson: source, slide: number, tried: [...tried].join("_") });

    const settings = [...tried].map(parseSetting);
    const results = await engine.call("experiment", { lesson: source, name, settings, trials });
    ({ trials } = results);
    if (results.findings.every(Boolean)) learner.solve(lesson, { experiment: [seed, settings] });
    onFindings(results.findings);

    charts.innerHTML = results.charts;
    for (const table of charts.querySelectorAll("table")) {
      table.rows[row].cells[column + 1].ariaCurrent = "true";
    }
    const trial = trials.find(({ setting }) => setting.column === column && setting.row === row);
    watch.href = address({ scenario: trial.scenario });
  };

  const onBusy = (isBusy) => charts.setAttribute("aria-busy", String(isBusy));
  const turns = new Turns({ onBusy, onError: showError });
  const onchange = () => {
    const column = columnKnob.querySelector("input").valueAsNumber;
    const row = rowKnob.querySelector("input").valueAsNumber;
    turns.take(() => measure(column, row));
  };

  const knobs = html("div", { class: "knobs", onchange }, columnKnob, rowKnob, watch);
  find("#experiment").replaceChildren(knobs, charts);
  addressBar.markShown();
  onchange();
}

function parseSetting(text) {
  const [column, row] = text.split("-").map(Number);
  return { column, row };
}

/** Returns a slider inside its label, which names the present position. */
function knob({ name, positions }, value) {
  const slider = html("input", { type: "range", max: positions.length - 1, value });
  const position = html("b", { "aria-hidden": "true" });
  const showPosition = () => {
    const [label] = positions[slider.value];
    position.textContent = label;
    slider.ariaValueText = label;
  };
  showPosition();
  return html("label", { oninput: showPosition }, `${name}: `, position, slider);
}
