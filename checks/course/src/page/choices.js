// What the user can do to a server, a link or a message. Each choice is a line of the scenario.

/** @import { ActionName, Introduced } from "#viewer/introduced.js" */
/** @import { Fault, Message, ServerState } from "#viewer/stream.js" */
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

/**
 * The lines with which a client would write to a server, and read from it.
 * @typedef {{ write: string, read: string }} Requests
 */

/** @returns {Choice} */
function choice(label, line, about) {
  return { label, about, line: () => line };
}

/** Returns the same choice, but one that is not highlighted when its action is new. */
function minor(item) {
  return { ...item, look: false };
}

/**
 * Returns whether the line `heal` would end any of these faults. It restarts no server.
 * @param {Fault[]} faults
 */
export function canHeal(faults) {
  return faults.some((fault) => fault.repair === "heal");
}

/**
 * Returns what can be done to a server, as far as it has been introduced.
 * @param {string} name
 * @param {object} cluster
 * @param {ServerState} cluster.state The state of this server.
 * @param {Requests} cluster.requests
 * @param {Fault[]} cluster.faults
 * @param {Introduced} introduced
 * @returns {Choice[]}
 */
export function serverChoices(name, { state, requests, faults }, introduced) {
  if (isRetired(state)) return [];

  const offers =
    state.status === "down" ? downOffers(name) : runningOffers(name, state, requests, faults);
  const choices = offers
    .filter(({ action }) => introduced.has(action))
    .flatMap(({ action, group, choices: offered }) => {
      const look = introduced.look(action);
      return offered.flatMap((item) => (item ? [{ group, look, ...item }] : []));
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
    "Restart",
    `start ${name}`,
    "The server remembers only what is on its disk.",
  );
  return [
    { action: "crash", choices: [start] },
    { action: "members", choices: removals(name) },
  ];
}

/**
 * @param {ServerState} state
 * @param {Requests} requests
 * @param {Fault[]} faults
 * @returns {Offer[]}
 */
function runningOffers(name, state, requests, faults) {
  const promote = choice("Promote", `propose promote ${name}`, "The learner becomes a voter.");
  const crash = choice("Crash", `kill ${name}`, "The server stops at once.");
  const isolate = choice("Isolate", `isolate ${name}`, "Only clients can still reach it.");
  const write = choice("Write to it", requests.write, "Only a leader accepts that.");
  const read = choice("Read from it", requests.read, "Only a leader answers.");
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
    { action: "through", group: "Client", choices: [write] },
    { action: "read", group: "Client", choices: [read] },
    { action: "timeout", group: "Server", choices: [canCampaign && timeout] },
    { action: "pause", group: "Server", choices: [pause] },
    { action: "members", group: "Server", choices: state.isRemoved ? [] : removals(name) },
    { action: "slow-disk", group: "Disk", choices: diskChoices(name, state, faults) },
    { action: "clock", group: "Clock", choices: clockChoices(name) },
  ];
}

function removals(name) {
  const about = "The leader appends a configuration without this server.";
  const aboutForce = "The same, even if too few working voters remain.";
  return [
    minor(choice("Remove", `propose remove ${name}`, about)),
    minor(choice("Remove by force", `propose force-remove ${name}`, aboutForce)),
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
  const whenIdle = "Nothing happens until the server has something to write.";
  const slow = choice(
    "Slow (0.2 s)",
    `slow-disk ${name} 200ms`,
    `Every write takes that long. ${whenIdle}`,
  );
  const verySlow = choice("Very slow (2.5 s)", `slow-disk ${name} 2500ms`, slow.about);
  const stall = choice("Stalled", `stall-disk ${name}`, `No write ever finishes. ${whenIdle}`);
  const hasSlowDisk = faults.some(({ kind, servers }) => kind === "disk" && servers.includes(name));
  return [minor(slow), verySlow, !state.disk_stalled && minor(stall), hasSlowDisk && minor(move)];
}

function clockChoices(name) {
  const slow = choice(
    "Slow clock",
    `skew ${name} 2%`,
    "Its clock runs at 2 % of the normal speed, so its timers fire late.",
  );
  const fast = choice(
    "Fast clock",
    `skew ${name} 200%`,
    "Its clock runs twice as fast, so its timers fire early.",
  );
  return [slow, minor(fast)];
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
  if (canHeal(faults)) {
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
  if (number === 0) return [];

  const name = number > 1 ? `${from} ${to} ${number}` : `${from} ${to}`;
  return [
    choice("Deliver now", `deliver ${name}`, "The message arrives before all others."),
    choice("Drop", `drop ${name}`, "The message never arrives."),
  ];
}
