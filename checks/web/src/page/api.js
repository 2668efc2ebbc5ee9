// Calls of `raftlab-web`: in a worker if the page contains the WebAssembly module, and otherwise at `raftlab serve`. If
// one is refused, it throws an error with the message and the number of the wrong line.

const packed = document.querySelector("#engine")?.textContent;
export const hasServer = !packed;

let pending = new AbortController();
let [unpacked, simulator, calls] = [null, null, 0];

// Abandons all calls that have no answer yet. They throw an `AbortError`, and a search stops.
export function abandon() {
  pending.abort();
  pending = new AbortController();
}

function accepted(answer) {
  if (answer?.error) throw Object.assign(new Error(answer.error), { line: answer.line });
  return answer;
}

// Returns the server's JSON answer, or `null` if the answer is a page.
export async function request(path, options) {
  const response = await fetch(`api/${path}`, { ...options, signal: pending.signal }).catch((error) => {
    throw error.name === "AbortError" ? error : new Error("The server does not answer. Start it again with `raftlab serve`.");
  });
  if (!response.ok) throw new Error((await response.text()) || `${path}: ${response.status}`);
  return accepted(response.headers.get("Content-Type").includes("json") ? await response.json() : null);
}

async function startWorker() {
  unpacked ||= fetch(`data:;base64,${packed}`).then(({ body }) => new Response(body.pipeThrough(new DecompressionStream("gzip"))).arrayBuffer());
  const worker = new Worker(URL.createObjectURL(new Blob([document.querySelector("#worker").textContent], { type: "text/javascript" })));
  worker.postMessage(await unpacked.catch(() => accepted({ error: "This file is damaged: download it again." })));
  return worker;
}

async function callWorker(json, onProgress) {
  const [id, { signal }, listening] = [++calls, pending, new AbortController()];
  // A search has a worker of its own: ending that is the only way to stop it, and to get its memory back.
  const worker = await (onProgress ? startWorker() : (simulator ||= startWorker()));
  const answer = new Promise((resolve, reject) => {
    const listen = (target, name, listener) => target.addEventListener(name, listener, { signal: listening.signal });
    signal.throwIfAborted();
    listen(signal, "abort", () => reject(signal.reason));
    listen(worker, "error", () => reject(new Error("This browser does not run the lab's WebAssembly. Use a current Chrome, Firefox or Safari.")));
    listen(worker, "message", ({ data }) => data.id === id && (data.json ? resolve(JSON.parse(data.json)) : onProgress(data.states)));
    worker.postMessage({ id, json });
  });
  return answer.then(accepted).finally(() => {
    listening.abort();
    if (onProgress) worker.terminate();
  });
}

// Calls a function with a `Question`. For a search, `onProgress` gets the number of states now and then.
export function call(name, question = {}, onProgress = null) {
  if (!hasServer) return callWorker(JSON.stringify([name, question]), onProgress);
  const polling = onProgress && setInterval(() => request("progress").then(onProgress, () => {}), 250);
  return request(name, { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(question) }).finally(() => clearInterval(polling));
}
