// Requests to the server. If it refuses one, they throw an error with its message and the number of the wrong line.

let pending = new AbortController();

// Abandons all requests that have no answer yet. They throw an `AbortError`, and the server stops their work.
export function abandon() {
  pending.abort();
  pending = new AbortController();
}

// Returns the JSON answer, or `null` if the answer is a page.
export async function request(path, options) {
  const response = await fetch(`api/${path}`, { ...options, signal: pending.signal }).catch((error) => {
    throw error.name === "AbortError" ? error : new Error("The server does not answer. Start it again with `raftlab serve`.");
  });
  if (!response.ok) throw new Error((await response.text()) || `${path}: ${response.status}`);
  const answer = response.headers.get("Content-Type").includes("json") ? await response.json() : null;
  if (answer?.error) throw Object.assign(new Error(answer.error), { line: answer.line });
  return answer;
}

// Calls a function of `raftlab-web`. A question has `scenario`, `rule` and `path`, as far as the function needs them.
export const call = (name, question = {}) => request(name, { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(question) });
