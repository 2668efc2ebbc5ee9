// Steps of the model that the user chooses in the picture. A click on a message delivers it, and a
// click on a server offers what else can happen there.

/** @import { Execution, Move } from "#page/answers.js" */
/** @import { Lab } from "#page/lab.js" */
import { openMenu } from "#page/menus.js";
import { button, find } from "#page/widgets.js";
import { html } from "#viewer/dom.js";
import { plainText, roleName } from "#viewer/words.js";

/** The names of the usual limits. */
const LIMITS = {
  timeout: "Timeouts",
  crash: "Crashes",
  propose: "Writes",
  read: "Reads",
  heartbeat: "Heartbeats",
  retry: "Retries",
  change: "Membership changes",
};

export const HOW_TO_MOVE = "Click a message to deliver it, or a server to act on it.";

/**
 * Shows the end of an execution, and lets the user continue it from any moment. The address holds
 * the user's steps.
 * @param {Lab} lab
 * @param {Execution} execution
 * @param {object} [level] What is special in a level.
 * @param {number} [level.given] The number of steps at the start that the user cannot change.
 * @param {boolean} [level.isWon] True if nothing may follow the last step.
 */
export function showChoices(lab, execution, level) {
  const { stream, steps, choices } = execution;
  const { given = 0, isWon = false } = level ?? {};
  const isOpen = (moment) => moment >= given && !(isWon && moment === steps.length);
  const movesAt = (moment) => (isOpen(moment) ? choices[moment].moves : []);
  const take = (move) => setSteps(lab, [...steps.slice(given, lab.viewer.moment), move.step]);

  const limits = html("ul", { id: "limits", "aria-label": "Limits" });
  const undoButton = button("Undo", () => undo(lab, 1), {
    disabled: steps.length === given,
    title: "Takes back your last step (U).",
    "aria-keyshortcuts": "U",
  });

  find("#lab").classList.add("choosing");
  lab.showStream(stream, {
    isBrief: Boolean(level),
    tools: html("div", { class: "tools" }, undoButton, limits),
    onSeek: (moment) => limits.replaceChildren(...limitItems(execution, moment)),
    waiting: (moment) =>
      isOpen(moment) ? movesAt(moment).flatMap((move) => move.message ?? []) : null,
    onMessageClick: ({ id }) => {
      const move = movesAt(lab.viewer.moment).find((other) => other.message === id);
      if (move) take(move);
    },
    onServerClick: (name) =>
      isOpen(lab.viewer.moment) ? offerMoves(lab, execution, name, take) : lab.viewer.inspect(name),
  });
  lab.viewer.seek(steps.length);

  // The keyboard goes on from the server that has just acted.
  const server = lab.viewer.event?.server ?? stream.servers[0];
  find(`.rv-stage [data-server="${server}"]`).focus({ preventScroll: true });
}

/**
 * Takes back the user's last steps.
 * @param {Lab} lab
 */
export function undo(lab, count) {
  // The address is ahead of the picture if the user clicks quickly.
  const steps = lab.addressBar.parts.steps?.split("\n") ?? [];
  setSteps(lab, steps.slice(0, -count));
}

/**
 * Opens the execution after these steps. In a level, they are the user's attempt from now on.
 * @param {Lab} lab
 * @param {string[]} steps
 */
export function setSteps(lab, steps) {
  const { addressBar, attempts } = lab;
  const { level } = addressBar.parts;
  const chosen = { steps: steps.join("\n") };
  addressBar.replace({ ...addressBar.parts, ...chosen });

  if (level && steps.length > 0) attempts.keep(`level-${level}`, chosen);
  else if (level) attempts.discard(`level-${level}`);
  lab.followAddress();
}

/**
 * Opens a menu with the steps that can happen at a server now, except for deliveries.
 * @param {Lab} lab
 * @param {Execution} execution
 * @param {string} server
 * @param {(move: Move) => void} take
 */
export function offerMoves({ viewer }, execution, server, take) {
  viewer.pause();
  const state = viewer.state[server];
  const { moves } = execution.choices[viewer.moment];
  const own = moves.filter((move) => move.server === server && move.message === null);
  const hasRoom = own.length <= 3;
  const actionOf = (move) => ({
    label: actionName(move),
    about: hasRoom ? plainText(move.description) : "",
    group: move.is_change ? "Members" : undefined,
    action: () => take(move),
  });

  // "Election timeout" always comes first, so that no other action takes its place.
  const timeout = own.find((move) => move.is_timeout);
  const actions = [
    timeout ? actionOf(timeout) : { label: "Election timeout" },
    ...own.filter((move) => move !== timeout).map(actionOf),
    { label: "Show its state", action: () => viewer.inspect(server) },
  ];

  openMenu({
    title: `${server} · ${roleName(state, server)}`,
    note: timeout
      ? "What happens to this server next?"
      : whyNoTimeout(execution, viewer.moment, state),
    actions,
    onClose: () => viewer.select(null),
  });
  viewer.select({ server });
}

/** @param {Execution} execution */
function whyNoTimeout(execution, moment, { term, role }) {
  const remaining = Object.fromEntries(execution.choices[moment].remaining);
  if (remaining.timeout === 0) return "No timeout is left.";
  if (term >= execution.max_term) {
    return `It cannot time out: term ${term} is the last one allowed.`;
  }
  if (role === "leader") return "A leader does not time out, until a newer term deposes it.";
  return "It starts no election now.";
}

/**
 * Returns the label of the button for a step at a server.
 * @param {Move} move
 */
export function actionName({ name }) {
  return capitalized(name);
}

/** @param {Execution} execution */
function limitItems(execution, moment) {
  const item = (name, value) => html("li", {}, `${name}: `, html("b", {}, value));
  const counters = execution.choices[moment].remaining.map(([kind, count]) =>
    item(`${LIMITS[kind] ?? capitalized(kind)} left`, count),
  );
  return [...counters, item("Last allowed term", execution.max_term)];
}

function capitalized(text) {
  return text[0].toUpperCase() + text.slice(1).replaceAll("-", " ");
}
