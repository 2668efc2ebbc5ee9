// The words and the picture of a case of an exercise. The answer comes from the core; this module
// only explains it.

/** @import { Answer, Case } from "#page/answers.js" */
/** @import { Decision } from "#viewer/decisions.js" */
import { quorum } from "#viewer/raft.js";

/**
 * A row of the picture.
 * @typedef {object} Row
 * @property {string} title
 * @property {number[]} log The terms of its entries.
 * @property {string} [note]
 * @property {string} [server] The name by which a decision refers to it.
 * @property {number} [previous] In a message, the index of the entry before those that are sent.
 * @property {number} [commit]
 * @property {number} [kept] The number of entries that stay, if the others are deleted.
 */

/**
 * @typedef {object} Presentation
 * @property {string} situation
 * @property {string} question
 * @property {[string, Answer][]} choices The label and the answer of each button.
 * @property {Row[]} rows
 * @property {string} [legend]
 * @property {string} reason
 * @property {Omit<Decision, "server">[]} decisions The comparisons behind the reason.
 * @property {Row[]} [rowsAfter] The picture after the decision, if that changes it.
 */

export const YOU = "n1";
export const SENDER = "n2";

/** For each exercise, its rule, and the function that presents a case with its answer. */
export const EXERCISES = {
  vote: {
    present: presentVote,
    rule:
      "Refuse if the request's term is older than yours, or if you have voted for another server " +
      "in the request's term. Otherwise, compare the last entries: first their terms, then their " +
      "indexes. Grant the vote unless the candidate's log is behind yours.",
  },
  append: {
    present: presentAppend,
    rule:
      "Reject if the message's term is older than yours, or if you lack the previous entry, with " +
      "the same index and term. Otherwise, accept. If an entry of yours differs from the one " +
      "sent for its index, delete it and all after it. Then add the entries that you lack.",
  },
  commit: {
    present: presentCommit,
    rule:
      "Find the last entry that more than half of the servers have, counting yourself. If it is " +
      "from your own term, commit it, and with it all entries before it. Otherwise, wait.",
  },
};

/**
 * @param {Case} facts
 * @returns {Presentation}
 */
function presentVote(facts, isYes) {
  const { term, log, matter } = facts;
  const vote = matter.voted_for ? `voted for n${matter.voted_for}` : "not voted";
  const { reason, ...compared } = oldTerm(facts) ?? groundsOfVote(facts);
  return {
    situation:
      `You are in term ${term}, in which you have ${vote}. ` +
      `n2 asks for your vote in term ${matter.term}.`,
    question: "Do you grant this vote?",
    choices: [
      ["Grant the vote", true],
      ["Refuse", false],
    ],
    rows: [
      {
        server: SENDER,
        title: "Candidate n2",
        note: `asks in term ${matter.term}`,
        log: matter.log,
      },
      { server: YOU, title: "You (n1)", note: `in term ${term}, ${vote}`, log },
    ],
    reason: `${isYes ? "You must grant the vote." : "You must refuse."} ${reason}`,
    decisions: [{ subject: "vote", isYes, ...compared }],
  };
}

/**
 * Returns the reason against a message of an earlier term, or `null` if it is not one.
 * @param {Case} facts
 * @returns {Partial<Decision> & { reason: string }}
 */
function oldTerm({ term, matter }) {
  if (matter.term >= term) return null;
  return {
    reason:
      `The message is from term ${matter.term}, and you are already in term ${term}. ` +
      "So the logs do not matter.",
    terms: [matter.term, term],
  };
}

/**
 * @param {Case} facts
 * @returns {Partial<Decision> & { reason: string }}
 */
function groundsOfVote({ term, log, matter }) {
  const earlierVote = matter.voted_for && `n${matter.voted_for}`;
  if (earlierVote && earlierVote !== SENDER && term === matter.term) {
    const reason =
      `You have only one vote in term ${term}, and ${earlierVote} has it. ` +
      "Otherwise, two servers could win.";
    return { reason, earlierVote };
  }

  const theirs = cell(SENDER, matter.log, matter.log.length);
  const own = cell(YOU, log, log.length);
  let reason = "The two logs are equally up to date, and that is enough.";
  if (theirs.term !== own.term) {
    const newer = theirs.term > own.term ? "The log of n2" : "Your log";
    reason =
      `${newer} ends in a later term, ` +
      "so it is more up to date. The length does not matter then.";
  } else if (theirs.index !== own.index) {
    const longer = theirs.index > own.index ? "that of n2" : "yours";
    reason = `Both logs end in term ${own.term}, so the longer one is more up to date: ${longer}.`;
  }

  if (earlierVote === SENDER) {
    reason += " The same candidate may ask again, because your reply may have been lost.";
  } else if (earlierVote) {
    reason +=
      ` Your vote for ${earlierVote} was in term ${term}, ` +
      "and a new term gives you a new vote.";
  }
  return { reason, cells: [theirs, own] };
}

/**
 * @param {Case} facts
 * @returns {Presentation}
 */
function presentAppend(facts, logAfter) {
  const { term, log, matter } = facts;
  const { previous } = matter;
  const sent = entriesText(previous + 1, matter.log.length);
  const message = {
    server: SENDER,
    title: "Message from n2",
    note: `sent in term ${matter.term}`,
    log: matter.log,
    previous,
  };
  const own = { server: YOU, title: "You (n1)", note: `in term ${term}`, log };
  const { reason, ...compared } = oldTerm(facts) ?? groundsOfAppend(facts);
  const verdict = logAfter ? "The previous entry matches, so you accept." : "You must reject.";
  const kept = compared.subject === "replace" ? compared.cells[0].index - 1 : log.length;

  return {
    situation:
      `You are a follower in term ${term}. ` +
      `As the leader of term ${matter.term}, n2 has sent you ${sent}. ` +
      `It says that the previous entry has index ${previous} and term ${matter.log[previous - 1]}.`,
    question: "Do you accept this message?",
    choices: [
      ["Accept", true],
      ["Reject", null],
    ],
    rows: [message, own],
    legend: "The dashed one is the previous entry: the message has only its index and its term.",
    reason: `${verdict} ${reason}`,
    decisions: [{ subject: "append", isYes: Boolean(logAfter), ...compared }],
    rowsAfter: [
      message,
      { ...own, kept },
      { title: "Your log afterwards", note: "by Raft's rules", log: logAfter ?? log },
    ],
  };
}

/**
 * @param {Case} facts
 * @returns {Partial<Decision> & { reason: string }}
 */
function groundsOfAppend({ log, matter }) {
  const { previous } = matter;
  /** @returns {Decision["cells"]} */
  const cellsAt = (index) => [cell(SENDER, matter.log, index), cell(YOU, log, index)];
  const cells = cellsAt(previous);

  if (previous > log.length) {
    return {
      cells,
      reason:
        `You have no entry ${previous}, and a log must not have a gap. ` +
        "n2 will try again from further back.",
    };
  }
  if (cells[0].term !== cells[1].term) {
    return {
      cells,
      reason:
        `Your entry ${previous} has another term, so it is a different entry. ` +
        "n2 will try again from further back.",
    };
  }

  const shared = log.slice(0, matter.log.length);
  const conflict = shared.findIndex((term, position) => term !== matter.log[position]) + 1;
  if (conflict > 0) {
    const reason =
      `But your entry ${conflict} conflicts with the leader's. ` +
      "Delete it and all after it, and add the leader's.";
    return { subject: "replace", cells: cellsAt(conflict), reason };
  }

  const consequence =
    matter.log.length > log.length
      ? `add only what you lack: ${entriesText(log.length + 1, matter.log.length)}.`
      : "delete nothing. The message may be late, and the leader may count on your later entries.";
  return { cells, reason: `No entry conflicts, so ${consequence}` };
}

/**
 * Returns the different logs to which the usual ideas about accepted entries lead, shortest first.
 * One of them is right.
 * @param {Case} facts
 */
export function possibleLogs({ log, matter }) {
  const truncated = matter.log;
  const overwritten = [...matter.log, ...log.slice(matter.log.length)];
  const extended = [...log, ...matter.log.slice(matter.previous)];

  const byText = new Map(
    [truncated, overwritten, log, extended].map((terms) => [String(terms), terms]),
  );
  return [...byText.values()].sort((a, b) => a.length - b.length);
}

/**
 * @param {Case} facts
 * @returns {Presentation}
 */
function presentCommit({ term, log, matter: { commit, matched } }, commitAfter) {
  const own = { server: YOU, title: "You (n1)", note: `leader of term ${term}`, log, commit };
  const followers = matched.map((index, position) => {
    const server = `n${position + 2}`;
    return { server, title: server, note: `matchIndex ${index}`, log: log.slice(0, index) };
  });
  const rows = [own, ...followers];

  /** @type {Presentation["choices"]} */
  const choices = [[`Stay at ${commit}`, commit]];
  for (let index = commit + 1; index <= log.length; index++) {
    choices.push([`Up to ${index}`, index]);
  }

  return {
    situation:
      `You are the leader of term ${term}, in a cluster of ${rows.length} servers. ` +
      `So far, you have committed up to index ${commit}.`,
    question: "Up to which index may you commit now?",
    choices,
    rows,
    legend: "Solid entries are committed. A follower's row shows what it has confirmed to you.",
    rowsAfter: [{ ...own, commit: commitAfter }, ...followers],
    ...groundsOfCommit(rows, term, commitAfter),
  };
}

/** @param {Row[]} rows The leader's row, and then those of the followers. */
function groundsOfCommit(rows, term, commitAfter) {
  const [{ log, commit }] = rows;
  const voters = rows.map((row) => row.server);
  const holders = (index) => rows.filter((row) => row.log.length >= index).map((row) => row.server);
  const count = (index) =>
    `Entry ${index} is on ${holders(index).length} of ${rows.length} servers`;
  /** @returns {any} */
  const decision = (index) => ({
    subject: "commit",
    isYes: index <= commitAfter,
    term,
    entry: { index, term: log[index - 1] },
    tally: { voters, counted: holders(index) },
  });

  const lengths = rows.map((row) => row.log.length).sort((a, b) => b - a);
  const onMajority = lengths[quorum(voters) - 1];
  if (onMajority > commitAfter) {
    const reason =
      `Stay at ${commit}. ${count(onMajority)}, but it is not from your term. ` +
      "For all you know, a later leader could still replace it. " +
      `Wait until a majority has an entry of term ${term}.`;
    return { reason, decisions: [decision(onMajority)] };
  }

  let reason = `Stay at ${commit}.`;
  const decisions = [];
  if (commitAfter > commit) {
    reason =
      `Commit up to ${commitAfter}. ${count(commitAfter)}, counting you, and is from your term. ` +
      "That commits all entries before it, too.";
    decisions.push(decision(commitAfter));
  }
  if (commitAfter < log.length) {
    reason += ` ${count(commitAfter + 1)}, which is not more than half.`;
    decisions.push(decision(commitAfter + 1));
  }
  return { reason, decisions };
}

function cell(server, log, index) {
  return { server, index, term: log[index - 1] };
}

function entriesText(first, last) {
  return first === last ? `entry ${first}` : `entries ${first} to ${last}`;
}
