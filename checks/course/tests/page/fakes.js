// Stand-ins for the browser and the engine, so that a session runs in Node.js.

import { AddressBar } from "#page/address.js";
import { Attempts } from "#page/attempts.js";
import { Refusal } from "#page/engine.js";
import { Learner } from "#page/learner.js";
import { Session } from "#page/session.js";

const MICROSECONDS = { us: 1, ms: 1e3, s: 1e6 };

export const LESSON = {
  title: "Two of three",
  slides: [
    { kind: "say", scenario: "up 3\nwait 1s" },
    { kind: "say", scenario: "up 3\nwait 1s\nkill n1\nwait 1s" },
    { kind: "task", scenario: "up 3\nwait 500ms" },
  ],
};

/** A window that has only an address and a history. */
class FakeWindow extends EventTarget {
  entries = [{ hash: "", state: null }];

  constructor() {
    super();
    const { entries } = this;
    this.location = {
      get hash() {
        return entries.at(-1).hash;
      },
      set hash(hash) {
        entries.push({ hash, state: null });
      },
    };
    this.history = {
      get state() {
        return entries.at(-1).state;
      },
      pushState: (state, _, hash) => entries.push({ hash, state }),
      replaceState: (state, _, hash) => entries.splice(-1, 1, { hash, state }),
      back: () => {
        entries.pop();
        this.dispatchEvent(new Event("popstate"));
      },
    };
  }
}

/** An engine in which only waiting takes time. It refuses the command `nonsense`. */
class FakeEngine {
  /** The scenarios that were simulated, in order. */
  played = [];
  /** While this is set, calls wait for it. */
  gate = null;
  #controller = new AbortController();

  abandon() {
    this.#controller.abort();
    this.#controller = new AbortController();
  }

  async call(name, { scenario, seed }) {
    const { signal } = this.#controller;
    if (name === "play") this.played.push(scenario);
    await this.gate;
    signal.throwIfAborted();
    return name === "lesson" ? seededLesson(seed) : play(scenario);
  }

  /** Holds back the answers to all calls from now on, until the returned function is called. */
  hold() {
    let release;
    this.gate = new Promise((resolve) => {
      release = resolve;
    });
    return release;
  }
}

/** Returns the lesson with a task that has this seed. */
function seededLesson(seed = 0) {
  const task = { kind: "task", scenario: `up 3\nseed ${seed}\nwait 500ms` };
  return { ...LESSON, slides: LESSON.slides.with(-1, task) };
}

/**
 * Returns the run of a scenario, with one event for each line. n1 leads until it is killed, no
 * leader is found without n3, the only goal is to kill n2, and the second slide plays only its
 * first own event.
 */
export function play(text) {
  const lines = [];
  let time = 0;
  for (const [index, row] of text.split("\n").entries()) {
    const [kind, ...words] = row.replace(/#.*/, "").trim().split(" ");
    if (!kind || kind === "say") continue;
    refuseIfImpossible(text, row, index + 1);

    const start = time;
    if (kind === "wait" || kind === "expect") {
      const [, amount, unit] = /(\d+)(\w+)/.exec(words.at(-1));
      time += amount * MICROSECONDS[unit];
    }
    const isRequest = kind === "put" || kind === "get";
    const command = isRequest ? { operate: { action: kind } } : { [kind]: { flags: words } };
    lines.push({ line: index + 1, command, from_us: start, until_us: time });
  }

  const verdict = text.includes("expect failure") ? { name: "UNEXPECTED", text: "no" } : undefined;
  const initial = { n1: { role: text.includes("kill n1") ? "follower" : "leader" } };
  const events = lines.map((line) => ({ at: line.from_us }));

  // The leader refuses every membership change.
  const lastAction = lines.findLast(({ command }) => !command.wait);
  const refusal = lastAction?.command.propose ? { error: "Not now.", line: lastAction.line } : null;
  return {
    text,
    lines,
    refusal,
    end: time,
    is_final: text.includes("down"),
    stream: { verdict, initial, events },
    reached: [text.includes("kill n2") ? {} : null],
    scenes: [null, text === LESSON.slides[1].scenario ? { from: 2, to: 3 } : null, null],
  };
}

function refuseIfImpossible(text, row, line) {
  if (row.startsWith("nonsense")) throw new Refusal("nonsense is not a command", line, "No.");
  if (row.includes("to leader") && text.includes("kill n3")) throw new Refusal("no leader", line);
}

/** Returns a storage like the browser's, with these items. */
export function fakeStorage(contents = {}) {
  const items = new Map(Object.entries(contents));
  return {
    getItem: (key) => items.get(key) ?? null,
    setItem: (key, value) => items.set(key, value),
    removeItem: (key) => items.delete(key),
  };
}

/** Returns the storage of a learner who has the seed 3, and has solved nothing. */
export function newBrowser() {
  return fakeStorage({ "raftlab-progress": JSON.stringify({ seed: 3, solved: {} }) });
}

/**
 * Follows a link in a new tab of a browser, and returns the session with its surroundings. Set
 * `stage.time` to seek. `follow` opens the address to which the tab has gone.
 */
export async function openSession(parts, browser = newBrowser()) {
  const window = new FakeWindow();
  const addressBar = new AddressBar(window);
  const engine = new FakeEngine();
  const stage = { time: 0, notice: null };
  const notify = (text) => {
    stage.notice = text;
  };
  const learner = new Learner(() => browser, notify);
  const attempts = new Attempts(learner, addressBar, notify);
  const now = () => stage.time;
  const session = new Session({ engine, addressBar, learner, attempts, now, notify });
  const follow = async () => {
    await session.open(addressBar.parts);
    addressBar.markShown();
  };

  addressBar.visit(parts);
  await follow();
  return { session, addressBar, engine, stage, learner, attempts, follow };
}
