// The address of the page. The part after `#` holds everything that the page shows, so a link
// shares a session, and the browser's back button is undo.

/** Returns the address with these parts, from the `#` on. Parts that are undefined are left out. */
export function address(parts) {
  const defined = Object.entries(parts).filter(([, value]) => value !== undefined);
  return `#${new URLSearchParams(defined)}`;
}

/** Returns the address of a puzzle, such as `#exercise=vote` for the name `exercise-vote`. */
export function puzzleAddress(name) {
  return `#${name.replace("-", "=")}`;
}

/** The browser's address bar and its history. */
export class AddressBar {
  #window;
  /** The address of what the page shows. It lags behind while something else is being opened. */
  #shown = null;
  /** The value of `isOwn` at that address. */
  #isShownOwn = false;
  #token = "";

  /** @param {Pick<Window, "location" | "history" | "addEventListener" | "sessionStorage">} window */
  constructor(window) {
    this.#window = window;
  }

  get parts() {
    return Object.fromEntries(new URLSearchParams(this.#window.location.hash.slice(1)));
  }

  get isEmpty() {
    return !this.#window.location.hash;
  }

  /** True if the page shows what the address names. */
  get isShown() {
    return this.#window.location.hash === this.#shown;
  }

  /** True if an action of the user has led to this address, so that going back undoes it. */
  get canUndo() {
    return this.#depth > 0;
  }

  /** True if all actions in the address are the user's own. Only then do they count as progress. */
  get isOwn() {
    return Boolean(this.#window.history.state?.isOwn);
  }

  /** Records that the page shows the address, and that it has no actions of somebody else. */
  claim() {
    const { history, location } = this.#window;
    history.replaceState({ ...history.state, isOwn: true }, "", location.hash);
    this.markShown();
  }

  get #depth() {
    return this.#window.history.state?.depth ?? 0;
  }

  /**
   * Returns the secret of a live page, or "" on any other page. It is moved from the address, which
   * a projector would show to everyone, to the storage of this tab, where a reload finds it.
   */
  takeToken() {
    const { live } = this.parts;
    if (live) {
      this.#token = live;
      this.#window.history.replaceState(null, "", "#live");
    }
    try {
      const storage = this.#window.sessionStorage;
      if (live) storage.setItem("token", live);
      return storage.getItem("token") ?? "";
    } catch {
      // The browser stores nothing, so the secret lasts only until the next reload.
      return this.#token;
    }
  }

  /** Records that the page now shows what the address names. */
  markShown() {
    this.#shown = this.#window.location.hash;
    this.#isShownOwn = this.isOwn;
  }

  /** Returns to the address of what the page shows, after another one could not be opened. */
  restore() {
    this.#window.history.replaceState({ isOwn: this.#isShownOwn }, "", this.#shown || "#");
  }

  /** Follows a link. The page then opens it, as it does after the back button. */
  visit(parts) {
    this.#window.location.hash = address(parts);
  }

  /** Changes the address without adding to the history. */
  replace(parts) {
    const { history } = this.#window;
    history.replaceState(history.state, "", address(parts));
    this.markShown();
  }

  /** Adds the result of an action to the history. The earlier actions remain whose they were. */
  push(parts) {
    const state = { depth: this.#depth + 1, isOwn: this.isOwn };
    this.#window.history.pushState(state, "", address(parts));
    this.markShown();
  }

  /** Goes back in the history, and resolves when the browser has done so. */
  back() {
    return new Promise((resolve) => {
      this.#window.addEventListener("popstate", resolve, { once: true });
      this.#window.history.back();
    });
  }
}
