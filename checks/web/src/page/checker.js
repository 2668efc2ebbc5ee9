// The model checker in the lab: searches for a violation, counterexamples, and executions whose
// steps the user chooses.

/** @import { Lab } from "#page/lab.js" */
/** @import { ModelOrigin } from "#page/session.js" */
import { address } from "#page/address.js";
import { repairLines } from "#page/choices.js";
import { isAbandoned } from "#page/engine.js";
import { clickedBox, openMenu } from "#page/menus.js";
import { disabledRule, newCluster, withoutRule } from "#page/scenario.js";
import { button, showError } from "#page/widgets.js";
import { html, withCode } from "#viewer/dom.js";
import { plainText } from "#viewer/words.js";

/** The path of the model's first state. Each step adds its number to it, as in `/0/3/1`. */
const START_PATH = "/0";

const LOCAL_HOSTS = ["localhost", "127.0.0.1", "[::1]"];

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
  const progress = html("output");
  const status = html(
    "p",
    {},
    `${differences}Searching for the shortest way to break it: `,
    progress,
  );
  screen.showBanner(status, button("Stop", goBack));

  let result;
  try {
    result = await lab.engine.call("break", { scenario, rule }, (states) => {
      progress.value = effort(states);
    });
  } catch (error) {
    if (!isAbandoned(error)) screen.showBanner(html("p", {}, withCode(error.message)), backButton);
    return;
  }

  // Without a path, the search found nothing, and the execution is the rule's usual counterexample.
  const { stream, path } = result.execution;
  let outcome = `This is the shortest way to a violation from your cluster. ${differences}`;
  if (!path) {
    const reason = whyNotFound(result, lab.ruleNamed(rule));
    outcome = `${differences}${reason}, so this execution starts with a new cluster. `;
  }
  const text = `${conclusion(stream)} ${outcome}The search explored ${effort(result.states)}.`;
  const banner = [html("p", {}, plainText(text)), backButton];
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

/** Says how the model's first state differs from the stage. Each sentence ends with a space. */
function differencesFromStage({ state, faults }) {
  let text = "";
  const crashed = Object.keys(state).filter((name) => state[name].status === "down");
  if (crashed.length > 0) {
    text += `The checker first restarts ${crashed.join(" and ")}, which had crashed. `;
  }
  if (repairLines(faults).includes("heal")) text += "Links, disks and clocks work again. ";
  return text;
}

/**
 * Opens a counterexample. With a `path`, opens the steps that the user has chosen, at the last one.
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
 * Opens a menu with the steps that the model can take next, at one server or at any. Each of them
 * starts another execution.
 * @param {Lab} lab
 */
export async function offerNextSteps(lab, event, server = null) {
  const anchor = clickedBox(event);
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
  } else if (lab.engine.hasServer && LOCAL_HOSTS.includes(location.hostname)) {
    // The Explorer listens only on the server's own machine.
    const label = "Open this state in stateright’s Explorer (new tab)";
    actions.push({ label, action: () => openExplorer(lab) });
  }

  let note = "";
  if (lab.session.run) {
    note = "The model checker continues from this state, but without the messages in flight. ";
    note += differencesFromStage(lab.viewer);
  } else if (execution.next.length === 0) {
    note = "No further step is possible within the bounds of this model.";
  }
  const title = server ? `What can happen next at ${server}` : "What can happen next";
  openMenu(anchor, { title, note, actions });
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
  const segments = START_PATH.split("/").length + viewer.moment;
  return { ...origin, path: origin.path.split("/").slice(0, segments).join("/") };
}

/**
 * Opens stateright's Explorer at the state on the stage.
 * @param {Lab} lab
 */
async function openExplorer(lab) {
  // Browsers open new windows only during a click, so open it before the port is known.
  const tab = window.open("about:blank");
  try {
    const { scenario, rule, path } = stateOnStage(lab);
    const port = await lab.engine.call("explorer", { scenario, rule });
    tab.location = `http://127.0.0.1:${port}/#/steps${path}`;
  } catch (error) {
    tab.close();
    showError(error);
  }
}
