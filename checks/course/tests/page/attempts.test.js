// An attempt at a task stays until the learner discards it, and counts only if it is their own.

import assert from "node:assert/strict";
import { test } from "node:test";

import { newBrowser, openSession } from "./fakes.js";

const TASK = { lesson: "two", slide: 3 };
const SOLVED_LINK = { ...TASK, scenario: "up 3\nseed 9\nwait 500ms\nkill n2\nwait 1s" };

/** Returns a tab in which the learner has crashed n3, and the browser of that tab. */
async function beginTask() {
  const browser = newBrowser();
  const tab = await openSession(TASK, browser);
  tab.stage.time = 400_000;
  await tab.session.addLine("kill n3");
  return { ...tab, browser };
}

test("a task goes on in another tab, at the same time, and is still the learner's own", async () => {
  const { session, addressBar, stage, browser } = await beginTask();
  stage.time = 2_000_000;
  session.save();

  const next = await openSession(TASK, browser);
  assert.equal(next.session.run.text, session.run.text);
  assert.deepEqual(next.addressBar.parts, addressBar.parts);
  assert.ok(next.addressBar.isOwn);
});

test("the learner's own link is their own in another tab, too", async () => {
  const { addressBar, browser } = await beginTask();
  const next = await openSession(addressBar.parts, browser);
  assert.ok(next.addressBar.isOwn);
});

test("a task goes on after a look at the slide before it", async () => {
  const { session, addressBar, follow } = await beginTask();
  for (const slide of [2, 3]) {
    addressBar.visit({ ...TASK, slide });
    await follow();
  }
  assert.match(session.run.text, /kill n3/);
});

test("what is undone stays undone", async () => {
  const { session, addressBar, follow, browser } = await beginTask();
  const firstAction = session.run.text;
  await session.addLine("kill n1");

  await addressBar.back();
  await follow();
  assert.equal((await openSession(TASK, browser)).session.run.text, firstAction);

  await addressBar.back();
  await follow();
  assert.ok(session.isScripted);
  assert.ok((await openSession(TASK, browser)).session.isScripted);
});

test("no action makes somebody else's attempt the learner's own", async () => {
  const { session, stage, attempts, learner } = await openSession(SOLVED_LINK);
  stage.time = 1_000_000;
  await session.addLine("put x 1");
  await session.replace(session.run.text, 0);
  await session.submit(`${session.run.text}# Mine.`);

  attempts.solve("two");
  assert.ok(!learner.hasSolved("two"));
  assert.match(attempts.warning("two"), /does not count/);
});

test("somebody else's link neither replaces nor discards the learner's attempt", async () => {
  const { session, browser } = await beginTask();
  for (const link of [SOLVED_LINK, { ...TASK, scenario: "up 3\nseed 9\nwait 9s" }]) {
    (await openSession(link, browser)).session.save();
  }

  // This is what "Start over" does.
  const other = await openSession(SOLVED_LINK, browser);
  other.attempts.discard("two");
  other.addressBar.visit(TASK);
  await other.follow();
  assert.equal(other.session.run.text, session.run.text);
});

test("a link without actions starts an attempt of the learner's own, in any size", async () => {
  const link = { ...TASK, scenario: "up 5\nseed 9\nwait 9s" };
  const { session, attempts, learner } = await openSession(link);
  await session.addLine("kill n2");

  attempts.solve("two");
  session.save();
  assert.ok(learner.hasSolved("two"));
  assert.equal(learner.attemptAt("two"), undefined);
});

test("a link that cannot be opened leaves an attempt the learner's own", async () => {
  const { addressBar, follow } = await beginTask();
  addressBar.visit({ ...TASK, scenario: "nonsense" });
  await assert.rejects(follow());
  addressBar.restore();
  assert.ok(addressBar.isOwn);
});

test("a task opens even if its stored attempt does not, and says so", async () => {
  const { learner, browser } = await beginTask();
  learner.setAttempt("two", { scenario: "nonsense" });

  const { session, stage } = await openSession(TASK, browser);
  assert.ok(session.isScripted);
  assert.match(stage.notice, /last attempt cannot be opened/);
});
