// The text of a session. Every click becomes a line of it.

// Returns the session of a new cluster. It has the paper's plain election, and messages that are slow enough to follow.
export function newCluster(size, rest = "wait 3s") {
  return `up ${size} --pre-vote false --check-quorum false --heartbeat-interval 400ms --link-latency 10ms --sync-latency 5ms\n${rest}\n`;
}

// Returns the value that the session has given to a flag of the servers up to a time, if any.
export function flagAt({ lines }, time, name) {
  const words = lines.filter((line) => line.from_us <= time).flatMap(({ command }) => (command.up || command.restart)?.flags || []).flatMap((word) => word.split("="));
  return words.findLast((_, at) => words[at - 1] === `--${name}`);
}

// Returns a duration in the notation of scenarios.
function duration(us) {
  if (us % 1e6 === 0) return `${us / 1e6}s`;
  return us % 1000 === 0 ? `${us / 1000}ms` : `${us}us`;
}

// Returns whether the command of a played line is of one of these kinds, such as `wait`.
export const isKind = ({ command }, ...kinds) => kinds.some((kind) => command[kind] !== undefined);

// Returns the scenario's `text` up to `time` (microseconds), and `isPast`: whether commands that act were cut
// off. `expect` lines become waits: they may no longer hold, and waiting is faster to simulate.
export function upTo({ text, lines }, time) {
  const rows = text.split("\n");
  for (const { line, from_us: from, until_us: until } of lines.filter((line) => isKind(line, "expect"))) {
    rows[line - 1] = `${until > from ? `wait ${duration(until - from)}  ` : ""}# ${rows[line - 1]}`;
  }
  // The seed applies from the start, whenever its line has its turn.
  const isBefore = (line) => isKind(line, "seed") || (isKind(line, "wait", "expect") ? line.until_us <= time && line.from_us < time : line.from_us < time);
  const later = lines.filter((line) => !isBefore(line));
  const kept = rows.slice(0, lines.findLast(isBefore).line);
  if (later[0]?.from_us < time) kept.push(`wait ${duration(time - later[0].from_us)}`);
  return { text: kept.join("\n").trimEnd(), isPast: later.some((line) => !isKind(line, "wait", "expect", "violates")) };
}

// Returns the scenario with more time at its end, or `null` if it stops the cluster or ends with an expectation.
export function extended({ text, lines, is_final: isFinal }, us) {
  const last = lines.at(-1);
  if (isFinal || isKind(last, "expect")) return null;
  if (!isKind(last, "wait")) return `${text.trimEnd()}\nwait ${duration(us)}\n`;
  return [...text.split("\n").slice(0, last.line - 1), `wait ${duration(last.until_us - last.from_us + us)}`, ""].join("\n");
}

// Returns the name of the disabled rule, if there is one.
export const disabledRule = (text) => /^up\b.*--without[ =](\S+)/m.exec(text)?.[1];

// Returns the scenario with this rule disabled and all others enabled. `null` enables all.
export function withoutRule(text, rule) {
  return text.replace(/^up\b.*$/m, (line) => line.replace(/ --without[ =]\S+/g, "") + (rule ? ` --without ${rule}` : ""));
}

// Returns the line for a client's request: `put x 3 to n2 as w3`. Each write has a new value.
export function clientLine({ lines }, verb, server) {
  const count = lines.filter(({ command: { operate } }) => operate && (operate.action === "get") === (verb === "get")).length + 1;
  const to = server ? ` to ${server}` : "";
  return verb === "put" ? `put x ${count}${to} as w${count}` : `get x${to} as r${count}`;
}
