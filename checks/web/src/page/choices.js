// What the user can do to a server, a link or a message. Each choice is a line of the scenario.

/** @import { Run } from "#page/answers.js" */
/** @import { Fault, Message, ServerState } from "#viewer/stream.js" */
import { readLine, writeLine } from "#page/scenario.js";

/**
 * @typedef {object} Choice
 * @property {string} label
 * @property {string} about A longer explanation.
 * @property {() => string} line Returns the line. For a form, it depends on the fields.
 */

/** @returns {Choice} */
function choice(label, line, about) {
  return { label, about, line: () => line };
}

/**
 * Returns the lines that end these faults.
 * @param {Fault[]} faults
 */
export function repairLines(faults) {
  return [...new Set(faults.flatMap((fault) => fault.repair ?? []))];
}

/**
 * @param {string} name
 * @param {ServerState} state
 * @param {Run} run
 * @param {Fault[]} faults
 */
export function serverChoices(name, state, run, faults) {
  const remove = choice(
    "Remove",
    `propose remove ${name}`,
    "The leader appends a configuration without this server.",
  );
  if (state.status === "down") {
    return [
      choice("Start again", `start ${name}`, "The server remembers only what is on its disk."),
      remove,
    ];
  }

  const isLearner = state.learners?.includes(name);
  const canCampaign = state.role !== "leader" && state.voters?.includes(name);
  const hasSlowDisk = faults.some(({ kind, servers }) => kind === "disk" && servers.includes(name));
  const choices = [
    choice("Crash", `kill ${name}`, "The process ends at once."),
    choice(
      "Pause 2 s",
      `pause ${name} 2s`,
      "The process freezes, as it would during a long garbage collection.",
    ),
    choice("Isolate", `isolate ${name}`, "The server can neither send nor receive messages."),
    isLearner && choice("Promote", `propose promote ${name}`, "The learner becomes a voter."),
    canCampaign && choice("Election timeout", `timeout ${name}`, "Its election timer fires now."),
    choice(
      "Write through it",
      writeLine(run, name),
      "A client writes, and talks only to this server.",
    ),
    choice(
      "Read through it",
      readLine(run, name),
      "A client reads, and talks only to this server.",
    ),
    choice("Slow disk", `slow-disk ${name} 200ms`, "Every write to its disk takes 200 ms longer."),
    choice(
      "Very slow disk",
      `slow-disk ${name} 2500ms`,
      "Every write to its disk takes 2.5 s longer.",
    ),
    hasSlowDisk &&
      choice(
        "Move to a fast disk",
        `move-log ${name}`,
        "The server stops, and restarts with its log on a fast disk.",
      ),
    !state.disk_stalled &&
      choice("Stall disk", `stall-disk ${name}`, "No write to its disk finishes."),
    choice(
      "Fast clock",
      `skew ${name} 200%`,
      "Its clock runs twice as fast, so its timers fire early.",
    ),
    choice(
      "Slow clock",
      `skew ${name} 2%`,
      "Its clock runs at 2 % of the normal speed, so its timers fire late.",
    ),
    remove,
  ];
  return choices.filter(Boolean);
}

/** @param {Fault[]} faults */
export function linkChoices(from, to, faults) {
  const oneWay = "Messages pass only in the other direction.";
  const choices = [
    choice("Cut", `partition ${from} | ${to}`, "No message passes."),
    choice(`Cut ${from} → ${to}`, `partition ${from} | ${to} one-way`, oneWay),
    choice(`Cut ${to} → ${from}`, `partition ${to} | ${from} one-way`, oneWay),
    choice("Delay 300 ms", `link ${from} ${to} delay 300ms`, "Every message takes 300 ms longer."),
    choice("Lose half", `link ${from} ${to} drop 50%`, "Half of the messages are lost, at random."),
  ];
  if (repairLines(faults).includes("heal")) {
    choices.push(choice("Heal all links", "heal", "This also repairs all disks and clocks."));
  }
  return choices;
}

/**
 * @param {Message} message
 * @param {Message[]} inFlight All messages that are on their way, oldest first.
 */
export function messageChoices({ id, from, to }, inFlight) {
  // A scenario names a message by its link, and by its number there unless it is the oldest.
  const onLink = inFlight.filter((other) => other.from === from && other.to === to);
  const number = onLink.findIndex((other) => other.id === id) + 1;
  const name = number > 1 ? `${from} ${to} ${number}` : `${from} ${to}`;
  return [
    choice("Deliver now", `deliver ${name}`, "The message arrives before all others."),
    choice("Drop", `drop ${name}`, "The message never arrives."),
  ];
}
