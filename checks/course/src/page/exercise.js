// An exercise: the learner decides one case after another in place of a server. A round without a
// mistake solves it.

/** @import { Answer, Round } from "#page/answers.js" */
/** @import { Presentation, Row } from "#page/cases.js" */
/** @import { Lab } from "#page/lab.js" */
/** @import { Cell } from "#viewer/stream.js" */
import { address, puzzleAddress } from "#page/address.js";
import { EXERCISES, YOU, possibleLogs } from "#page/cases.js";
import { button, closePanel, find } from "#page/widgets.js";
import { termClass } from "#viewer/cells.js";
import { comparedCells, comparisonCard } from "#viewer/comparison.js";
import { classes, html } from "#viewer/dom.js";
import { Introduced } from "#viewer/introduced.js";

/**
 * Opens the learner's present round of an exercise.
 * @param {Lab} lab
 */
export async function openExercise(lab, id) {
  const { learner } = lab;
  const number = learner.roundOf(id);
  const round = await lab.engine.call("exercise", {
    exercise: id,
    round: number,
    seed: learner.seed,
  });

  lab.session.close();
  lab.reset("exercise");
  closePanel();
  document.title = "Be the server · raftlab";
  find("#exercise-rule").textContent = EXERCISES[id].rule;
  new RoundView(lab, id, number, round).resume();
}

class RoundView {
  #lab;
  #id;
  /** The number of the round. */
  #number;
  #round;
  /** @type {Answer[]} The learner's answers so far. */
  #answers = [];
  /** @type {Presentation} The case on the screen. */
  #shown;
  /** Its position in the round. */
  #position = 0;

  /**
   * @param {Lab} lab
   * @param {string} id
   * @param {number} number
   * @param {Round} round
   */
  constructor(lab, id, number, round) {
    this.#lab = lab;
    this.#id = id;
    this.#number = number;
    this.#round = round;
  }

  get #name() {
    return `exercise-${this.#id}`;
  }

  get #case() {
    return this.#round.cases[this.#position];
  }

  get #rightAnswer() {
    return this.#round.answers[this.#position];
  }

  /** Goes on where the learner has left off. All answers so far were right, or the round had ended. */
  resume() {
    const { round, done } = this.#lab.learner.attemptAt(this.#name) ?? {};
    this.#answers = this.#round.answers.slice(0, round === this.#number ? done : 0);
    this.ask();
  }

  /** Shows the first case that has no answer. */
  ask() {
    this.#position = this.#answers.length;
    this.#shown = EXERCISES[this.#id].present(
      this.#case,
      this.#rightAnswer,
      this.#round.decisions[this.#position],
    );

    const { question, choices, rows } = this.#shown;
    const buttons = choices.map(([label, answer]) => stepButton(label, () => this.#choose(answer)));
    this.#drawQuestion("", html("b", {}, question), buttons);
    this.#drawPicture(rows);
  }

  /** Judges an answer, unless it rightly accepts entries: then the log is asked for first. */
  #choose(answer) {
    if (!answer || !Array.isArray(this.#rightAnswer)) {
      this.#judge(answer);
      return;
    }

    const options = possibleLogs(this.#case).map((log, position) => ({
      title: `Log ${"ABCD"[position]}`,
      log,
      onclick: () => this.#judge(log),
    }));
    const caption = [
      html("b", { class: "right" }, "Right, you accept. "),
      html("b", {}, "What is your log afterwards?"),
    ];
    this.#drawQuestion("", caption, ["Click one of the logs below."]);
    this.#drawPicture([...this.#shown.rows, ...options]);
  }

  #isRight(position) {
    return String(this.#answers[position]) === String(this.#round.answers[position]);
  }

  #judge(answer) {
    const { learner } = this.#lab;
    const { cases } = this.#round;
    this.#answers.push(answer);
    const isRight = this.#isRight(this.#position);

    /** @type {(Element | string)[]} */
    let nextSteps = [stepButton("Next case", () => this.ask(), "main")];
    if (!isRight) {
      // The answer is revealed now, so even a reload must not bring these cases back.
      this.#endRound();
      nextSteps = [this.#newRoundButton("Try again with new cases", "main")];
    } else if (this.#answers.length === cases.length) {
      this.#endRound();
      learner.solve(this.#name);
      nextSteps = this.#stepsAfterSolving();
    } else {
      learner.setAttempt(this.#name, { round: this.#number, done: this.#answers.length });
    }

    const { reason, rows, rowsAfter = rows } = this.#shown;
    const look = isRight ? "right" : "wrong";
    const verdict = html("b", { class: look }, isRight ? "Right. " : "Not quite. ");
    const wrongLog =
      !isRight && Array.isArray(answer) ? [{ title: "✗ You chose", log: answer }] : [];
    this.#drawQuestion(`is-${look}`, [verdict, reason], nextSteps);
    this.#drawPicture([...rowsAfter, ...wrongLog], this.#round.decisions[this.#position]);
  }

  #endRound() {
    const { learner } = this.#lab;
    learner.endRound(this.#id);
    learner.setAttempt(this.#name, undefined);
  }

  #newRoundButton(label, look) {
    return stepButton(label, () => this.#lab.followAddress(), look);
  }

  #stepsAfterSolving() {
    const {
      learner,
      catalogue: { course, puzzles },
    } = this.#lab;
    const { lesson } = puzzles.find(({ name }) => name === this.#name);
    const nextLesson = course[course.findIndex(({ name }) => name === lesson) + 1];
    const unsolved = puzzles.find(
      ({ name }) => name.startsWith("exercise-") && !learner.hasSolved(name),
    );
    return [
      html("b", { class: "right" }, "✓ Exercise solved."),
      html(
        "a",
        { class: "main", href: address({ lesson: nextLesson.name }) },
        "Continue the course",
      ),
      this.#newRoundButton("Practise with new cases"),
      unsolved && html("a", { href: puzzleAddress(unsolved.name) }, "Another exercise"),
    ];
  }

  #drawQuestion(look, captionParts, tools) {
    const caption = html("p", { class: "caption", tabindex: -1 }, captionParts);
    const section = find("#case");
    section.className = look;
    section.replaceChildren(
      html("p", {}, this.#shown.situation),
      caption,
      html("p", { class: "tools" }, tools),
    );
    (find("#case .main") ?? caption).focus();
    this.#drawProgress();
  }

  #drawProgress() {
    const { cases } = this.#round;
    const marks = cases.map((_, position) => {
      if (position >= this.#answers.length) {
        return html("li", { "aria-current": position === this.#position && "step" }, position + 1);
      }
      return this.#isRight(position)
        ? html("li", { class: "right" }, "✓")
        : html("li", { class: "wrong" }, "✗");
    });
    find("#exercise-progress").replaceChildren(...marks);
    find("#exercise-goal").textContent = this.#lab.learner.hasSolved(this.#name)
      ? "You have solved this exercise."
      : `Your goal: ${cases.length} right answers in a row`;
  }

  #drawPicture(rows, decisions = []) {
    const length = Math.max(...rows.map((row) => row.log.length));
    const indexes = Array.from({ length }, (_, position) => html("span", {}, position + 1));
    const compared = decisions.slice(0, 1).flatMap(comparedCells);
    const legend = [
      this.#case.is_figure_7 && "This case is based on Figure 7 of the Raft paper. ",
      "Each box is a log entry, with its term. ",
      this.#shown.legend,
    ];

    const picture = find("#case-picture");
    picture.style.setProperty("--columns", length);
    picture.replaceChildren(
      html("div", { class: "log indexes" }, html("span", {}, "index"), indexes),
      ...rows.map((row) => logRow(row, compared)),
      html("p", { class: "legend" }, legend),
      ...decisions.map((decision) => comparisonCard(decision, new Introduced())),
    );
  }
}

/** Returns a button that ignores the second half of a double click on the button before it. */
function stepButton(content, action, look = "") {
  const onclick = (event) => {
    if (event.detail < 2) action();
  };
  return button(content, onclick, { class: look });
}

/**
 * @param {Row & { onclick?: () => void }} row
 * @param {Cell[]} compared
 */
function logRow(
  { server, title, note, log, previous = 0, commit = 0, kept = log.length, onclick },
  compared,
) {
  const entries = log.map((term, position) => {
    const index = position + 1;
    if (index < previous) return html("span");

    const look = classes(
      "entry",
      termClass(term),
      index === previous && "previous",
      index <= commit && "committed",
      index > kept && "deleted",
      compared.some((cell) => cell.server === server && cell.index === index) && "compared",
    );
    return html("span", { class: look }, html("small", {}, "term "), html("b", {}, term));
  });

  const label = html("strong", {}, title, " ", html("small", {}, note));
  if (onclick) return button([label, entries], onclick, { class: "log" });
  return html("div", { class: classes("log", server === YOU && "own") }, label, entries);
}
