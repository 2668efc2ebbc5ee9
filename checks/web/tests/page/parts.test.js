// The other parts of the page that need no browser.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";

import { Learner } from "#page/learner.js";
import {
  disabledRule,
  readLine,
  resizedCluster,
  upTo,
  withoutRule,
  writeLine,
} from "#page/scenario.js";
import { Turns } from "#page/turns.js";

import { play } from "./fakes.js";

const SOLUTION = { text: "up 3", reached: [{ evidence: "n1 is down" }] };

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

test("a new cluster for a task has the flags of the lesson's last restart", () => {
  const text = resizedCluster("up 3 --pre-vote false\nrestart all --pre-vote true", 5);
  assert.equal(text, "up 5 --pre-vote false --pre-vote true\nwait 500ms\n");
});

test("tabs share the solutions, and a new solution keeps the explanation", () => {
  const items = new Map();
  const storage = {
    getItem: (key) => items.get(key) ?? null,
    setItem: (key, value) => items.set(key, value),
  };
  const firstTab = new Learner(() => storage, assert.fail);
  const secondTab = new Learner(() => storage, assert.fail);

  firstTab.solve({ source: "write" }, SOLUTION);
  secondTab.explain("write", "A majority is enough.");
  firstTab.solve({ source: "write" }, { ...SOLUTION, text: "up 5" });
  assert.equal(secondTab.solved.write.words, "A majority is enough.");
  assert.equal(secondTab.solved.write.scenario, "up 5");
});

test("without storage, solutions last as long as the page, and the learner is told once", () => {
  let warnings = 0;
  const blocked = () => {
    throw new Error("blocked");
  };
  const learner = new Learner(blocked, () => warnings++);

  learner.solve({ source: "write" }, SOLUTION);
  learner.rename("Ada");
  assert.equal(learner.solved.write.evidence, "n1 is down");
  assert.equal(warnings, 1);
});
