// The decisions of servers, each with the values that Raft's rules compare for it.
//
// An answer is read from what the server did, wherever that shows. So with a rule disabled, a
// comparison can fail while the answer is yes.

/** @import { LogEntry, Message, ServerState, StreamEvent } from "#viewer/stream.js" */
import { deletedEntries, entryAt, lastIndex, quorum } from "#viewer/raft.js";

/**
 * A position in a server's log. It has no `term` if the log has no entry there.
 * @typedef {{ server: string, index: number, term?: number }} Cell
 */

/**
 * @typedef {object} Decision
 * @property {string} server The server that decides.
 * @property {string} subject One of those for which `comparison.js` has an answer.
 * @property {boolean} isYes
 * @property {boolean} [isAgainstRule] True if the server could say yes only because a rule is off.
 * @property {string} [sender] The server that has asked.
 * @property {[number, number]} [terms] The sender's term and the server's own, if they decide.
 * @property {[Cell, Cell]} [cells] The sender's entry and the server's own.
 * @property {string} [earlierVote] Another server that has got the vote of this term.
 * @property {string} [leader] The leader that the server does not want to replace.
 * @property {{ voters: string[], counted: string[] }} [tally] The votes, or the known copies.
 * @property {LogEntry} [entry] The entry whose copies are counted.
 * @property {number} [term] The term of the leader that counts them.
 * @property {[any, any]} [change] A value of the server before and after, if that is the decision.
 */

/**
 * @typedef {object} Step
 * @property {StreamEvent} event
 * @property {Message} message The message that the event delivers, if any.
 * @property {ServerState} before The state of the event's server, if it has one.
 * @property {ServerState} after
 * @property {boolean} [isOfModel] True in an execution of the model, which is about a safety rule.
 */

/**
 * Returns the decision of a step, or `null` if it has none, or the stream does not tell enough.
 * @param {Step} step
 * @returns {Decision | null}
 */
export function decisionOf(step) {
  const { event, message, before, after } = step;
  if (!before || after.fields || before.status === "down") return null;

  const kinds = [
    ofTerm,
    ofVote,
    ofAppend,
    ofConflict,
    ofWin,
    ofCommit,
    ofOwnVote,
    ofTimeout,
    ofRejection,
    ofSnapshot,
    ofLeaderCommit,
  ];
  const decision = kinds.map((of) => of(step)).find(Boolean) ?? null;
  const isSecondWinner = event.violation?.property === "Election Safety";
  const isAgainstRule =
    isSecondWinner || event.because?.some((reason) => reason.includes(", against "));
  return decision && { server: event.server, sender: message?.from, isAgainstRule, ...decision };
}

/**
 * Compares a committed entry with what the leader that lacks it has at its index.
 * @param {string} leader
 * @param {Record<string, ServerState>} states
 * @returns {Decision | null}
 */
export function lostEntry(leader, states) {
  for (const [server, { log, commit }] of Object.entries(states)) {
    for (const { index, term } of log.filter((entry) => entry.index <= commit)) {
      const own = cellOf(leader, states[leader], index);
      if (!own || own.term === term) continue;
      return {
        server: leader,
        subject: "inherit",
        isYes: false,
        cells: [{ server, index, term }, own],
      };
    }
  }
  return null;
}

/**
 * Compares a committed write with the last entry that a server has applied when it answers a read.
 * @param {string} reader
 * @param {Record<string, ServerState>} states
 * @returns {Decision | null}
 */
export function missedWrite(reader, states) {
  const own = cellOf(reader, states[reader], states[reader].applied);
  for (const [server, { log, commit }] of Object.entries(states)) {
    const write = log.findLast(({ kind, index }) => kind === "command" && index <= commit);
    if (!own || !write || write.index <= own.index) continue;
    return { server: reader, subject: "stale", isYes: false, cells: [{ ...write, server }, own] };
  }
  return null;
}

/** Returns whether a message answers a request with no. */
export function isRefusal(message) {
  return answerOf(message) === "false";
}

/** Returns whether a tally is a majority. */
export function isMajority({ voters, counted }) {
  return counted.length >= quorum(voters);
}

/** Compares the last entries of two logs (§5.4.1). The result is positive if the first is newer. */
export function compareEnds(first, second) {
  return (first.term ?? 0) - (second.term ?? 0) || first.index - second.index;
}

function ofVote(step) {
  const { event, message, after } = step;
  const theirs = namedCell(message, "lastLog");
  if (!theirs) return null;

  const isPreVote = message.kind === "PreVote";
  const reply = replyIn(event, message);
  if (isPreVote && !reply) return null;
  const hasVoted = after.vote === message.from && after.term === message.term;
  const isYes = isPreVote ? !isRefusal(reply) : hasVoted;
  const grounds = groundsOfVote(step, { theirs, isPreVote, isYes });
  return grounds && { subject: isPreVote ? "pre-vote" : "vote", isYes, ...grounds };
}

/** Returns the first objection to a candidate, or else the two last entries. */
function groundsOfVote({ event, message, before, after }, { theirs, isPreVote, isYes }) {
  if (message.term < before.term) return { terms: [message.term, before.term] };

  const isTaken = before.term === message.term && before.vote && before.vote !== message.from;
  if (!isPreVote && isTaken) return { earlierVote: before.vote };

  const own = cellOf(event.server, before, lastIndex(before));
  if (!own) return null;
  const isDisregarded = isPreVote ? before.role === "leader" : after.term < message.term;
  const isBehind = compareEnds(theirs, own) < 0;
  if (isYes || (isBehind && !isDisregarded)) return { cells: [theirs, own] };

  const leader = before.role === "leader" ? event.server : before.leader;
  return leader ? { leader } : null;
}

/**
 * A newer term is the news if the step has no vote and no conflict, or if a leader steps down in a
 * run.
 * @returns {any}
 */
function ofTerm(step) {
  const { message, before, after } = step;
  const adoptsTerm = message?.term === after.term && after.term > before.term;
  if (!adoptsTerm || after.role !== "follower") return null;

  const [theirs, own] = (ofAppend(step) ?? ofConflict(step))?.cells ?? [];
  const hasOtherNews = ofVote(step) || theirs?.term !== own?.term;
  if (hasOtherNews && (before.role !== "leader" || step.isOfModel)) return null;
  return {
    subject: before.role === "leader" ? "resign" : "follow",
    isYes: true,
    terms: [message.term, before.term],
  };
}

function ofAppend({ event, message, before, after }) {
  const previous = namedCell(message, "prevLog");
  if (!previous || after.role === "leader") return null;

  const [deleted] = deletedEntries(before, after);
  const hasChangedLog = Boolean(deleted) || lastIndex(after) !== lastIndex(before);
  const reply = replyIn(event, message);
  const hasAccepted = hasChangedLog || after.commit > before.commit || answerOf(reply) === "true";
  if (message.term < before.term) {
    return { subject: "append", isYes: hasAccepted, terms: [message.term, before.term] };
  }

  const own = cellOf(event.server, before, previous.index);
  if (own && own.term !== previous.term) {
    return { subject: "append", isYes: hasAccepted, cells: [previous, own] };
  }
  if (deleted) return null;

  // A heartbeat that passes the check is routine, and the first entry has none before it.
  const isWorthShowing = hasChangedLog && own && previous.index > 0;
  return isWorthShowing ? { subject: "append", isYes: true, cells: [previous, own] } : null;
}

/** Finds a replaced entry from the states alone, because a long run leaves out most messages. */
function ofConflict({ event, message, before, after }) {
  const [deleted] = deletedEntries(before, after);
  const leader = message?.from ?? after.leader;
  if (!deleted || !leader) return null;

  // In a long log, the first conflict may be among the entries that the stream leaves out.
  const previous = deleted.index - 1;
  const shows = ({ log, snapshot = 0 }) => previous === snapshot || entryAt(log, previous);
  if (!shows(before) || !shows(after)) return null;

  const cells = [cellOf(leader, after, deleted.index), cellOf(event.server, before, deleted.index)];
  return cells[0]?.term ? { subject: "replace", isYes: true, cells } : null;
}

function ofWin({ message, before, after }) {
  const isVote = message?.kind === "VoteReply" && answerOf(message) === "true";
  if (!isVote || before.role !== "candidate" || !before.votes || !before.voters) return null;

  const isYes = after.role === "leader";
  const votes = isYes ? [...before.votes, message.from] : (after.votes ?? []);
  const counted = before.voters.filter((voter) => votes.includes(voter));
  const tally = { voters: before.voters, counted };

  // A candidate with a majority may still have to wait for its own disk.
  return isYes || !isMajority(tally) ? { subject: "win", isYes, tally } : null;
}

function ofCommit({ event, message, before, after }) {
  if (before.role !== "leader" || !after.progress || !after.voters) return null;

  const matched = (state, name) => state.progress?.[name]?.matched ?? 0;
  const isYes = after.commit > before.commit;
  const index = isYes ? after.commit : matched(after, message?.from);
  const isNewCopy = index > matched(before, message?.from) && index > after.commit;
  const entry = entryAt(after.log, index);
  if (!entry || !(isYes || isNewCopy)) return null;

  const hasCopy = (name) => (name === event.server ? entry.durable : matched(after, name) >= index);
  const tally = { voters: after.voters, counted: after.voters.filter(hasCopy) };
  return { subject: "commit", isYes, tally, entry, term: after.term };
}

/** In the model, a timeout shows the votes: without the rule of the majority, its own is enough. */
function ofOwnVote({ event, before, after, isOfModel }) {
  const isElection = event.kind === "timeout" && after.term > before.term;
  if (!isOfModel || !isElection || !after.voters?.includes(event.server)) return null;

  const tally = { voters: after.voters, counted: [event.server] };
  return { subject: after.role === "leader" ? "win" : "canvass", isYes: true, tally };
}

function ofTimeout({ event, before, after }) {
  const hasFired = event.timeout !== undefined || event.kind === "timeout";
  const change = [before.term, after.term];
  if (hasFired && after.role === "candidate" && after.term > before.term) {
    return { subject: "campaign", isYes: true, change };
  }
  const asks = hasFired && event.sent?.some(({ kind }) => kind === "PreVote");
  return asks ? { subject: "ask", isYes: true, change } : null;
}

function ofRejection({ event, message, after }) {
  if (!isRefusal(message) || after.role !== "leader") return null;

  const retry = namedCell(
    event.sent?.find(({ to }) => to === message.from),
    "prevLog",
  );
  return retry && { subject: "back-up", isYes: true, cells: [retry] };
}

function ofSnapshot({ event, before, after }) {
  const index = after.snapshot ?? 0;
  if (index <= (before.snapshot ?? 0) || event.kind === "crash") return null;

  const subject = before.commit < index ? "install" : "compact";
  return { subject, isYes: true, change: [lastIndex(before), index] };
}

function ofLeaderCommit({ message, before, after }) {
  const leaderCommit = field(message, "leaderCommit");
  if (!leaderCommit || !message.is_heartbeat || after.commit <= before.commit) return null;
  return { subject: "learn", isYes: true, change: [before.commit, Number(leaderCommit)] };
}

/** Returns a cell of a log, or `null` if its entry is in a snapshot or left out of the stream. */
function cellOf(server, state, index) {
  if (index === 0) return { server, index, term: 0 };
  const entry = entryAt(state.log, index);
  return entry || index > lastIndex(state) ? { server, index, term: entry?.term } : null;
}

/** Returns the sender's cell that two fields name, such as `prevLogIndex` and `prevLogTerm`. */
function namedCell(message, prefix) {
  const index = field(message, `${prefix}Index`);
  const term = field(message, `${prefix}Term`);
  return index && term ? { server: message.from, index: Number(index), term: Number(term) } : null;
}

/** Returns the reply to a request, unless it still waits for the disk. */
function replyIn(event, request) {
  return event.sent?.find((sent) => sent.to === request.from && answerOf(sent));
}

function answerOf(reply) {
  return field(reply, "success") ?? field(reply, "voteGranted");
}

function field(message, wanted) {
  return message?.fields?.find(([name]) => name === wanted)?.[1];
}
