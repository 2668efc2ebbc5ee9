// Attempts at tasks and puzzles whose address holds the actions so far.
//
// An attempt is the learner's own if it began without any action, and all actions were added in
// this browser. Only such an attempt solves anything, and only such an attempt is stored. An
// address that names a task but no actions leads back to the stored attempt.

/** @import { AddressBar } from "#page/address.js" */
/** @import { Attempt, Learner } from "#page/learner.js" */
import { isAbandoned, noticeOf } from "#page/engine.js";

/** @typedef {Record<string, string>} Parts The parts of an address. */

export class Attempts {
  #learner;
  #addressBar;
  #notify;

  /**
   * @param {Learner} learner
   * @param {AddressBar} addressBar
   * @param {(text: string) => void} notify Shows a notice.
   */
  constructor(learner, addressBar, notify) {
    this.#learner = learner;
    this.#addressBar = addressBar;
    this.#notify = notify;
  }

  /**
   * Opens the attempt that an address has, or else the stored one.
   * @template Result
   * @param {string} name The name of the task or the puzzle.
   * @param {Parts} parts
   * @param {string} field The name of the part that holds the actions.
   * @param {(parts: Parts) => Promise<Result>} load Has the engine carry out the actions.
   * @returns {Promise<[Parts, Result]>} The parts that were opened, and what `load` has returned.
   */
  async open(name, parts, field, load) {
    const stored = this.#learner.attemptAt(name);
    const actions = parts[field];

    // An address that the learner already owns was reached by an undo or a reload, and stays.
    if (!actions && stored && !this.#addressBar.isOwn) return this.#resume(parts, stored, load);

    const result = await load(parts);
    const isKnown = actions === stored?.[field] || actions === this.#learner.answerTo(name);
    if (!actions || isKnown) this.#addressBar.claim();
    else this.#addressBar.markShown();
    return [parts, result];
  }

  /**
   * @template Result
   * @param {Parts} parts
   * @param {Attempt} stored
   * @param {(parts: Parts) => Promise<Result>} load
   * @returns {Promise<[Parts, Result]>}
   */
  async #resume(parts, stored, load) {
    let opened = { ...parts, ...stored };
    let result;
    try {
      result = await load(opened);
    } catch (error) {
      if (isAbandoned(error)) throw error;

      // The task must not become impossible to open.
      opened = parts;
      result = await load(parts);
      this.#notify(`Your last attempt cannot be opened, so this is a new one. ${noticeOf(error)}`);
    }
    this.#addressBar.replace(opened);
    this.#addressBar.claim();
    return [opened, result];
  }

  /**
   * Stores the attempt that the page shows, if it is the learner's own.
   * @param {string} name
   * @param {Attempt} parts The parts of the address that lead back to it.
   */
  keep(name, parts) {
    if (this.#addressBar.isOwn) this.#learner.setAttempt(name, parts);
  }

  /**
   * Discards the stored attempt, unless the page shows somebody else's.
   * @param {string} name
   */
  discard(name) {
    const isStored = Boolean(this.#learner.attemptAt(name));
    if (isStored && this.#addressBar.isOwn) this.#learner.setAttempt(name, undefined);
  }

  /**
   * Marks a task or a puzzle as solved, if the attempt that the page shows is the learner's own.
   * @param {string} name
   * @param {string} [answer] The solution, if the page can show it again.
   */
  solve(name, answer = "") {
    if (!this.#addressBar.isOwn) return;
    if (this.#learner.answerTo(name) !== answer) this.#learner.solve(name, answer);
    this.discard(name);
  }

  /**
   * Returns a sentence if the learner has yet to solve a task, and this attempt cannot do that.
   * Otherwise returns "".
   * @param {string} name
   */
  warning(name) {
    if (this.#addressBar.isOwn || this.#learner.hasSolved(name)) return "";
    return "This attempt came with a link, so it does not count. For your own, press “Start over”.";
  }
}
