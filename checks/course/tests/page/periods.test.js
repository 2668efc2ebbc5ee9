// What the strip of time draws for leases and slow disks.

import assert from "node:assert/strict";
import { test } from "node:test";

import { endByClock, overlaps, recentPast } from "#viewer/periods.js";
import { Timeline } from "#viewer/timeline.js";

const FOLLOWER = { role: "follower", term: 1, commit: 0, log: [] };
const LEADER = { ...FOLLOWER, role: "leader" };

/** Returns the recent past of a run in which n1 has these periods, and n2 takes over after 2 s. */
function takeover(periods, faults) {
  /** @type {any} */
  const stream = {
    unit: "us",
    servers: ["n1", "n2"],
    initial: { n1: LEADER, n2: FOLLOWER },
    events: [
      { at: 100_000, server: "n1", periods },
      { at: 2e6, server: "n2", after: { n2: { ...LEADER, term: 2 } } },
    ],
    faults,
  };
  return recentPast(new Timeline(stream, false), 2);
}

test("a lease outlasts its leader only if that leader's clock is slow", () => {
  const lease = [{ server: "n1", kind: "lease", ago: 0, lasted: 0, left: 900_000 }];
  const skew = (server) => [{ kind: "clock", from: 0, servers: [server], percent: 25 }];
  assert.deepEqual(overlaps(takeover(lease, skew("n1")).spans), [{ from: 2e6, to: 3.7e6 }]);
  assert.deepEqual(overlaps(takeover(lease, skew("n2")).spans), []);
});

test("a clock counts at its wrong speed only while its fault lasts", () => {
  assert.equal(endByClock(0, 100, [{ from: 40, to: 80, percent: 50 }]), 120);
  assert.equal(endByClock(0, 100, [{ from: 40, percent: 0 }]), Infinity);
});

test("an ordinary change of leader gets no strip", () => {
  assert.equal(takeover([], []), null);
});
