// The connection to `check explore`, which the user may stop and start again while the page is open.

const GONE = "The Explorer does not answer. Start “check explore” again, and this page will go on.";

/** Time after which a failed request is repeated, in milliseconds. */
const RETRY_MS = 300;

const find = (selector) => document.querySelector(selector);

// Firefox fails the open requests of a page that the user leaves. That does not mean that the Explorer is gone.
let isLeaving = false;
addEventListener("beforeunload", () => (isLeaving = true));
addEventListener("pageshow", () => (isLeaving = false));

// stateright's page sends its requests to the root, but each of our worlds has a path of its own. And it cannot recover
// from a failed request, so one that only reads waits until the Explorer is back.
const fetchFromRoot = window.fetch;
window.fetch = async (path, options) => {
  while (true) {
    try {
      const response = await fetchFromRoot(`.${path}`, options);
      // Reading the answer can fail, too, so it is read here.
      const text = await response.text();
      response.json = async () => JSON.parse(text);
      find("#gone")?.replaceChildren();
      return response;
    } catch (error) {
      await new Promise((done) => setTimeout(done, RETRY_MS));
      if (isLeaving) continue;
      if (find("#gone")?.textContent === "") find("#gone").textContent = GONE;
      if (options?.method === "POST") throw error;
    }
  }
};
