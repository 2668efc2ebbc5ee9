// The panel "Text", in which the user edits the scenario or the lesson.

/** @import { Catalogue } from "#page/answers.js" */
import { find } from "#page/widgets.js";
import { html, withCode } from "#viewer/dom.js";

export class Editor {
  /** @type {HTMLTextAreaElement} */
  #box = find("#text textarea");
  /** The source of the open lesson, or `undefined` outside of lessons. */
  #lesson;
  /** Edited texts that have not been run yet, by lesson. */
  #drafts = new Map();

  /** @param {Catalogue["syntax"]} syntax Everything that can be typed. */
  constructor(syntax) {
    this.#box.addEventListener("input", () => this.#drafts.set(this.#lesson, this.text));
    find("#syntax").replaceChildren(...syntax.map(syntaxSection));
  }

  get text() {
    return this.#box.value;
  }

  get isEdited() {
    return this.#box.value !== this.#box.defaultValue;
  }

  /** Shows a text, unless the user has a draft for this lesson. */
  show(text, lesson) {
    this.#lesson = lesson;
    this.#box.defaultValue = text;
    this.#box.value = this.#drafts.get(lesson) ?? this.#box.defaultValue;
  }

  discardDraft() {
    this.#drafts.delete(this.#lesson);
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

function syntaxSection([heading, forms]) {
  const items = forms.map(([usage, help]) =>
    html("p", {}, html("code", {}, usage), html("span", {}, withCode(help))),
  );
  return html("details", {}, html("summary", {}, withCode(heading)), items);
}
