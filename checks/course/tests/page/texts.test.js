// What the user has typed stays until they discard it.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { Learner } from "#page/learner.js";
import { newCluster } from "#page/scenario.js";
import { Texts } from "#page/texts.js";

import { fakeStorage, newBrowser } from "./fakes.js";

function openTab(browser = newBrowser(), tabStorage = fakeStorage()) {
  return new Texts(new Learner(() => browser, assert.fail), () => tabStorage);
}

function cluster(text) {
  return { text, lesson: null };
}

test("a draft outlasts its tab, playback and actions, but belongs to one cluster", () => {
  const browser = newBrowser();
  openTab(browser).edit(cluster("up 3\nwait 1s"), "mine");

  const texts = openTab(browser);
  for (const text of ["up 3\nwait 5s", "up 3\nkill n1\nwait 4s", "up 3 --without rule\nwait 1s"]) {
    assert.equal(texts.draftOf(cluster(text)), "mine", text);
  }
  assert.equal(texts.draftOf(cluster("up 5\nwait 1s")), undefined);
  assert.deepEqual(texts.all[0].parts, { scenario: "up 3\nwait 1s" });

  texts.all[0].discard();
  assert.deepEqual(openTab(browser).all, []);
});

test("the draft of a lesson stays on other slides, and after an action", () => {
  const texts = openTab();
  texts.edit({ text: "say Hello\nup 3", lesson: { source: "two", number: 1 } }, "mine");
  const attempt = { text: "up 3\nkill n1", lesson: { source: "two", number: 3 } };
  assert.equal(texts.draftOf(attempt), "mine");
});

test("a text that has been run is kept, until the user edits it into another", () => {
  const texts = openTab();
  const run = (original, text) => {
    texts.edit(cluster(original), text);
    texts.markRun(cluster(original), text);
  };
  const kept = () => texts.all.map(({ text }) => text);

  run("up 3\nwait 1s", "up 3\nkill n1\nwait 1s # First.");
  run("up 3\nwait 1s", "up 3\nkill n2");
  assert.deepEqual(kept(), ["up 3\nkill n2", "up 3\nkill n1\nwait 1s # First."]);

  run("up 3\nkill n1\nwait 5s # First.\nheal", "up 3\nkill n3");
  assert.deepEqual(kept(), ["up 3\nkill n3", "up 3\nkill n2"]);
});

test("what is typed while a draft is being run stays a draft", () => {
  const texts = openTab();
  texts.edit(cluster("up 3"), "up 5 # More.");
  texts.markRun(cluster("up 3"), "up 5");
  assert.equal(texts.draftOf(cluster("up 3")), "up 5 # More.");
});

test("a draft of version 0.8.0 opens, outlasts its tab from then on, and can be discarded", () => {
  const file = new URL("../stored/0.8.0/session-storage.json", import.meta.url);
  const tabStorage = fakeStorage(JSON.parse(readFileSync(file, "utf8")));
  const browser = newBrowser();
  const texts = openTab(browser, tabStorage);
  const original = cluster(newCluster(3));

  assert.equal(texts.draftOf(original), "up 1");
  assert.equal(openTab(browser).draftOf(original), "up 1");

  texts.edit(original, original.text);
  assert.equal(texts.draftOf(original), undefined);
});
