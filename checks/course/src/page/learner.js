// The learner's name and solutions. The browser keeps them for all its tabs. If it refuses, they
// last as long as this page.

/** @import { CourseEntry, HandIn, Lesson, Solution } from "#page/answers.js" */

/**
 * @typedef {object} Work
 * @property {string} name
 * @property {string[]} [required]
 * @property {Record<string, Solution>} solved
 * @property {Record<string, string>} [puzzles]
 * @property {string[]} [rejected] The solutions that do not count, for example under a new name.
 * @property {Record<string, number>} [rounds]
 */

const STORAGE_KEY = "raftlab-hand-in";

export class Learner {
  /** @type {Work} */
  #work = { name: "", solved: {} };
  /** True if the learner wants to try the tasks without a name. */
  #isGuest = false;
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

  get name() {
    return this.#load().name;
  }

  get needsName() {
    return !this.name && !this.#isGuest;
  }

  /** The solutions, by the sources of their lessons. */
  get solved() {
    return this.#load().solved;
  }

  /** The answers to the solved levels, exercises and incidents, by the names of these puzzles. */
  get puzzles() {
    return this.#load().puzzles ?? {};
  }

  /** Returns whether the task of a lesson, or a puzzle, is solved. */
  hasSolved(name) {
    return (name in this.solved || name in this.puzzles) && !this.#load().rejected?.includes(name);
  }

  /** The tasks and puzzles that a teacher requires, or `undefined` for those of the assignment. */
  get required() {
    return this.#load().required;
  }

  /**
   * Returns the names of the tasks and puzzles that this learner must solve.
   * @param {CourseEntry[]} course
   */
  requiredOf(course) {
    return this.required ?? course.filter((lesson) => lesson.is_required).map(({ name }) => name);
  }

  /** @returns {Omit<HandIn, "version">} */
  get handIn() {
    const { name, required, solved } = this.#load();
    return { name, required, solutions: Object.values(solved), puzzles: this.puzzles };
  }

  /** @param {string[]} names */
  setRejected(names) {
    this.#load().rejected = names;
    this.#store();
  }

  /** An empty name makes the learner a guest. */
  rename(name) {
    this.#isGuest = !name;
    this.#load().name = name.trim();
    this.#store();
  }

  /** @param {string[]} names */
  require(names) {
    this.#load().required = names;
    this.#store();
  }

  /**
   * Keeps a run as the solution of a lesson's task. An earlier choice and explanation stay.
   * @param {Pick<Lesson, "source">} lesson
   * @param {Solution["run"]} run
   */
  solve({ source }, run) {
    if (this.#isGuest && !this.name) return;
    const { solved } = this.#load();
    const empty = { lesson: source, guarantee: null, explanation: "" };
    solved[source] = { ...empty, ...solved[source], run };
    this.#accept(source);
  }

  /**
   * Keeps the answer that solves a puzzle, in place of an earlier one.
   * @param {string} name
   * @param {string} answer
   */
  solvePuzzle(name, answer) {
    const work = this.#load();
    work.puzzles = { ...work.puzzles, [name]: answer };
    this.#accept(name);
  }

  #accept(name) {
    this.#work.rejected = this.#work.rejected?.filter((other) => other !== name);
    this.#store();
  }

  /** Returns the number of the first round of an exercise that the learner has not ended. */
  roundOf(exercise) {
    return this.#load().rounds?.[exercise] ?? 0;
  }

  endRound(exercise) {
    const next = this.roundOf(exercise) + 1;
    const work = this.#load();
    work.rounds = { ...work.rounds, [exercise]: next };
    this.#store();
  }

  /** Sets the guarantee that explains a solved task. Earlier choices leave no trace. */
  choose(source, guarantee) {
    this.#load().solved[source].guarantee = guarantee;
    this.#store();
  }

  /** Sets the learner's own explanation of a solved task. */
  explain(source, explanation) {
    this.#load().solved[source].explanation = explanation;
    this.#store();
  }

  /**
   * Takes over the name and the runs of a saved hand-in. If it is the same learner's, other solutions
   * stay, and so do choices and explanations that are here already: they may be newer than the file.
   * @param {HandIn} handIn
   */
  merge({ name, solutions, puzzles }) {
    const work = this.#load();
    if (work.name !== name) work.solved = {};

    // Levels can be solved before a name is given, and then belong to this learner, too.
    const isSameLearner = !work.name || work.name === name;
    work.puzzles = isSameLearner ? { ...puzzles, ...work.puzzles } : puzzles;
    work.name = name;

    for (const saved of solutions) {
      const present = work.solved[saved.lesson];
      work.solved[saved.lesson] = {
        ...saved,
        guarantee: present?.guarantee ?? saved.guarantee,
        explanation: present?.explanation || saved.explanation,
      };
    }
    this.#store();
  }

  /** Returns the work. It is read every time, because another tab may have changed it. */
  #load() {
    if (!this.#canStore) return this.#work;
    try {
      const stored = JSON.parse(this.#storage().getItem(STORAGE_KEY));
      if (stored?.solved) this.#work = stored;
    } catch {
      // The storage is blocked or damaged, so keep what this page has.
    }
    return this.#work;
  }

  #store() {
    try {
      this.#storage().setItem(STORAGE_KEY, JSON.stringify(this.#work));
    } catch {
      if (this.#canStore) this.#onUnsaved();
      this.#canStore = false;
    }
  }
}
