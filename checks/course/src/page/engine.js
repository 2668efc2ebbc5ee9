// The engine is the crate `raftlab-course`, which simulates and searches for the page. It runs in a
// worker if the page contains it as WebAssembly, and otherwise in `raftlab serve`.

/** Time between two questions to the server about the progress of a search, in milliseconds. */
const PROGRESS_INTERVAL_MS = 250;

/** The HTTP status of a question that is larger than the server accepts. */
const CONTENT_TOO_LARGE = 413;
/** The HTTP status of a question without the secret of a live page. */
const FORBIDDEN = 403;

const BUG_NOTICE =
  "The page cannot do that, because of a bug of its own. Reload it, or start a new cluster.";

/** An error that the engine reports. Its message is for the person who has typed the scenario. */
export class Refusal extends Error {
  /**
   * @param {string} message
   * @param {number} [line] The number of the scenario's wrong line.
   * @param {string} [notice] The message for a learner who has only clicked, if that differs.
   */
  constructor(message, line, notice) {
    super(message);
    this.line = line;
    this.notice = notice;
  }
}

/** Returns what a learner is told about an error. */
export function noticeOf(error) {
  // The page throws only plain errors. Others, such as a `TypeError`, come from a bug.
  const isIntended = error.name === "Error";
  return error.notice ?? (isIntended ? error.message : BUG_NOTICE);
}

/** Throws an error again so that its whole message is shown, for a text that the user has typed. */
export function throwForAuthor(error) {
  throw error instanceof Refusal ? new Refusal(error.message, error.line) : error;
}

/** Returns whether an error only says that a call was abandoned. */
export function isAbandoned(error) {
  return error.name === "AbortError";
}

/** Returns an answer, or throws it if it is a refusal. */
function accepted(answer) {
  if (answer?.error) throw new Refusal(answer.error, answer.line, answer.notice);
  return answer;
}

/** @typedef {ServerEngine | WorkerEngine} Engine */

class Abandonable {
  #controller = new AbortController();

  /** The signal that abandons the calls which start now. */
  get signal() {
    return this.#controller.signal;
  }

  /** Abandons all calls that have no answer yet. They throw an `AbortError`, and a search stops. */
  abandon() {
    this.#controller.abort();
    this.#controller = new AbortController();
  }
}

export class ServerEngine extends Abandonable {
  hasServer = true;
  #headers;

  /** `token` is the secret that the server of a live page asks for. */
  constructor(token) {
    super();
    this.#headers = { "Content-Type": "application/json" };
    if (token) this.#headers.Authorization = `Bearer ${token}`;
  }

  /** Makes a `Call` with a `Question`. During a search, `onProgress` gets the number of states. */
  async call(name, question = {}, onProgress = null) {
    // The search itself reports any error, so a failed poll can be ignored.
    const poll = () => this.#request("progress").then(onProgress, () => {});
    const polling = onProgress && setInterval(poll, PROGRESS_INTERVAL_MS);
    try {
      return await this.#request(name, { method: "POST", body: JSON.stringify(question) });
    } finally {
      clearInterval(polling);
    }
  }

  /** Returns the name of each recorded run, and its summary if it has ended. */
  recordedRuns() {
    return this.#request("runs");
  }

  /** Returns the stream of a recorded run, or `null` if only its saved page is left. */
  recordedRun(name) {
    return this.#request(`runs/${encodeURIComponent(name)}`);
  }

  /** Returns the server's JSON answer, or `null` if the answer is a page. */
  async #request(path, options = {}) {
    let response;
    try {
      const headers = this.#headers;
      response = await fetch(`api/${path}`, { ...options, headers, signal: this.signal });
    } catch (error) {
      if (isAbandoned(error)) throw error;
      throw new Error("The server does not answer. Start it again with `raftlab serve`.", {
        cause: error,
      });
    }
    if (response.status === CONTENT_TOO_LARGE) {
      throw new Error(
        "This session is too large for the page. Shorten it, or start a new cluster.",
      );
    }
    if (response.status === FORBIDDEN) throw new Error(await response.text());
    if (!response.ok) {
      const message = (await response.text()) || `${path}: ${response.status}`;
      throw new Refusal(message, undefined, "The server has refused that. Reload the page.");
    }

    const isJson = response.headers.get("Content-Type").includes("json");
    return isJson ? accepted(await response.json()) : null;
  }
}

export class WorkerEngine extends Abandonable {
  hasServer = false;
  #script;
  /** A promise of the WebAssembly module's bytes. */
  #module;
  /** A promise of the worker for all calls except searches. */
  #simulator = null;
  #lastId = 0;

  /**
   * @param {string} script The text of `worker.js`.
   * @param {string} packedModule The WebAssembly module, compressed with gzip, in Base64.
   */
  constructor(script, packedModule) {
    super();
    this.#script = new Blob([script], { type: "text/javascript" });
    this.#module = unpack(packedModule);
  }

  /** Makes a `Call` with a `Question`. During a search, `onProgress` gets the number of states. */
  async call(name, question = {}, onProgress = null) {
    const { signal } = this;
    const request = { id: ++this.#lastId, json: JSON.stringify([name, question]) };
    if (!onProgress) {
      this.#simulator ??= this.#startWorker();
      return ask(await this.#simulator, request, signal);
    }

    // A search has its own worker. Ending that is the only way to stop it and to free its memory.
    const worker = await this.#startWorker();
    try {
      return await ask(worker, request, signal, onProgress);
    } finally {
      worker.terminate();
    }
  }

  async recordedRuns() {
    return [];
  }

  async recordedRun() {
    throw new Error("Recorded runs need `raftlab serve`.");
  }

  async #startWorker() {
    const worker = new Worker(URL.createObjectURL(this.#script));
    worker.postMessage(await this.#module);
    return worker;
  }
}

async function unpack(base64) {
  try {
    const { body } = await fetch(`data:;base64,${base64}`);
    return await new Response(body.pipeThrough(new DecompressionStream("gzip"))).arrayBuffer();
  } catch {
    throw new Error("This file is damaged. Download it again.");
  }
}

/**
 * Sends a request to a worker, and waits for its answer or for the signal.
 * @param {Worker} worker
 */
async function ask(worker, request, signal, onProgress = null) {
  signal.throwIfAborted();
  const listeners = new AbortController();
  const untilDone = { signal: listeners.signal };

  const answer = new Promise((resolve, reject) => {
    const onMessage = ({ data }) => {
      if (data.id !== request.id) return;
      if (data.json) {
        resolve(JSON.parse(data.json));
      } else {
        onProgress(data.states);
      }
    };
    const unsupported =
      "This browser cannot run the lab's WebAssembly. Use a current Chrome, Firefox or Safari.";
    worker.addEventListener("message", onMessage, untilDone);
    worker.addEventListener("error", () => reject(new Error(unsupported)), untilDone);
    signal.addEventListener("abort", () => reject(signal.reason), untilDone);
  });

  worker.postMessage(request);
  try {
    return accepted(await answer);
  } finally {
    listeners.abort();
  }
}
