// The learner's name and solutions. The browser keeps them for all its tabs. If it refuses, they
// last as long as this page.

/** @import { Lesson, Run } from "#page/answers.js" */

const STORAGE_KEY = "raftlab";

export class Learner {
  #work = { name: "", solved: {} };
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

  /** The solved tasks by the sources of their lessons: `title`, `scenario`, `evidence`, `words`. */
  get solved() {
    return this.#load().solved;
  }

  rename(name) {
    this.#load().name = name;
    this.#store();
  }

  /** Sets the learner's own explanation of a solved task. */
  explain(source, words) {
    this.#load().solved[source].words = words;
    this.#store();
  }

  /**
   * Keeps a run as the solution of a lesson's task. An earlier explanation stays.
   * @param {Lesson} lesson
   * @param {Run} run
   */
  solve({ source, title }, run) {
    const { solved } = this.#load();
    const words = solved[source]?.words ?? "";
    const evidence = run.reached.map((goal) => goal.evidence).join(" → ");
    solved[source] = { words, title, scenario: run.text, evidence };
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
