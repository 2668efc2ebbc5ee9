// Sentences about the difference between two states of a server.

/** @import { ServerState } from "#viewer/stream.js" */
import { contains, deletedEntries, hasGrantedVote, statusOf } from "#viewer/raft.js";
import { contentText, counted, membersText, writeText } from "#viewer/words.js";

const NEW_STATUS = { down: "goes down", paused: "is paused", running: "is running" };
const NEW_ROLE = {
  follower: "becomes a follower in",
  "pre-candidate": "asks for pre-votes in",
  candidate: "becomes a candidate in",
  leader: "becomes the leader of",
};

/**
 * Returns what changed at a server, such as "n2 moves to term 2 and votes for n1", or an empty text
 * if nothing did.
 * @param {ServerState} before
 * @param {ServerState} after
 */
export function changeText(name, before, after) {
  const phrases = changePhrases(name, before, after);
  if (phrases.length === 0) return "";

  const last = phrases.pop();
  return phrases.length ? `${name} ${phrases.join(", ")} and ${last}` : `${name} ${last}`;
}

/**
 * Returns the client's write that a leader appended (`x=1`) or any server deleted (`x=1 deleted`),
 * or an empty text.
 * @param {ServerState} before
 * @param {ServerState} after
 */
export function changedWrite(before, after) {
  const deleted = deletedEntries(before, after).find(writeText);
  if (deleted) return `${writeText(deleted)} deleted`;
  if (after.role !== "leader") return "";

  const appended = after.log.find((entry) => writeText(entry) && !contains(before.log, entry));
  return appended ? writeText(appended) : "";
}

/** Returns a phrase for each change of the server `name`, such as "votes for n1". */
function changePhrases(name, before, after) {
  // Every server restarts as a follower that does not know commitIndex, which is not worth saying.
  // So after a restart, pretend that the role is unchanged, and do not mention a lower commitIndex.
  const isRestart = before.status === "down" && statusOf(after) === "running";
  const beforeInSameRole = { ...before, role: after.role };
  const baseline = isRestart ? beforeInSameRole : before;

  const phrases = [
    ...processChanges(before, after),
    ...roleChanges(baseline, after),
    ...voteChanges(name, baseline, after),
    ...logChanges(before, after),
  ];
  if (after.commit > before.commit) phrases.push(`commits up to index ${after.commit}`);
  if (after.commit < before.commit && !isRestart) {
    phrases.push(`forgets that index ${before.commit} is committed`);
  }

  // A server that is about to join has no configuration yet.
  if (after.members === "{}") return phrases;

  // A configuration in the log has already been named together with its entry.
  const isInLog = after.log.some(
    ({ kind, value }) => kind === "configuration" && value === after.members,
  );
  if (after.members !== before.members && !isInLog) {
    phrases.push(`uses the configuration with ${membersText(after.members ?? "")}`);
  }
  return phrases;
}

function processChanges(before, after) {
  const phrases = [];
  if (statusOf(after) !== statusOf(before)) phrases.push(NEW_STATUS[statusOf(after)]);
  if (after.disk_stalled && !before.disk_stalled) phrases.push("has a stalled disk");
  if (!after.disk_stalled && before.disk_stalled) phrases.push("has a working disk again");
  return phrases;
}

function roleChanges(before, after) {
  if (before.role === "leader" && after.role === "follower") {
    return [`steps down in term ${after.term}`];
  }

  const campaignsAgain = after.term !== before.term && after.role !== "follower";
  if (after.role !== before.role || campaignsAgain) {
    return [`${NEW_ROLE[after.role]} term ${after.term}`];
  }

  if (after.term > before.term) return [`moves to term ${after.term}`];
  if (after.term < before.term) return [`falls back to term ${after.term}`];
  return [];
}

function voteChanges(name, before, after) {
  const phrases = [];
  if (hasGrantedVote(name, before, after)) phrases.push(`votes for ${after.vote}`);
  if (after.term !== before.term) return phrases;

  if (before.vote && !after.vote) phrases.push(`forgets its vote for ${before.vote}`);
  const votes = after.votes?.length ?? 0;
  const votesBefore = before.votes?.length ?? 0;
  if (after.role === before.role && votes > votesBefore) {
    phrases.push(`has ${counted(votes, "vote")}`);
  }
  return phrases;
}

/**
 * Returns a phrase for each change of a server's snapshot and log, and of a leader's matchIndex.
 * @param {ServerState} before
 * @param {ServerState} after
 */
function logChanges(before, after) {
  const phrases = [];
  if ((after.snapshot ?? 0) > (before.snapshot ?? 0)) {
    phrases.push(`has a snapshot up to index ${after.snapshot}`);
  }

  const deleted = deletedEntries(before, after);
  if (deleted.length) phrases.push(`deletes ${rangeText(deleted)}`);

  // Only the end of a long log is known. An older entry that comes into view was not appended.
  const firstKnown = deleted.length ? 0 : (before.log[0]?.index ?? 0);
  const appended = after.log.filter(
    (entry) => entry.index >= firstKnown && !contains(before.log, entry),
  );
  if (appended.length) phrases.push(`appends ${rangeText(appended)}`);

  const wasUnsynced = ({ index, term }) =>
    before.log.some((old) => old.index === index && old.term === term && !old.durable);
  const synced = after.log.filter((entry) => entry.durable && wasUnsynced(entry));
  if (synced.length) phrases.push(`has ${rangeText(synced)} on disk`);

  for (const [peer, { matched }] of Object.entries(after.progress ?? {})) {
    if (matched > before.progress?.[peer]?.matched) {
      phrases.push(`learns that ${peer} has index ${matched}`);
    }
  }
  return phrases;
}

/** Describes consecutive log entries. */
function rangeText(entries) {
  const [first] = entries;
  if (entries.length > 1) return `entries ${first.index} to ${entries.at(-1).index}`;
  return `entry ${first.index} of term ${first.term}${contentText(first)}`;
}
