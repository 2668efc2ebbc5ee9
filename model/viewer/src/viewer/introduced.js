// The symbols and actions that a learner has met. A course introduces them one at a time, and the
// picture leaves out all others.

/**
 * @typedef {"role" | "term" | "timer" | "vote" | "heartbeat" | "commit" | "apply" | "disk" |
 *   "progress" | "quorum" | "no-op" | "reasons"} SymbolName
 * @typedef {"write" | "read" | "crash" | "isolate" | "partition" | "through" | "timeout" | "pause" |
 *   "members" | "slow-disk" | "clock" | "settings" | "links" | "messages" | "tools"
 *   } ActionName
 */

export class Introduced {
  #names;
  #newNames;

  /**
   * @param {object} [slide]
   * @param {string[] | null} [slide.introduced] All names so far. Without them, everything is known.
   * @param {string[] | null} [slide.introduces] The names that are new on this slide.
   * @param {string[]} [slide.focus] The subject and the aids of this slide.
   */
  constructor({ introduced, introduces, focus = [] } = {}) {
    this.focus = focus;
    this.#names = introduced;
    this.#newNames = introduces ?? [];
  }

  /** @param {SymbolName | ActionName} name */
  has(name) {
    return this.#names?.includes(name) ?? true;
  }

  /** @param {SymbolName | ActionName} name */
  isNew(name) {
    return this.#newNames.includes(name);
  }

  /**
   * Returns the CSS class that draws the eye to a name, if that name is new.
   * @param {SymbolName | ActionName} name
   */
  look(name) {
    return this.isNew(name) && "rv-new";
  }
}
