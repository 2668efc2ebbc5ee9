
// Our additions to the page of stateright's Explorer. They come with its first script, so they run before its `app.js`.

// The page sends its requests to the root, but each of our worlds has a path of its own.
const fetchFromRoot = window.fetch;
window.fetch = (path, options) => fetchFromRoot(`.${path}`, options);

/** Repeats the top of the diagram, with the names of the servers, in a strip that does not scroll. */
function pinNames(frame) {
  const diagram = frame.querySelector("svg");
  if (!diagram || frame.querySelector(".names")) return;

  const strip = document.createElement("div");
  strip.className = "names";
  strip.ariaHidden = true;
  strip.append(diagram.cloneNode(true));
  frame.append(strip);
}

document.addEventListener("DOMContentLoaded", () => {
  const world = document.querySelector(".world");
  document.querySelector("header").after(world);
  document.querySelector(".main-flex-right").append(document.querySelector(".legend"));
  document.documentElement.lang = "en";

  const frame = document.querySelector(".hscroll");
  new MutationObserver(() => pinNames(frame)).observe(frame, { childList: true });

  // The diagram and the next steps get places of their own in the grid.
  const nextSteps = document.createElement("section");
  nextSteps.append(...document.querySelectorAll(".path-list ~ *"));
  document.querySelector("main").prepend(frame, nextSteps);

  // Let keys scroll the diagram, and give the path the same numbers as the diagram.
  frame.tabIndex = 0;
  document.querySelector(".path-list").start = -1;

  if (!location.hash) location.replace(`#/steps${world.dataset.start}`);

  // The page would tick every property without a counterexample, even one that nothing has exercised.
  const describe = window.getProperty;
  window.getProperty = (property, isDone) => ({ ...describe(property, isDone), summary: `${property[3]}: ` });

  // By itself, the page asks for the status only every five seconds.
  const refresh = async () => {
    const status = await (await fetch("/.status")).json();
    window.app.status(new window.Status(status));
    if (!status.done) setTimeout(refresh, 500);
  };
  refresh();
});
