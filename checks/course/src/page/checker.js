// The model checker in the lab: searches for a violation, counterexamples, and executions whose
// steps the user chooses.

/** @import { Lab } from "#page/lab.js" */
/** @import { ModelOrigin } from "#page/session.js" */
import { address } from "#page/address.js";
import { canHeal } from "#page/choices.js";
import { isAbandoned, noticeOf } from "#page/engine.js";
import { openMenu } from "#page/menus.js";
import { disabledRule, newCluster, withoutRule } from "#page/scenario.js";
import { button, showError } from "#page/widgets.js";
import { html, withCode } from "#viewer/dom.js";
import { plainText } from "#viewer/words.js";

/** The path of the model's first state. Each step adds its number to it, as in `/0/3/1`. */
const START_PATH = "/0";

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

  // Without a path, the search found nothing, and the execution is the rule's usual counterexample.
  const { stream, path } = result.execution;
  const sentences = [conclusion(stream)];
  if (path) {
    sentences.push("This is the shortest way to a violation from your cluster.", ...differences);
  } else {
    const reason = whyNotFound(result, lab.ruleNamed(rule));
    sentences.push(...differences, `${reason}, so this execution starts with a new cluster.`);
  }
  sentences.push(`The search explored ${effort(result.states)}.`);

  const banner = [html("p", {}, plainText(sentences.join(" "))), backButton];
  lab.openRecording(stream, { banner, origin: { scenario, rule, path } });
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
 * Opens an execution of the model checker. Without a `path` in the address, that is a rule's usual
 * counterexample. With one, it consists of the steps that the user has chosen, and opens at its
 * end.
 * @param {Lab} lab
 * @param {Record<string, string>} parts The parts of the address.
 */
export async function openExecution(lab, parts) {
  const { scenario = "", path } = parts;
  const rule = parts.break ?? parts.counterexample;
  const execution = await lab.engine.call(path ? "follow" : "counterexample", {
    scenario,
    rule,
    path,
  });
  const { stream } = execution;

  const advice = stream.events.length
    ? "Stop at any step, click a server, and choose what happens next."
    : plainText(stream.verdict?.text ?? "");
  /** @type {Element[]} */
  const banner = [html("p", {}, plainText(conclusion(stream)), " ", advice)];
  if (lab.ruleNamed(rule)?.is_simulated) {
    const href = address({ scenario: withoutRule(newCluster(3), rule) });
    banner.push(html("a", { href }, "Can you do it yourself?"));
  }
  if (path) banner.push(button("Undo the last step", () => lab.addressBar.back()));

  lab.openRecording(stream, { banner, origin: { scenario, rule, path: execution.path } });
  if (path) lab.viewer.seek(lab.viewer.length);
}

/**
 * Opens a menu with the steps that the model can take next: those at `server`, or all of them if it
 * is `null`. Choosing a step opens the execution that continues with it.
 * @param {Lab} lab
 */
export async function offerNextSteps(lab, server = null) {
  lab.viewer.pause();
  const origin = stateOnStage(lab);
  const execution = await lab.engine.call("follow", origin).catch(showError);
  if (!execution) return;

  const actions = [];
  for (const [number, [actor, label]] of execution.next.entries()) {
    if (server && actor !== server) continue;
    const parts = {
      scenario: origin.scenario,
      break: origin.rule,
      path: `${origin.path}/${number}`,
    };
    actions.push({ label, action: () => lab.addressBar.visit(parts) });
  }

  if (server) {
    actions.push({ label: "Show its state", action: () => lab.viewer.inspect(server) });
  }

  let note = "";
  if (lab.session.run) {
    const sentences = [
      "The model checker continues from this state, but without the messages in flight.",
      ...differencesFromStage(lab.viewer),
    ];
    note = `${sentences.join(" ")} `;
  } else if (execution.next.length === 0) {
    note = "No further step is possible within the bounds of this model.";
  }
  const title = server ? `What can happen next at ${server}` : "What can happen next";
  const { viewer } = lab;
  openMenu({ title, note, actions, onClose: () => viewer.select(null) });
  if (server) viewer.select({ server });
}

/**
 * Returns the way to the state of the model that is on the stage.
 * @param {Lab} lab
 * @returns {ModelOrigin}
 */
function stateOnStage({ session, viewer }) {
  if (session.run) {
    const rule = disabledRule(session.run.text) ?? "";
    return { scenario: session.textSoFar, rule, path: START_PATH };
  }

  const origin = session.modelOrigin;
  // Keep the start of the path, and one segment for each step up to the moment that is shown.
  const segments = START_PATH.split("/").length + viewer.moment;
  return { ...origin, path: origin.path.split("/").slice(0, segments).join("/") };
}
