// The content of a cell in the grid of logs: an entry, or a snapshot. Sizes are in em, and match
// those of the style sheet.

/** @import { LogEntry, ServerState } from "#viewer/stream.js" */
import { html, textWidth } from "#viewer/dom.js";
import { membersText } from "#viewer/words.js";

/** Maximum number of characters of a command that is shown on one line, in a large font. */
const SHORT_COMMAND = 6;

/** Maximum number of writes that a snapshot lists. */
const SNAPSHOT_WRITES_MAX = 3;

/** Font sizes of a label at which it must still fit into its cell. */
const FONT_SIZES = { command: 1, change: 0.9, other: 0.8 };
/** Maximum width of a label. A longer one is cut off. */
const LABEL_WIDTH_MAX = 8;
/** Width of each digit of a term. */
const DIGIT_WIDTH = 1.3;

/**
 * Returns whether an entry is the servers' own business, such as an address or a client's session.
 * It is drawn as a narrow bar, so that writes and membership changes stand out.
 * @param {Pick<LogEntry, "kind">} entry
 */
export function isBookkeeping({ kind }) {
  return kind === "session" || kind === "bookkeeping";
}

/**
 * Returns the lines of an entry's label, and its style, which is also a CSS class.
 * @param {LogEntry} entry
 * @returns {{ lines: string[], style: keyof typeof FONT_SIZES }}
 */
export function entryLabel({ kind, value, change }) {
  if (change) return { lines: [change.text, change.detail], style: "change" };
  if (kind === "no-op") return { lines: ["no-op"], style: "other" };
  if (isBookkeeping({ kind })) {
    return { lines: [kind === "session" ? kind : "internal"], style: "other" };
  }
  if (kind === "command") {
    if (value.length <= SHORT_COMMAND) return { lines: [value], style: "command" };
    return { lines: value.replace("=", "=\n").split("\n"), style: "other" };
  }
  return { lines: [kind === "routine" ? "write" : value], style: "other" };
}

/**
 * Returns the term and the label of an entry.
 * @param {LogEntry} entry
 */
export function entryContent(entry, { showsTerm }) {
  const { lines, style } = entryLabel(entry);
  const spans = lines.map((line) => html("span", {}, line));
  return [
    showsTerm && html("b", {}, entry.term),
    html("div", { class: `rv-label-${style}` }, spans),
  ];
}

/**
 * Returns the width that an entry needs, with its term beside its label or stacked on top of it.
 * @param {LogEntry} entry
 */
export function entryWidth(entry, { isStacked }) {
  const { lines, style } = entryLabel(entry);
  const [first, ...rest] = lines;
  // Below a term, a change has no room for its second line.
  const others = isStacked && style === "change" ? [] : rest;
  const isBold = style === "command" || style === "change";
  const widths = [
    emWidth(first, FONT_SIZES[style], isBold ? 700 : 400),
    ...others.map((line) => emWidth(line, FONT_SIZES.other, 400)),
  ];

  const label = Math.min(Math.max(...widths), LABEL_WIDTH_MAX);
  const term = String(entry.term).length * DIGIT_WIDTH;
  return isStacked ? Math.max(label, term) + 0.7 : label + term + 1.8;
}

function emWidth(text, size, weight) {
  return (size * textWidth(text, 100, weight)) / 100;
}

/** @param {ServerState} state */
export function snapshotBox({ snapshot, snapshot_members: members, snapshot_data: data }) {
  const writes = data?.length > SNAPSHOT_WRITES_MAX ? `${data.length} keys` : data?.join(" ");
  const parts = [
    html("span", {}, `snapshot 1–${snapshot}`),
    writes ? html("b", {}, `data: ${writes}`) : null,
    members && html("span", {}, membersText(members)),
  ];
  return html("div", { class: "rv-snapshot" }, parts);
}

/** Returns the CSS class with the color of a term. There are eight, and term 1 has the first. */
export function termClass(term) {
  return term > 0 ? `rv-term-${(term - 1) % 8}` : "rv-no-term";
}
