// The other parts of the page that need no browser.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";

import { Learner } from "#page/learner.js";
import { readingTime } from "#page/reading.js";
import {
  disabledRule,
  extended,
  readLine,
  resizedCluster,
  upTo,
  withoutRule,
  writeLine,
} from "#page/scenario.js";
import { Turns } from "#page/turns.js";

import { fakeStorage, play } from "./fakes.js";

test("actions run in order, even after one has failed", async () => {
  const log = [];
  const turns = new Turns({
    onBusy: (isBusy) => isBusy || log.push("idle"),
    onError: (error) => log.push(error.message),
  });
  turns.take(async () => {
    await setImmediate();
    throw new Error("first");
  });
  await turns.take(() => log.push("second"));
  assert.deepEqual(log, ["first", "second", "idle"]);
});

test("an expectation becomes a wait when a scenario is cut", () => {
  const run = play("up 3\nexpect leader within 1s\nwait 2s");
  assert.equal(upTo(run, 1_500_000).text, "up 3\nwait 1s  # expect leader within 1s\nwait 500ms");
});

test("playback and the next action keep the comments on and after the last wait", () => {
  const run = play("up 3\n# Before.\nwait 2s # On.\n# After.\n");
  assert.equal(extended(run, 4e6), "up 3\n# Before.\nwait 6s # On.\n# After.\n");
  assert.equal(upTo(run, 1e6).text, "up 3\n# Before.\nwait 1s # On.\n# After.");
  assert.equal(upTo(run, 3e6).text, run.text.trimEnd());
});

test("a cut keeps what was typed, up to the first action that it replaces", () => {
  const run = play("up 3\nwait 2s\nviolates safety\nwait 1s # Mine.\nkill n1 # Gone.\n# Gone.");
  const text = "up 3\nwait 1s\n# violates safety\n# Mine.";
  assert.deepEqual(upTo(run, 1e6), { text, isPast: true });
});

test("a rule is disabled before the comment on its line, and never by that comment", () => {
  const text = "up 3  # Try --without persist-vote.\nwait 1s";
  assert.equal(disabledRule(text), undefined);
  assert.equal(withoutRule(text, null), text);
  assert.equal(withoutRule(text, "first"), text.replace("up 3", "up 3 --without first"));
});

test("at most one rule is disabled", () => {
  const text = withoutRule(withoutRule("up 3\nwait 1s", "first"), "second");
  assert.equal(disabledRule(text), "second");
  assert.equal(withoutRule(text, null), "up 3\nwait 1s");
});

test("writes and reads are numbered separately", () => {
  const run = play("up 3\nput x 1\nget x\nput x 2");
  assert.equal(writeLine(run, "n2"), "put x 3 to n2 as w3");
  assert.equal(readLine(run), "get x as r2");
});

test("a task that is started over with another size keeps its seed and its preparation", () => {
  const rest = " --pre-vote false\nseed 7\nwait 500ms\nput x 1";
  assert.equal(resizedCluster(`up 3${rest}`, 5), `up 5${rest}`);
});

test("a longer caption gets more time to be read, and the fastest playback gets none", () => {
  assert.ok(readingTime("The leader crashes at once.", 1) > readingTime("It crashes.", 1));
  assert.equal(readingTime("It crashes.", 12), 0);
});

test("tabs share the seed and the solutions", () => {
  const storage = fakeStorage();
  const firstTab = new Learner(() => storage, assert.fail);
  const secondTab = new Learner(() => storage, assert.fail);

  assert.equal(firstTab.seed, secondTab.seed);
  firstTab.solve("write");
  secondTab.solve("level-1", "timeout n1");
  assert.ok(secondTab.hasSolved("write") && !secondTab.hasSolved("election"));
  assert.equal(firstTab.answerTo("level-1"), "timeout n1");
});

test("the progress of version 0.7.0 opens", () => {
  const file = new URL("../stored/0.7.0/raftlab-progress.json", import.meta.url);
  const storage = fakeStorage({ "raftlab-progress": readFileSync(file, "utf8") });
  const learner = new Learner(() => storage, assert.fail);

  learner.solve("election");
  assert.equal(learner.seed, 66543865);
  assert.ok(learner.hasSolved("write") && learner.hasSolved("figure-8"));
  assert.match(learner.answerTo("level-1"), /^timeout n/);
  assert.equal(learner.roundOf("vote"), 2);
});

test("without storage, solutions last as long as the page, and the learner is told once", () => {
  let warnings = 0;
  const blocked = () => {
    throw new Error("blocked");
  };
  const learner = new Learner(blocked, () => warnings++);

  const { seed } = learner;
  learner.solve("write");
  assert.ok(learner.hasSolved("write"));
  assert.equal(learner.seed, seed);
  assert.equal(warnings, 1);
});
