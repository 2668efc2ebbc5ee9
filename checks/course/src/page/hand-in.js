// The page "Hand-in": a checklist of the assignment, on which the learner chooses a guarantee for
// each behaviour, explains it, and saves the file for a teacher.

/** @import { Catalogue, Checklist, PuzzleItem, TaskItem, WriteUp } from "#page/answers.js" */
/** @import { Engine } from "#page/engine.js" */
/** @import { Learner } from "#page/learner.js" */
import { address, puzzleAddress } from "#page/address.js";
import { button, download, find, notify, notifySuccess, showError } from "#page/widgets.js";
import { html } from "#viewer/dom.js";

/** Maximum length of an explanation, so that all of them fit on one printed page. */
const EXPLANATION_MAX = 400;

export class HandInPage {
  #learner;
  #engine;
  #catalogue;
  /** @type {Checklist} The engine's last answer, with the learner's later choices and words. */
  #checklist;
  /** @type {WriteUp} Its verdict on these choices and words. */
  #verdict;
  /** The last update of the checklist. Each one waits for the one before it. */
  #update = Promise.resolve();

  /**
   * @param {Learner} learner
   * @param {Engine} engine
   * @param {Catalogue} catalogue
   */
  constructor(learner, engine, catalogue) {
    this.#learner = learner;
    this.#engine = engine;
    this.#catalogue = catalogue;

    const file = find("#saved-hand-in");
    find("#open-hand-in").onclick = () => file.click();
    file.onchange = () => this.#open(file).catch(showError);
    find("#save-hand-in").onclick = () => this.#save().catch(showError);
    find("#learner").onchange = (event) => this.#rename(event.target.value).catch(showError);
  }

  /** Has the engine play all sessions again, and draws the page. */
  async draw() {
    this.#checklist = await this.#engine.call("checklist", { hand_in: this.#learner.handIn });
    const { name, tasks, puzzles } = this.#checklist;

    const rejected = [...tasks, ...puzzles].filter(({ status }) => status.kind === "rejected");
    this.#learner.setRejected(rejected.map((item) => ("lesson" in item ? item.lesson : item.name)));

    find("#learner").value = name;
    const cards = (isRequired) =>
      tasks.filter((task) => task.is_required === isRequired).map((task) => this.#card(task));
    find("#required-tasks").replaceChildren(...cards(true));
    find("#optional-tasks").replaceChildren(...cards(false));
    find("#required-title").hidden = !tasks.some((task) => task.is_required);
    find("#hand-in-puzzles").replaceChildren(...puzzles.map(puzzleRow));
    this.#drawGuarantees();
    this.#drawImport();
    await this.#drawChecklist();
  }

  /** Scrolls to the task of a lesson, or else to the top. The page must be visible. */
  reveal(lesson) {
    const cards = [...find("#hand-in").querySelectorAll("[data-lesson]")];
    const card = cards.find((other) => other.dataset.lesson === lesson);
    if (!card) {
      scrollTo(0, 0);
      return;
    }
    card.scrollIntoView({ block: "center" });
    card.focus({ preventScroll: true });
  }

  // The checklist

  #updateChecklist() {
    this.#update = this.#update.then(() => this.#drawChecklist()).catch(showError);
  }

  async #drawChecklist() {
    this.#verdict = await this.#engine.call("write-up", { checklist: this.#checklist });
    const { mapped, explained, unused } = this.#verdict;
    const { tasks, puzzles, needed } = this.#checklist;
    const required = tasks.filter((task) => task.is_required);
    const requiredPuzzles = puzzles.filter((puzzle) => puzzle.is_required);

    const items = [
      checkItem("Required tasks solved", required, required.filter(isShown).length),
      checkItem("Guarantees chosen", required, mapped),
      checkItem("Explanations written", required, explained),
      checkItem("Different guarantees used", needed, needed.length - unused.length),
      checkItem("Required puzzles solved", requiredPuzzles, requiredPuzzles.filter(isShown).length),
    ];
    find("#checklist").replaceChildren(...items.filter(Boolean));

    const steps = this.#missingSteps();
    find("#missing").replaceChildren(...steps.map((step) => html("li", {}, step)));
    find("#missing-title").textContent = steps.length ? "Still missing" : "Nothing is missing.";
    find("#save-hand-in").className = steps.length ? "" : "main";
    find("#save-hand-in").disabled = ![...tasks, ...puzzles].some(isShown);
  }

  /** Returns the content of a list item for each thing that the learner still has to do. */
  #missingSteps() {
    const { tasks, puzzles } = this.#checklist;
    const steps = [];
    if (!this.#learner.name && puzzles.some(isShown)) steps.push("Enter your name above.");

    for (const [position, task] of tasks.entries()) {
      // An optional task is listed as soon as the learner has begun it.
      const part = this.#verdict.next_steps[position];
      if (!part || (!task.is_required && task.status.kind === "missing")) continue;

      const remark = task.is_required ? "" : " (optional)";
      const href = task.status.kind === "shown" ? { "hand-in": task.lesson } : taskAddress(task);
      steps.push([
        html("a", { href: address(href) }, this.#shortTitle(task)),
        `${remark}: ${part}`,
      ]);
    }

    for (const puzzle of puzzles) {
      if (puzzle.is_required && !isShown(puzzle)) steps.push(["Solve ", puzzleLink(puzzle)]);
    }
    return [...steps, ...this.#missingOverall()];
  }

  /** Returns the steps that the required tasks need as a whole. */
  #missingOverall() {
    const { tasks, invariants } = this.#checklist;
    const steps = [];

    // Until each required task has a guarantee, the learner may still be about to use the others.
    const required = tasks.filter((task) => task.is_required);
    const unused = this.#verdict.mapped === required.length ? this.#verdict.unused : [];
    for (const [guarantee, name] of this.#catalogue.guarantees) {
      if (unused.includes(guarantee)) steps.push(`Choose ${name} for a task that it explains.`);
    }

    // Any session gives evidence for the invariants, so they matter only if all runs are recorded.
    for (const { statement, runs, lacking } of invariants) {
      if (runs > 0 || lacking.length === 0 || required.length === 0) continue;
      steps.push(`Evidence for “${statement}”: ${lacking[0]}. Solve one task in this lab.`);
    }
    return steps;
  }

  /** @param {TaskItem} task */
  #shortTitle({ lesson, behaviour }) {
    const entry = this.#catalogue.course.find(({ name }) => name === lesson);
    return entry?.title ?? behaviour;
  }

  /** Returns the number of a task's lesson, or 0 if that is not of the course. */
  #lessonNumber({ lesson }) {
    return this.#catalogue.course.findIndex(({ name }) => name === lesson) + 1;
  }

  // The tasks

  /** @param {TaskItem} task */
  #card(task) {
    const { status, lesson, behaviour } = task;
    const number = this.#lessonNumber(task);
    const heading = [
      number > 0 && html("small", {}, `Lesson ${number}: ${this.#shortTitle(task)}`),
      html("h3", {}, behaviour),
    ];
    const card = html("li", { "data-lesson": lesson, tabindex: -1 }, heading);
    const link = (text) => html("a", { href: address(taskAddress(task)) }, text);

    if (status.kind === "missing") {
      card.append(html("p", {}, "Not solved yet. ", link("Go to the task")));
    } else if (status.kind === "rejected") {
      const problem = html("b", { class: "wrong" }, "Your run does not count: ");
      card.append(html("p", {}, problem, `${status.why}. `, link("Solve the task again")));
    } else {
      const origin = task.recorded_on && html("li", {}, `Recorded on ${task.recorded_on}.`);
      const evidence = task.evidence.map((line) => html("li", {}, line));
      card.append(html("ul", { class: "evidence" }, origin, evidence), ...this.#writeUp(task));
    }
    return card;
  }

  /**
   * Returns the choice of a guarantee, the response to it, and the box for the explanation.
   * @param {TaskItem} task
   */
  #writeUp(task) {
    const response = html("p", { role: "status" });
    const buttons = this.#catalogue.guarantees.map(([guarantee, name]) => {
      const choose = () => {
        task.guarantee = guarantee;
        this.#learner.choose(task.lesson, guarantee);
        showChoice();
        this.#updateChecklist();
      };
      return button(name, choose, { value: guarantee });
    });

    const showChoice = () => {
      const isRight = task.accepted.includes(task.guarantee);
      const look = isRight ? "right" : "wrong";
      for (const element of buttons) {
        const isChosen = element.value === task.guarantee;
        element.setAttribute("aria-pressed", String(isChosen));
        element.className = isChosen ? look : "";
      }
      if (!task.guarantee) return;
      const [verdict, advice] = this.#judge(task);
      response.replaceChildren(html("b", { class: look }, verdict), ` ${advice}`);
    };
    showChoice();

    const question = "Which guarantee explains this best?";
    const group = {
      class: "choices",
      role: "group",
      "aria-label": `${task.behaviour}: ${question}`,
    };
    const meanings = this.#catalogue.guarantees.map(([, , meaning]) => html("span", {}, meaning));
    const rows = buttons.flatMap((element, index) => [element, meanings[index]]);
    return [
      html(
        "p",
        {},
        html("b", {}, question),
        " More than one may fit, and only your last choice counts.",
      ),
      html("div", group, rows),
      response,
      ...this.#explanationBox(task),
    ];
  }

  /**
   * Returns a verdict on the chosen guarantee, and what to do next.
   * @param {TaskItem} task
   */
  #judge({ guarantee, accepted, hint }) {
    if (!accepted.includes(guarantee)) return ["Not quite.", hint];
    if (guarantee === accepted[0]) return ["Right.", "Now say why, in your own words."];

    const [, closest] = this.#catalogue.guarantees.find(([other]) => other === accepted[0]);
    return ["That counts.", `The closest answer is ${closest}. Explain the one that you keep.`];
  }

  /** @param {TaskItem} task */
  #explanationBox(task) {
    const count = html("small");
    const showCount = () => {
      const left = EXPLANATION_MAX - task.explanation.length;
      count.textContent = left > 0 ? `Room for ${left} more characters` : "There is no more room.";
      count.className = left > 0 ? "" : "wrong";
    };
    showCount();

    const attributes = {
      "aria-label": task.behaviour,
      maxlength: EXPLANATION_MAX,
      rows: 3,
      placeholder: "How does that guarantee lead to what you saw? Two or three sentences.",
      oninput: (event) => {
        task.explanation = event.target.value;
        this.#learner.explain(task.lesson, task.explanation);
        showCount();
        this.#updateChecklist();
      },
    };
    const next = html("a", { href: address(this.#addressAfter(task)) }, "Continue the course");
    return [html("textarea", attributes, task.explanation), html("footer", {}, count, next)];
  }

  /** Returns the address of the lesson after that of a task, or else of the first page. */
  #addressAfter(task) {
    const number = this.#lessonNumber(task);
    return number === 0 ? {} : { lesson: this.#catalogue.course[number]?.name };
  }

  #drawGuarantees() {
    const items = this.#catalogue.guarantees.map(([, name, meaning]) =>
      html("li", {}, html("b", {}, `${name}: `), meaning),
    );
    find("#meanings").replaceChildren(...items);
  }

  /** Shows the commands with which this learner can solve a task on real servers. */
  #drawImport() {
    const { name, tasks } = this.#checklist;
    const menu = find("#import-task");
    if (!menu.value) {
      const ofCourse = tasks.filter((task) => task.commands);
      menu.append(
        ...ofCourse.map((task) => html("option", { value: task.lesson }, task.behaviour)),
      );
      menu.addEventListener("change", () => this.#drawImport());
    }

    const { commands, goals } = tasks.find((task) => task.lesson === menu.value);
    find("#import-goals").replaceChildren(...goals.map((goal) => html("li", {}, goal)));

    const [scripted, byHand] = commands;
    const quotedName = `'${name.replaceAll("'", "'\\''")}'`;
    const options = `--import runs/latest --task ${menu.value} --name ${quotedName}`;
    find("#import-by-hand").textContent = byHand;
    find("#import-commands").textContent = name
      ? `${scripted}\nraftlab assignment hand-in.html ${options}`
      : "Enter your name first: the seed in these commands is made from it.";
  }

  // The file

  async #rename(name) {
    const earlier = this.#learner.name;
    if (!/[\p{L}\p{N}]/u.test(name)) {
      find("#learner").value = earlier;
      return;
    }
    this.#learner.rename(name);
    await this.draw();

    const { tasks, puzzles } = this.#checklist;
    if ([...tasks, ...puzzles].some(({ status }) => status.kind === "rejected") && earlier) {
      const undo = button("Undo", () => this.#rename(earlier).then(() => notify(null), showError));
      notify("Each run belongs to a name, so your earlier runs no longer count.", undo);
    }
  }

  async #save() {
    if (!this.#learner.name) {
      notify("Enter your name first. It goes on the file.");
      find("#learner").focus();
      return;
    }

    const file = await this.#engine.call("write-hand-in", { hand_in: this.#learner.handIn });
    download(file, "hand-in.html");
    const state = this.#missingSteps().length
      ? "It is not complete yet."
      : "Give it to your teacher.";
    notifySuccess(
      `Saved as \`hand-in.html\`, among your downloads. ${state} To print it, open it.`,
    );
  }

  /** Adds the runs of the file that the learner has chosen. */
  async #open(input) {
    const text = await input.files[0].text();
    input.value = "";
    const saved = await this.#engine.call("read-hand-in", { file: text });

    const { name, solved, puzzles } = this.#learner;
    if (name && saved.name !== name && Object.keys({ ...solved, ...puzzles }).length > 0) {
      const question = `This is the hand-in of ${saved.name}. Delete the work of ${name}, and open it?`;
      if (!confirm(question)) return;
    }
    this.#learner.merge(saved);
    await this.draw();
    notifySuccess(`The file is opened. Its runs are now in your hand-in.`);
  }
}

function isShown({ status }) {
  return status.kind === "shown";
}

/** Returns the line of the checklist for one part of the assignment, unless that is empty. */
function checkItem(title, items, done) {
  if (items.length === 0) return null;

  const isComplete = done === items.length;
  return html(
    "li",
    { class: isComplete ? "right" : "" },
    html("span", {}, `${isComplete ? "✓" : "○"} ${title}`),
    html("span", {}, `${done} of ${items.length}`),
  );
}

/** @param {PuzzleItem} puzzle */
function puzzleRow(puzzle) {
  const { name, status, evidence } = puzzle;
  const [kind] = name.split("-");
  const results = {
    shown: [html("b", { class: "right" }, "✓ Solved: "), evidence],
    rejected: [html("b", { class: "wrong" }, "Does not count: "), "why" in status && status.why],
    missing: puzzle.is_required ? html("b", {}, "Required, and not solved yet") : "Optional",
  };
  return html("li", {}, kind, puzzleLink(puzzle), html("span", {}, results[status.kind]));
}

/** @param {PuzzleItem} puzzle */
function puzzleLink({ name, title }) {
  return html("a", { href: puzzleAddress(name) }, title);
}

/** @param {TaskItem} task */
function taskAddress({ lesson, slide }) {
  return { lesson, slide };
}
