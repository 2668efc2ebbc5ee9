// The panel "Hand-in", in which a learner explains the solved tasks and saves them for a teacher.

/** @import { Learner } from "#page/learner.js" */
import { address } from "#page/address.js";
import { download, find, notify, openPanel } from "#page/widgets.js";
import { html } from "#viewer/dom.js";

/** Maximum length of an explanation, so that all of them fit on one printed page. */
const EXPLANATION_MAX = 200;

/** @param {Learner} learner */
export function openHandIn(learner, course) {
  const { solved } = learner;
  const nameBox = find("#hand-in input");
  nameBox.value = learner.name;
  nameBox.oninput = () => learner.rename(nameBox.value);
  find("#hand-in .main").disabled = Object.keys(solved).length === 0;

  const titles = new Map(course.map(({ name, title }) => [name, title]));
  const items = lessonsInOrder(course, solved).map((lesson) => {
    if (solved[lesson]) {
      return solvedItem(solved[lesson], (words) => learner.explain(lesson, words));
    }
    const link = html("a", { href: address({ lesson }) }, titles.get(lesson));
    return html("li", {}, link, ": not solved yet");
  });
  find("#hand-in ul").replaceChildren(...items);
  openPanel("#hand-in");
}

/** @param {Learner} learner */
export async function saveHandIn(learner, course, engine) {
  const { name, solved } = learner;
  const solutions = lessonsInOrder(course, solved)
    .filter((lesson) => solved[lesson])
    .map((lesson) => ({ lesson, ...solved[lesson] }));
  download(await engine.call("hand-in", { name, solutions }), "hand-in.html");
  notify("Saved as `hand-in.html`. Open it to print it.");
}

/** Returns the lessons of the course, and then all others whose tasks are solved. */
function lessonsInOrder(course, solved) {
  const names = course.map(({ name }) => name);
  return [...new Set([...names, ...Object.keys(solved)])];
}

function solvedItem({ title, evidence, words }, onExplain) {
  const attributes = {
    "aria-label": title,
    maxlength: EXPLANATION_MAX,
    placeholder: `Why did Raft behave like this? (up to ${EXPLANATION_MAX} characters)`,
    oninput: (event) => onExplain(event.target.value),
  };
  return html(
    "li",
    {},
    html("b", {}, `✓ ${title}`),
    html("p", {}, evidence),
    html("textarea", attributes, words),
  );
}
