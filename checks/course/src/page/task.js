// The task of a lesson: its goals, its hints, and the news that it is solved.

/** @import { AddressBar } from "#page/address.js" */
/** @import { Lesson, Puzzle } from "#page/answers.js" */
/** @import { Learner } from "#page/learner.js" */
/** @import { Session } from "#page/session.js" */
/** @import { Viewer } from "#viewer/main.js" */
import { address, puzzleAddress } from "#page/address.js";
import { clusterSize, resizedCluster } from "#page/scenario.js";
import { button } from "#page/widgets.js";
import { html, withCode } from "#viewer/dom.js";

/** The sentence for each reason why an attempt cannot count. */
const OBSTACLES = {
  rules: "An attempt counts only with the same rules as the lesson. Enable the rule again.",
  seed: "This cluster was made for another name, so it does not count for you. Press “Start over”.",
};
const CLOCK_NOTE = "The cluster is waiting for your next step.";

export const NAME_QUESTION = "Before your first task: what is your name?";
const NAME_REASON =
  "It goes on the file that you hand in, and is not sent anywhere. " +
  "Work without a name does not count for that file.";

/**
 * Returns the reason for asking for the learner's name, and the form that does so.
 * @param {(name: string) => void} onSubmit
 */
export function nameForm(onSubmit) {
  const input = html("input", {
    "aria-label": "Your name",
    placeholder: "Your full name",
    autocomplete: "name",
    maxlength: 40,
    required: true,
    pattern: ".*[\\p{L}\\p{N}].*",
  });
  const onsubmit = (event) => {
    event.preventDefault();
    onSubmit(input.value.trim());
  };
  const submit = html("button", { class: "main" }, "Start the task");
  const skip = button("Try it without a name", () => onSubmit(""));
  return [
    html("p", {}, NAME_REASON),
    html("form", { class: "tools", onsubmit }, input, submit, skip),
  ];
}

/**
 * Returns links to puzzles after some words, or nothing if there are none.
 * @param {string} words
 * @param {Puzzle[]} puzzles
 */
export function offers(words, puzzles) {
  const links = puzzles.map(({ name, title }) => html("a", { href: puzzleAddress(name) }, title));
  return links.length > 0 ? [html("span", { class: "offers" }, words, links)] : [];
}

/** Returns the goals of an experiment: one for each row of its charts. */
function rowGoals({ rows, hint }) {
  return rows.positions.map(([text]) => ({ text, hint }));
}

export class TaskView {
  /** The goals, and the line that answers the learner. */
  content;
  /** The buttons that help with the task. */
  buttons;

  #lesson;
  #learner;
  #addressBar;
  #required;
  #puzzles;
  #wasSolvedBefore;
  #goals;
  #goalItems;
  #response = html("p", { id: "response" });
  #hintButton = button("Hint", () => this.#showHint());

  /** What the stage shows. `openGoal` is the index of the first open goal, or -1. */
  #status = { openGoal: 0, obstacle: null, advice: null, hasActed: false, hasClockStopped: false };
  /** Number of servers with which the present attempt has started. */
  #size = 0;
  /** True from a click on "Hint" until the next goal. */
  #wantsHint = false;
  /** Describes the response that is shown. Screen readers announce every change of it. */
  #shownResponse = "";

  /**
   * @param {Lesson} lesson
   * @param {object} surroundings
   * @param {Learner} surroundings.learner
   * @param {AddressBar} surroundings.addressBar
   * @param {string[]} surroundings.required
   * @param {Puzzle[]} surroundings.puzzles
   */
  constructor(lesson, { learner, addressBar, required, puzzles }) {
    this.#lesson = lesson;
    this.#learner = learner;
    this.#addressBar = addressBar;
    this.#required = required;
    // The incidents are behind the button that leaves the last lesson.
    this.#puzzles = puzzles.filter(({ name }) => !name.startsWith("incident-"));
    this.#wasSolvedBefore = learner.hasSolved(lesson.source);
    this.#goals = lesson.experiment ? rowGoals(lesson.experiment) : lesson.goals;
    this.#goalItems = this.#goals.map((goal) => html("li", {}, goal.text));

    const goals = html("ol", { class: "goals", "aria-label": "Goals" }, this.#goalItems);
    this.content = [goals, this.#response];
    this.buttons = [this.#hintButton, button("Start over", () => this.#startOver(this.#size))];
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
    if (openGoal !== this.#status.openGoal) this.#wantsHint = false;
    const advice = run.advised.findLast(({ position }) => position < viewer.moment);
    const hasActed = run.lines.length > this.#lesson.slide.scenario.split("\n").length;
    const hasClockStopped = hasActed && viewer.isAtEnd && !viewer.isPlaying;
    this.#status = { openGoal, obstacle, advice, hasActed, hasClockStopped };
    this.#size = clusterSize(run.text);

    this.#hintButton.disabled = !advice?.text && !this.#goals[openGoal]?.hint;
    this.#drawResponse();
  }

  /** Answers the goals of an experiment with its findings, which are `null` for open goals. */
  drawFindings(findings) {
    for (const [index, item] of this.#goalItems.entries()) {
      const text = findings[index] ?? this.#goals[index].text;
      if (item.textContent !== text) item.textContent = text;
      item.className = findings[index] ? "right" : "";
    }
    this.#status = { ...this.#status, openGoal: findings.indexOf(null), hasActed: true };
    this.#drawResponse();
  }

  #showHint() {
    this.#wantsHint = true;
    this.#drawResponse();
  }

  #drawResponse() {
    const parts = this.#responseParts();
    const text = parts.map((part) => part.textContent ?? part).join("");
    if (text === this.#shownResponse) return;
    this.#shownResponse = text;
    this.#response.replaceChildren(...parts);
  }

  #responseParts() {
    const { openGoal, obstacle, advice, hasActed, hasClockStopped } = this.#status;
    if (obstacle) return [OBSTACLES[obstacle]];
    if (this.isSolved) {
      return [
        html("b", { class: "right" }, this.#solvedText),
        ...this.#handInLink("main"),
        ...offers("Play it:", this.#puzzles),
      ];
    }

    // A warning comes unasked, but only once the cluster has settled.
    const hint = advice?.text ?? this.#goals[openGoal].hint;
    if (this.#wantsHint || (advice?.is_urgent && hasClockStopped)) {
      return [html("b", {}, "Hint: "), ...withCode(hint)];
    }
    if (hasClockStopped) return [CLOCK_NOTE];

    const history = this.#wasSolvedBefore
      ? [
          "You have solved this task before.",
          ...this.#handInLink(),
          ...offers("Play it:", this.#puzzles),
        ]
      : [];
    return hasActed ? history : [...history, ...this.#otherSizeButtons()];
  }

  get #solvedText() {
    const isRequired = this.#required.includes(this.#lesson.source);
    const isComplete = isRequired && this.#required.every((name) => this.#learner.hasSolved(name));
    return isComplete ? "Solved. All required tasks are done." : "Solved.";
  }

  /** Returns the link to this task's place in the hand-in, if it has one. */
  #handInLink(look = "") {
    const { guarantees, source } = this.#lesson;
    if (guarantees.length === 0 || !this.#learner.name) return [];
    const href = address({ "hand-in": source });
    return [" ", html("a", { class: look, href }, "Explain it in your hand-in")];
  }

  #otherSizeButtons() {
    const others = this.#lesson.sizes.filter((size) => size !== this.#size);
    return others.map((size) =>
      button(`Use ${size} servers instead`, () => this.#startOver(size), { class: "aside" }),
    );
  }

  /** Opens the task on a new cluster of this size, or of the lesson's own if it offers no such. */
  #startOver(size) {
    const { sizes, source, slide, number } = this.#lesson;
    const isResized = sizes.includes(size) && size !== clusterSize(slide.scenario);
    const scenario = isResized ? resizedCluster(slide.scenario, size) : undefined;
    const restart = this.#lesson.experiment ? "" : undefined;
    this.#addressBar.visit({ lesson: source, scenario, slide: number, restart });
  }
}
