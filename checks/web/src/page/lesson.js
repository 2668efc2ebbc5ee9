// The caption of a lesson, and the tasks that the learner has solved.

import { html, marked } from "../viewer/dom.js";
import { call } from "./api.js";
import { address } from "./home.js";
import { openMenu } from "./menus.js";
import { disabledRule } from "./scenario.js";
import { download, find, openPanel, say, tool } from "./panels.js";

// Maximum length of a learner's explanation, so that all of them fit on one printed page.
const WORDS_MAX = 200;

let work = { name: "", solved: {} };
let canStore = true;

// Returns the learner's `name`, and the `solved` tasks by their lessons. `change` may modify them. The browser keeps them
// for all its tabs; if it refuses, they last as long as this page.
export function learner(change) {
  try {
    const stored = canStore && JSON.parse(localStorage.getItem("raftlab"));
    if (stored?.solved) work = stored;
  } catch { /* What this page has stays. */ }
  if (!change) return work;
  change(work);
  try {
    localStorage.setItem("raftlab", JSON.stringify(work));
  } catch {
    if (canStore) say("This browser does not keep your solutions. Save your hand-in before you close the page.");
    canStore = false;
  }
  return work;
}

// Shows the current slide of a lesson. `following` is the name of the next lesson, and `check` judges the session.
export function drawSlide(lesson, following, check) {
  const { source, slides, number, guarantees, goals, hint } = lesson;
  const { kind, text, answers, scenario } = slides[number - 1];
  const visit = (parts) => () => (location.hash = parts ? address({ lesson: source, ...parts }) : "");
  const next = number < slides.length ? tool("Next", visit({ slide: number + 1 })) : tool(following ? "Next lesson" : "Finish", visit(following && { lesson: following }));
  const choose = ({ is_right: isRight, reason }) => ({ target }) => {
    target.className = isRight ? "right" : "wrong";
    respond(isRight, isRight ? "Right." : "No.", reason);
  };
  const founding = [scenario.split("\n")[0], ...(scenario.match(/(?<=^restart all ).*/gm) || [])].map((line) => line.replace(/#.*/, "")).join(" ");
  const anew = (size) => [`A new cluster of ${size}`, visit({ scenario: `${founding.replace(/\d+/, size)}\nwait 500ms\n`, slide: number })];
  const startOver = ({ target }) => openMenu(target.getBoundingClientRect(), { title: "Solve the task with", more: [anew(3), anew(5), ["The lesson's cluster", visit({ slide: number })]] });
  const content = {
    ask: html("p", { class: "tools" }, answers.map((answer) => tool(answer.text, choose(answer)))),
    conclude: guarantees.length > 0 && html("p", {}, "The guarantee behind it: ", html("b", {}, guarantees.join(" · "))),
    task: html("ol", { class: "tools", "aria-label": "Goals" }, goals.map(() => html("li"))),
  };
  const taskTools = kind === "task" && [tool("Hint", () => find("#response").replaceChildren(hint), { disabled: !hint && "" }), tool("Check", check, { class: "main" })];
  next.className = kind === "say" || kind === "conclude" ? "main" : "";
  next.id = "next";
  find("#lesson").className = kind;
  find("#lesson").replaceChildren(
    html("div", {}, html("p", { class: "caption", tabindex: -1 }, kind === "task" && html("b", {}, "Your turn. "), marked(text)), content[kind], html("p", { id: "response" })),
    html("nav", {}, taskTools, tool("Back", visit({ slide: number - 1 }), { disabled: number === 1 && "" }), next,
      html("span", {}, kind === "task" ? tool("Start over", startOver) : `${number} of ${slides.length}`)));
  (next.className ? next : find("#lesson .caption")).focus({ preventScroll: true });
}

// Tells the learner whether an answer or a solution is right.
function respond(isRight, verdict, reason) {
  find("#response").replaceChildren(html("b", { class: isRight ? "right" : "wrong" }, verdict), " ", ...marked(reason));
  if (!isRight) return;
  find("#lesson .main")?.classList.remove("main");
  find("#next").className = "main";
  find("#next").focus({ preventScroll: true });
}

// Ticks the goals that are reached up to a time. With the last one, the session goes into the hand-in.
export function drawGoals(lesson, run, time) {
  const [{ goals }, { reached }] = [lesson, run];
  if (find("#lesson li:not(.right)") && reached.every((goal) => goal?.at <= time)) keep(lesson, run);
  document.querySelectorAll("#lesson li").forEach((item, at) => {
    const isReached = reached[at]?.at <= time;
    const text = `${isReached ? "✓" : `${goals[at].rank}.`} ${goals[at].text}`;
    // Screen readers announce each change.
    if (item.textContent !== text) Object.assign(item, { textContent: text, className: isReached ? "right" : "", title: isReached ? reached[at].evidence : "" });
  });
}

// Says whether a session solves the task, and if so, keeps it for the hand-in.
export function judge(lesson, run) {
  const missing = lesson.goals.find((_, at) => !run.reached[at]);
  if (disabledRule(run.text) !== disabledRule(lesson.slide.scenario)) return respond(false, "Not yet.", "A task counts only with the rules that the lesson has.");
  if (missing) return respond(false, "Not yet.", `Missing${missing.rank > 1 ? ` after goal ${missing.rank - 1}` : ""}: ${missing.text}. Go on, or press play to let time pass.`);
  keep(lesson, run);
  respond(true, "Solved.", "This session is now in your hand-in, where you can explain it.");
}

function keep({ source, title }, { reached, text }) {
  learner(({ solved }) => (solved[source] = { words: "", ...solved[source], title, scenario: text, evidence: reached.map(({ evidence }) => evidence).join(" → ") }));
}

// Returns the lessons of the course, and then all others whose tasks are solved.
const lessonsOf = (course) => [...new Set([...course.map(([name]) => name), ...Object.keys(learner().solved)])];

export function openHandIn(course) {
  const { name, solved } = learner();
  const item = (lesson, at) => {
    if (!solved[lesson]) return html("li", {}, html("a", { href: address({ lesson }) }, course[at][1]), ": not solved yet");
    const { title, evidence, words } = solved[lesson];
    const oninput = ({ target }) => learner((work) => (work.solved[lesson].words = target.value));
    return html("li", {}, html("b", {}, `✓ ${title}`), html("p", {}, evidence),
      html("textarea", { "aria-label": title, maxlength: WORDS_MAX, placeholder: `Why did Raft behave like this? (up to ${WORDS_MAX} characters)`, oninput }, words));
  };
  Object.assign(find("#hand-in input"), { value: name, oninput: ({ target }) => learner((work) => (work.name = target.value)) });
  find("#hand-in .main").disabled = !Object.keys(solved).length;
  find("#hand-in ul").replaceChildren(...lessonsOf(course).map(item));
  openPanel("#hand-in");
}

export async function saveHandIn(course) {
  const { name, solved } = learner();
  const solutions = lessonsOf(course).filter((lesson) => solved[lesson]).map((lesson) => ({ lesson, ...solved[lesson] }));
  download(await call("hand-in", { name, solutions }), "hand-in.html");
  say("Saved as `hand-in.html`. Open it to print it.");
}
