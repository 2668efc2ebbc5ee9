// The lab connects the session with the screen. It opens what the address names, passes the user's
// actions to the session, and shows the results. The "stage" is the animated picture of the
// cluster.

/** @import { AddressBar } from "#page/address.js" */
/** @import { Catalogue, Run } from "#page/answers.js" */
/** @import { Engine } from "#page/engine.js" */
/** @import { Options } from "#viewer/main.js" */
/** @import { Stream } from "#viewer/stream.js" */
import { Attempts } from "#page/attempts.js";
import { openChosenSteps, openCounterexample, openSearch } from "#page/checker.js";
import { canHeal } from "#page/choices.js";
import { stageHandlers } from "#page/controls.js";
import { Editor } from "#page/editor.js";
import { isAbandoned, throwForAuthor } from "#page/engine.js";
import { openExercise } from "#page/exercise.js";
import { ExperimentView } from "#page/experiment.js";
import { DEMO, drawHome } from "#page/home.js";
import { openIncident } from "#page/incident.js";
import { drawLatencies } from "#page/latencies.js";
import { Learner } from "#page/learner.js";
import { SlideView } from "#page/lesson.js";
import { openLevel } from "#page/level.js";
import { openLivePage } from "#page/live.js";
import { openLogs } from "#page/logs.js";
import { closeMenu } from "#page/menus.js";
import { openRecordedRun } from "#page/recorded.js";
import { openRules } from "#page/rules.js";
import { disabledRule, lastActionTime, withoutRule, withoutWaiting } from "#page/scenario.js";
import { Screen, canUpdate } from "#page/screen.js";
import { EXTENSION_US, Session, simulate } from "#page/session.js";
import { Texts } from "#page/texts.js";
import { Turns } from "#page/turns.js";
import {
  button,
  closePanel,
  expireNotice,
  find,
  notify,
  notifyProgress,
  openPanel,
  showError,
} from "#page/widgets.js";
import { html } from "#viewer/dom.js";
import { Introduced } from "#viewer/introduced.js";
import { timeText } from "#viewer/words.js";

/** Maximum length of the reason why a link cannot be opened. It may quote a hostile link. */
const REASON_MAX = 280;

const STOP_NOTICES = {
  idle:
    "The clock has stopped, because you have not done anything for a while. " +
    "To continue, press play, or click a server, a link or a message.",
  final: "The scenario ends here. To continue, click a server or a link.",
};
const OTHER_COURSE_NOTICE =
  "The rules cannot be changed in this session, because it would take another course, in which " +
  "one of its actions is impossible. Undo your last actions, or start a new cluster.";
const UNSAVED_NOTICE =
  "This browser cannot store your progress and your texts, so they will be lost when you close the page.";

/**
 * The options of the viewer, and what lets the user choose the next steps from the present moment.
 * @typedef {Options & { onTakeOver?: () => void }} StageOptions
 */

export class Lab {
  screen = new Screen();
  learner = new Learner(
    () => localStorage,
    () => notify(UNSAVED_NOTICE),
  );
  texts = new Texts(this.learner, () => sessionStorage);

  #turns = new Turns({
    onBusy: (isBusy) => document.body.setAttribute("aria-busy", String(isBusy)),
    onError: showError,
  });
  /** Resolves when the address that the browser last went to is open. */
  #opening = Promise.resolve();
  /** @type {Run | null} The run in the viewer, with which the session's next one is compared. */
  #shownRun = null;
  /** @type {SlideView | null} */
  #slideView = null;
  /** @type {number | null} The time on the stage that the notice is about, if it is about any. */
  #noticeTime = null;
  /** The buttons below the stage. They are not in the document while no run is shown. */
  #tools = find("#tools");

  /**
   * @param {Engine} engine
   * @param {AddressBar} addressBar
   * @param {Catalogue} catalogue
   */
  constructor(engine, addressBar, catalogue) {
    this.engine = engine;
    this.addressBar = addressBar;
    this.catalogue = catalogue;
    this.editor = new Editor(catalogue.syntax, this.texts);
    this.attempts = new Attempts(this.learner, addressBar, notify);
    this.session = new Session({
      engine,
      addressBar,
      learner: this.learner,
      attempts: this.attempts,
      now: () => this.viewer.time,
      notify: notifyProgress,
    });
  }

  get viewer() {
    return this.screen.viewer;
  }

  /** The symbols and actions that the open slide shows. Outside of the course, that is all. */
  get introduced() {
    return new Introduced(this.session.lesson?.slide);
  }

  /** True if playback should go on after an action: it is running, or has run out of events. */
  get keepsPlaying() {
    return this.viewer.isPlaying || this.viewer.isAtEnd;
  }

  ruleNamed(name) {
    return this.catalogue.rules.find((rule) => rule.name === name);
  }

  /** Does something to the session as soon as earlier actions are done, if there still is one. */
  inTurn(action) {
    // A slide must not start to move under a menu, or during an action.
    this.#slideView?.endReading();
    this.#turns.take(async () => {
      await this.#opening;
      if (this.session.run) await action();
    });
  }

  // Opening an address

  /** Opens the address that the browser has gone to. */
  followAddress() {
    this.#opening = this.#open();
    return this.#opening;
  }

  /** Opens what the address names. If that fails, the page stays as it is. */
  async #open() {
    this.engine.abandon();
    notify(null);
    this.#slideView?.endReading();
    closeMenu();
    this.viewer?.pause();
    this.session.cancelSave();
    if (!find("#events").open) closePanel();

    try {
      await this.#route(this.addressBar.parts);
      this.addressBar.markShown();
    } catch (error) {
      if (isAbandoned(error)) return;
      this.addressBar.restore();
      if (!this.viewer) await this.#openHome();

      const { message } = error;
      const reason = message.length > REASON_MAX ? `${message.slice(0, REASON_MAX)} …` : message;
      notify(`This link cannot be opened. ${reason}`);
    }
  }

  #route(parts) {
    if (parts.level) return openLevel(this, parts);
    if ("steps" in parts) return openChosenSteps(this, parts);
    if ("logs" in parts) return openLogs(this, parts);
    if (parts.counterexample) return openCounterexample(this, parts.counterexample);
    if (parts.break) return openSearch(this, parts);
    if (parts.lesson || parts.scenario) return this.openSession(parts);
    if (parts.exercise) return openExercise(this, parts.exercise);
    if (parts.run) return openRecordedRun(this, parts.run);
    if ("live" in parts) return openLivePage(this, this.addressBar.takeToken());
    if ("incident" in parts) return openIncident(this, parts);
    if (this.addressBar.isEmpty) return this.#openHome();
    throw new Error("It names no lesson and no session.");
  }

  async #openHome() {
    const runs = await this.engine.recordedRuns();
    const demo = await simulate(this.engine, DEMO);

    this.session.close();
    this.reset("home");
    closePanel();
    document.title = "raftlab";
    find("#to-live").hidden = !this.addressBar.takeToken();
    drawHome(this, runs);
    this.screen.showDemo(demo.stream, (at) => this.addressBar.visit({ scenario: DEMO, at }));
  }

  /** Opens a scenario or a slide, given the parts of its address. */
  async openSession(requested) {
    const parts = await this.session.open(requested);
    const { run, lesson, scene } = this.session;

    this.reset("lab");
    if (lesson) {
      this.#showSlide(lesson);
    } else {
      this.screen.showTitle(run.stream);
    }

    if (lesson?.experiment && lesson.slide.kind === "task") {
      this.session.close();
      closePanel();
      new ExperimentView(this, lesson, (findings) => this.#slideView.drawFindings(findings)).open();
      return;
    }
    this.#showRun();
    if ("text" in parts) openPanel("#text");

    // If the address has a time, the viewer has gone there by itself.
    const { viewer } = this;
    if (parts.at !== undefined) {
      if (parts.play !== undefined) viewer.play();
      return;
    }
    if (!lesson) {
      viewer.seek(viewer.opening);
      viewer.play();
      // The scenario of a new cluster has only the lines `up` and `wait`.
      const isNewCluster = run.lines.length === 2;
      if (isNewCluster) {
        notify(
          "Click a server, a link or a message to cause a fault, and watch how Raft responds.",
        );
      }
    } else if (scene && scene.from < scene.to) {
      viewer.seek(scene.from);
      this.#slideView.playAfterReading(viewer);
    } else {
      // This is a task, or a slide in which nothing moves, so show its end.
      viewer.seek(viewer.length);
    }
  }

  /**
   * Shows a stream that the user cannot change, and plays it.
   * @param {Stream} stream
   * @param {StageOptions & { banner: Element[] }} options
   */
  openRecording(stream, { banner, ...options }) {
    this.session.close();
    this.reset("lab");
    notify(null);
    this.screen.showBanner(...banner);
    this.screen.showTitle(stream);

    this.showStream(stream, options);
    if (!this.addressBar.parts.at) {
      this.viewer.seek(this.viewer.opening);
      this.viewer.play();
    }
  }

  // Actions of the user

  /** Adds a line to the scenario, at the time on the stage. */
  async act(line, keepsPlaying = this.keepsPlaying) {
    const { session } = this;
    const { actionTime, isInPast } = session;
    this.viewer.pause();
    try {
      await session.addLine(line);
    } catch (error) {
      this.#noticeTime = this.viewer.time;

      // The action has not happened, so the clock goes on as before.
      const resumes = keepsPlaying && !isAbandoned(error) && !this.viewer.isAtEnd;
      if (resumes) this.viewer.play();
      throw error;
    }
    this.#showRun(this.viewer.momentAt(actionTime - 1));

    // Go to the action. It may have happened after `actionTime`, because an action has to wait
    // while the cluster is still starting, and a client while there is no leader.
    const { viewer } = this;
    const time = Math.max(actionTime, lastActionTime(session.run));
    viewer.seek(viewer.eventAt(time));
    if (keepsPlaying && !viewer.isAtEnd) viewer.play();

    if (isInPast) {
      const undo = button("Undo", () => this.addressBar.back());
      notify(`What came after ${timeText(actionTime, "us")} is replaced.`, undo);
    } else if (withoutWaiting(line) && time > actionTime) {
      const seconds = ((time - actionTime) / 1e6).toFixed(1);
      notify(`The client had to wait ${seconds} s, until the servers were ready again.`);
      this.#noticeTime = viewer.time;
    }
    this.#slideView?.noteAction();
  }

  /** Runs the scenario again with only this rule disabled. `null` enables all rules. */
  async #disableRule(name) {
    const { time } = this.viewer;
    this.viewer.pause();
    try {
      await this.session.replace(withoutRule(this.session.run.text, name), time);
    } catch (error) {
      const isAboutAction = error.line && error.notice;
      throw isAboutAction ? new Error(OTHER_COURSE_NOTICE) : error;
    }
    this.#showRun();
    this.viewer.seek(this.viewer.eventAt(time));
  }

  /** Searches for a violation without this rule, from the cluster on the stage. */
  async #search(rule) {
    this.session.requestSearch(rule);
    await this.#open();
  }

  /** Continues from the cluster on the stage in the model, where the user chooses every step. */
  #takeOver() {
    const { run, textSoFar } = this.session;
    this.session.save();
    this.addressBar.visit({ scenario: textSoFar, break: disabledRule(run.text), steps: "" });
  }

  /** Opens the text in the editor. If it has a mistake, that line is selected. */
  async runEditedText() {
    const { text } = this.editor;
    try {
      await this.session.submit(text);
    } catch (error) {
      if (error.line) this.editor.selectLine(error.line);
      throwForAuthor(error);
    }
    this.editor.markRun(text);
    await this.#open();
  }

  /** Undoes the last action, and waits until the page shows that. */
  async undo() {
    if (!this.addressBar.canUndo) return;
    await this.addressBar.back();
    await this.#opening;
  }

  listRules(query) {
    const onDisable = ({ name, is_simulated: isSimulated }) => {
      closePanel();
      this.inTurn(() => (isSimulated ? this.#disableRule(name) : this.#search(name)));
    };
    openRules(this.catalogue.rules, query, this.session.run ? onDisable : null);
  }

  // Playback

  /** Adds more simulated time when playback nears the end, or stops playback there. */
  async #extend() {
    const { session } = this;
    // Do not run far ahead: the engine leaves out heartbeats that are long before the end.
    const isNearEnd = this.viewer.isAtEnd || session.run.end - this.viewer.time <= EXTENSION_US / 2;
    if (session.isExtending || !isNearEnd) return;

    const { stopReason } = session;
    if (stopReason) {
      if (!this.viewer.isAtEnd) return;
      this.viewer.pause();
      if (!session.lesson) notify(STOP_NOTICES[stopReason]);
      return;
    }

    try {
      if (await session.extend()) this.#showExtension();
    } catch (error) {
      this.viewer.pause();
      showError(error);
    }
  }

  #showExtension() {
    const { time, isPlaying, length } = this.viewer;
    const hasKeptEvents = this.#showRun(length);
    if (!hasKeptEvents) {
      this.viewer.seek(this.viewer.momentAt(time));
      if (isPlaying) this.viewer.play();
    }
    this.session.save();
  }

  /** Returns the moment from which playback starts if the user presses play at the last event. */
  #resume() {
    return this.session.resume() ?? this.viewer.moment;
  }

  // Drawing

  /**
   * Removes the viewer and the slide, and shows one of the pages.
   * @param {string} page The ID of its `main` element.
   */
  reset(page) {
    this.#slideView?.endReading();
    this.screen.reset(page);
    this.#shownRun = null;
    this.#slideView = null;
  }

  /**
   * Shows a stream in a new viewer.
   * @param {Stream} stream
   * @param {StageOptions} options
   */
  showStream(stream, { onTakeOver, ...options }) {
    const onSeek = (moment) => {
      options.onSeek?.(moment);
      this.#drawMoment();
    };
    const { introduced } = this;
    const explain = (event) =>
      introduced.has("tools") ? [this.#eventButtons(event, onTakeOver)] : [];
    const isBrief = Boolean(this.session.lesson);
    this.screen.showStream(stream, { explain, introduced, isBrief, ...options, onSeek });
    this.screen.showIntroduced(introduced);
    find("[data-do=text]").disabled = !this.session.run;
    this.#drawMoment();
  }

  #showSlide(lesson) {
    const { course } = this.catalogue;
    const index = course.findIndex(({ name }) => name === lesson.source);
    const isInCourse = index >= 0;
    const title = isInCourse ? `${index + 1}. ${lesson.title}` : lesson.title;
    this.screen.showTitle({ summary: [title] });

    this.#slideView = new SlideView(this.session, {
      learner: this.learner,
      attempts: this.attempts,
      addressBar: this.addressBar,
      puzzles: this.catalogue.puzzles.filter((puzzle) => puzzle.lesson === lesson.source),
      next: isInCourse ? afterLesson(course, index) : null,
    });
  }

  /**
   * Shows the session's run. If it continues the run on the stage, pass the number of events that
   * both runs share as `commonEvents`: the viewer is then updated instead of replaced, if possible.
   * Returns true if the viewer has also kept those shared events.
   */
  #showRun(commonEvents = null) {
    const { run, lesson, isScripted } = this.session;
    const shown = this.#shownRun;
    this.#shownRun = run;

    const keepsViewer = commonEvents !== null && canUpdate(shown.stream, run.stream);
    const keepsEvents = keepsViewer && shown.all_events_from === run.all_events_from;
    if (keepsViewer) {
      this.viewer.update(run.stream, keepsEvents ? commonEvents : 0);
    } else {
      this.showStream(run.stream, {
        live: true,
        tools: this.#tools,
        onMore: () => this.#extend(),
        onResume: () => this.#resume(),
        onTakeOver: () => this.#takeOver(),
        ...stageHandlers(this),
      });
    }

    this.#tools.classList.toggle("used", !isScripted);
    find("[data-do=undo]").disabled = !this.addressBar.canUndo;
    this.editor.show({ text: isScripted ? lesson.text : run.text, lesson });
    const disabled = isScripted ? undefined : disabledRule(run.text);
    this.screen.showBanner(...(disabled ? this.#disabledRuleBanner(disabled) : []));
    return keepsEvents;
  }

  #disabledRuleBanner(name) {
    const rule = this.ruleNamed(name);
    const statement = [html("b", {}, "Disabled: "), rule?.statement || name];
    const goal = [html("b", {}, " Your goal: "), rule?.consequence];
    return [
      html("p", {}, statement, goal),
      button("Break it", () => this.inTurn(() => this.#search(name))),
      button("Enable again", () => this.inTurn(() => this.#disableRule(null))),
    ];
  }

  /** Updates everything around the viewer for the moment that it shows. */
  #drawMoment() {
    // A viewer also calls this while it is being created or removed, when `this.viewer` is not set.
    const { viewer, session } = this;
    if (!viewer) return;

    if (this.#noticeTime !== null && this.#noticeTime !== viewer.time) {
      this.#noticeTime = null;
      expireNotice();
    }

    this.screen.showGuarantees(session.run);
    drawLatencies(session.run?.measurements ?? [], viewer.time);
    session.cancelSave();
    if (!session.run) return;

    this.#slideView?.drawMoment(viewer);
    find("[data-do=heal]").disabled = !canHeal(viewer.faults);
    const members = Object.values(viewer.state).filter((state) => !state.isRemoved);
    find("[data-do=partition]").disabled = members.length < 2;
    if (!viewer.isPlaying) session.saveSoon();
  }

  /** Returns the buttons beside an event: the rules that its reasons cite, and other next steps. */
  #eventButtons(event, onTakeOver) {
    const buttons = [];
    const hasRules = (section) =>
      this.catalogue.rules.some((rule) => rule.section.includes(section));
    const section = event?.sections?.findLast(hasRules);
    if (section) {
      buttons.push(button("Which rules apply?", () => this.listRules(section)));
    }

    if (onTakeOver) buttons.push(button("Choose the next steps", () => onTakeOver()));
    return html("div", { class: "reasons" }, buttons);
  }
}

/** Returns the label and the address of the button that leaves a lesson of the course. */
function afterLesson(course, index) {
  const lesson = course[index + 1]?.name;
  if (lesson) return { label: "Next lesson", parts: { lesson } };
  return { label: "Last step", parts: { incident: "" } };
}
