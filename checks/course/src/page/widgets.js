// Small parts that the whole page uses: buttons, the notice, panels and downloads.

import { isAbandoned, noticeOf } from "#page/engine.js";
import { readingTime } from "#page/reading.js";
import { classes, html, withCode } from "#viewer/dom.js";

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

/** Shows a sentence with any buttons after it, and scrolls to it. `null` removes it. */
export function notify(text, ...buttons) {
  drawNotice("", text, buttons);
}

/** Like `notify`, for news that is no warning. */
export function notifySuccess(text) {
  drawNotice("success", text);
}

/** Like `notify`, for work that is about to end. That is no reason to scroll the page. */
export function notifyProgress(text) {
  drawNotice("progress", text);
}

/**
 * @param {"" | "success" | "progress"} look
 * @param {string | null} text
 * @param {Element[]} buttons
 */
function drawNotice(look, text, buttons = []) {
  const notice = find("#notice");
  notice.className = classes("strip", look);
  if (!text) {
    notice.replaceChildren();
    return;
  }
  const dismiss = button("×", () => notify(null), { "aria-label": "Dismiss" });
  notice.replaceChildren(html("span", {}, withCode(text)), ...buttons, dismiss);
  placeNotice();
}

/** Removes the present notice after the time that it takes to read it, unless another one comes. */
export function expireNotice() {
  const text = find("#notice span");
  if (!text) return;
  const remove = () => {
    if (text.isConnected) notify(null);
  };
  setTimeout(remove, readingTime(text.textContent, 1));
}

/**
 * Moves the notice to where it is in sight and covers nothing: into an open panel, or else into the
 * column of the logs, or else to the top of the page.
 */
export function placeNotice() {
  const notice = find("#notice");
  const place = find("dialog[open]") ?? find("#lab .rv-side");
  if (!place) {
    document.body.prepend(notice);
  } else if (notice.parentElement !== place) {
    place.append(notice);
  }
  if (notice.matches(":empty, .progress")) return;

  // In a narrow window, the controls stay at the bottom, and cover what lies there.
  const controls = notice.closest("#viewer")?.querySelector(".rv-controls");
  notice.style.setProperty("--covered", `${controls?.clientHeight ?? 0}px`);
  notice.scrollIntoView({ block: "nearest" });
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
