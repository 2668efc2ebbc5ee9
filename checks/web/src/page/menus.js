// A menu that opens beside what was clicked.

import { button } from "#page/widgets.js";
import { html } from "#viewer/dom.js";
import { clamp } from "#viewer/numbers.js";

/** Distance of a menu from what was clicked and from the edges of the window, in pixels. */
const GAP = 8;

/** How far each arrow key moves the focus. The buttons are in two columns. */
const FOCUS_STEPS = { ArrowDown: 2, ArrowUp: -2, ArrowRight: 1, ArrowLeft: -1 };

/**
 * @typedef {object} MenuAction
 * @property {string} label
 * @property {() => void} action Is called after the menu has been hidden.
 * @property {string} [about] A tooltip.
 * @property {() => void} [onPress] Is called when the mouse button goes down, before `action`.
 */

/**
 * Opens a menu beside a box.
 * @param {DOMRect} anchor
 * @param {object} content
 * @param {string} content.title
 * @param {string} [content.note] A sentence below the title.
 * @param {Element[]} [content.fields] The fields of a form, above the buttons.
 * @param {MenuAction[]} content.actions
 * @param {() => void} [content.onClose] Is called whether or not an action was chosen.
 */
export function openMenu(anchor, { title, note, fields = [], actions, onClose }) {
  const menu = html("div", { class: "menu", popover: "auto", role: "dialog", "aria-label": title });
  const buttons = actions.map(({ label, about, action, onPress }) => {
    const choose = () => {
      menu.hidePopover();
      action();
    };
    return button(label, choose, { title: about, onpointerdown: () => onPress?.() });
  });
  menu.append(html("h2", {}, title));
  if (note) menu.append(html("p", {}, note));
  menu.append(html("div", {}, fields, buttons));

  menu.addEventListener("toggle", (event) => {
    if (event.newState !== "closed") return;
    menu.remove();
    onClose?.();
  });
  // In a form, the lists need the arrow keys themselves.
  if (fields.length === 0) menu.addEventListener("keydown", (event) => moveFocus(event, buttons));

  document.body.append(menu);
  menu.showPopover();
  placeBeside(menu, anchor);
  const firstControl = menu.querySelector("select") ?? buttons[0];
  firstControl?.focus();
}

function moveFocus(event, buttons) {
  const step = FOCUS_STEPS[event.key];
  if (!step) return;
  event.preventDefault();
  event.stopPropagation();
  buttons[buttons.indexOf(document.activeElement) + step]?.focus();
}

/** Moves a menu to the right of a box, or else to its left, or else below it. */
function placeBeside(menu, anchor) {
  const { width, height } = menu.getBoundingClientRect();
  const leftMax = document.documentElement.clientWidth - width - GAP;
  const topMax = innerHeight - height - GAP;

  const beside = [anchor.right + GAP, anchor.left - width - GAP].find(
    (x) => x >= GAP && x <= leftMax,
  );
  const left = beside ?? anchor.left;
  const top = beside === undefined ? anchor.bottom + GAP : anchor.top;
  menu.style.left = `${clamp(left, GAP, leftMax)}px`;
  menu.style.top = `${clamp(top, GAP, topMax)}px`;
}

/** Returns the box of what was clicked, at which a menu opens. */
export function clickedBox(event) {
  const box = event.currentTarget.getBoundingClientRect();
  if (event.currentTarget.tagName !== "line") return box;

  // The box of a link is too large, so use the point of the click, or its middle for a key.
  const isByMouse = event.detail > 0;
  if (isByMouse) return new DOMRect(event.clientX, event.clientY);
  return new DOMRect(box.x + box.width / 2, box.y + box.height / 2);
}
