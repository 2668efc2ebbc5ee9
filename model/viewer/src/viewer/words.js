// Words for servers, log entries, messages and times.

/** @import { Introduced } from "#viewer/introduced.js" */
/** @import { Failure, LogEntry, Message, ServerState } from "#viewer/stream.js" */
import { isRetired, parseMembers } from "#viewer/raft.js";

const ROLES = {
  follower: "Follower",
  "pre-candidate": "Pre-vote",
  candidate: "Candidate",
  leader: "Leader",
};

/** Maximum number of characters of a value that are shown. */
const VALUE_MAX = 32;

/** @param {ServerState} state */
export function roleName(state, name) {
  if (isRetired(state)) return "Removed";
  if (state.status === "down") return "Down";
  if (state.status === "paused") return "Paused";
  if (state.learners?.includes(name)) return "Learner";

  const isOutsider = state.role === "follower" && state.members && !state.voters?.includes(name);
  return isOutsider ? "No voter" : ROLES[state.role];
}

/** Returns a number with its noun: "1 vote", "2 votes". */
export function counted(count, noun) {
  return `${count} ${noun}${count === 1 ? "" : "s"}`;
}

/**
 * Returns the number of votes that a candidate has, or the vote of any other server.
 * @param {ServerState} state
 */
export function voteText(state) {
  if (state.votes) {
    return counted(state.votes.length, state.role === "pre-candidate" ? "pre-vote" : "vote");
  }
  return state.vote ? `voted ${state.vote}` : "no vote";
}

/** Describes a configuration such as `{n1 n2 | n3}` as "voters n1 n2, learner n3". */
export function membersText(configuration) {
  const { voters, learners } = parseMembers(configuration);
  const list = (noun, names) => `${noun}${names.length === 1 ? "" : "s"} ${names.join(" ")}`;

  const parts = [voters.length > 0 ? list("voter", voters) : "no voters"];
  if (learners.length > 0) parts.push(list("learner", learners));
  return parts.join(", ");
}

/** Returns a time with its unit: "1.250 s" or "step 7". */
export function timeText(time, unit) {
  if (unit === "step") return `step ${time}`;
  const decimals = time % 1e6 === 0 ? 0 : 3;
  return `${(time / 1e6).toFixed(decimals)} s`;
}

/** Returns a number of microseconds as "40 ms" or "1.3 s". */
export function durationText(duration) {
  return duration < 1e6 ? `${Math.round(duration / 1e3)} ms` : `${(duration / 1e6).toFixed(1)} s`;
}

/** @param {Message} message */
export function messageText({ kind, from, to, term, text }) {
  return `${kind} from ${from} to ${to}, term ${term}: ${text}`;
}

/**
 * Returns what a client wrote with a log entry, such as `x=1`. Other entries give an empty text,
 * and so do the writes of a load, which are too many to be named.
 * @param {LogEntry} entry
 */
export function writeText({ kind, value }) {
  if (kind !== "command") return "";
  return value.length > VALUE_MAX ? `${value.slice(0, VALUE_MAX)}…` : value;
}

/** Returns the content of a log entry as text that can follow its index and term: ` (x=1)`. */
export function contentText({ kind, value, change }) {
  const texts = {
    "no-op": " (no-op)",
    session: " (registers the client)",
    configuration: ` (${change?.text})`,
    routine: "",
    bookkeeping: "",
  };
  return texts[kind] ?? ` (${value})`;
}

/**
 * Replaces the notation of traces by words: `2@1` is entry 2 of term 1, `{n1 n2 | n3}` is a
 * configuration, and `D 9.6` is a section of Ongaro's dissertation.
 */
export function plainText(text) {
  const list = /\[\d+@[^\]]*\]/g;
  const withCommas = (entries) => entries.replace(/ (?=\d+@)/g, ", ");

  const entry = /(?:\bentry )?(\d+)@(\d+)(?::([^\s\],]+))?/g;
  const inWords = (_, index, term, value) =>
    `entry ${index} of term ${term}${value ? ` (${value})` : ""}`;

  return withPlainMembers(text)
    .replace(list, withCommas)
    .replaceAll("0@0", "empty log")
    .replace(entry, inWords)
    .replace(/\bD (?=\d)/g, "dissertation ");
}

/** Replaces each configuration in a text by words. */
export function withPlainMembers(text) {
  const configuration = /:?\{n\d+(?: \|? ?n\d+)*\}/g;
  return text.replace(configuration, (found) => {
    const words = `(${membersText(found.replace(":", ""))})`;
    return found.startsWith(":") ? ` ${words}` : words;
  });
}

/** Describes a violation in one sentence. */
export function violationText({ property, text }) {
  const title = property ? `Violates “${property}”` : "Violation";
  return text ? `${title}: ${plainText(text)}` : title;
}

/**
 * Describes a server for screen readers.
 * @param {ServerState} state
 */
export function serverText(name, state) {
  const entries = state.log.map(
    ({ index, term, durable }) => `${index} of term ${term}${durable ? "" : ", not on disk"}`,
  );
  const parts = [
    roleName(state, name),
    `term ${state.term}`,
    voteText(state),
    entries.length ? `log entries ${entries.join("; ")}` : "empty log",
    `committed up to ${state.commit}`,
  ];
  return `${name}: ${parts.join(", ")}`;
}

/**
 * Says what has become of a request that has not succeeded, and why.
 * @param {{ command?: string, failure?: Failure, server?: string }} request
 * @param {Introduced} introduced
 * @returns {{ text: string, detail?: string }}
 */
export function failureText({ command, failure, server }, introduced) {
  if (!introduced.has("role")) return { text: "not confirmed" };
  if (failure === "no-answer") {
    const detail = "no answer, so the client cannot tell";
    return command && introduced.has("commit")
      ? { text: "unknown", detail }
      : { text: "no answer" };
  }

  if (!failure) return { text: "failed", detail: "it had no effect" };
  if (failure === "no-session") return { text: "failed", detail: "no leader could commit" };
  if (!server) return { text: "failed", detail: "found no leader" };
  return { text: "failed", detail: failure === "down" ? "server is down" : "not the leader" };
}

/** Returns the mark of an event. A mistake hides any other, such as the tick of a wrong commit. */
export function shownMark({ mark = null, mistake = null, violation = null }) {
  return mistake && !violation ? "mistake" : mark;
}
