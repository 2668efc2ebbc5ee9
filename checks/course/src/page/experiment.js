// An experiment, in place of the stage. For each row of its chart, the learner makes a prediction,
// and then drags a slider, which draws the run at that setting.

/** @import { Lesson } from "#page/answers.js" */
/** @import { Lab } from "#page/lab.js" */
import { address } from "#page/address.js";
import { simulate } from "#page/session.js";
import { Turns } from "#page/turns.js";
import { button, find, showError } from "#page/widgets.js";
import { html } from "#viewer/dom.js";
import { Grid } from "#viewer/grid.js";
import { Introduced } from "#viewer/introduced.js";
import { Strip } from "#viewer/strip.js";
import { Timeline } from "#viewer/timeline.js";

export class ExperimentView {
  #lab;
  #lesson;
  #onFindings;
  /** The predictions, the trials and the setting of the sliders. */
  #notebook;
  #knobs;
  #prediction = html("p", { class: "tools prediction" });
  #run = html("div", { class: "rv run" });
  #chart = html("div");
  #turns = new Turns({
    onBusy: (isBusy) => this.#chart.setAttribute("aria-busy", String(isBusy)),
    onError: showError,
  });

  /**
   * @param {Lab} lab
   * @param {Lesson} lesson
   * @param {(findings: (string | null)[]) => void} onFindings
   */
  constructor(lab, lesson, onFindings) {
    this.#lab = lab;
    this.#lesson = lesson;
    this.#onFindings = onFindings;

    const empty = { predictions: [], answers: [], trials: [], setting: { row: 0, column: 0 } };
    this.#notebook = lab.learner.attemptAt(lesson.source)?.notebook ?? empty;

    const { rows, columns } = lesson.experiment;
    const { row, column } = this.#notebook.setting;
    this.#knobs = [knob(rows, row), knob(columns, column)];
  }

  open() {
    const knobs = html("div", { class: "knobs", oninput: () => this.#follow() }, this.#knobs);
    const results = html("div", { class: "results" }, this.#run, this.#chart);
    find("#experiment").replaceChildren(knobs, this.#prediction, results);
    this.#lab.addressBar.replace({ lesson: this.#lesson.source, slide: this.#lesson.number });
    // The address of an experiment has no actions, so none of them can be somebody else's.
    this.#lab.addressBar.claim();
    this.#follow();
  }

  /** Stores the notebook, as soon as the learner has entered anything. */
  #keep() {
    const notebook = this.#notebook;
    if (notebook.predictions.length === 0) return;
    this.#lab.learner.setAttempt(this.#lesson.source, { slide: this.#lesson.number, notebook });
  }

  /** Shows the setting of the sliders. */
  #follow() {
    const [rows, columns] = this.#knobs.map((label) => label.querySelector("input"));
    const row = rows.valueAsNumber;
    const prediction = this.#notebook.predictions[row];
    columns.disabled = !prediction;
    if (prediction) {
      this.#answerPrediction(row);
    } else {
      columns.value = "0";
      this.#knobs[1].dispatchEvent(new Event("input"));
      this.#askForPrediction(row, columns);
    }

    const setting = { row, column: columns.valueAsNumber };
    this.#notebook.setting = setting;
    this.#keep();
    this.#turns.take(() => this.#measure(setting));
  }

  /** Says whether the prediction for a row was right, and why, once the trials show that. */
  #answerPrediction(row) {
    const prediction = this.#notebook.predictions[row];
    const answer = this.#notebook.answers[row];
    if (!answer) {
      const request = `Your prediction: ${prediction}. Now drag the right slider.`;
      this.#prediction.replaceChildren(request);
      return;
    }

    const verdict =
      prediction === answer
        ? html("b", { class: "right" }, `Right: ${answer}.`)
        : html(
            "b",
            { class: "wrong" },
            `You predicted ${prediction}, but the result is ${answer}.`,
          );
    const reason = this.#lesson.experiment.reasons[row];
    this.#prediction.replaceChildren(html("span", {}, verdict, ` ${reason}`));
  }

  #askForPrediction(row, slider) {
    const { behaviour, columns } = this.#lesson.experiment;
    const answer = (label) =>
      button(label, () => {
        this.#notebook.predictions[row] = label;
        this.#follow();
        slider.focus();
      });
    const labels = [...columns.positions.slice(1).map(([label]) => label), "never"];
    const question = `Predict first: at which setting will you see ${behaviour}?`;
    this.#prediction.replaceChildren(html("b", {}, question), ...labels.map(answer));
  }

  /** Measures a setting and all that the slider has passed, unless it has moved on since. */
  async #measure(setting) {
    if (!this.#chart.isConnected || setting !== this.#notebook.setting) return;
    const { engine, learner } = this.#lab;
    const { source } = this.#lesson;
    const { row, column } = setting;

    const known = this.#notebook.trials;
    const passed = Array.from({ length: column + 1 }, (_, index) => ({ row, column: index }));
    const { trials, findings, answers, charts } = await engine.call("experiment", {
      lesson: source,
      seed: learner.seed,
      settings: [...known.map((trial) => trial.setting), ...passed],
      trials: known,
    });
    this.#notebook.trials = trials;
    this.#notebook.answers = answers;
    this.#keep();
    const isPredicted = Boolean(this.#notebook.predictions[row]);
    if (isPredicted && row === this.#notebook.setting.row) this.#answerPrediction(row);
    if (findings.every(Boolean)) learner.solve(source);
    this.#onFindings(findings);

    this.#chart.innerHTML = charts;
    this.#chart.querySelector("table").rows[row].cells[column + 1].ariaCurrent = "true";
    await this.#drawRun(
      trials.find((trial) => trial.setting.row === row && trial.setting.column === column),
    );
  }

  async #drawRun({ scenario, summary, setting }) {
    const { prices, shows_logs: showsLogs } = this.#lesson.experiment;
    // A stream leaves out the steps of a load. One more write shows the logs at its end.
    const ending = showsLogs ? "\nput x 1\nwait 200ms" : "";
    const { stream } = await simulate(this.#lab.engine, scenario + ending);
    const timeline = new Timeline(stream, false);
    const introduced = new Introduced({ introduced: ["role", "no-op"] });
    const picture = showsLogs
      ? new Grid(timeline, introduced)
      : new Strip(timeline, { isWhole: true });

    this.#run.replaceChildren(
      picture.element,
      html("p", {}, `${summary} `, html("a", { href: address({ scenario }) }, "Watch this run")),
      html("p", {}, html("b", {}, "The price: "), prices[setting.row]),
    );
    picture.draw(timeline.last, null);
  }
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
