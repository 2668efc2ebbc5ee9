// What the stage says and offers, as far as that needs no browser.

import assert from "node:assert/strict";
import { test } from "node:test";

import { canHeal, serverChoices } from "#page/choices.js";
import { PartitionPlan } from "#page/partition.js";
import { removedServers } from "#page/scenario.js";
import { Introduced } from "#viewer/introduced.js";
import { Timeline } from "#viewer/timeline.js";
import { failureText, membersText, plainText, roleName } from "#viewer/words.js";

const NAMES = ["n1", "n2", "n3", "n4", "n5"];
const FOLLOWER = {
  role: "follower",
  term: 1,
  log: [],
  commit: 0,
  members: "{n1 n2 n3}",
  voters: ["n1", "n2", "n3"],
};

/** Returns a timeline in which n1 appends each configuration in one step, and commits it in the next. */
function timelineOf(...configurations) {
  const entries = configurations.map(([value, change], position) => ({
    index: position + 1,
    term: 1,
    kind: "configuration",
    value,
    change: { added: [], removed: [], ...change },
  }));
  const states = entries.flatMap(({ index, value }) =>
    [index - 1, index].map((commit) => ({
      ...FOLLOWER,
      members: value,
      voters: value.split("|")[0].match(/n\d/g),
      commit,
      log: structuredClone(entries.slice(0, index)),
    })),
  );
  const events = states.map((n1, step) => ({
    at: step + 1,
    kind: "other",
    server: "n1",
    after: { n1 },
  }));
  return new Timeline(
    { servers: ["n1", "n2"], initial: { n1: FOLLOWER, n2: FOLLOWER }, events },
    false,
  );
}

function menuOf(state, slide) {
  return serverChoices("n2", { state, requests: {}, faults: [] }, new Introduced(slide));
}

const labelsOf = (choices) => choices.map(({ label }) => label);

test("a configuration reads as its voters and learners", () => {
  assert.equal(membersText("{n1 n2 | n3}"), "voters n1 n2, learner n3");
});

test("a server is removed from the commit of its removal until it is added again", () => {
  const timeline = timelineOf(["{n1 n3}", { removed: ["n2"] }], ["{n1 n2 n3}", { added: ["n2"] }]);
  const roles = [1, 2, 4].map((moment) => roleName(timeline.statesAt(moment).n2, "n2"));
  assert.deepEqual(roles, ["Follower", "Removed", "Follower"]);
});

test("a removed server can be crashed only while it disturbs the others", () => {
  assert.deepEqual(menuOf({ ...FOLLOWER, isRemoved: true }), []);

  const labels = labelsOf(menuOf({ ...FOLLOWER, isRemoved: true, role: "candidate" }));
  assert.ok(labels.includes("Crash") && !labels.includes("Remove"));
});

test("a menu has only the actions that are introduced, and marks the new ones", () => {
  const menu = menuOf(FOLLOWER, { introduced: ["crash", "timeout"], introduces: ["timeout"] });
  assert.deepEqual(labelsOf(menu), ["Crash", "Election timeout"]);
  assert.deepEqual(labelsOf(menu.filter(({ look }) => look)), ["Election timeout"]);
  assert.ok(menu.every(({ group }) => !group));
});

test("a full menu puts all but the most used actions into groups", () => {
  const large = menuOf(FOLLOWER).filter(({ group }) => !group);
  assert.deepEqual(labelsOf(large), ["Crash", "Isolate"]);
});

test("a partition starts with the leader in a minority, and servers change sides", () => {
  const plan = new PartitionPlan(NAMES, "n5", []);
  assert.equal(plan.lines, "partition n1,n5 | n2,n3,n4");

  plan.move("n1");
  plan.move("n5");
  assert.ok(!plan.hasTwoSides);
  plan.move("n3");
  assert.equal(plan.lines, "partition n3 | n1,n2,n4,n5");
});

test("a partition ends the one before it, unless that would also repair a disk", () => {
  const cut = { repair: "heal", cut: [["n1", "n2"]] };
  const slowDisk = { repair: "heal" };
  assert.match(new PartitionPlan(NAMES, "n1", [cut]).lines, /^heal\npartition/);
  assert.match(new PartitionPlan(NAMES, "n1", [cut, slowDisk]).lines, /^partition/);
});

test("of a new action, only the choice that matters is marked", () => {
  const names = ["members", "slow-disk"];
  const menu = menuOf({ ...FOLLOWER, learners: ["n2"] }, { introduced: names, introduces: names });
  assert.deepEqual(labelsOf(menu.filter(({ look }) => look)), ["Promote", "Very slow (2.5 s)"]);
});

test("healing is not offered for a server that is down", () => {
  assert.ok(!canHeal([{ repair: "start n1" }]));
  assert.ok(canHeal([{ repair: "heal" }]));
});

test("a configuration in a sentence is put into words", () => {
  assert.equal(plainText("n1 uses {n1 n2 | n3}"), "n1 uses (voters n1 n2, learner n3)");
  assert.equal(plainText("3@1:{n1 n2}"), "entry 3 of term 1 (voters n1 n2)");
});

test("a request that has not succeeded says why, in words that the learner has met", () => {
  const refused = { failure: "not-leader" };
  const everything = new Introduced();
  const words = (request, introduced = everything) =>
    Object.values(failureText(request, introduced)).join(": ");
  assert.equal(words({ ...refused, server: "n2" }), "failed: not the leader");
  assert.equal(words(refused), "failed: found no leader");
  assert.equal(words({ failure: "no-answer" }), "no answer");
  assert.match(words({ command: "x=1", failure: "no-answer" }), /^unknown: no answer/);
  assert.equal(words(refused, new Introduced({ introduced: [] })), "not confirmed");
});

test("a server is out of a scenario after `remove`, but not after a mere proposal", () => {
  assert.deepEqual(removedServers("up 5\nremove n2\npropose remove n3"), ["n2"]);
});
