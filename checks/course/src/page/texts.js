// The texts that the user has typed in the panel "Text". The browser keeps each one until the user
// discards it, or edits it into another.
//
// A text is a draft until it has been run. A draft belongs to one lesson or one cluster, whatever
// happens there in the meantime.

/** @import { Draft, Learner } from "#page/learner.js" */
import { heading, isLesson, lastingRows } from "#page/scenario.js";

/**
 * A text that the panel shows unless there is a draft of it.
 * @typedef {object} Original
 * @property {string} text
 * @property {{ source: string, number: number } | null} lesson The lesson and slide that are open.
 */

export class Texts {
  #learner;
  #tabStorage;

  /**
   * @param {Learner} learner
   * @param {() => Pick<Storage, "getItem" | "removeItem">} tabStorage Returns `sessionStorage`.
   */
  constructor(learner, tabStorage) {
    this.#learner = learner;
    this.#tabStorage = tabStorage;
  }

  /**
   * All texts, each with the address at which it is shown.
   * @returns {(Draft & { isDraft: boolean, discard: () => void })[]}
   */
  get all() {
    const learner = this.#learner;
    const drafts = Object.entries(learner.drafts).map(([cluster, draft]) => ({
      ...draft,
      isDraft: true,
      discard: () => learner.setDraft(cluster, undefined),
    }));
    const others = learner.texts.map((text) => ({
      text,
      parts: isLesson(text) ? { lesson: text, slide: 1 } : { scenario: text },
      isDraft: false,
      discard: () => {
        learner.texts = learner.texts.filter((other) => other !== text);
      },
    }));
    return [...drafts, ...others];
  }

  /**
   * @param {Original} original
   * @returns {string | undefined}
   */
  draftOf(original) {
    return this.#learner.drafts[clusterOf(original)]?.text ?? this.#takeTabDraft(original);
  }

  /**
   * Stores what the user has made of a text. If that is the text itself, there is no draft any more.
   * @param {Original} original
   * @param {string} text
   */
  edit(original, text) {
    const { lesson } = original;
    const parts = lesson
      ? { lesson: lesson.source, slide: lesson.number }
      : { scenario: original.text };
    const draft = text === original.text ? undefined : { text, parts };
    this.#learner.setDraft(clusterOf(original), draft);
  }

  /**
   * Records that the user has run a text. If it is a draft, it is kept in place of the text from
   * which the user has made it.
   * @param {Original} original
   * @param {string} text
   */
  markRun(original, text) {
    if (this.draftOf(original) !== text) return;

    const rows = new Set(lastingRows(original.text));
    const isReplaced = (other) => other === text || new Set(lastingRows(other)).isSubsetOf(rows);
    this.#learner.texts = [text, ...this.#learner.texts.filter((other) => !isReplaced(other))];
    this.#learner.setDraft(clusterOf(original), undefined);
  }

  /**
   * Moves a draft out of the storage of the tab, where version 0.8.0 has kept it, and returns it.
   * @param {Original} original
   */
  #takeTabDraft(original) {
    const key = `draft of ${original.text.replace(/(\nwait \S+)*\s*$/, "")}`;
    try {
      const text = this.#tabStorage().getItem(key);
      if (text === null) return undefined;
      this.edit(original, text);
      this.#tabStorage().removeItem(key);
      return text;
    } catch {
      // The storage is blocked, so it has no draft.
      return undefined;
    }
  }
}

/**
 * Returns the name under which the draft of a text is stored.
 * @param {Original} original
 */
function clusterOf({ text, lesson }) {
  return lesson ? `lesson ${lesson.source}` : heading(text);
}
