// The panel "Text", in which the user edits the scenario or the lesson.

/** @import { Catalogue } from "#page/answers.js" */
/** @import { Original, Texts } from "#page/texts.js" */
import { find } from "#page/widgets.js";
import { html, withCode } from "#viewer/dom.js";

export class Editor {
  /** @type {HTMLTextAreaElement} */
  #box = find("#text textarea");
  #texts;
  /** @type {Original} */
  #original = { text: "", lesson: null };

  /**
   * @param {Catalogue["syntax"]} syntax Everything that can be typed.
   * @param {Texts} texts
   */
  constructor(syntax, texts) {
    this.#texts = texts;
    this.#box.addEventListener("input", () => this.#edit(this.text));
    // Another tab may edit the same draft, and neither tab must write an old one back.
    addEventListener("storage", () => this.#draw());
    find("#syntax").replaceChildren(...syntax.map(syntaxSection));
  }

  get text() {
    return this.#box.value;
  }

  get isEdited() {
    return this.#texts.draftOf(this.#original) !== undefined;
  }

  /**
   * Shows the text of a cluster or a lesson, unless the user has a draft of it.
   * @param {Original} original
   */
  show(original) {
    this.#original = original;
    this.#draw();
  }

  discardDraft() {
    this.#edit(this.#original.text);
  }

  /** @param {string} text A text from the editor that the cluster now runs. */
  markRun(text) {
    this.#texts.markRun(this.#original, text);
  }

  /** @param {string} text */
  #edit(text) {
    this.#texts.edit(this.#original, text);
    this.#draw();
  }

  #draw() {
    const draft = this.#texts.draftOf(this.#original);
    const text = draft ?? this.#original.text;
    find("#draft").hidden = draft === undefined;
    if (text === this.text) return;

    // A new value would move the caret to the end.
    const box = this.#box;
    const { selectionStart, selectionEnd, selectionDirection, scrollTop } = box;
    box.value = text;
    box.setSelectionRange(selectionStart, selectionEnd, selectionDirection);
    box.scrollTop = scrollTop;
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
