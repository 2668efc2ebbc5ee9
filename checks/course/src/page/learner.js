// The learner's progress. The browser keeps it for all its tabs. If it refuses, the progress lasts
// as long as this page.

/**
 * @typedef {object} Progress
 * @property {number} [seed]
 * @property {Record<string, string>} solved The answer to each solved task and puzzle, by its name.
 * @property {Record<string, number>} [rounds]
 * @property {Record<string, Attempt>} [attempts] The state of each task and puzzle that is begun.
 * @property {Record<string, Draft>} [drafts] The text that is typed but not run, for each cluster.
 * @property {string[]} [texts] The texts that the learner has typed and run.
 */

/**
 * The state of a task or a puzzle, in a form that its page chooses.
 * @typedef {Record<string, any>} Attempt
 */

/**
 * @typedef {object} Draft
 * @property {string} text
 * @property {Record<string, string | number>} parts The parts of its cluster's address.
 */

const STORAGE_KEY = "raftlab-progress";

/** Seeds have at most nine digits, so that a person can type one. */
const SEEDS = 1e9;

export class Learner {
  /** @type {Progress} */
  #progress = { solved: {} };
  #canStore = true;
  #storage;
  #onUnsaved;

  /**
   * @param {() => Pick<Storage, "getItem" | "setItem">} storage This is a function, because even
   *   the access to `localStorage` can throw.
   * @param {() => void} onUnsaved Is called the first time that the browser refuses to store.
   */
  constructor(storage, onUnsaved) {
    this.#storage = storage;
    this.#onUnsaved = onUnsaved;
  }

  /** The seed of the learner's tasks, exercises and incidents. It is drawn at its first use. */
  get seed() {
    const progress = this.#load();
    if (progress.seed === undefined) {
      progress.seed = Math.floor(Math.random() * SEEDS);
      this.#store();
    }
    return progress.seed;
  }

  /** Returns whether a puzzle, or the task of the lesson with this source, is solved. */
  hasSolved(name) {
    return Object.hasOwn(this.#load().solved, name);
  }

  /** Returns the answer that has solved a puzzle, or `undefined` if it is not solved. */
  answerTo(name) {
    return this.#load().solved[name];
  }

  /**
   * Marks a task or a puzzle as solved.
   * @param {string} name
   * @param {string} answer The solution, if the page can show it again. It replaces an earlier one.
   */
  solve(name, answer = "") {
    this.#load().solved[name] = answer;
    this.#store();
  }

  /** Returns the number of the first round of an exercise that the learner has not ended. */
  roundOf(exercise) {
    return this.#load().rounds?.[exercise] ?? 0;
  }

  endRound(exercise) {
    const next = this.roundOf(exercise) + 1;
    const progress = this.#load();
    progress.rounds = { ...progress.rounds, [exercise]: next };
    this.#store();
  }

  /**
   * @param {string} name The name of a puzzle, or the source of a lesson.
   * @returns {Attempt | undefined}
   */
  attemptAt(name) {
    return this.#load().attempts?.[name];
  }

  /**
   * @param {string} name
   * @param {Attempt | undefined} attempt Replaces the earlier one. `undefined` discards that.
   */
  setAttempt(name, attempt) {
    const progress = this.#load();
    progress.attempts = withEntry(progress.attempts, name, attempt);
    this.#store();
  }

  get drafts() {
    return this.#load().drafts ?? {};
  }

  /**
   * @param {string} cluster
   * @param {Draft | undefined} draft Replaces the earlier one. `undefined` discards that.
   */
  setDraft(cluster, draft) {
    const progress = this.#load();
    progress.drafts = withEntry(progress.drafts, cluster, draft);
    this.#store();
  }

  get texts() {
    return this.#load().texts ?? [];
  }

  set texts(texts) {
    this.#load().texts = texts;
    this.#store();
  }

  /** Returns the progress. It is read every time, because another tab may have changed it. */
  #load() {
    if (!this.#canStore) return this.#progress;
    try {
      const stored = JSON.parse(this.#storage().getItem(STORAGE_KEY));
      if (stored?.solved) this.#progress = stored;
    } catch {
      // The storage is blocked or damaged, so keep what this page has.
    }
    return this.#progress;
  }

  #store() {
    try {
      this.#storage().setItem(STORAGE_KEY, JSON.stringify(this.#progress));
    } catch {
      if (this.#canStore) this.#onUnsaved();
      this.#canStore = false;
    }
  }
}

/**
 * Returns a record with this value under a key, or without the key if the value is `undefined`.
 * @template Value
 * @param {Record<string, Value> | undefined} record
 * @param {string} key
 * @param {Value | undefined} value
 */
function withEntry(record, key, value) {
  const changed = { ...record, [key]: value };
  if (value === undefined) delete changed[key];
  return changed;
}
