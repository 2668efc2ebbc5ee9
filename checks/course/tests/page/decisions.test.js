// What the picture says that a server has compared, and what it has answered.

import assert from "node:assert/strict";
import { test } from "node:test";

import { compareEnds, decisionOf } from "#viewer/decisions.js";

/** Returns a server in term 3 whose log has entries of these terms. */
function server(terms, more = {}) {
  const log = terms.map((term, position) => ({ index: position + 1, term, durable: true }));
  return { role: "follower", term: 3, vote: null, commit: 0, log, ...more };
}

/** Returns the decision of n1 about a message of n2. */
function decide(kind, values, before, after = before) {
  const fields = Object.entries(values).map(([name, value]) => [name, String(value)]);
  /** @type {any} */
  const step = { event: { server: "n1" }, message: { kind, from: "n2", term: 3, fields } };
  return decisionOf({ ...step, before, after });
}

const AFTER_TERM_2 = { prevLogIndex: 2, prevLogTerm: 2 };

test("the consistency check compares the previous entry with the follower's cell", () => {
  for (const log of [[1], [1, 1]]) {
    const { isYes, cells } = decide("AppendEntries", AFTER_TERM_2, server(log));
    assert.deepEqual([isYes, cells[0].term, cells[1].term], [false, 2, log[1]]);
  }
  assert.equal(decide("AppendEntries", AFTER_TERM_2, server([1, 2])), null);
});

test("an entry in a snapshot is not taken for a missing one", () => {
  assert.equal(decide("AppendEntries", AFTER_TERM_2, server([], { snapshot: 2 })), null);
});

test("a server that ignores a rule is shown with the answer that it gave", () => {
  const appended = decide("AppendEntries", AFTER_TERM_2, server([1, 1]), server([1, 1, 3]));
  assert.deepEqual([appended.isYes, appended.cells[1].term], [true, 1]);

  const longerButOlder = { lastLogIndex: 5, lastLogTerm: 1 };
  const voted = decide("RequestVote", longerButOlder, server([2]), server([2], { vote: "n2" }));
  assert.ok(voted.isYes && compareEnds(...voted.cells) < 0);
});

test("the entry of Figure 8 has a majority, but not the leader's term", () => {
  const leader = (matched) =>
    server([1, 1, 3], {
      role: "leader",
      voters: ["n1", "n2", "n3"],
      progress: { n2: { matched } },
    });
  const { isYes, tally, entry, term } = decide("AppendReply", {}, leader(0), leader(2));
  assert.deepEqual([isYes, tally.counted, entry.term, term], [false, ["n1", "n2"], 1, 3]);
});
