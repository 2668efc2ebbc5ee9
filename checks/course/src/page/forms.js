// The two menus that are forms: the settings of the servers, and the sides of a partition.

/** @import { Run } from "#page/answers.js" */
/** @import { Viewer } from "#viewer/main.js" */
import { PartitionPlan } from "#page/partition.js";
import { flagAt, removedServers } from "#page/scenario.js";
import { button, find } from "#page/widgets.js";
import { html } from "#viewer/dom.js";
import { statusOf } from "#viewer/raft.js";

const ON_OFF = { true: "on", false: "off" };

/** The flags that the settings offer. `options` has the text for each value. */
const SETTINGS = [
  { flag: "pre-vote", label: "Pre-vote", options: ON_OFF, usual: "true" },
  { flag: "check-quorum", label: "Check-quorum", options: ON_OFF, usual: "true" },
  {
    flag: "read-mode",
    label: "Read mode",
    options: { log: "log", index: "ReadIndex", lease: "lease" },
    usual: "index",
  },
  {
    flag: "snapshot-count",
    label: "Snapshots",
    options: { 0: "off", 4: "every 4 entries", 10: "every 10 entries" },
    usual: "0",
  },
  {
    flag: "election-timeout",
    label: "Election timeout",
    options: { "1s": "1 s", "2s": "2 s", "5s": "5 s" },
    usual: "1s",
  },
  {
    flag: "disk-io",
    label: "Disk writes",
    options: { parallel: "in parallel", inline: "block the server" },
    usual: "parallel",
  },
];

/**
 * Returns the form for the servers' settings: a field for each setting, filled in with its value at
 * `time`, and a button that restarts the servers with the chosen values.
 * @param {Run} run
 */
export function settingsForm(run, time) {
  const fields = SETTINGS.map(({ flag, label, options, usual }) =>
    listField(label, options, flagAt(run, time, flag) || usual),
  );

  const line = () => {
    const flags = SETTINGS.map(({ flag }, index) => `--${flag} ${valueOf(fields[index])}`);
    // Short logs would otherwise be kept behind a snapshot, and no follower would ever need one.
    return `restart all ${flags.join(" ")} --kept-bytes 0`;
  };
  return {
    note: "All running servers restart with these settings.",
    form: html("div", { class: "fields" }, fields),
    choices: [{ label: "Restart with these", look: "main", line }],
  };
}

/**
 * Returns the form for partitioning the network, and shows the partition on the stage. A click on a
 * server, there or in the form, moves it to the other side.
 * @param {Viewer} viewer
 * @param {string} textSoFar The scenario to which the partition will be added.
 */
export function partitionForm(viewer, textSoFar) {
  // A removal that is still under way on the stage ends before the next line begins.
  const { state, leaders, faults } = viewer;
  const leaving = removedServers(textSoFar);
  const names = Object.keys(state).filter(
    (name) => !state[name].isRemoved && !leaving.includes(name),
  );
  const plan = new PartitionPlan(names, leaders[0], faults);
  const form = html("div", { class: "sides" });

  const move = (name) => {
    plan.move(name);
    draw();
    find(".menu .main").disabled = !plan.hasTwoSides;
  };
  const serverButton = (name) => {
    const moveWithFocus = () => {
      move(name);
      find(`.sides [value="${name}"]`).focus();
    };
    const look = `rv-is-${statusOf(state[name])}`;
    const title = `Move ${name} to the other side`;
    return button(name, moveWithFocus, { class: look, value: name, title });
  };
  const draw = () => {
    form.replaceChildren(...plan.sides.map((side) => sideBox(viewer, side, serverButton)));
    viewer.previewPartition({ groups: plan.sides, onServerClick: move });
  };
  draw();

  const sentences = [
    "Click a server to move it to the other side. No message will pass between the sides.",
  ];
  if (plan.keepsOldCuts) {
    sentences.push("Links that are already cut stay cut until you press “Heal”.");
  }
  const choices = [{ label: "Split the network", look: "main", line: () => plan.lines }];
  return { note: sentences.join(" "), form, choices, usesStage: true };
}

/**
 * Returns the box of one side, with its servers and its size against the quorum.
 * @param {Viewer} viewer
 */
function sideBox(viewer, side, serverButton) {
  if (side.length === 0) return html("div", {}, "This side needs a server.");

  const { hasQuorum, text } = viewer.strengthOf(side);
  const servers = html("div", { class: "tools" }, side.map(serverButton));
  return html(
    "div",
    { class: hasQuorum ? "rv-majority" : "rv-minority" },
    servers,
    html("b", {}, text),
  );
}

/** Returns a labelled list to choose from. A `selected` value that it lacks is added to it. */
function listField(label, options, selected) {
  const texts = { ...options, [selected]: options[selected] ?? selected };
  const items = Object.entries(texts).map(([value, text]) =>
    html("option", { value, selected: value === selected }, text),
  );
  return html("label", {}, label, html("select", { "aria-label": label }, items));
}

function valueOf(field) {
  return field.control.value;
}
