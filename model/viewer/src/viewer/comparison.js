// The card below the logs that shows a decision: what was compared, and the answer.

/** @import { Cell, Decision } from "#viewer/stream.js" */
/** @import { Introduced } from "#viewer/introduced.js" */
import { termClass } from "#viewer/cells.js";
import { classes, html } from "#viewer/dom.js";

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
  ask: ["only asks for pre-votes"],
  "back-up": ["goes back in its log"],
  compact: ["drops those entries"],
  install: ["installs the snapshot"],
  read: ["answers the read"],
  inherit: ["", "leads without it"],
  reflect: ["", "answers with old data"],
  configure: ["", "bypasses the log"],
};

const DAMAGES = ["inherit", "reflect", "configure"];

/**
 * Returns whether the learner has met everything that the card of a decision shows.
 * @param {Decision} decision
 * @param {Introduced} introduced
 */
export function isUnderstood({ subject, grounds }, introduced) {
  // The course begins with majorities for writes, which first matter with three servers.
  if (!introduced.has("role")) {
    return grounds.kind === "copies" && Boolean(grounds.write) && grounds.tally.voters > 2;
  }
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
export function comparedCells({ grounds }) {
  switch (grounds.kind) {
    case "copies":
      return grounds.tally.counted.map((server) => ({
        server,
        index: grounds.index,
        term: grounds.entry_term,
      }));
    case "entries":
      return [grounds.theirs, grounds.own];
    case "last-entries":
    case "votes":
      return grounds.ends ? [grounds.ends.theirs, grounds.ends.own] : [];
    case "retry":
      return [grounds.previous];
    default:
      return [];
  }
}

/**
 * @param {Decision} decision
 * @param {Introduced} introduced
 */
export function comparisonCard(decision, introduced) {
  const { server, subject, is_yes: isYes, is_against_rule: isAgainstRule } = decision;
  const [yes, no] = ANSWERS[introduced.has("role") ? subject : "confirm"];
  // Red is for bugs and their damage. A refusal is a rule at work.
  const isBad = isAgainstRule || DAMAGES.includes(subject);
  const sign = isYes ? "✓" : "✗";
  const answer = html(
    "b",
    {},
    `${isBad ? "⚠" : sign} ${server} ${isYes ? yes : no}`,
    isAgainstRule && " anyway",
  );
  const look = classes("rv-comparison", isBad && "rv-bug");
  return html(
    "div",
    { class: look, "data-subject": subject },
    comparisons(decision, introduced),
    answer,
  );
}

/** @param {Decision} decision */
function comparisons({ server, subject, grounds }, introduced) {
  const named = (label, ...names) => operand(label, names.map(serverChip));

  switch (grounds.kind) {
    case "terms":
      return termsCompared(
        [`message of ${grounds.sender}`, `${server} was in`],
        [grounds.theirs, grounds.own],
      );
    case "earlier-vote":
      return compared(
        named("asks for the vote", grounds.candidate),
        "≠",
        named("already has it", grounds.chosen),
      );
    case "leader":
      return compared(
        named("wants to lead", grounds.candidate),
        "but",
        named("still leads", grounds.leader),
      );
    case "last-entries":
      return endsCompared(grounds.ends);
    case "entries":
      return entriesCompared(subject, grounds);
    case "votes":
      return [grounds.ends && endsCompared(grounds.ends), tallyCompared("votes", grounds.tally)];
    case "copies":
      return copiesCounted(subject, grounds, introduced);
    case "heartbeats":
      return tallyCompared("confirm by heartbeat that it still leads", grounds.tally);
    case "lease":
      return compared(
        operand("asks nobody, because", "its own clock"),
        "<",
        operand("end of", "its lease"),
      );
    case "retry":
      return compared(
        named("has rejected entries", grounds.follower),
        "→",
        operand("sends again what follows", cellChip(grounds.previous)),
      );
    case "voters":
      return compared(
        named(`start settings of ${server}`, ...grounds.own),
        "≠",
        named("by the leader's log", ...grounds.theirs),
      );
    default:
      return changeShown(server, subject, grounds);
  }
}

function copiesCounted(subject, { tally, index, entry_term: entryTerm, term, write }, introduced) {
  if (subject === "read") {
    return tallyCompared(`known to have the read's no-op, entry ${index}`, tally);
  }
  if (!introduced.has("role")) return tallyCompared(`have ${write}`, tally);

  const showsTerms = introduced.has("term") && tally.counted.length >= tally.needed;
  return [
    tallyCompared(`known to have entry ${index}`, tally),
    showsTerms && termsCompared([`entry ${index}`, "leader"], [entryTerm, term]),
  ];
}

function changeShown(server, subject, { from: before, to: after }) {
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
  const terms = operand("its term", [
    termChip(before),
    after > before ? [" → ", termChip(after)] : " stays",
  ]);
  return compared(operand("election timer", "has run out"), "", terms);
}

function endsCompared({ theirs, own, order }) {
  const end = (cell) => operand(`last entry of ${cell.server}`, cellChip(cell));
  return compared(end(theirs), relation(order), end(own));
}

function entriesCompared(subject, { theirs, own }) {
  if (subject === "reflect") {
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
  const needed = `${tally.needed} of ${tally.voters}`;
  const counted = operand(label, tally.counted.length ? tally.counted.map(serverChip) : "none");
  return compared(
    counted,
    tally.counted.length >= tally.needed ? "≥" : "<",
    operand("majority", needed),
  );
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
  return [`index ${index} `, term === null ? "is empty" : termChip(term)];
}

function termChip(term) {
  return html("i", { class: `rv-chip rv-term-chip ${termClass(term)}` }, `term ${term}`);
}

function serverChip(name) {
  return html("i", { class: "rv-chip rv-server-chip" }, name);
}
