// The panel "Text", in which the user edits the scenario or the lesson.

/** @import { Catalogue } from "#page/answers.js" */
import { find } from "#page/widgets.js";
import { html, withCode } from "#viewer/dom.js";

export class Editor {
  /** @type {HTMLTextAreaElement} */
  #box = find("#text textarea");
  /** Name under which the draft for the shown text is stored. */
  #key = "";
  /** Edited texts that have not been run yet, by those names. The tab's storage has them too. */
  #drafts = new Map();

  /** @param {Catalogue["syntax"]} syntax Everything that can be typed. */
  constructor(syntax) {
    this.#box.addEventListener("input", () => this.#keep(this.text));
    find("#syntax").replaceChildren(...syntax.map(syntaxSection));
  }

  get text() {
    return this.#box.value;
  }

  get isEdited() {
    return this.#box.value !== this.#box.defaultValue;
  }

  /** Shows the text of a cluster or a lesson, unless the user has a draft of it. */
  show(text) {
    // Playback makes the last wait longer, which is still the same cluster.
    this.#key = `draft of ${text.replace(/(\nwait \S+)*\s*$/, "")}`;
    const draft = this.#drafts.get(this.#key) ?? inStorage((storage) => storage.getItem(this.#key));
    this.#box.defaultValue = text;
    this.#box.value = draft ?? text;
    find("#draft").hidden = !this.isEdited;
  }

  discardDraft() {
    this.#drafts.delete(this.#key);
    inStorage((storage) => storage.removeItem(this.#key));
    this.show(this.#box.defaultValue);
  }

  #keep(draft) {
    this.#drafts.set(this.#key, draft);
    inStorage((storage) => storage.setItem(this.#key, draft));
    find("#draft").hidden = !this.isEdited;
  }

  /** Selects a line. The first one has the number 1. */
  selectLine(number) {
    const rows = this.text.split("\n");
    const start = rows.slice(0, number - 1).reduce((length, row) => length + row.length + 1, 0);
    const end = start + (rows[number - 1] ?? "").length;
    this.#box.focus();
    this.#box.setSelectionRange(start, end);
  }
}

/** Does something with the storage of this tab. If the browser refuses, the result is `null`. */
function inStorage(action) {
  try {
    return action(sessionStorage);
  } catch {
    return null;
  }
}

function syntaxSection([heading, forms]) {
  const items = forms.map(([usage, help]) =>
    html("p", {}, html("code", {}, usage), html("span", {}, withCode(help))),
  );
  return html("details", {}, html("summary", {}, withCode(heading)), items);
}
