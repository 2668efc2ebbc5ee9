// The task of a lesson: its goals, its hints, and the news that it is solved.

/** @import { AddressBar } from "#page/address.js" */
/** @import { Lesson, Puzzle } from "#page/answers.js" */
/** @import { Attempts } from "#page/attempts.js" */
/** @import { Learner } from "#page/learner.js" */
/** @import { Session } from "#page/session.js" */
/** @import { Viewer } from "#viewer/main.js" */
import { puzzleAddress } from "#page/address.js";
import { clusterSize, resizedCluster } from "#page/scenario.js";
import { button } from "#page/widgets.js";
import { html, withCode } from "#viewer/dom.js";

const OTHER_RULES_NOTE =
  "An attempt counts only with the same rules as the lesson. Enable the rule again.";
const CLOCK_NOTE = "The cluster is waiting for your next step.";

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
  #attempts;
  #addressBar;
  #puzzles;
  #wasSolvedBefore;
  #goals;
  #goalItems;
  #response = html("p", { id: "response" });
  #hintButton = button("Hint", () => this.#showHint());

  /** What the stage shows. `openGoal` is the index of the first open goal, or -1. */
  #status = {
    openGoal: 0,
    hasOtherRules: false,
    advice: null,
    hasActed: false,
    hasClockStopped: false,
  };
  /** Number of servers with which the present attempt has started. */
  #size = 0;
  /** True from a click on "Hint" until the next goal. */
  #wantsHint = false;
  /** The reason why the attempt does not count for the learner, or "". */
  #warning = "";
  /** Describes the response that is shown. Screen readers announce every change of it. */
  #shownResponse = "";

  /**
   * @param {Lesson} lesson
   * @param {object} surroundings
   * @param {Learner} surroundings.learner
   * @param {Attempts} surroundings.attempts
   * @param {AddressBar} surroundings.addressBar
   * @param {Puzzle[]} surroundings.puzzles
   */
  constructor(lesson, { learner, attempts, addressBar, puzzles }) {
    this.#lesson = lesson;
    this.#attempts = attempts;
    this.#addressBar = addressBar;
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
  draw({ run, hasOtherRules }, viewer) {
    const areReached = run.reached.map((goal) => !hasOtherRules && goal?.position < viewer.moment);
    for (const [index, item] of this.#goalItems.entries()) {
      item.className = areReached[index] ? "right" : "";
      item.title = areReached[index] ? run.reached[index].evidence : "";
    }

    const openGoal = areReached.indexOf(false);
    if (openGoal !== this.#status.openGoal) this.#wantsHint = false;
    const advice = run.advised.findLast(({ position }) => position < viewer.moment);
    const hasActed = run.lines.length > this.#lesson.slide.scenario.split("\n").length;
    const hasClockStopped = hasActed && viewer.isAtEnd && !viewer.isPlaying;
    this.#status = { openGoal, hasOtherRules, advice, hasActed, hasClockStopped };
    this.#size = clusterSize(run.text);
    // While another address is being opened, the address bar says nothing about this attempt.
    if (this.#addressBar.isShown) {
      if (this.isSolved) this.#attempts.solve(this.#lesson.source);
      this.#warning = this.#attempts.warning(this.#lesson.source);
    }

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
    const { openGoal, hasOtherRules, advice, hasActed, hasClockStopped } = this.#status;
    if (hasOtherRules) return [OTHER_RULES_NOTE];
    if (this.isSolved) {
      const rest = this.#warning ? [` ${this.#warning}`] : offers("Play it:", this.#puzzles);
      return [html("b", { class: "right" }, "Solved."), ...rest];
    }
    if (this.#warning && !this.#wantsHint) return [this.#warning];

    // A warning comes unasked, but only once the cluster has settled.
    const hint = advice?.text ?? this.#goals[openGoal].hint;
    if (this.#wantsHint || (advice?.is_urgent && hasClockStopped)) {
      return [html("b", {}, "Hint: "), ...withCode(hint)];
    }
    if (hasClockStopped) return [CLOCK_NOTE];

    const history = this.#wasSolvedBefore
      ? ["You have solved this task before.", ...offers("Play it:", this.#puzzles)]
      : [];
    return hasActed ? history : [...history, ...this.#otherSizeButtons()];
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
    // An experiment never changes its address, and a visit to the same one would do nothing.
    const restart = this.#lesson.experiment ? "" : undefined;
    this.#attempts.discard(source);
    this.#addressBar.visit({ lesson: source, scenario, slide: number, restart });
  }
}
