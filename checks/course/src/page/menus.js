// The menu. It opens beside the stage and above the logs, so that it covers neither.

import { button, find } from "#page/widgets.js";
import { classes, html } from "#viewer/dom.js";
import { fieldList } from "#viewer/fields.js";

/** How far each arrow key moves the focus among the buttons. */
const FOCUS_STEPS = { ArrowDown: 1, ArrowUp: -1, ArrowRight: 1, ArrowLeft: -1 };

/**
 * @typedef {object} MenuAction
 * @property {string} label
 * @property {() => void} [action] Is called just before the menu closes. Without it, the button is
 *   disabled.
 * @property {string} [about] A sentence that explains the action.
 * @property {string} [group] The heading of its group. Only a menu without groups has large
 *   buttons, with room for the explanations.
 * @property {string | false} [look] A CSS class of the button.
 * @property {() => void} [onPress] Is called when the mouse button goes down, before `action`.
 */

/**
 * Opens a menu in place of any other.
 * @param {object} content
 * @param {string} content.title
 * @param {string[][]} [content.fields] The names and values of the fields of a server or message.
 * @param {string} [content.note] A sentence below the title.
 * @param {Element} [content.form] Fields, above the buttons.
 * @param {MenuAction[]} content.actions
 * @param {boolean} [content.usesStage] True if the menu stays open after a click on the stage,
 *   or on the buttons below it.
 * @param {string} [content.beside] The server beside which the menu opens.
 * @param {() => void} [content.onClose] Is called whether or not an action was chosen.
 */
export function openMenu({
  title,
  fields,
  note,
  form,
  actions,
  usesStage = false,
  beside,
  onClose,
}) {
  closeMenu();
  const opener = /** @type {HTMLElement} */ (document.activeElement);
  const menu = html(
    "div",
    { class: "menu", role: "dialog", "aria-label": title, onkeydown: moveFocus },
    html("h2", {}, title),
    note ? html("p", {}, note) : null,
    form,
    actionButtons(actions),
    fields ? fieldList(fields) : null,
    button("×", closeMenu, { class: "close", "aria-label": "Close the menu" }),
  );

  const closeIfOutside = ({ target }) => {
    if (!target.closest(usesStage ? ".menu, .rv-cluster, #tools" : ".menu")) closeMenu();
  };
  document.addEventListener("click", closeIfOutside, { capture: true });
  menu.addEventListener("close", () => {
    document.removeEventListener("click", closeIfOutside, { capture: true });
    if (menu.contains(document.activeElement)) opener.focus({ preventScroll: true });
    menu.remove();
    onClose?.();
  });

  find("#lab .rv-side").append(menu);
  if (beside) placeBeside(menu, beside);
  const firstControl = find(".menu :is(select, [data-action])") ?? find(".menu .close");
  firstControl.focus({ preventScroll: true });
  // On a phone, the menu may be below the screen.
  menu.scrollIntoView({ block: "nearest" });
}

/** Moves a menu to the edge of the stage that is nearer to a server, and to its height. */
function placeBeside(menu, name) {
  const stage = find("#lab .rv-cluster");
  const area = stage.getBoundingClientRect();
  const server = find(`#lab [data-server="${name}"]`).getBoundingClientRect();
  menu.dataset.side = server.x < area.x + area.width / 2 ? "left" : "right";
  if (getComputedStyle(menu).position !== "absolute") return;

  if (menu.dataset.side === "left") stage.append(menu);
  else find("#lab .rv-table").scrollBy(menu.offsetWidth, 0);
  menu.style.top = `${Math.min(server.y - area.y, area.height - menu.offsetHeight)}px`;
}

export function closeMenu() {
  find(".menu")?.dispatchEvent(new Event("close"));
}

/**
 * Returns the buttons without a group, and then those of each group.
 * @param {MenuAction[]} actions
 */
function actionButtons(actions) {
  const groups = new Set(actions.flatMap((action) => action.group ?? []));
  const buttonsOf = (group) =>
    actions
      .filter((action) => action.group === group)
      .map((action) => actionButton(action, { hasRoom: groups.size === 0 }));
  const rows = [...groups].map((group) =>
    html(
      "div",
      { class: "row", role: "group", "aria-label": group },
      html("span", {}, group),
      html("div", { class: "tools" }, buttonsOf(group)),
    ),
  );
  if (groups.size === 0) return html("div", { class: "large" }, buttonsOf(undefined));
  return html(
    "div",
    { class: "groups" },
    html("div", { class: "tools" }, buttonsOf(undefined)),
    rows,
  );
}

/** @param {MenuAction} action */
function actionButton({ label, about, look, action, onPress }, { hasRoom }) {
  const choose = () => {
    action();
    closeMenu();
  };
  const isExplained = Boolean(about) && hasRoom;
  const content = isExplained ? [html("strong", {}, label), html("small", {}, about)] : label;
  return button(content, choose, {
    class: classes(look),
    title: !isExplained && about,
    disabled: !action,
    "data-action": Boolean(action),
    onpointerdown: () => onPress?.(),
  });
}

function moveFocus(event) {
  // A list needs the arrow keys itself.
  const step = FOCUS_STEPS[event.key];
  if (!step || event.target.matches("select")) return;

  event.preventDefault();
  event.stopPropagation();
  const buttons = [...event.currentTarget.querySelectorAll("button:enabled")];
  buttons[buttons.indexOf(event.target) + step]?.focus();
}
