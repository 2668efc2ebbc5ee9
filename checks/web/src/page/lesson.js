// The current slide of a lesson: its caption, its question or task, and its buttons.

/** @import { AddressBar } from "#page/address.js" */
/** @import { Lesson, Run } from "#page/answers.js" */
/** @import { Learner } from "#page/learner.js" */
import { openMenu } from "#page/menus.js";
import { disabledRule, resizedCluster } from "#page/scenario.js";
import { button, find } from "#page/widgets.js";
import { html, withCode } from "#viewer/dom.js";

export class SlideView {
  #lesson;
  #learner;
  #addressBar;
  /** The line that answers the learner. */
  #response = html("p", { id: "response" });
  #nextButton;
  /** An item for each goal, if the slide is the task. */
  #goalItems;

  /**
   * Draws the slide at which a lesson is open.
   * @param {Lesson} lesson
   * @param {object} surroundings
   * @param {Learner} surroundings.learner
   * @param {AddressBar} surroundings.addressBar
   * @param {string | undefined} surroundings.nextLesson The name of the course's next lesson.
   * @param {() => void} surroundings.onCheck Is called if the learner asks for a check of the task.
   */
  constructor(lesson, { learner, addressBar, nextLesson, onCheck }) {
    const { kind, text } = lesson.slide;
    this.#lesson = lesson;
    this.#learner = learner;
    this.#addressBar = addressBar;
    this.#goalItems = kind === "task" ? lesson.goals.map(() => html("li")) : [];

    // "Next" stands out only if the slide asks nothing of the learner.
    const isOnlyText = kind === "say" || kind === "conclude";
    this.#nextButton = this.#createNextButton(nextLesson);
    this.#nextButton.id = "next";
    this.#nextButton.className = isOnlyText ? "main" : "";

    const prefix = kind === "task" && html("b", {}, "Your turn. ");
    const caption = html("p", { class: "caption", tabindex: -1 }, prefix, withCode(text));
    const section = find("#lesson");
    section.className = kind;
    section.replaceChildren(
      html("div", {}, caption, this.#content(), this.#response),
      this.#navigation(onCheck),
    );

    const focused = isOnlyText ? this.#nextButton : caption;
    focused.focus({ preventScroll: true });
  }

  /**
   * Ticks the goals that are reached up to a time. With the last one, the task is solved.
   * @param {Run} run
   */
  drawGoals(run, time) {
    const isReached = (goal) => goal?.at <= time;
    const hadOpenGoal = this.#goalItems.some((item) => item.className !== "right");
    if (hadOpenGoal && run.reached.every(isReached)) this.#learner.solve(this.#lesson, run);

    for (const [index, item] of this.#goalItems.entries()) {
      const goal = this.#lesson.goals[index];
      const isDone = isReached(run.reached[index]);
      const text = isDone ? `✓ ${goal.text}` : `${goal.rank}. ${goal.text}`;
      // Screen readers announce every change, so leave an item alone if it is the same.
      if (item.textContent === text) continue;
      item.textContent = text;
      item.className = isDone ? "right" : "";
      item.title = isDone ? run.reached[index].evidence : "";
    }
  }

  /**
   * Says whether a run solves the task, and if so, keeps it for the hand-in.
   * @param {Run} run
   */
  check(run) {
    const lesson = this.#lesson;
    if (disabledRule(run.text) !== disabledRule(lesson.slide.scenario)) {
      this.#reject("Not yet.", "A solution counts only if it uses the same rules as the lesson.");
      return;
    }

    const missing = lesson.goals.find((_, index) => !run.reached[index]);
    if (missing) {
      const order = missing.rank > 1 ? ` after goal ${missing.rank - 1}` : "";
      this.#reject(
        "Not yet.",
        `Still missing${order}: ${missing.text}. Keep trying, or press play to let time pass.`,
      );
      return;
    }

    this.#learner.solve(lesson, run);
    this.#accept("Solved.", "This session is now in your hand-in, where you can explain it.");
  }

  /** Responds to an action of the learner, which is expected only in the task. */
  noteAction() {
    const isTask = this.#lesson.slide.kind === "task";
    this.#response.textContent = isTask
      ? ""
      : "You are now trying your own ideas. Press “Next” to return to the lesson.";
  }

  /** Returns what is below the caption, if anything. */
  #content() {
    const { slide, guarantees } = this.#lesson;
    switch (slide.kind) {
      case "ask":
        return html(
          "p",
          { class: "tools" },
          slide.answers.map((answer) => this.#answerButton(answer)),
        );
      case "conclude":
        if (guarantees.length === 0) return null;
        return html("p", {}, "The guarantee behind it: ", html("b", {}, guarantees.join(" · ")));
      case "task":
        return html("ol", { class: "tools", "aria-label": "Goals" }, this.#goalItems);
      case "say":
        return null;
    }
  }

  #answerButton({ text, is_right: isRight, reason }) {
    return button(text, (event) => {
      event.target.className = isRight ? "right" : "wrong";
      if (isRight) {
        this.#accept("Right.", reason);
      } else {
        this.#reject("No.", reason);
      }
    });
  }

  #navigation(onCheck) {
    const { slide, slides, number, hint } = this.#lesson;
    const back = button("Back", () => this.#visit({ slide: number - 1 }), {
      disabled: number === 1,
    });
    if (slide.kind !== "task") {
      return html(
        "nav",
        {},
        back,
        this.#nextButton,
        html("span", {}, `${number} of ${slides.length}`),
      );
    }

    return html(
      "nav",
      {},
      button("Hint", () => this.#response.replaceChildren(hint), { disabled: !hint }),
      button("Check", onCheck, { class: "main" }),
      back,
      this.#nextButton,
      html(
        "span",
        {},
        button("Start over", () => this.#offerClusters()),
      ),
    );
  }

  #createNextButton(nextLesson) {
    const { slides, number } = this.#lesson;
    if (number < slides.length) return button("Next", () => this.#visit({ slide: number + 1 }));
    if (nextLesson) return button("Next lesson", () => this.#visit({ lesson: nextLesson }));
    return button("Finish", () => this.#addressBar.visit({}));
  }

  /** Opens a menu with the clusters on which the task can be started again. */
  #offerClusters() {
    const { slide, number } = this.#lesson;
    const actions = [3, 5].map((size) => ({
      label: `A new cluster of ${size}`,
      action: () => this.#visit({ scenario: resizedCluster(slide.scenario, size), slide: number }),
    }));
    actions.push({ label: "The lesson's cluster", action: () => this.#visit({ slide: number }) });
    openMenu({ title: "Solve the task with", actions });
  }

  #visit(parts) {
    this.#addressBar.visit({ lesson: this.#lesson.source, ...parts });
  }

  #reject(verdict, reason) {
    this.#response.replaceChildren(
      html("b", { class: "wrong" }, verdict),
      " ",
      ...withCode(reason),
    );
  }

  /** Confirms an answer or a solution, and makes "Next" the main button. */
  #accept(verdict, reason) {
    this.#response.replaceChildren(
      html("b", { class: "right" }, verdict),
      " ",
      ...withCode(reason),
    );
    find("#lesson .main")?.classList.remove("main");
    this.#nextButton.className = "main";
    this.#nextButton.focus({ preventScroll: true });
  }
}
