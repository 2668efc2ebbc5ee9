// Questions about the state of a server and its log.

/** @import { LogEntry, ServerState } from "#viewer/stream.js" */

/** Returns the size of the smallest majority of these voters. */
export function quorum(voters) {
  return Math.floor(voters.length / 2) + 1;
}

/**
 * Returns the status of a server's process. A stream leaves it out while the server runs.
 * @param {ServerState} state
 */
export function statusOf(state) {
  return state.status ?? "running";
}

/**
 * Returns whether a server has been removed from the cluster, and no longer tries to lead it.
 * @param {ServerState} state
 */
export function isRetired({ isRemoved = false, role, status }) {
  return isRemoved && (role === "follower" || status === "down");
}

/** Returns the servers of a configuration such as `{n1 n2 | n3}`. */
export function parseMembers(configuration) {
  const [voters, learners = []] = configuration
    .split("|")
    .map((part) => part.match(/[^{}\s]+/g) ?? []);
  return { voters, learners };
}

/** @param {LogEntry[]} log */
export function entryAt(log, index) {
  return log.find((entry) => entry.index === index);
}

/**
 * Returns whether a log contains an entry.
 * @param {LogEntry[]} log
 * @param {LogEntry} entry
 */
export function contains(log, { index, term, value }) {
  return log.some((other) => other.index === index && other.term === term && other.value === value);
}

/**
 * Returns the index of the last entry in a server's log.
 * @param {ServerState} state
 */
export function lastIndex(state) {
  return state.log.at(-1)?.index ?? state.snapshot ?? 0;
}

/**
 * Returns the entries that a server deleted between two of its states.
 * @param {ServerState} before
 * @param {ServerState} after
 */
export function deletedEntries(before, after) {
  // A missing entry need not be deleted: it may be left out of the stream, or be in a snapshot.
  const isCutOff = (entry) => entry.index > lastIndex(after);
  const isReplaced = (entry) => entryAt(after.log, entry.index) && !contains(after.log, entry);
  return before.log.filter((entry) => isCutOff(entry) || isReplaced(entry));
}

/**
 * Returns whether the server `name` voted for another server between two of its states.
 * @param {ServerState} before
 * @param {ServerState} after
 */
export function hasGrantedVote(name, before, after) {
  if (!after.vote || after.vote === name) return false;
  return after.vote !== before.vote || after.term !== before.term;
}

/** Returns a majority of `voters` with as few of the `others` as possible. */
export function majorityAvoiding(voters, others) {
  const outsidersFirst = voters.toSorted((a, b) => others.includes(a) - others.includes(b));
  return outsidersFirst.slice(0, quorum(voters)).sort();
}
