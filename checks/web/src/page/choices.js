// What the user can do to a server, a link or a message. Each choice is a line of the scenario.

/** @import { Run } from "#page/answers.js" */
/** @import { ActionName, Introduced } from "#viewer/introduced.js" */
/** @import { Fault, Message, ServerState } from "#viewer/stream.js" */
import { readLine, writeLine } from "#page/scenario.js";
import { isRetired } from "#viewer/raft.js";

/** Maximum number of choices in a menu that shows each as a large button with its explanation. */
const SHORT_MENU_MAX = 4;

/**
 * @typedef {object} Choice
 * @property {string} label
 * @property {string} [about] A longer explanation.
 * @property {string} [group] The row of the menu. The choices that are used most have none.
 * @property {string | false} [look] A CSS class of its button.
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
 * Returns what can be done to a server, as far as it has been introduced.
 * @param {string} name
 * @param {object} cluster
 * @param {ServerState} cluster.state The state of this server.
 * @param {Run} cluster.run
 * @param {Fault[]} cluster.faults
 * @param {Introduced} introduced
 * @returns {Choice[]}
 */
export function serverChoices(name, { state, run, faults }, introduced) {
  if (isRetired(state)) return [];

  const offers =
    state.status === "down" ? downOffers(name) : runningOffers(name, state, run, faults);
  const choices = offers
    .filter(({ action }) => introduced.has(action))
    .flatMap(({ action, group, choices: offered }) => {
      const look = introduced.look(action);
      return offered.flatMap((item) => (item ? [{ ...item, group, look }] : []));
    });

  // A short menu needs no groups.
  if (choices.length > SHORT_MENU_MAX) return choices;
  return choices.map((item) => ({ ...item, group: undefined }));
}

/**
 * The choices that belong to one action. Those that do not apply to the server are `false`.
 * @typedef {{ action: ActionName, group?: string, choices: (Choice | false)[] }} Offer
 */

/** @returns {Offer[]} */
function downOffers(name) {
  const start = choice(
    "Start again",
    `start ${name}`,
    "The server remembers only what is on its disk.",
  );
  return [
    { action: "crash", choices: [start] },
    { action: "members", choices: [removal(name)] },
  ];
}

/**
 * @param {ServerState} state
 * @param {Run} run
 * @param {Fault[]} faults
 * @returns {Offer[]}
 */
function runningOffers(name, state, run, faults) {
  const promote = choice("Promote", `propose promote ${name}`, "The learner becomes a voter.");
  const crash = choice("Crash", `kill ${name}`, "The server stops at once.");
  const isolate = choice("Isolate", `isolate ${name}`, "No message gets in or out.");
  const timeout = choice("Election timeout", `timeout ${name}`, "Its election timer fires now.");
  const pause = choice(
    "Pause 2 s",
    `pause ${name} 2s`,
    "The process freezes, as it would during a long garbage collection.",
  );

  const isLearner = state.learners?.includes(name);
  const canCampaign = state.role !== "leader" && state.voters?.includes(name);
  return [
    { action: "members", choices: [isLearner && promote] },
    { action: "crash", choices: [crash] },
    { action: "isolate", choices: [isolate] },
    { action: "through", group: "Client", choices: clientChoices(name, run) },
    { action: "timeout", group: "Server", choices: [canCampaign && timeout] },
    { action: "pause", group: "Server", choices: [pause] },
    { action: "members", group: "Server", choices: [!state.isRemoved && removal(name)] },
    { action: "slow-disk", group: "Disk", choices: diskChoices(name, state, faults) },
    { action: "clock", group: "Clock", choices: clockChoices(name) },
  ];
}

function removal(name) {
  return choice(
    "Remove",
    `propose remove ${name}`,
    "The leader appends a configuration without this server.",
  );
}

/** @param {Run} run */
function clientChoices(name, run) {
  return [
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
  ];
}

/**
 * @param {ServerState} state
 * @param {Fault[]} faults
 */
function diskChoices(name, state, faults) {
  const move = choice(
    "Move to a fast disk",
    `move-log ${name}`,
    "The server stops, and restarts with its log on a fast disk.",
  );
  const stall = choice("Stall disk", `stall-disk ${name}`, "No write to its disk finishes.");
  const hasSlowDisk = faults.some(({ kind, servers }) => kind === "disk" && servers.includes(name));
  return [
    hasSlowDisk && move,
    choice("Slow disk", `slow-disk ${name} 200ms`, "Every write to its disk takes 200 ms longer."),
    choice(
      "Very slow disk",
      `slow-disk ${name} 2500ms`,
      "Every write to its disk takes 2.5 s longer.",
    ),
    !state.disk_stalled && stall,
  ];
}

function clockChoices(name) {
  return [
    choice(
      "Slow clock",
      `skew ${name} 2%`,
      "Its clock runs at 2 % of the normal speed, so its timers fire late.",
    ),
    choice(
      "Fast clock",
      `skew ${name} 200%`,
      "Its clock runs twice as fast, so its timers fire early.",
    ),
  ];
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
