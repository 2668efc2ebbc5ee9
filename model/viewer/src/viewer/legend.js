// The legend below the logs.

/** @import { Introduced, SymbolName } from "#viewer/introduced.js" */
import { html } from "#viewer/dom.js";

/**
 * The samples, each with its CSS classes and its text. A symbol of the stage is explained only
 * while it is new, so that the legend stays short.
 * @type {{ symbol: SymbolName, look: string, text?: string, meaning: string, isOnStage?: true }[]}
 */
const SAMPLES = [
  { symbol: "role", look: "rv-key-leader", meaning: "leader", isOnStage: true },
  { symbol: "timer", look: "rv-key-timer", meaning: "time until an election", isOnStage: true },
  { symbol: "heartbeat", look: "rv-key-heartbeat", meaning: "heartbeat", isOnStage: true },
  { symbol: "term", look: "rv-key-term", text: "1", meaning: "term of the entry" },
  { symbol: "commit", look: "rv-entry rv-uncommitted", meaning: "uncommitted" },
  { symbol: "commit", look: "rv-entry rv-committed", meaning: "committed" },
  {
    symbol: "commit",
    look: "rv-entry rv-committed",
    text: "✓",
    meaning: "and the server knows it",
  },
  { symbol: "commit", look: "rv-lit", text: "2/3", meaning: "on a majority" },
  { symbol: "disk", look: "rv-entry rv-unsynced", meaning: "not on disk" },
  { symbol: "no-op", look: "rv-entry rv-committed rv-key-bookkeeping", meaning: "bookkeeping" },
  { symbol: "progress", look: "rv-match", meaning: "matchIndex" },
  { symbol: "progress", look: "rv-next-index", meaning: "nextIndex" },
  { symbol: "no-op", look: "rv-key-message rv-append", text: "copy", meaning: "AppendEntries" },
  { symbol: "vote", look: "rv-key-message rv-vote", text: "vote?", meaning: "RequestVote" },
];

/** What the look of an entry means to a learner who knows nothing of Raft yet. */
const FIRST_SAMPLES = [
  { look: "rv-entry rv-committed", meaning: "confirmed" },
  { look: "rv-entry rv-uncommitted", meaning: "not confirmed" },
];

/** @param {Introduced} introduced */
export function legend(introduced) {
  const shown = SAMPLES.filter(({ symbol, isOnStage }) =>
    isOnStage ? introduced.isNew(symbol) : introduced.has(symbol),
  );
  const items = shown.map(({ symbol, look, text, meaning }) => {
    const sample = html("i", { class: `${look} rv-term-0` }, text);
    return html("span", { class: introduced.look(symbol) }, sample, meaning);
  });
  if (!introduced.has("no-op")) {
    for (const { look, meaning } of FIRST_SAMPLES) {
      items.push(html("span", {}, html("i", { class: `${look} rv-term-0` }), meaning));
    }
  }
  if (introduced.isNew("no-op")) {
    const meaning = " the empty entry with which a leader starts";
    items.push(html("span", { class: "rv-new" }, html("b", {}, "no-op:"), meaning));
  }
  return html("p", { class: "rv-legend" }, items);
}
