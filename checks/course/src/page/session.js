// The session: what the user is working on, and every way in which that can change.
//
// A session is the text of a scenario. An action cuts the text at the time on the stage, adds a
// line, and has the engine simulate all of it again. The address holds the text.
//
// Nothing here touches the document, so `checks/course/tests/page` tests it without a browser.

/** @import { AddressBar } from "#page/address.js" */
/** @import { Lesson, Run } from "#page/answers.js" */
/** @import { Attempts } from "#page/attempts.js" */
/** @import { Engine } from "#page/engine.js" */
/** @import { Learner } from "#page/learner.js" */
import { Refusal, isAbandoned } from "#page/engine.js";
import {
  disabledRule,
  extended,
  flagAt,
  hasActions,
  isLesson,
  lastActionTime,
  upTo,
  withoutWaiting,
} from "#page/scenario.js";
import { quorum } from "#viewer/raft.js";

/** Simulated time that playback adds to the scenario at once, in microseconds. */
export const EXTENSION_US = 4e6;
/** Simulated time without an action after which playback stops at the latest. */
const IDLE_US = 20e6;

/** Real time after which the user is told that a simulation is still running, in milliseconds. */
const PATIENCE_MS = 400;
/** Real time for which the stage must rest before its time is saved, in milliseconds. */
const SAVE_DELAY_MS = 300;

export class Session {
  /** @type {Run | null} */
  #run = null;
  /** @type {Lesson | null} */
  #lesson = null;

  /** The simulation that the next click will probably need. See `prepareLine`. */
  #prepared = null;
  /** The run that is being extended, if any. */
  #extending = null;
  /** Simulated time from which playback no longer extends the scenario. */
  #idleAt = 0;
  /** Simulated time up to which it does so anyway, because the user has pressed play. */
  #resumedUntil = 0;
  #saveTimer;

  #engine;
  #addressBar;
  #learner;
  #attempts;
  #now;
  #notify;

  /**
   * @param {object} surroundings
   * @param {Pick<Engine, "call" | "abandon">} surroundings.engine
   * @param {AddressBar} surroundings.addressBar
   * @param {Learner} surroundings.learner
   * @param {Attempts} surroundings.attempts
   * @param {() => number} surroundings.now Returns the time on the stage, in microseconds.
   * @param {(text: string | null) => void} surroundings.notify Shows a notice, or removes it.
   */
  constructor({ engine, addressBar, learner, attempts, now, notify }) {
    this.#engine = engine;
    this.#addressBar = addressBar;
    this.#learner = learner;
    this.#attempts = attempts;
    this.#now = now;
    this.#notify = notify;
  }

  /** The simulated scenario. It is `null` on the first page, and while a recording is shown. */
  get run() {
    return this.#run;
  }

  /** The open lesson, or `null`. */
  get lesson() {
    return this.#lesson;
  }

  /** True if the run is a slide as its lesson has it, without any action of the user. */
  get isScripted() {
    return this.#run.text === this.#lesson?.slide.scenario;
  }

  /** The events that the open slide plays, or `null` if the run is not that slide's own. */
  get scene() {
    return sceneOf(this.#run, this.#lesson);
  }

  /** True if the run has other rules than the task's cluster, so that it cannot be a solution. */
  get hasOtherRules() {
    return disabledRule(this.#run.text) !== disabledRule(this.#lesson.slide.scenario);
  }

  get #isSolution() {
    if (!this.#run || !isTask(this.#lesson)) return false;
    return !this.hasOtherRules && this.#run.reached.every(Boolean);
  }

  /** True if the run is an attempt at a task, and has any action. */
  get #hasActions() {
    return isAttempted(this.#lesson) && hasActions(this.#run.text, this.#lesson.slide.scenario);
  }

  /** The time of the user's next action: one microsecond after everything that is shown. */
  get actionTime() {
    return this.#now() + 1;
  }

  /** The scenario up to the time on the stage. */
  get textSoFar() {
    return upTo(this.#run, this.actionTime).text;
  }

  /** True if an action would now replace later ones. */
  get isInPast() {
    return upTo(this.#run, this.actionTime).isPast;
  }

  // Opening and closing

  /**
   * Opens a scenario, a slide of a lesson, or an attempt at a slide. If that fails, nothing
   * changes. Returns the parts that were opened, which may be those of a stored attempt.
   * @param {Record<string, string>} parts The parts of an address.
   */
  async open(parts) {
    const lesson = parts.lesson ? await this.#lessonAt(parts.lesson, parts.slide) : null;
    const load = (opened) => this.#load(lesson, opened.scenario);
    const [opened, run] = isAttempted(lesson)
      ? await this.#attempts.open(lesson.source, parts, "scenario", load)
      : [parts, await load(parts)];

    const wasOwnAttempt =
      this.#hasActions && this.#run.text === this.#learner.attemptAt(lesson?.source)?.scenario;
    this.close();
    this.#lesson = lesson;
    this.#setRun(run);

    // A task without actions is the learner's own, whoever has sent the link. An attempt that is
    // undone to this point is over.
    if (isAttempted(lesson) && !this.#hasActions) {
      if (wasOwnAttempt) this.#attempts.discard(lesson.source);
      this.#addressBar.claim();
    }
    this.#keepAttempt(opened.at);

    // Simulate the next slide in advance. Slide numbers count from 1, so `number` is its index.
    const nextSlide = lesson?.slides[lesson.number];
    if (nextSlide) this.#prepare(nextSlide.scenario);
    return opened;
  }

  /**
   * Simulates a scenario, or else the slide at which a lesson is open.
   * @param {Lesson | null} lesson
   * @param {string | undefined} scenario
   */
  #load(lesson, scenario) {
    const text = scenario || lesson.slide.scenario;
    const isSameLesson = !scenario && lesson.source === this.#lesson?.source;
    const prepared = isSameLesson ? this.#preparedResult(text) : null;
    return this.#simulateWithNotice(text, lesson, prepared);
  }

  /** Leaves the scenario and the lesson, for the first page or for a recording. */
  close() {
    this.#run = null;
    this.#lesson = null;
  }

  /**
   * Goes on with a run.
   * @param {Run} run
   */
  #setRun(run) {
    this.#run = untilRest(run, this.#lesson);

    // A lesson waits for the learner, but not in the middle of an election that their task has
    // caused. Any other cluster keeps running for a while.
    const awaitsElection = isTask(this.#lesson) && !this.#isSolution && isElecting(run);
    const keepsRunning = !this.#lesson || awaitsElection;
    this.#idleAt = keepsRunning ? lastActionTime(run) + IDLE_US : 0;
  }

  /** @returns {Promise<Lesson>} */
  async #lessonAt(source, slideNumber) {
    // An address can contain the whole text of a lesson, followed by the slide number. If that
    // number is missing, the link was cut off, and the text may be incomplete.
    if (source.includes("\n") && !slideNumber) {
      throw new Error("Its end is cut off. Ask the sender for the whole link.");
    }

    const isOpen = source === this.#lesson?.source;
    const lesson = isOpen
      ? this.#lesson
      : await this.#engine.call("lesson", { lesson: source, seed: this.#learner.seed });
    const number = Number(slideNumber ?? 1);
    const slide = lesson.slides[number - 1];
    if (!slide) throw new Error(`This lesson has the slides 1 to ${lesson.slides.length}.`);
    return { ...lesson, source, slide, number };
  }

  // Actions of the user

  /**
   * Adds a line at the time on the stage, in place of everything after that time. If the engine or
   * the leader refuses it, nothing changes.
   */
  async addLine(line) {
    const { actionTime, textSoFar } = this;
    const run = await this.#simulateLine(line);

    // A refusal among the earlier lines belongs to the scenario, and stays in it.
    const earlierLines = textSoFar.split("\n").length;
    if (run.refusal?.line > earlierLines) throw new Refusal(run.refusal.error, run.refusal.line);
    this.#adopt(run, actionTime);
  }

  /** If a request has waited for a leader in vain, it is sent all the same, and is seen to fail. */
  async #simulateLine(line) {
    try {
      return await this.#simulateInstead(this.#withLine(line));
    } catch (error) {
      const request = withoutWaiting(line);
      if (!request || !(error instanceof Refusal)) throw error;
      return this.#simulateInstead(this.#withLine(request));
    }
  }

  /** Replaces the scenario, with `time` in the new address. If that fails, nothing changes. */
  async replace(text, time) {
    this.#adopt(await this.#simulateInstead(text), time);
  }

  /** Simulates a scenario that is meant to replace the present one. */
  #simulateInstead(text) {
    // Abandon older calls, which would only delay this one, unless one of them is preparing this
    // very result. A running search must end in either case.
    const prepared = this.#preparedResult(text);
    if (!prepared || this.#isSearching) this.#engine.abandon();

    return this.#simulateWithNotice(text, this.#lesson, prepared);
  }

  /** Makes a run the session's own, and adds it to the browser's history. */
  #adopt(run, time) {
    this.#push(this.#addressParts(run.text, time));
    this.#setRun(run);
    this.#keepAttempt(time);
  }

  /**
   * Checks a text that the user has typed, and puts it into the address, from where the caller
   * opens it. A mistake is thrown with its line.
   */
  async submit(text) {
    if (!isLesson(text)) {
      await this.#simulateWithNotice(text);
      this.#push(this.#addressParts(text));
      return;
    }

    await this.#engine.call("lesson", { lesson: text });
    const { stream, lines } = await this.#simulateWithNotice(text);
    if (stream.verdict?.name === "UNEXPECTED") {
      throw new Refusal(stream.verdict.text, lines.at(-1).line);
    }
    this.#push({ lesson: text, slide: 1 });
  }

  /**
   * Puts a search from the cluster on the stage into the address, from where the caller opens it.
   */
  requestSearch(rule) {
    this.#push({ scenario: this.textSoFar, break: rule });
  }

  /**
   * Starts to simulate a line whose button is about to be clicked. A simulation takes about as long
   * as a mouse button is down, so the result is usually ready when the button is released.
   */
  prepareLine(line) {
    this.#prepare(this.#withLine(line));
  }

  #withLine(line) {
    return `${this.textSoFar}\n${line}\nwait ${this.#waitAfter(line)}\n`;
  }

  /** Returns how long the cluster runs after a line, so that its consequences can be seen. */
  #waitAfter(line) {
    // A wrong clock matters only together with a second fault. So a lesson stops right after
    // `skew`, to let the learner add that fault.
    if (this.#lesson && line.startsWith("skew")) return "1us";

    // With a longer election timeout, an election must still fit in.
    const timeout = flagAt(this.#run, this.#now(), "election-timeout");
    return /^[2-9]s$/.test(timeout) ? "12s" : "4s";
  }

  // Playback

  get isExtending() {
    return this.#extending === this.#run;
  }

  /**
   * The reason why playback must stop at the end of the run, or `null` if it can be extended.
   * @returns {"final" | "idle" | null}
   */
  get stopReason() {
    if (!extended(this.#run, EXTENSION_US)) return "final";
    return this.#run.end >= Math.max(this.#idleAt, this.#resumedUntil) ? "idle" : null;
  }

  /** Adds time to the end of the scenario. Returns false if something else has happened first. */
  async extend() {
    const run = this.#run;
    this.#extending = run;
    try {
      const longer = await simulate(this.#engine, extended(run, EXTENSION_US), this.#lesson);
      if (this.#run !== run) return false;
      this.#setRun(longer);
      return true;
    } catch (error) {
      if (isAbandoned(error) || this.#run !== run) return false;
      throw error;
    } finally {
      if (this.#extending === run) this.#extending = null;
    }
  }

  /**
   * Handles the play button at the end of the run. A slide in which something moves plays again,
   * and its first moment is returned. Any other session gets more time, and the result is `null`.
   */
  resume() {
    const { scene } = this;
    if (scene && scene.from < scene.to) return scene.from;

    this.#resumedUntil = this.#run.end + (this.#lesson ? EXTENSION_US : IDLE_US);
    return null;
  }

  // The address

  /** Writes the scenario and the time on the stage to the address. */
  save() {
    this.cancelSave();
    if (!this.#run || this.isScripted || !this.#addressBar.isShown || this.#isSearching) return;
    this.#addressBar.replace(this.#addressParts(this.#run.text, this.#now()));
    this.#keepAttempt(this.#now());
  }

  /**
   * Stores the attempt at a task, unless it has nothing to lose.
   * @param {number | string | undefined} at The time on the stage.
   */
  #keepAttempt(at) {
    if (!this.#hasActions) return;
    const { source, number } = this.#lesson;
    const isDone = this.#isSolution && this.#learner.hasSolved(source);
    if (!isDone) this.#attempts.keep(source, { scenario: this.#run.text, slide: number, at });
  }

  /** Saves after a delay, because browsers allow only a few changes of the address per second. */
  saveSoon() {
    this.cancelSave();
    this.#saveTimer = setTimeout(() => this.save(), SAVE_DELAY_MS);
  }

  cancelSave() {
    clearTimeout(this.#saveTimer);
  }

  get #isSearching() {
    return Boolean(this.#addressBar.parts.break);
  }

  /** Goes to a new address. The browser's back button returns to the present moment. */
  #push(parts) {
    this.save();
    this.#addressBar.push(parts);
  }

  #addressParts(text, time) {
    const lesson = this.#lesson;
    const scenario = text === lesson?.slide.scenario ? undefined : text;
    return { lesson: lesson?.source, scenario, slide: lesson?.number, at: time };
  }

  // Simulation

  /** Simulates a scenario, and says so if that takes long. `prepared` may promise the result. */
  async #simulateWithNotice(text, lesson = null, prepared = null) {
    const notice = setTimeout(() => this.#notify("Running the scenario …"), PATIENCE_MS);
    let run;
    try {
      run = (await prepared) ?? (await simulate(this.#engine, text, lesson));
    } finally {
      clearTimeout(notice);
    }
    this.#notify(null);
    this.#resumedUntil = 0;
    return run;
  }

  #prepare(text) {
    // If this fails, the click simulates again, and reports the error.
    const result = simulate(this.#engine, text, this.#lesson).catch(() => null);
    this.#prepared = { text, after: this.#run, result };
  }

  /** Returns the promise of a scenario's run if that has been prepared, and otherwise `null`. */
  #preparedResult(text) {
    const prepared = this.#prepared;
    return prepared?.text === text && prepared.after === this.#run ? prepared.result : null;
  }
}

/**
 * Simulates a scenario. With a lesson, the result says which goals of its task are reached.
 * @returns {Promise<Run>}
 */
export async function simulate(engine, text, lesson = null) {
  const played = await engine.call("play", { scenario: text, lesson: lesson?.source });
  const stream = { ...played.stream, heartbeatsFrom: played.all_events_from };
  return { ...played, stream, text };
}

/** @param {Lesson | null} lesson */
function isTask(lesson) {
  return lesson?.slide.kind === "task";
}

/**
 * Returns whether a lesson is open at a task that is solved by actions on its cluster.
 * @param {Lesson | null} lesson
 */
function isAttempted(lesson) {
  return isTask(lesson) && !lesson.experiment;
}

/**
 * @param {Run} run
 * @param {Lesson | null} lesson
 */
function sceneOf(run, lesson) {
  return lesson ? (run.scenes[lesson.number - 1] ?? null) : null;
}

/**
 * Returns the run of a slide without the events after the one on which that slide rests. Any other
 * run is returned as it is.
 * @param {Run} run
 * @param {Lesson | null} lesson
 */
function untilRest(run, lesson) {
  const scene = sceneOf(run, lesson);
  if (!scene) return run;
  return { ...run, stream: { ...run.stream, events: run.stream.events.slice(0, scene.to) } };
}

/**
 * Returns whether a run ends without a leader, or while a server wants to become one. Elections
 * that too few servers are running for do not count: they would only drive up the term.
 * @param {Run} run
 */
function isElecting({ stream }) {
  const states = Object.assign({}, stream.initial, ...stream.events.map((event) => event.after));
  const running = Object.values(states).filter(({ status }) => status !== "down");
  if (running.length < quorum(running[0]?.voters ?? [])) return false;

  const roles = running.map(({ role }) => role);
  return roles.includes("candidate") || !roles.includes("leader");
}
