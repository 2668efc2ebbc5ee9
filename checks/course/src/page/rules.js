// The panel "Rules", which lists the rules of Raft that can be disabled.

/** @import { Rule } from "#page/answers.js" */
import { address } from "#page/address.js";
import { button, find, openPanel } from "#page/widgets.js";
import { html } from "#viewer/dom.js";
import { plainText } from "#viewer/words.js";

/** Words that learners use, and that the statements of these rules lack. */
const SYNONYMS = {
  "one-vote-per-term": "split brain, two leaders, double vote, votedFor, RequestVote",
  "majority-elects": "split brain, two leaders, quorum, network partition, minority, split vote",
  "persist-vote": "votedFor, fsync, stable storage, persistence, reboot",
  "persist-term": "currentTerm, fsync, stable storage, persistence, reboot",
  "up-to-date-log":
    "longest log, election restriction, lastLogIndex, lastLogTerm, RequestVote, data loss",
  "last-term-first": "longest log, longer log, lastLogIndex, lastLogTerm",
  "prev-entry-matches": "prevLogIndex, prevLogTerm, consistency check, AppendEntries, hole, gap",
  "rejection-goes-back": "prevLogIndex, nextIndex, backtracking, log repair",
  "truncate-only-on-conflict": "rollback, overwrite, truncation, out of order, AppendEntries",
  "majority-commits": "quorum, network partition, minority, data loss, lost write",
  "commit-own-term": "Figure 8, previous term, old term, no-op, noop",
  "commit-within-match": "leaderCommit, commitIndex",
  "read-confirms-leadership": "stale read, dirty read, ReadIndex, zombie leader, split brain",
  "one-server-at-a-time": "joint consensus, reconfiguration, add a node, split brain",
  "pre-vote-first": "prevote, disruptive server, term inflation",
};

/**
 * Opens the panel with a query in its search box.
 * @param {Rule[]} rules
 * @param {string} query
 * @param {((rule: Rule) => void) | null} onDisable Is `null` if there is no cluster to change.
 */
export function openRules(rules, query, onDisable) {
  const searchBox = find("#rules input");
  const drawMatches = () => {
    const found = rules.filter((rule) => !rule.is_variant && matches(rule, searchBox.value));
    const items = found.map((rule) => ruleItem(rule, onDisable));
    if (items.length === 0) items.push(html("li", {}, "No rule has these words."));
    find("#rules ul").replaceChildren(...items);
  };

  searchBox.value = query;
  searchBox.oninput = drawMatches;
  drawMatches();
  openPanel("#rules");
}

/**
 * Returns whether each word of a query occurs in a rule, outside of its source code. Hyphens may
 * stand for spaces, and the word "rule" fits all, so that "current-term commit rule" is found.
 */
function matches(rule, query) {
  const fields = Object.values({ ...rule, code: "", synonyms: SYNONYMS[rule.name] });
  const text = `rule ${fields.join(" ")}`.toLowerCase();
  const words = query.toLowerCase().split(/\s+/);
  return words.every((word) => text.includes(word) || text.includes(word.replaceAll("-", " ")));
}

/** @param {Rule} rule */
function ruleItem(rule, onDisable) {
  const action = rule.is_simulated ? "Disable" : "Break it in the checker";
  return html(
    "li",
    {},
    html("p", {}, html("b", {}, rule.statement), ` ${plainText(rule.section)}`),
    html("p", {}, `Without it: ${rule.consequence}`),
    rule.code && sourceLine(rule.code),
    onDisable && button(action, () => onDisable(rule)),
    html("a", { href: address({ counterexample: rule.name }) }, "Watch what goes wrong"),
  );
}

export function sourceLine({ place, text }) {
  return html("p", { class: "code" }, html("span", {}, place), html("code", {}, text));
}
