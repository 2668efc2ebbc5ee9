// Requests to the server. They return its JSON answer, or a page as a blob. If the server reports a mistake, they throw
// an error with its message and the number of the wrong line.

async function request(path, body, signal) {
  const post = body && { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(body) };
  const response = await fetch(path, { ...post, signal }).catch((error) => {
    throw error.name === "AbortError" ? error : new Error("The server does not answer. Start it again with `lab serve`.");
  });
  if (!response.ok) throw new Error((await response.text()) || `${path}: ${response.status}`);
  if (!response.headers.get("Content-Type").includes("json")) return response.blob();
  const refusal = await response.json();
  if (!refusal.error) return refusal;
  const sentence = refusal.line ? `Line ${refusal.line}: ${refusal.error.replace(/^session:[\d:]* /, "")}` : refusal.error;
  throw Object.assign(new Error(sentence), { line: refusal.line });
}

export const fetchCatalogue = () => request("api/catalogue");
export const fetchCounterexample = (name) => request(`api/counterexamples/${encodeURIComponent(name)}`);
export const fetchRun = (name, known) => request(`api/runs/${encodeURIComponent(name)}?known=${known}`);
export const simulate = (scenario, known, detail) => request("api/run", { scenario, known, detail });
export const searchViolation = (scenario, rule, signal) => request("api/break", { scenario, rule }, signal);
export const follow = (scenario, rule, path) => request("api/follow", { scenario, rule, path });
export const startExplorer = (scenario, rule) => request("api/explorer", { scenario, rule });
export const fetchPage = (scenario) => request("api/page", { scenario });
