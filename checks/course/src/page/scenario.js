// Reads and edits the text of a scenario. Every click of the user becomes a line of it.

/** @import { Run } from "#page/answers.js" */

/** The paper's plain election, and messages that are slow enough to follow. */
const TEACHING_FLAGS = [
  "--pre-vote false",
  "--check-quorum false",
  "--heartbeat-interval 400ms",
  "--link-latency 10ms",
  "--sync-latency 5ms",
];

/** Returns the scenario of a new cluster, followed by the lines in `rest`. */
export function newCluster(size, rest = "wait 3s") {
  return `up ${size} ${TEACHING_FLAGS.join(" ")}\n${rest}\n`;
}

/** Returns the number of servers with which a scenario starts. */
export function clusterSize(text) {
  return Number(/^up\s+(\d+)/m.exec(text)?.[1]);
}

/** Returns the same scenario with another number of servers at its start. */
export function resizedCluster(text, size) {
  return text.replace(/^up\s+\d+/m, `up ${size}`);
}

/** Returns whether a text has captions, which make a scenario a lesson. */
export function isLesson(text) {
  return /^\s*(say|ask|conclude|task)\b/m.test(text);
}

/**
 * Returns whether the command of a line is of one of these kinds, such as `wait`.
 * @param {Run["lines"][0]} line
 */
function isKind(line, ...kinds) {
  return kinds.some((kind) => line.command[kind] !== undefined);
}

function waitLine(us) {
  if (us % 1e6 === 0) return `wait ${us / 1e6}s`;
  return us % 1000 === 0 ? `wait ${us / 1000}ms` : `wait ${us}us`;
}

/**
 * Returns the comment at the end of a row with the spaces before it, or "" if there is none.
 * @param {string} row
 */
function commentOf(row) {
  return /\s*#.*/.exec(row)?.[0] ?? "";
}

/**
 * Returns the rows of a text without what playback changes, which is the time of each `wait`.
 * @param {string} text
 */
export function lastingRows(text) {
  const rows = text.split("\n").map((row) => row.replace(/^\s*wait\s+\S+/, "").trim());
  return rows.filter(Boolean);
}

/**
 * Returns whether a scenario does anything that `start` does not, except to wait. Its size and its
 * seed may differ.
 * @param {string} text
 * @param {string} start
 */
export function hasActions(text, start) {
  const commands = (scenario) => lastingRows(scenario).filter((row) => !/^(#|seed\s)/.test(row));
  const given = commands(start);
  const resized = resizedCluster(text, clusterSize(start));
  return commands(resized).some((command, index) => command !== given[index]);
}

/**
 * Returns the beginning of a scenario, up to its line `up`. No action changes that, and neither
 * does playback.
 * @param {string} text
 */
export function heading(text) {
  return /^[^]*?^\s*up\b.*/m.exec(withoutRule(text, null))?.[0] ?? text;
}

/**
 * Returns the last value that a flag of the servers was given up to a time, if any.
 * @param {Run} run
 */
export function flagAt(run, time, name) {
  const words = run.lines
    .filter((line) => line.from_us <= time)
    .flatMap(({ command }) => (command.up ?? command.restart)?.flags ?? [])
    .flatMap((word) => word.split("="));
  return words.findLast((_, index) => words[index - 1] === `--${name}`);
}

/**
 * Returns the time at which the last line that is not a `wait` ends.
 * @param {Run} run
 */
export function lastActionTime(run) {
  return run.lines.findLast((line) => !isKind(line, "wait"))?.until_us ?? 0;
}

/**
 * Cuts a scenario off at a time in microseconds. Returns the remaining `text`, and `isPast`, which
 * is true if any action was cut off. Comments stay, up to the first such action.
 * @param {Run} run
 */
export function upTo(run, time) {
  // Replace each expectation by a wait of the same length. After the user's changes it may no
  // longer hold, and a wait is faster to simulate.
  const rows = run.text.split("\n");
  for (const expectation of run.lines.filter((line) => isKind(line, "expect"))) {
    const duration = expectation.until_us - expectation.from_us;
    const comment = `# ${rows[expectation.line - 1]}`;
    rows[expectation.line - 1] = duration > 0 ? `${waitLine(duration)}  ${comment}` : comment;
  }

  const lastKept = run.lines.findLast((line) => isBefore(line, time));
  const kept = rows.slice(0, lastKept.line);

  const dropped = run.lines.filter((line) => !isBefore(line, time));
  const firstAction = dropped.find((line) => !isKind(line, "wait", "expect", "violates"));
  const lastNumber = firstAction ? firstAction.line - 1 : rows.length;
  for (let number = lastKept.line + 1; number <= lastNumber; number++) {
    const line = dropped.find((other) => other.line === number);
    const rest = remainder(rows[number - 1], line, time);
    if (rest) kept.push(rest);
  }
  return { text: kept.join("\n").trimEnd(), isPast: Boolean(firstAction) };
}

/**
 * Returns what stays of a row that is no action, and that has not ended at the time of a cut.
 * @param {string} row
 * @param {Run["lines"][0] | undefined} line Its command, if it has one.
 * @param {number} time
 */
function remainder(row, line, time) {
  if (line?.from_us < time) return waitLine(time - line.from_us) + commentOf(row);
  if (line && isKind(line, "violates")) return `# ${row}`;
  return commentOf(row).trim();
}

/** @param {Run["lines"][0]} line */
function isBefore(line, time) {
  // The seed applies from the start, wherever its line is.
  if (isKind(line, "seed")) return true;
  if (isKind(line, "wait", "expect") && line.until_us > time) return false;
  return line.from_us < time;
}

/**
 * Returns the scenario with more time at its end, or `null` if it stops the cluster or ends with an
 * expectation.
 * @param {Run} run
 */
export function extended(run, us) {
  const last = run.lines.at(-1);
  if (run.is_final || isKind(last, "expect")) return null;
  if (!isKind(last, "wait")) return `${run.text.trimEnd()}\n${waitLine(us)}\n`;

  const rows = run.text.trimEnd().split("\n");
  const index = last.line - 1;
  rows[index] = waitLine(last.until_us - last.from_us + us) + commentOf(rows[index]);
  return `${rows.join("\n")}\n`;
}

/** Returns the servers that a scenario has removed, so that no later line can name them. */
export function removedServers(text) {
  return text.match(/(?<=^\s*remove\s+)n\d+/gm) ?? [];
}

/** Returns the name of the disabled rule, if there is one. */
export function disabledRule(text) {
  return /^up\b[^#\n]*--without[ =](\S+)/m.exec(text)?.[1];
}

/** Returns the scenario with this rule disabled and all others enabled. `null` enables all. */
export function withoutRule(text, rule) {
  return text.replace(/^up\b.*?(?= *#|$)/m, (upLine) => {
    const withAllRules = upLine.replace(/ --without[ =]\S+/g, "");
    return rule ? `${withAllRules} --without ${rule}` : withAllRules;
  });
}

/**
 * Returns the line for a client's next write, such as `put x 3 to n2 as w3`. Each has a new value.
 * @param {Run} run
 */
export function writeLine(run, server) {
  const number = clientActions(run).filter((action) => action !== "get").length + 1;
  return `put x ${number}${server ? ` to ${server}` : ""} as w${number}`;
}

/**
 * Returns the line for a client's next read, such as `get x to n2 as r1`.
 * @param {Run} run
 */
export function readLine(run, server) {
  const number = clientActions(run).filter((action) => action === "get").length + 1;
  return `get x${server ? ` to ${server}` : ""} as r${number}`;
}

/**
 * Returns a request that does not wait for a leader, or `null` if the line is none that does.
 */
export function withoutWaiting(line) {
  return /^(put|get) .* to leader /.test(line) ? line.replace(" to leader", "") : null;
}

/** @param {Run} run */
function clientActions(run) {
  return run.lines
    .filter((line) => line.command.operate)
    .map((line) => line.command.operate.action);
}
