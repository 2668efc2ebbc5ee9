// The text of a session. Every click becomes a line of it.

// Returns a duration in the notation of scenarios.
export function duration(us) {
  if (us % 1e6 === 0) return `${us / 1e6}s`;
  return us % 1000 === 0 ? `${us / 1000}ms` : `${us}us`;
}

// The line that stops the cluster.
const DOWN = /^\s*down\b.*$/m;
const verbOf = (line) => line.text.trim().split(/\s+/)[0];

// Returns the scenario's `text` up to `time` (microseconds), and `isPast`: whether commands other than `wait` and
// `down` were cut off. `expect` lines become waits: they may no longer hold, and waiting is faster to simulate.
export function upTo(run, time) {
  const rows = run.text.split("\n");
  for (const line of run.lines.filter((line) => verbOf(line) === "expect")) {
    rows[line.line - 1] = `${line.until > line.at ? `wait ${duration(line.until - line.at)}  ` : ""}# ${line.text}`;
  }
  const isBefore = (line) => verbOf(line) !== "down" && line.at < time && (line.until <= time || !/^(wait|expect)$/.test(verbOf(line)));
  const next = run.lines.findIndex((line) => !isBefore(line));
  if (next < 0) return { text: rows.slice(0, run.lines.at(-1).line).join("\n"), isPast: false };
  const line = run.lines[next];
  const kept = rows.slice(0, next ? run.lines[next - 1].line : 0);
  if (line.at < time && line.until > time) kept.push(`wait ${duration(time - line.at)}`);
  return { text: kept.join("\n").trimEnd(), isPast: run.lines.slice(next).some((line) => !/^(wait|down)$/.test(verbOf(line))) };
}

// Returns the scenario with more time at its end, or `null` if it stops the cluster or ends with an expectation.
export function extended(run, us) {
  const last = run.lines[run.lines.length - 1];
  if (DOWN.test(run.text) || verbOf(last) === "expect") return null;
  if (verbOf(last) !== "wait") return `${run.text.trimEnd()}\nwait ${duration(us)}\n`;
  const rows = run.text.split("\n").slice(0, last.line - 1);
  return [...rows, `wait ${duration(last.until - last.at + us)}`, ""].join("\n");
}

// Returns the sentences in the comment at the start: a title, and what happens.
export function heading(text) {
  const [comment] = text.split(/\n(?!#)/, 1);
  const lines = comment.split("\n").filter((line) => line.startsWith("#")).map((line) => line.slice(1).trim());
  return { title: lines[0] || "", about: lines.slice(1).join(" ").trim() };
}

// Returns the name of the disabled rule, or `null` if all are enabled.
export function disabledRule(text) {
  const found = /^up\b.*--without[ =](\S+)/m.exec(text);
  return found && found[1];
}

// Returns the scenario with this rule disabled and all others enabled. `null` enables all.
export function withoutRule(text, rule) {
  return text.replace(/^up\b.*$/m, (line) => line.replace(/ --without[ =]\S+/g, "") + (rule ? ` --without ${rule}` : ""));
}

// Returns a client's request in words: `put x 1 to n2` is "write x = 1 through n2".
export function requestText(text) {
  return text.replace(/ as \S+$/, "").replace(/^put (\S+) (\S+)/, "write $1 = $2").replace(/^get /, "read ").replace(" to ", " through ");
}

// Returns the line for a client's request: `put x 3 to n2 as w3`. Each write has a new value.
export function clientLine(text, verb, server) {
  const count = (text.match(new RegExp(`^${verb} `, "gm")) || []).length + 1;
  const to = server ? ` to ${server}` : "";
  return verb === "put" ? `put x ${count}${to} as w${count}` : `get x${to} as r${count}`;
}
