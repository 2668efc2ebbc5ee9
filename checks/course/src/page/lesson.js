// The current slide of a lesson: its caption, its question or task, and its buttons.

/** @import { AddressBar } from "#page/address.js" */
/** @import { Puzzle } from "#page/answers.js" */
/** @import { Attempts } from "#page/attempts.js" */
/** @import { Learner } from "#page/learner.js" */
/** @import { Session } from "#page/session.js" */
/** @import { Viewer } from "#viewer/main.js" */
import { readingTime } from "#page/reading.js";
import { TaskView, offers } from "#page/task.js";
import { button, find } from "#page/widgets.js";
import { html, withCode } from "#viewer/dom.js";
import { withNames } from "#viewer/pointing.js";

export class SlideView {
  #session;
  #lesson;
  #addressBar;
  #section = find("#lesson");
  /** The line that answers the learner, unless the slide is the task. */
  #response = html("p", { id: "response" });
  #nextButton;
  #moreButton = button("", () => this.#setFocus(!find("#lab").dataset.focus));
  /** @type {TaskView | null} */
  #task = null;
  /** The pause before playback, while it lasts: its timer, its button, and the moment it shows. */
  #reading = null;

  /**
   * Draws the slide at which the session's lesson is open.
   * @param {Session} session
   * @param {object} surroundings
   * @param {Learner} surroundings.learner
   * @param {Attempts} surroundings.attempts
   * @param {AddressBar} surroundings.addressBar
   * @param {Puzzle[]} surroundings.puzzles The puzzles that are offered after this lesson.
   * @param {{ label: string, parts: object } | null} surroundings.next What follows in the course.
   */
  constructor(session, { learner, attempts, addressBar, puzzles, next }) {
    const { lesson } = session;
    this.#session = session;
    this.#lesson = lesson;
    this.#addressBar = addressBar;
    this.#nextButton = this.#createNextButton(next);
    this.#nextButton.id = "next";
    this.#section.className = lesson.slide.kind;
    // Slide numbers count from 1, so `number` is the index of the next one.
    this.#section.classList.toggle("before-ask", lesson.slides[lesson.number]?.kind === "ask");

    if (lesson.slide.kind === "task") {
      this.#task = new TaskView(lesson, { learner, attempts, addressBar, puzzles });
      const caption = [html("b", {}, "Your turn. "), withCode(lesson.slide.text)];
      this.#draw(caption, this.#task.content, this.#task.buttons);
    } else {
      this.#drawExplanation();
    }

    if (lesson.slide.kind === "conclude") {
      const levels = puzzles.filter(({ name }) => name.startsWith("level-"));
      this.#response.append(...offers("Optional, with a model checker as your coach:", levels));
    }
  }

  /**
   * Plays the slide after a pause in which the learner can read the caption.
   * @param {Viewer} viewer
   */
  playAfterReading(viewer) {
    const duration = readingTime(this.#lesson.slide.text, viewer.speed);
    const play = () => {
      this.endReading();
      viewer.play();
    };
    if (duration === 0) {
      play();
      return;
    }

    // The player's button skips the pause. It gets the focus, so that the space key does not leave the slide unseen.
    this.#reading = { timer: setTimeout(play, duration), moment: viewer.moment };
    this.#section.style.setProperty("--reading-time", `${duration}ms`);
    this.#section.classList.add("reading");
    this.#moreButton.hidden = true;
    this.#nextButton.className = "";
    find("#lab .rv-play")?.focus({ preventScroll: true });
  }

  /** Ends the pause for reading, if it is going on, without starting playback. */
  endReading() {
    if (!this.#reading) return;
    clearTimeout(this.#reading.timer);
    this.#reading = null;
    this.#moreButton.hidden = false;
    this.#section.classList.remove("reading");

    this.#nextButton.className = this.#lesson.slide.kind === "ask" ? "" : "main";
    if (document.activeElement?.matches(".rv-play")) {
      this.#nextButton.focus({ preventScroll: true });
    }
  }

  /**
   * Updates the slide for the moment on the stage.
   * @param {Viewer} viewer
   */
  drawMoment(viewer) {
    // A learner who steps or plays by hand has stopped reading.
    if (viewer.moment !== this.#reading?.moment) this.endReading();
    viewer.pointFrom(this.#section);
    if (!this.#task) return;

    const wasSolved = this.#task.isSolved;
    this.#task.draw(this.#session, viewer);
    const { isSolved } = this.#task;
    this.#showWhetherSolved();
    if (isSolved && !wasSolved) this.#nextButton.focus({ preventScroll: true });
  }

  /** Updates the task for what its experiment has shown. The focus stays on the knob. */
  drawFindings(findings) {
    this.#task.drawFindings(findings);
    this.#showWhetherSolved();
  }

  #showWhetherSolved() {
    const { isSolved } = this.#task;
    this.#nextButton.className = isSolved ? "main" : "";
    this.#section.classList.toggle("solved", isSolved);
  }

  /** Responds to an action of the learner, which is expected only in the task. */
  noteAction() {
    this.#setFocus(false);
    this.#response.textContent =
      "You are now trying your own ideas. Press “Next” to return to the lesson.";
  }

  /** Shows only the subject of the slide, or else all aids and buttons. */
  #setFocus(isFocused) {
    const { focus } = this.#lesson.slide;
    const { dataset } = find("#lab");
    if (isFocused && focus.length > 0) dataset.focus = focus.join(" ");
    else delete dataset.focus;
    this.#moreButton.textContent = isFocused ? "Show more" : "Show less";
  }

  #drawExplanation() {
    const { slide, slides, number } = this.#lesson;
    const answers = slide.answers.map((answer) => this.#answerButton(answer));
    const question = answers.length > 0 && html("p", { class: "tools" }, answers);
    const counter = html("span", {}, `${number} of ${slides.length}`);
    this.#draw(
      withNames(slide.text),
      [question, this.#response],
      [counter, slide.focus.length > 0 && this.#moreButton],
    );
    this.#setFocus(true);

    // "Next" stands out only if the slide asks nothing of the learner.
    if (!question) this.#emphasizeNext();
  }

  /** Draws a caption with `content` below it. `extras` go below the buttons "Back" and "Next". */
  #draw(captionParts, content, extras) {
    const { number } = this.#lesson;
    const caption = html("p", { class: "caption", tabindex: -1 }, ...captionParts);
    const back = button("Back", () => this.#visit({ slide: number - 1 }), {
      disabled: number === 1,
    });
    this.#section.replaceChildren(
      html("div", {}, caption, content),
      html("nav", { "aria-label": "Slides" }, back, this.#nextButton, extras),
    );
    caption.focus({ preventScroll: true });
  }

  #answerButton({ text, is_right: isRight, reason }) {
    const look = isRight ? "right" : "wrong";
    return button(text, (event) => {
      event.target.className = look;
      const verdict = html("b", { class: look }, isRight ? "Right." : "Not quite.");
      this.#response.replaceChildren(verdict, " ", ...withCode(reason));
      if (isRight) this.#emphasizeNext();
    });
  }

  #emphasizeNext() {
    this.#nextButton.className = "main";
    this.#nextButton.focus({ preventScroll: true });
  }

  #createNextButton(next) {
    const { slides, number } = this.#lesson;
    if (number < slides.length) return button("Next", () => this.#visit({ slide: number + 1 }));
    if (next) return button(next.label, () => this.#addressBar.visit(next.parts));
    return button("Finish", () => this.#addressBar.visit({}));
  }

  #visit(parts) {
    this.#addressBar.visit({ lesson: this.#lesson.source, ...parts });
  }
}
