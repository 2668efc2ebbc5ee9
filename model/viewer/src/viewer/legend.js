// The legend below the logs.

/** @import { Introduced, SymbolName } from "#viewer/introduced.js" */
import { html } from "#viewer/dom.js";

/**
 * The samples, each with its CSS classes and its text. `of` selects what it explains: a sample is
 * shown only while the picture has that. One without `of` is shown only while its symbol is new.
 * @type {{ symbol: SymbolName, look: string, text?: string, meaning: string, of?: string }[]}
 */
const SAMPLES = [
  { symbol: "role", look: "rv-key-leader", meaning: "leader" },
  { symbol: "timer", look: "rv-key-timer", meaning: "time until an election" },
  { symbol: "heartbeat", look: "rv-key-heartbeat", meaning: "heartbeat" },
  { symbol: "timer", look: "rv-key-heartbeat", meaning: "heartbeat arrives", of: ".rv-beat" },
  {
    symbol: "timer",
    look: "rv-entry rv-key-overlap",
    meaning: "a new leader, while the old lease lasts",
    of: ".rv-overlap",
  },
  { symbol: "term", look: "rv-key-term", text: "1", meaning: "term of the entry", of: ".rv-entry" },
  {
    symbol: "commit",
    look: "rv-entry rv-uncommitted",
    meaning: "uncommitted",
    of: ".rv-uncommitted",
  },
  { symbol: "commit", look: "rv-entry rv-committed", meaning: "committed", of: ".rv-elsewhere" },
  {
    symbol: "commit",
    look: "rv-entry rv-committed",
    text: "✓",
    meaning: "committed, and the server knows it",
    of: ".rv-committed",
  },
  { symbol: "commit", look: "rv-lit", text: "2/3", meaning: "on a majority", of: ".rv-lit" },
  { symbol: "disk", look: "rv-entry rv-unsynced", meaning: "not on disk", of: ".rv-unsynced" },
  {
    symbol: "no-op",
    look: "rv-entry rv-committed rv-key-bookkeeping",
    meaning: "bookkeeping",
    of: ".rv-bookkeeping",
  },
  { symbol: "progress", look: "rv-match", meaning: "matchIndex", of: ".rv-match" },
  { symbol: "progress", look: "rv-next-index", meaning: "nextIndex", of: ".rv-next-index" },
  {
    symbol: "no-op",
    look: "rv-key-message rv-append",
    text: "copy",
    meaning: "AppendEntries",
    of: "[data-kind=AppendEntries] text",
  },
  {
    symbol: "vote",
    look: "rv-key-message rv-vote",
    text: "vote?",
    meaning: "RequestVote",
    of: "[data-kind=RequestVote] text",
  },
  {
    symbol: "term",
    look: "rv-key-message rv-key-outdated",
    text: "gray",
    meaning: "its receiver is in a newer term",
    of: ".rv-outdated",
  },
];

/** What the look of an entry means to a learner who knows nothing of Raft yet. */
const FIRST_SAMPLES = [
  { look: "rv-entry rv-committed", meaning: "confirmed", of: ".rv-elsewhere" },
  { look: "rv-entry rv-uncommitted", meaning: "not confirmed", of: ".rv-uncommitted" },
];

/** @param {Introduced} introduced */
export function legend(introduced) {
  const item = ({ symbol = null, look, text = null, meaning, of = null }) => {
    const sample = html("i", { class: `${look} rv-term-0` }, text);
    return html("span", { class: introduced.look(symbol), "data-of": of }, sample, meaning);
  };
  const known = SAMPLES.filter(({ symbol, of }) =>
    of ? introduced.has(symbol) : introduced.isNew(symbol),
  );
  const items = known.map(item);
  if (!introduced.has("no-op")) items.push(...FIRST_SAMPLES.map(item));
  if (introduced.isNew("no-op")) {
    const meaning = " the empty entry with which a leader starts";
    items.push(html("span", { class: "rv-new" }, html("b", {}, "no-op:"), meaning));
  }
  return html("p", { class: "rv-legend" }, items);
}

/** Hides each sample of a screen's legend that its picture lacks. The strip of time comes first. */
export function trimLegend(screen) {
  const hasStrip = screen.querySelector(".rv-strip:not([hidden])");
  const picture = hasStrip ? ".rv-strip" : ":is(.rv-stage, .rv-table)";
  for (const item of screen.querySelectorAll(".rv-legend [data-of]")) {
    item.hidden = !screen.querySelector(`${picture} ${item.dataset.of}`);
  }
}
