// Sentences about servers and their changes.

const ROLES = { follower: "Follower", "pre-candidate": "Pre-vote", candidate: "Candidate", leader: "Leader" };

// Names of the marks on the slider.
export const MARKS = { election: "leader elected", commit: "entry committed", deletion: "entry deleted", fault: "fault", violation: "violation" };

export function roleName(state, name) {
  if (state.status) return state.status === "down" ? "Down" : "Paused";
  if (state.learners?.includes(name)) return "Learner";
  return state.role === "follower" && state.members && !state.voters?.includes(name) ? "No voter" : ROLES[state.role];
}

// Returns a number with its noun.
export const counted = (count, noun) => `${count} ${noun}${count === 1 ? "" : "s"}`;

// Returns the size of the smallest majority of these voters.
export const quorum = (voters) => Math.floor(voters.length / 2) + 1;

// Returns the number of votes that a candidate has, or the vote of any other server.
export function voteText(state) {
  if (state.votes) return counted(state.votes.length, "vote");
  return state.vote ? `voted ${state.vote}` : "no vote";
}

// Returns the label of a log entry in the grid. The configuration `{n1 n2 | n3}` becomes `config` and `12+3`.
export function cellText({ kind, value }) {
  if (kind === "configuration") return `config\n${value.replace(/\bn(?=\d)|[{} ]/g, "").replace("|", "+")}`;
  if (kind === "command" && value.length > 6) return value.replace("=", "=\n");
  return kind === "no-op" ? kind : kind === "routine" ? value.replace(/-(of-)?(?=n\d+$)/, "\n") : value;
}

// Returns a time with its unit. `step` stands before the number of a step.
export function timeText(at, unit, step = "step ") {
  return unit === "us" ? `${(at / 1e6).toFixed(at % 1e6 ? 3 : 0)} s` : `${step}${at}`;
}

// Describes a message in full.
export const messageText = ({ kind, from, to, term, text }) => `${kind} from ${from} to ${to}, term ${term}: ${text}`;

// Maximum number of characters of a value that are shown.
const VALUE_MAX = 32;

// Returns what a client wrote with a log entry, such as `x=1`, or an empty text. The writes of a load are too many to
// be named.
export function written({ kind, value }) {
  if (kind !== "command") return "";
  return value.length > VALUE_MAX ? `${value.slice(0, VALUE_MAX)}…` : value;
}

// Returns the content of a log entry as text that can follow its index and term, such as ` (x=1)`.
export function contentText({ kind, value }) {
  const texts = { "no-op": " (no-op)", session: " (registers the client)", configuration: ` with the configuration ${value}`, routine: "" };
  return texts[kind] ?? ` (${value})`;
}

// Describes a range of log entries.
function entries(list) {
  const [first, last] = [list[0], list[list.length - 1]];
  return list.length === 1 ? `entry ${first.index} of term ${first.term}${contentText(first)}` : `entries ${first.index} to ${last.index}`;
}

// Returns what an event changed at a server, as phrases that follow its name: "votes for n1".
export function changes(name, before, after) {
  // A server that does not run Raft has only fields.
  if (after.fields) {
    const changed = after.fields.filter((field) => !(before.fields || []).includes(field));
    return changed.length ? [`now has ${changed.join(", ")}`] : [];
  }
  const phrases = [];
  const status = after.status || "running";
  if (status !== (before.status || "running")) phrases.push({ down: "goes down", paused: "is paused", running: "runs again" }[status]);
  if (after.disk_stalled && !before.disk_stalled) phrases.push("has a stalled disk");
  if (!after.disk_stalled && before.disk_stalled) phrases.push("has a working disk again");
  // A restarted server is a follower that does not know commitIndex. That is no news.
  const isRestarted = before.status === "down" && status === "running";
  const known = isRestarted ? { ...before, role: after.role, commit: after.commit } : before;
  phrases.push(...roleChanges(name, known, after), ...logChanges(before, after));
  if (after.commit > before.commit) phrases.push(`commits up to index ${after.commit}`);
  if (after.commit < known.commit) phrases.push(`forgets that index ${before.commit} is committed`);
  const isAppended = after.log.some(({ kind, value }) => kind === "configuration" && value === after.members);
  if (after.members !== before.members && !isAppended) phrases.push(`uses the configuration ${after.members}`);
  return phrases;
}

function roleChanges(name, before, after) {
  const phrases = [];
  const isNewTerm = after.term !== before.term;
  if (after.role !== before.role || (isNewTerm && after.role !== "follower")) {
    const verb = { follower: before.role === "leader" ? "steps down in" : "becomes a follower in", candidate: "becomes a candidate in", "pre-candidate": "asks for pre-votes in", leader: "becomes the leader of" };
    phrases.push(`${verb[after.role]} term ${after.term}`);
  } else if (isNewTerm) {
    phrases.push(after.term > before.term ? `moves to term ${after.term}` : `falls back to term ${after.term}`);
  }
  const gained = (after.votes || []).length;
  if (after.vote && after.vote !== name && (after.vote !== before.vote || isNewTerm)) phrases.push(`votes for ${after.vote}`);
  if (before.vote && !after.vote && !isNewTerm) phrases.push(`forgets its vote for ${before.vote}`);
  if (after.role === before.role && !isNewTerm && gained > (before.votes || []).length) phrases.push(`has ${gained} ${gained === 1 ? "vote" : "votes"}`);
  return phrases;
}

// Returns whether a log contains an entry.
export const holds = (log, entry) => log.some((other) => other.index === entry.index && other.term === entry.term && other.value === entry.value);

// Returns the index of the last entry in a server's log.
export const lastIndex = ({ log, snapshot }) => (log.length ? log[log.length - 1].index : snapshot || 0);

// Returns the entries that a server deleted.
export function deletedEntries(before, after) {
  // Parts of a log can be left out, or replaced by a snapshot.
  const last = lastIndex(after);
  return before.log.filter((entry) => entry.index > last || (after.log.some(({ index }) => index === entry.index) && !holds(after.log, entry)));
}

// Returns the client's write that an event appended at a leader (`x=1`) or deleted at any server (`x=1 deleted`), or an
// empty text.
export function news(before, after) {
  const gone = deletedEntries(before, after).find(written);
  if (gone) return `${written(gone)} deleted`;
  const added = after.role === "leader" && after.log.find((entry) => written(entry) && !holds(before.log, entry));
  return added ? written(added) : "";
}

function logChanges(before, after) {
  const phrases = [];
  const gone = deletedEntries(before, after);
  const added = after.log.filter((entry) => !holds(before.log, entry) && (gone.length || !(entry.index < before.log[0]?.index)));
  if ((after.snapshot || 0) > (before.snapshot || 0)) phrases.push(`has a snapshot up to index ${after.snapshot}`);
  if (gone.length) phrases.push(`deletes ${entries(gone)}`);
  if (added.length) phrases.push(`appends ${entries(added)}`);
  const synced = after.log.filter((entry) => entry.durable && before.log.some((other) => other.index === entry.index && other.term === entry.term && !other.durable));
  if (synced.length) phrases.push(`has ${entries(synced)} on disk`);
  for (const [peer, { matched }] of Object.entries(after.progress || {})) {
    if (matched > before.progress?.[peer]?.matched) phrases.push(`knows that ${peer} has index ${matched}`);
  }
  return phrases;
}

// Replaces the notation of traces by words: `2@1` is entry 2 of term 1, and D 9.6 a section of Ongaro's dissertation.
export function plainText(text) {
  const lists = text.replace(/\[(\d+@[^\]]*)\]/g, (list) => list.replace(/ (?=\d+@)/g, ", "));
  const entries = lists.replaceAll("0@0", "empty log").replace(/(?:\bentry )?(\d+)@(\d+)(?:=([^\s\],]+))?/g, (_, index, term, value) => `entry ${index} of term ${term}${value ? contentText({ value }) : ""}`);
  return entries.replace(/\bD (?=\d)/g, "dissertation ");
}

// Describes a violation in one sentence.
export function violationText({ property, text }) {
  const title = property ? `Violates “${property}”` : "Violation";
  return text ? `${title}: ${plainText(text)}` : title;
}

// Joins phrases to a sentence without a full stop.
export function sentence(name, phrases) {
  const last = phrases[phrases.length - 1];
  return `${name} ${phrases.length > 1 ? `${phrases.slice(0, -1).join(", ")} and ${last}` : last}`;
}

// Describes a server for screen readers.
export function describe(name, state) {
  if (state.fields) return `${name}: ${state.fields.join(", ")}`;
  const log = state.log.map((entry) => `${entry.index} of term ${entry.term}${entry.durable ? "" : ", not on disk"}`).join("; ");
  return `${name}: ${roleName(state, name)}, term ${state.term}, ${voteText(state)}, ${log ? `log entries ${log}` : "empty log"}, committed up to ${state.commit}`;
}
