// The first page: a cluster at work, the course, puzzles, counterexamples, scenarios and recorded
// runs.

/** @import { CourseEntry, Puzzle, Rule } from "#page/answers.js" */
/** @import { Lab } from "#page/lab.js" */
/** @import { Learner } from "#page/learner.js" */
/** @import { Texts } from "#page/texts.js" */
import { address, puzzleAddress } from "#page/address.js";
import { newCluster } from "#page/scenario.js";
import { button, find } from "#page/widgets.js";
import { html } from "#viewer/dom.js";
import { counted } from "#viewer/words.js";

/** The card of each kind of puzzle. */
const PUZZLE_CARDS = {
  level: {
    title: "Break it yourself",
    text: "One rule is missing, and you are the network. A model checker is your coach.",
  },
  exercise: {
    title: "Be the server",
    text: "Do you grant this vote? Do you accept these entries? How far may you commit?",
  },
  incident: {
    title: "Be on call",
    text: "You see only a dashboard. Find the cause, and apply a remedy.",
  },
};

/** The scenario that the first page plays again and again. */
export const DEMO = newCluster(
  5,
  `seed 2
wait 100ms
partition n1,n2 | n3,n4,n5
put x 1 to n1
wait 100ms
timeout n4
wait 100ms
put x 2 to n4
wait 100ms
heal
wait 1s`,
);

/**
 * @param {Lab} lab
 * @param {[string, object | null][]} runs The name and summary of each recorded run.
 */
export function drawHome({ catalogue, learner, texts }, runs) {
  const sizes = [3, 5, 7].map((size) => link({ scenario: newCluster(size) }, size));
  find("#sizes").replaceChildren(...sizes);

  drawTexts(texts);
  drawCourse(catalogue.course, learner);
  drawPuzzles(catalogue.puzzles, learner);
  drawCounterexamples(catalogue.rules);
  drawScenarios(catalogue.stories);
  drawRuns(runs);
}

/** @param {Texts} texts */
function drawTexts(texts) {
  const items = texts.all.map(({ text, parts, isDraft, discard }) => {
    const title = text.replace(/^[\s#]+/, "").split("\n")[0] || "An empty text";
    const discardButton = button("Discard", () => {
      discard();
      drawTexts(texts);
    });
    const state = isDraft && html("small", {}, "draft");
    return html("li", {}, link({ ...parts, text: "" }, title), state, discardButton);
  });
  find("#texts ul").replaceChildren(...items);
  find("#texts summary").textContent = `${counted(items.length, "text")} that you have typed`;
  find("#texts").hidden = items.length === 0;
}

/**
 * Returns the learner's attempt at a task or a puzzle, unless that is solved.
 * @param {string} name
 * @param {Learner} learner
 */
function unfinished(name, learner) {
  return learner.hasSolved(name) ? undefined : learner.attemptAt(name);
}

/**
 * Returns the address of a lesson: that of its task if the learner has begun it.
 * @param {string} name
 * @param {Learner} learner
 */
function lessonAddress(name, learner) {
  return address({ lesson: name, slide: unfinished(name, learner)?.slide });
}

/** @param {CourseEntry[]} course */
function drawCourse(course, learner) {
  const firstUnsolved = course.find(({ name }) => !learner.hasSolved(name)) ?? course[0];
  const start = find("#start");
  start.href = lessonAddress(firstUnsolved.name, learner);
  const hasBegun = course.some(({ name }) => learner.hasSolved(name) || learner.attemptAt(name));
  start.textContent = hasBegun ? "Continue the course" : "Start the course";

  const cardOf = (lesson) => lessonCard(lesson, course.indexOf(lesson) + 1, learner);
  const drawGroup = (selector, lessons) => {
    const minutes = lessons.reduce((sum, lesson) => sum + lesson.minutes, 0);
    find(`${selector} h2 span`).textContent = `${lessons.length} lessons, about ${minutes} minutes`;
    find(`${selector} ol`).replaceChildren(...lessons.map(cardOf));
  };
  drawGroup(
    "#basic",
    course.filter((lesson) => lesson.is_basic),
  );
  drawGroup(
    "#advanced",
    course.filter((lesson) => !lesson.is_basic),
  );
}

/** @param {CourseEntry} lesson */
function lessonCard({ name, title, summary, minutes }, number, learner) {
  const badges = html(
    "small",
    {},
    `${minutes} min`,
    learner.hasSolved(name) && html("b", { class: "solved" }, "✓ solved"),
    unfinished(name, learner) && html("b", {}, "Continue your task"),
  );
  return card(lessonAddress(name, learner), `${number}. ${title}`, summary, badges);
}

/**
 * Draws a card for each kind of puzzle, which leads to an unfinished one, or else to the first
 * unsolved one.
 * @param {Puzzle[]} puzzles
 * @param {Learner} learner
 */
function drawPuzzles(puzzles, learner) {
  const cards = Object.entries(PUZZLE_CARDS).map(([kind, { title, text }]) => {
    const names = puzzles.map(({ name }) => name).filter((name) => name.startsWith(kind));
    const open = names.filter((name) => !learner.hasSolved(name));
    const progress = `${names.length - open.length} of ${names.length} ${kind}s solved`;
    const begun = open.find((name) => learner.attemptAt(name));
    const badges = html("small", {}, progress, begun && html("b", {}, `Continue your ${kind}`));
    return card(puzzleAddress(begun ?? open[0] ?? names[0]), title, text, badges);
  });
  const about = "Draw the logs of an exam question. See who can be elected, and what can be lost.";
  find("#puzzles").replaceChildren(...cards, card("#logs", "Can these logs occur?", about));
}

/** @param {Rule[]} rules */
function drawCounterexamples(rules) {
  const items = rules.map(({ name, statement, property }) => {
    const consequence = ` Without it, “${property}” no longer holds.`;
    return html("li", {}, link({ counterexample: name }, statement), consequence);
  });
  find("#others summary").textContent = `${rules.length} rules, and what happens without them`;
  find("#others ul").replaceChildren(...items);
}

function drawScenarios(scenarios) {
  const cards = scenarios.map(({ name, scenario, title }) =>
    card(address({ scenario }), name, withoutMarkup(title)),
  );
  find("#more summary").textContent =
    `${scenarios.length} scenarios with the settings of production`;
  find("#more ul").replaceChildren(...cards);
}

function drawRuns(runs) {
  const items = runs.map(([name, summary]) => {
    const title = summary?.scenario || "a live cluster";
    const status = summary?.verdict || "running now";
    return html("li", {}, link({ run: name }, title), ` ${startText(name)} · ${status}`);
  });
  find("#runs ul").replaceChildren(...items);
  find("#runs").hidden = runs.length === 0;
  find("#runs").open = runs.some(([, summary]) => !summary);
}

function link(parts, ...content) {
  return html("a", { href: address(parts) }, content);
}

function card(href, title, text, badges = null) {
  const content = [html("strong", {}, title), html("span", {}, text), badges];
  return html("li", {}, html("a", { href }, content));
}

/** Returns a text without backquotes, and without references to sections of the paper. */
function withoutMarkup(text) {
  return text.replaceAll("`", "").replace(/ \((§|dissertation )[^)]*\)/g, "");
}

/**
 * Returns the local time at which a run started, from a name like
 * `20261222T020346Z-election-15729`.
 */
function startText(name) {
  const match = /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z/.exec(name);
  if (!match) return "";
  const [year, month, day, hour, minute, second] = match.slice(1).map(Number);
  return new Date(Date.UTC(year, month - 1, day, hour, minute, second)).toLocaleString();
}
