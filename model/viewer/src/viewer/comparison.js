// The card below the logs that shows a decision: what was compared, and the answer.

/** @import { Cell, Decision } from "#viewer/decisions.js" */
/** @import { Introduced } from "#viewer/introduced.js" */
import { termClass } from "#viewer/cells.js";
import { compareEnds, isMajority } from "#viewer/decisions.js";
import { classes, html } from "#viewer/dom.js";
import { quorum } from "#viewer/raft.js";

/** For each subject, the words for yes and for no. */
const ANSWERS = {
  append: ["accepts", "rejects"],
  replace: ["replaces it"],
  vote: ["grants its vote", "refuses its vote"],
  "pre-vote": ["would vote", "would not vote"],
  win: ["wins", "has not won"],
  commit: ["commits", "does not commit"],
  confirm: ["confirms", "does not confirm"],
  follow: ["follows in the newer term"],
  learn: ["commits and applies"],
  resign: ["steps down"],
  campaign: ["starts an election"],
  canvass: ["must ask for votes"],
  ask: ["only asks for pre-votes"],
  "back-up": ["goes back in its log"],
  compact: ["drops those entries"],
  install: ["installs the snapshot"],
  read: ["answers the read"],
  inherit: ["", "leads without it"],
  stale: ["", "answers without it"],
  configure: ["", "bypasses the log"],
};

/**
 * Returns whether the learner has met everything that the card of a decision shows.
 * @param {Decision} decision
 * @param {Introduced} introduced
 */
export function isUnderstood({ subject, entry, tally }, introduced) {
  // The course begins with majorities for writes, which first matter with three servers.
  if (!introduced.has("role")) return entry?.kind === "command" && tally.voters.length > 2;
  if (subject === "commit") return introduced.has("commit");
  if (subject === "learn") return introduced.has("apply");
  if (subject === "campaign") return introduced.has("timer");
  return introduced.has(["append", "back-up"].includes(subject) ? "progress" : "vote");
}

/**
 * Returns the cells of the logs that a decision has compared or counted.
 * @param {Decision} decision
 * @returns {Cell[]}
 */
export function comparedCells({ cells, entry, tally }) {
  return entry ? tally.counted.map((server) => ({ server, index: entry.index })) : (cells ?? []);
}

/**
 * @param {Decision} decision
 * @param {Introduced} introduced
 */
export function comparisonCard(decision, introduced) {
  const { server, subject, isYes, isAgainstRule } = decision;
  const [yes, no] = ANSWERS[introduced.has("role") ? subject : "confirm"];
  const agreement = isAgainstRule ? `⚠ ${server} ${yes} anyway` : `✓ ${server} ${yes}`;
  const answer = html("b", {}, isYes ? agreement : `✗ ${server} ${no}`);
  const look = classes("rv-comparison", (!isYes || isAgainstRule) && "rv-no");
  return html(
    "div",
    { class: look, "data-subject": subject },
    comparisons(decision, introduced),
    answer,
  );
}

/** @param {Decision} decision */
function comparisons(decision, introduced) {
  const { server, sender, terms, earlierVote, leader, tally, entry, term } = decision;
  if (decision.change) return changeShown(decision);
  if (decision.subject === "read") return proofOfRead(decision);
  if (terms) return termsCompared([`message of ${sender}`, `${server} was in`], terms);
  if (earlierVote) {
    const asking = operand("asks for the vote", serverChip(sender));
    return compared(asking, "≠", operand("already has it", serverChip(earlierVote)));
  }
  if (leader) {
    const asking = operand("wants to lead", serverChip(sender));
    return compared(asking, "but", operand("still leads", serverChip(leader)));
  }
  if (entry && !introduced.has("role")) return tallyCompared(`have ${entry.value}`, tally);
  if (entry) {
    const labels = [`entry ${entry.index}`, "leader"];
    return [
      tallyCompared(`known to have entry ${entry.index}`, tally),
      introduced.has("term") && isMajority(tally) && termsCompared(labels, [entry.term, term]),
    ];
  }
  return [decision.cells && cellsCompared(decision), tally && tallyCompared("votes", tally)];
}

/** @param {Decision} decision */
function changeShown({ server, subject, change: [before, after] }) {
  if (subject === "learn") {
    const told = operand("the leader says: committed up to", `index ${after}`);
    return compared(told, ">", operand(`${server} knew of`, `index ${before}`));
  }
  if (subject === "compact") {
    const applied = operand("committed and applied", `entries 1–${after}`);
    return compared(applied, "→", operand("saved as", "a snapshot"));
  }
  if (subject === "install") {
    const dropped = operand("the leader has dropped", `entries 1–${after}`);
    return compared(operand(`the log of ${server} ended at`, `index ${before}`), "but", dropped);
  }
  if (subject === "configure") {
    const own = operand(`start settings of ${server}`, after.map(serverChip));
    return compared(own, "≠", operand("by the leader's log", before.map(serverChip)));
  }
  const terms = operand("its term", [
    termChip(before),
    after > before ? [" → ", termChip(after)] : " stays",
  ]);
  return compared(operand("election timer", "has run out"), "", terms);
}

/** @param {Decision} decision */
function proofOfRead({ entry, tally }) {
  if (entry) return tallyCompared(`have the no-op for this read, entry ${entry.index}`, tally);
  if (tally) return tallyCompared("confirm by heartbeat that it still leads", tally);
  return compared(
    operand("asks nobody, because", "its own clock"),
    "<",
    operand("end of", "its lease"),
  );
}

/** @param {Decision} decision */
function cellsCompared({ subject, sender, cells: [theirs, own] }) {
  if (subject === "back-up") {
    const retry = operand("sends again what follows", cellChip(theirs));
    return compared(operand("has rejected entries", serverChip(sender)), "→", retry);
  }
  if (["vote", "pre-vote", "win"].includes(subject)) {
    const end = (cell) => operand(`last entry of ${cell.server}`, cellChip(cell));
    return compared(end(theirs), relation(compareEnds(theirs, own)), end(own));
  }

  if (subject === "stale") {
    const write = operand(`write committed by ${theirs.server}`, cellChip(theirs));
    return compared(write, ">", operand(`applied by ${own.server}`, cellChip(own)));
  }

  const role = { append: "previous entry of", inherit: "committed by" }[subject] ?? "new entry of";
  const left = operand(`${role} ${theirs.server}`, cellChip(theirs));
  const right = operand(`in the log of ${own.server}`, cellChip(own));
  return compared(left, theirs.term === own.term ? "=" : "≠", right);
}

function termsCompared(labels, [left, right]) {
  const [leftLabel, rightLabel] = labels;
  const sign = relation(left - right);
  return compared(operand(leftLabel, termChip(left)), sign, operand(rightLabel, termChip(right)));
}

function tallyCompared(label, tally) {
  const needed = `${quorum(tally.voters)} of ${tally.voters.length}`;
  const counted = operand(label, tally.counted.length ? tally.counted.map(serverChip) : "none");
  return compared(counted, isMajority(tally) ? "≥" : "<", operand("majority", needed));
}

function relation(difference) {
  return ["<", "=", ">"][Math.sign(difference) + 1];
}

function compared(left, sign, right) {
  return html("p", {}, left, html("strong", {}, sign), right);
}

function operand(label, value) {
  return html("span", {}, html("small", {}, label), value);
}

/** @param {Cell} cell */
function cellChip({ index, term }) {
  if (index === 0) return "none";
  return [`index ${index} `, term === undefined ? "is empty" : termChip(term)];
}

function termChip(term) {
  return html("i", { class: `rv-chip rv-term-chip ${termClass(term)}` }, `term ${term}`);
}

function serverChip(name) {
  return html("i", { class: "rv-chip rv-server-chip" }, name);
}
