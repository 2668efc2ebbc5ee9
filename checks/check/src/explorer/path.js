// The path in the address, such as `#/steps/0/2/1?offset=1`: its steps, and how many of them are still ahead.
//
// All stepping only changes the address. The page then loads all that belongs to it, and shows that at once.

/** How many steps each key goes forward. */
const KEY_STEPS = { ArrowLeft: -1, ArrowRight: 1 };

// `followAddress` replaces stateright's handler, which shows an empty state if the address is wrong.
Object.defineProperty(window, "onhashchange", { get: () => () => {}, set() {} });

/** Number of the times that the page has begun to load a path. Only the latest one may be shown. */
let loads = 0;

/** Resolves when the page shows its first state. */
const firstState = Promise.withResolvers();

/** Returns the position of each step among the possible ones, and the offset. Returns `null` if `hash` is no path. */
function parsePath(hash) {
  const match = /^#\/steps\/0((?:\/\d+)*)\/?(?:\?offset=(\d+))?$/.exec(hash);
  return match && { positions: match[1].split("/").slice(1).map(Number), offset: Number(match[2] ?? 0) };
}

function hashOf({ positions, offset }) {
  return ["#/steps/0", ...positions].join("/") + (offset > 0 ? `?offset=${offset}` : "");
}

/** Returns the number of steps up to a step of the page, whose path begins with two that are none of the model's. */
function numberOf(step) {
  return step.pathSteps().length - 2;
}

/** Goes along the path by a number of steps, at most to its start or its end. */
function go(steps) {
  // Keys can be faster than the server, so this starts from the address, and not from the state that is shown.
  const path = parsePath(location.hash);
  if (!path) return;
  const offset = Math.max(0, Math.min(path.offset - steps, path.positions.length));
  if (offset !== path.offset) location.assign(hashOf({ ...path, offset }));
}

/**
 * Loads the steps at these `positions` for as long as they are possible, and the load `isWanted`. Returns them, after
 * the initial state, and the reason if one is missing.
 */
async function loadSteps(positions, isWanted) {
  const steps = [];
  let possible = await window.Step.PRE_INIT.fetchNextSteps();
  for (const [number, position] of [0, ...positions].entries()) {
    if (!isWanted()) break;
    find("#loading").textContent = number > 0 ? `Loading step ${number} of ${positions.length} …` : "Loading …";

    const step = possible?.[position];
    if (!step) return { steps, flaw: `Step ${number} of this address is not possible here, so the path ends before it.` };
    possible = await step.fetchNextSteps();
    if (!possible) return { steps, flaw: `The Explorer cannot show step ${number}, so the path ends before it.` };
    steps.push(step);
  }
  return { steps };
}

/** Shows the state that the address names. If it names none, says why, and shows the nearest one. */
async function followAddress() {
  const load = ++loads;
  const isWanted = () => load === loads;
  find("main").ariaBusy = true;

  const path = parsePath(location.hash);
  const { positions, offset } = path ?? { positions: [], offset: 0 };
  const { steps, flaw } = await loadSteps(positions, isWanted);
  if (!isWanted()) return;
  // The Explorer has been restarted, and no longer knows this world. Its page for that says why.
  if (steps.length === 0) return location.reload();

  const last = steps.length - 1;
  const number = Math.max(0, Math.min(positions.length - offset, last));
  const view = await (await fetch(`/.view${steps[number].path}`)).json();
  if (!isWanted()) return;

  const flaws = [
    !path && `“${location.hash}” is no path, such as “#/steps/0/2/1”, so this is the initial state.`,
    flaw,
    offset > positions.length && `This address goes back ${offset} steps, beyond its start, so this is the initial state.`,
  ].filter(Boolean);
  find("#trouble").textContent = flaws.join(" ");
  if (flaws.length > 0) {
    history.replaceState(null, "", hashOf({ positions: positions.slice(0, last), offset: last - number }));
  }

  window.app.farthestStep(steps[last]);
  window.app.selectedStep(steps[number]);
  showState(view, steps[number], steps[last]);
  showAnswer();
  find("main").ariaBusy = false;
  find("#loading").textContent = "";
  firstState.resolve();
}

function enableStepping() {
  addEventListener("hashchange", followAddress);
  find("#start").onclick = () => go(-Infinity);
  find("#back").onclick = () => go(-1);
  find("#forward").onclick = () => go(1);

  // This replaces stateright's keys, which would also step while a question is typed.
  window.app.onKeyDown = () => true;
  document.addEventListener("keydown", (event) => {
    const steps = KEY_STEPS[event.key];
    if (!steps || event.altKey || event.target.matches("input, select")) return;
    event.preventDefault();
    go(steps);
  });
}
