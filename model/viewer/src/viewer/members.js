// Changes of the members. A log entry holds the whole new configuration, but people think of the
// difference: "add n4", "promote n4", "remove n2".

/** @import { LogEntry, MemberChange, ServerState } from "#viewer/stream.js" */
import { parseMembers } from "#viewer/raft.js";
import { counted } from "#viewer/words.js";

/** The configuration entries of a stream, each with what it changes. */
export class MemberChanges {
  /** @type {Map<string, LogEntry>} Each entry as it was first seen, oldest first. */
  #entries = new Map();

  /**
   * Sets the `change` of each configuration entry in a server's log.
   * @param {ServerState} state
   * @param {ServerState} [before] The server's previous state.
   */
  annotate(state, before) {
    // The configuration before an entry may be in no log: it can be the first one, or be compacted.
    // But the server that appends the entry has used it until now.
    let previous = before?.members ?? state.snapshot_members;

    for (const entry of state.log.filter(({ kind }) => kind === "configuration")) {
      const key = `${entry.index} ${entry.term} ${entry.value}`;
      const known = this.#entries.get(key);
      entry.change = known?.change ?? memberChange(previous, entry.value);
      if (!known) this.#entries.set(key, entry);
      previous = entry.value;
    }
  }

  /**
   * Returns the servers whose removal is committed, and that have not been added again.
   * @param {(entry: LogEntry) => boolean} isCommitted
   */
  removedServers(isCommitted) {
    const removed = new Set();
    for (const entry of this.#entries.values()) {
      if (!isCommitted(entry)) continue;
      for (const name of entry.change.removed) removed.add(name);
      for (const name of entry.change.added) removed.delete(name);
    }
    return removed;
  }
}

/**
 * Returns the difference between two configurations. The earlier one may be unknown.
 * @returns {MemberChange}
 */
function memberChange(previous, configuration) {
  if (!configuration.startsWith("{")) return namedChange(configuration);

  const before = parseMembers(previous ?? configuration);
  const after = parseMembers(configuration);
  const added = after.all.filter((name) => !before.all.includes(name));
  const removed = before.all.filter((name) => !after.all.includes(name));
  const serversByVerb = {
    add: added,
    promote: after.voters.filter((name) => before.learners.includes(name)),
    demote: after.learners.filter((name) => before.voters.includes(name)),
    remove: removed,
  };
  const steps = Object.entries(serversByVerb)
    .filter(([, names]) => names.length > 0)
    .map(([verb, names]) => `${verb} ${names.join(" ")}`);

  if (steps.length === 0) return { text: "members", detail: after.all.join(" "), added, removed };

  const change = { text: steps.join(", "), detail: effectOnVoters(before, after), added, removed };
  if (String(before.voters) === String(after.voters)) return change;
  return { ...change, voters: { before: before.voters, after: after.voters } };
}

/**
 * Returns the change of an entry that names it, as etcd's entries do: `add learner n4`.
 * @returns {MemberChange}
 */
function namedChange(text) {
  const words = text.split(" ");
  const [verb] = words;
  const server = words.at(-1);
  return {
    text: `${verb} ${server}`,
    detail: words.slice(1, -1).join(" "),
    added: verb === "add" ? [server] : [],
    removed: verb === "remove" ? [server] : [],
  };
}

function effectOnVoters(before, after) {
  if (String(before.voters) === String(after.voters)) return "learner";
  return `${before.voters.length} → ${counted(after.voters.length, "voter")}`;
}
