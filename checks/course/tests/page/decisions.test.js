// What the picture says that a server has compared, and what it has answered.

import assert from "node:assert/strict";
import { test } from "node:test";

import { compareEnds, decisionOf, lostEntry } from "#viewer/decisions.js";
import { majorityAvoiding } from "#viewer/raft.js";
import { Timeline } from "#viewer/timeline.js";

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

/** Returns the data of a snapshot of these commands, after a client has sent `request`. */
function dataAfter(values, request = "write x = 1") {
  const log = values.map((value, position) => ({ index: position + 1, kind: "command", value }));
  const after = { n1: server([], { log, commit: log.length }) };
  const events = [{ at: 1, after, request: { client: 0, text: request } }];
  /** @type {any} */
  const stream = { servers: ["n1"], initial: { n1: server([]) }, events };
  return new Timeline(stream, false).dataUpTo(log.length);
}

test("a snapshot has the last value of each key that was not deleted", () => {
  assert.deepEqual(dataAfter(["x=1", "y=1", "x=2", "delete-y"]), ["x=2"]);
});

test("a snapshot claims no data if a write may have failed its condition", () => {
  assert.equal(dataAfter(["x=1", "x=2"], "compare-and-swap x"), null);
});

test("a lost entry is the first committed one that the leader lacks", () => {
  /** @type {any} */
  const states = {
    n1: server([1, 1, 1], { commit: 2 }),
    n2: server([1, 3]),
    n3: server([1, 1, 3]),
  };
  assert.deepEqual(lostEntry("n2", states).cells, [
    { server: "n1", index: 2, term: 1 },
    { server: "n2", index: 2, term: 3 },
  ]);
  assert.equal(lostEntry("n3", states), null);
});

test("the old majority that is drawn avoids the new voters, whichever they are", () => {
  assert.deepEqual(majorityAvoiding(["n1", "n2", "n3"], ["n1"]), ["n2", "n3"]);
  assert.deepEqual(majorityAvoiding(["n1", "n2", "n3"], ["n3"]), ["n1", "n2"]);
});
