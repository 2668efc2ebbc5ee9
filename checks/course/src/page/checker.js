// The model checker in the lab: searches for a violation, counterexamples, and executions whose
// steps the user chooses.

/** @import { Execution } from "#page/answers.js" */
/** @import { Lab } from "#page/lab.js" */
import { address } from "#page/address.js";
import { canHeal } from "#page/choices.js";
import { isAbandoned, noticeOf } from "#page/engine.js";
import { HOW_TO_MOVE, offerMoves, showChoices } from "#page/moves.js";
import { newCluster, withoutRule } from "#page/scenario.js";
import { button } from "#page/widgets.js";
import { html, withCode } from "#viewer/dom.js";
import { plainText } from "#viewer/words.js";

const START_NOTE =
  "The model checker continues from this state, but without the messages in flight. " +
  "All servers run, and all links work.";

/**
 * Shows the end of a scenario, and starts a search from there without a rule.
 * @param {Lab} lab
 * @param {Record<string, string>} parts The parts of the address.
 */
export async function openSearch(lab, { scenario, break: rule }) {
  if (!scenario || !lab.ruleNamed(rule)) {
    throw new Error("A search needs a session and the name of a rule.");
  }

  const isOnStage = lab.session.run && lab.session.textSoFar === scenario;
  if (!isOnStage) {
    await lab.openSession({ scenario, at: 0 });
    lab.viewer.seek(lab.viewer.length);
  }
  // The search is not awaited, so that the user can act while it runs.
  search(lab, scenario, rule);
}

/**
 * Runs a search with its progress in the banner, and then shows the execution that it found.
 * @param {Lab} lab
 */
async function search(lab, scenario, rule) {
  const { addressBar, screen } = lab;
  const goBack = () => (addressBar.canUndo ? addressBar.back() : addressBar.visit({ scenario }));
  const backButton = button("Back to the cluster", goBack);

  const startedAt = performance.now();
  const effort = (states) => {
    const seconds = (performance.now() - startedAt) / 1000;
    return `${states.toLocaleString("en")} states in ${seconds.toFixed(1)} s`;
  };

  const differences = differencesFromStage(lab.viewer);
  const intro = [...differences, "Searching for the shortest way to break it:"].join(" ");
  const progress = html("output");
  const status = html("p", {}, `${intro} `, progress);
  screen.showBanner(status, button("Stop", goBack));

  let result;
  try {
    result = await lab.engine.call("break", { scenario, rule }, (states) => {
      progress.value = effort(states);
    });
  } catch (error) {
    if (!isAbandoned(error)) {
      screen.showBanner(html("p", {}, withCode(noticeOf(error))), backButton);
    }
    return;
  }

  const sentences = [conclusion(result.execution.stream)];
  if (result.is_found) {
    sentences.push("This is the shortest way to a violation from your cluster.", ...differences);
  } else {
    const reason = whyNotFound(result, lab.ruleNamed(rule));
    sentences.push(...differences, `${reason}, so this execution starts with a new cluster.`);
  }
  sentences.push(`The search explored ${effort(result.states)}.`);

  const banner = [html("p", {}, plainText(sentences.join(" "))), backButton];
  watch(lab, result.execution, banner, { scenario: result.is_found ? scenario : "", break: rule });
}

function whyNotFound(result, rule) {
  if (result.holds) return `“${rule.property}” holds in every state within the bounds`;
  return `The search reached its limit of ${result.is_out_of_memory ? "memory" : "time"}`;
}

/** Returns the summary of a stream without its headline. */
function conclusion(stream) {
  return stream.summary.slice(1).join(" ");
}

/**
 * Returns sentences that say how the model's first state differs from the cluster on the stage,
 * which is the animated picture that the user sees.
 */
function differencesFromStage({ state, faults }) {
  const sentences = [];
  const crashed = Object.keys(state).filter((name) => state[name].status === "down");
  if (crashed.length > 0) {
    sentences.push(`The checker first restarts ${crashed.join(" and ")}, which had crashed.`);
  }
  if (canHeal(faults)) sentences.push("Links, disks and clocks work again.");
  return sentences;
}

/**
 * Opens the usual counterexample of a rule.
 * @param {Lab} lab
 */
export async function openCounterexample(lab, rule) {
  const execution = await lab.engine.call("counterexample", { rule });
  const { stream } = execution;

  const verdict = stream.events.length ? "" : plainText(stream.verdict?.text ?? "");
  /** @type {Element[]} */
  const banner = [html("p", {}, plainText(conclusion(stream)), " ", verdict)];
  if (lab.ruleNamed(rule)?.is_simulated) {
    const href = address({ scenario: withoutRule(newCluster(3), rule) });
    banner.push(html("a", { href }, "Can you do it yourself?"));
  }
  watch(lab, execution, banner, { break: rule });
}

/**
 * Plays an execution that the checker has found. The user can take over at any step.
 * @param {Lab} lab
 * @param {Execution} execution
 * @param {Element[]} banner
 * @param {Record<string, string>} origin The parts of an address that name its model.
 */
function watch(lab, execution, banner, origin) {
  const takeOver = (...ownSteps) => {
    const steps = [...execution.steps.slice(0, lab.viewer.moment), ...ownSteps];
    lab.addressBar.visit({ ...origin, steps: steps.join("\n") });
  };
  lab.openRecording(execution.stream, {
    banner,
    onTakeOver: takeOver,
    onServerClick: (name) => offerMoves(lab, execution, name, (move) => takeOver(move.step)),
  });
}

/**
 * Opens the execution with the steps that the user has chosen, at its end.
 * @param {Lab} lab
 * @param {Record<string, string>} parts The parts of the address.
 */
export async function openChosenSteps(lab, { scenario, break: rule, steps, logs, leader }) {
  const picture = { logs, leader };
  const execution = await lab.engine.call("follow", { scenario, rule, steps, picture });
  const sentences = [
    plainText(conclusion(execution.stream)),
    (scenario || logs) && !steps ? START_NOTE : "",
    HOW_TO_MOVE,
  ];

  lab.session.close();
  lab.reset("lab");
  lab.screen.showTitle(execution.stream);
  lab.screen.showBanner(
    html("p", {}, sentences.join(" ")),
    button("Stop choosing", () => lab.addressBar.back()),
  );
  showChoices(lab, execution);
}
