// The task of a lesson: its goals, its hints, and the news that it is solved.

/** @import { AddressBar } from "#page/address.js" */
/** @import { Lesson } from "#page/answers.js" */
/** @import { Learner } from "#page/learner.js" */
/** @import { Session } from "#page/session.js" */
/** @import { Viewer } from "#viewer/main.js" */
import { address } from "#page/address.js";
import { resizedCluster } from "#page/scenario.js";
import { button } from "#page/widgets.js";
import { html, withCode } from "#viewer/dom.js";

/** The sentence for each reason why an attempt cannot count. */
const OBSTACLES = {
  rules: "An attempt counts only with the same rules as the lesson. Enable the rule again.",
  seed: "This cluster was made for another name, so it does not count for you. Press “Start over”.",
};
const CLOCK_NOTE = "The clock has stopped. Take the next step, or press play to let time pass.";

/**
 * Returns the form that asks for the learner's name, in place of the first task.
 * @param {(name: string) => void} onSubmit
 */
export function nameForm(onSubmit) {
  const input = html("input", {
    "aria-label": "Your name",
    placeholder: "Your full name",
    autocomplete: "name",
    maxlength: 40,
    required: true,
    pattern: ".*\\S.*",
  });
  const onsubmit = (event) => {
    event.preventDefault();
    onSubmit(input.value.trim());
  };
  const submit = html("button", { class: "main" }, "Start the task");
  return html("form", { class: "tools", onsubmit }, input, submit);
}

export class TaskView {
  /** The goals, and the line that answers the learner. */
  content;
  /** The buttons that help with the task. */
  buttons;

  #lesson;
  #addressBar;
  #wasSolvedBefore;
  #goalItems;
  #response = html("p", { id: "response" });
  #hintButton = button("Hint", () => this.#request("hint"));

  /** What the stage shows. `openGoal` is the index of the first open goal, or -1. */
  #status = { openGoal: 0, obstacle: null, hasClockStopped: false };
  /** @type {"hint" | "sizes" | null} What the learner has asked for, until the next goal. */
  #requested = null;
  /** Describes the response that is shown. Screen readers announce every change of it. */
  #shownResponse = "";

  /**
   * @param {Lesson} lesson
   * @param {{ learner: Learner, addressBar: AddressBar }} surroundings
   */
  constructor(lesson, { learner, addressBar }) {
    this.#lesson = lesson;
    this.#addressBar = addressBar;
    this.#wasSolvedBefore = Boolean(learner.solved[lesson.source]);
    this.#goalItems = lesson.goals.map((goal) => html("li", {}, goal.text));

    const goals = html("ol", { class: "goals", "aria-label": "Goals" }, this.#goalItems);
    this.content = [goals, this.#response];
    this.buttons = [this.#hintButton, button("Start over", () => this.#request("sizes"))];
  }

  get isSolved() {
    return this.#status.openGoal < 0;
  }

  /**
   * Ticks the goals that are reached on the stage, and says what the learner should know now.
   * @param {Session} session
   * @param {Viewer} viewer
   */
  draw({ run, obstacle }, viewer) {
    const areReached = run.reached.map((goal) => !obstacle && goal?.position < viewer.moment);
    for (const [index, item] of this.#goalItems.entries()) {
      item.className = areReached[index] ? "right" : "";
      item.title = areReached[index] ? run.reached[index].evidence : "";
    }

    const openGoal = areReached.indexOf(false);
    if (openGoal !== this.#status.openGoal) this.#requested = null;
    const hasActed = run.lines.length > this.#lesson.slide.scenario.split("\n").length;
    const hasClockStopped = hasActed && viewer.isAtEnd && !viewer.isPlaying;
    this.#status = { openGoal, obstacle, hasClockStopped };

    this.#hintButton.disabled = !this.#lesson.goals[openGoal]?.hint;
    this.#drawResponse();
  }

  /** @param {"hint" | "sizes"} request */
  #request(request) {
    this.#requested = request;
    this.#drawResponse();
    this.#response.querySelector("button")?.focus({ preventScroll: true });
  }

  #drawResponse() {
    const parts = this.#responseParts();
    const text = parts.map((part) => part.textContent ?? part).join("");
    if (text === this.#shownResponse) return;
    this.#shownResponse = text;
    this.#response.replaceChildren(...parts);
  }

  #responseParts() {
    const { openGoal, obstacle, hasClockStopped } = this.#status;
    if (this.#requested === "sizes") return ["Start over with ", ...this.#sizeButtons()];
    if (obstacle) return [OBSTACLES[obstacle]];
    if (this.isSolved) {
      return [html("b", { class: "right" }, "Solved."), ...this.#handInLink("main")];
    }

    if (this.#requested === "hint") {
      return [html("b", {}, "Hint: "), ...withCode(this.#lesson.goals[openGoal].hint)];
    }
    if (hasClockStopped) return [CLOCK_NOTE];
    return this.#wasSolvedBefore
      ? ["You have solved this task before.", ...this.#handInLink()]
      : [];
  }

  /** Returns the link to this task's place in the hand-in, if it has one. */
  #handInLink(look = "") {
    const { guarantees, source } = this.#lesson;
    if (guarantees.length === 0) return [];
    const href = address({ "hand-in": source });
    return [" ", html("a", { class: look, href }, "Explain it in your hand-in")];
  }

  #sizeButtons() {
    const { sizes, source, slide, number } = this.#lesson;
    const startOver = (size) => {
      this.#requested = null;
      this.#drawResponse();
      const resized = resizedCluster(slide.scenario, size);
      const scenario = resized === slide.scenario ? undefined : resized;
      this.#addressBar.visit({ lesson: source, scenario, slide: number });
    };
    return sizes.map((size) => button(`A new cluster of ${size}`, () => startOver(size)));
  }
}
