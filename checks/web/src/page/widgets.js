// Small parts that the whole page uses: buttons, the notice, panels and downloads.

import { isAbandoned, noticeOf } from "#page/engine.js";
import { html, withCode } from "#viewer/dom.js";

/**
 * Returns the first element that matches a selector. Its type depends on `index.html`.
 * @returns {any}
 */
export function find(selector) {
  return document.querySelector(selector);
}

export function button(text, onclick, attributes = {}) {
  return html("button", { type: "button", onclick, ...attributes }, text);
}

/**
 * Removes the focus from what the mouse has clicked, so that the space key still controls playback.
 */
export function blurAfterMouseClick(event) {
  const isByMouse = event.detail > 0;
  if (isByMouse) event.currentTarget.blur();
}

/** Shows a sentence on top of the page, with any buttons after it. `null` removes it. */
export function notify(text, ...buttons) {
  const notice = find("#notice");
  if (!text) {
    notice.replaceChildren();
    return;
  }
  const dismiss = button("×", () => notify(null), { "aria-label": "Dismiss" });
  notice.replaceChildren(html("span", {}, withCode(text)), ...buttons, dismiss);
}

/** Shows an error, unless it only says that a call was abandoned for a newer one. */
export function showError(error) {
  if (isAbandoned(error)) return;
  const notice = noticeOf(error);
  notify(notice);

  // The details are still of use to a developer who looks into the problem.
  if (notice !== error.message) console.info(error);
}

/** Opens a panel in place of any other. The stage beside it can still be used. */
export function openPanel(selector) {
  closePanel();
  find(selector).show();
}

export function closePanel() {
  find("dialog[open]")?.close();
}

export function download(text, fileName) {
  const link = html("a", { href: URL.createObjectURL(new Blob([text])), download: fileName });
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 1000);
}
