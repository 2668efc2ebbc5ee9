// The two menus that are forms: the settings of the servers, and the groups of a partition.

/** @import { Run } from "#page/answers.js" */
/** @import { Fault } from "#viewer/stream.js" */
import { flagAt } from "#page/scenario.js";
import { html } from "#viewer/dom.js";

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

const GROUPS = { A: "A", B: "B", C: "C" };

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
  const about = "All running servers restart with these settings.";
  return { fields, choices: [{ label: "Restart with these", about, line }] };
}

/**
 * Returns the form for partitioning the network. It has a field for each server, in which the user
 * assigns it to a group, and a button that cuts all links between the groups.
 * @param {string[]} names
 * @param {string | undefined} leader
 * @param {Fault[]} faults
 */
export function partitionForm(names, leader, faults) {
  // Suggest the most instructive partition: the leader and its neighbors in a minority.
  const first = Math.max(0, names.indexOf(leader));
  const leaderFirst = [...names.slice(first), ...names.slice(0, first)];
  const minority = leaderFirst.slice(0, Math.floor(names.length / 2));
  const fields = names.map((name) =>
    listField(`Group of ${name}`, GROUPS, minority.includes(name) ? "A" : "B"),
  );

  // An older partition should end first, which takes the line `heal`. But `heal` also repairs disks
  // and clocks, so it is used only if all the faults that it would repair are cut links.
  const isPartitioned = faults.some((fault) => fault.cut);
  const hasOtherFaults = faults.some((fault) => fault.repair === "heal" && !fault.cut);
  const healing = isPartitioned && !hasOtherFaults ? "heal\n" : "";

  const line = () => {
    const membersOf = (group) => names.filter((_, index) => valueOf(fields[index]) === group);
    const groups = Object.keys(GROUPS)
      .map(membersOf)
      .filter((members) => members.length > 0);
    return healing + partitionLines(groups).join("\n");
  };
  const about = "No message passes between the groups.";
  const form = { fields, choices: [{ label: "Split the network", about, line }] };
  if (isPartitioned && hasOtherFaults) {
    form.note = "Links that are already cut stay cut until you press “Heal all”.";
  }
  return form;
}

/** Returns the lines that separate each group from all groups before it. */
function partitionLines(groups) {
  const lines = [];
  for (let index = 1; index < groups.length; index++) {
    const earlier = groups.slice(0, index).flat();
    lines.push(`partition ${earlier.join(",")} | ${groups[index].join(",")}`);
  }
  return lines;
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
