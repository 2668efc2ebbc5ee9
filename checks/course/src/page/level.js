// A level: one rule is disabled, and the learner takes steps until the violation happens. The model
// checker gives hints, and a replay shows how the rule prevents the violation.

/** @import { Game } from "#page/answers.js" */
/** @import { Lab } from "#page/lab.js" */
import { address, puzzleAddress } from "#page/address.js";
import { isAbandoned, noticeOf } from "#page/engine.js";
import { closeMenu } from "#page/menus.js";
import { HOW_TO_MOVE, actionName, setSteps, showChoices, undo } from "#page/moves.js";
import { sourceLine } from "#page/rules.js";
import { button, closePanel, find } from "#page/widgets.js";
import { html, icon, withCode } from "#viewer/dom.js";
import { counted, plainText } from "#viewer/words.js";

/** Time after a move at which the checker looks whether the level can still be won. */
const SEARCH_DELAY_MS = 300;

/**
 * Opens a level after the steps in the address, or the replay of these steps with the rule on.
 * @param {Lab} lab
 * @param {Record<string, string>} parts The parts of the address.
 */
export async function openLevel(lab, parts) {
  /** @type {(parts: Record<string, string>) => Promise<Game>} */
  const play = ({ level, steps = "" }) => lab.engine.call("level", { level, steps });
  const [opened, game] = await lab.attempts.open(`level-${parts.level}`, parts, "steps", play);
  const { level, steps = "", replay } = opened;

  lab.session.close();
  lab.reset("lab");
  closePanel();
  const view = new LevelView(lab, game, { level, steps });
  if (replay !== undefined && game.with_rule) {
    view.drawReplay();
  } else {
    view.drawGame();
  }
}

class LevelView {
  #lab;
  #game;
  /** The number of the level and the learner's steps, as the engine and the address take them. */
  #position;
  #levels;
  #response = html("p", { id: "response" });

  /**
   * @param {Lab} lab
   * @param {Game} game
   */
  constructor(lab, game, position) {
    this.#lab = lab;
    this.#game = game;
    this.#position = position;
    this.#levels = lab.catalogue.puzzles.filter(({ name }) => name.startsWith("level-"));
  }

  get #name() {
    return `level-${this.#position.level}`;
  }

  get #stepCount() {
    return this.#game.execution.steps.length - this.#game.level.given;
  }

  drawGame() {
    const { level, execution, is_won: isWon } = this.#game;
    if (isWon) this.#keepSolution();

    const rule = level.rule
      ? [html("b", {}, "The bug: "), level.flaw]
      : [html("b", {}, "All rules are on.")];
    const par = level.rule ? ` · par: ${level.par}` : "";
    const score = html(
      "span",
      { id: "score", title: "The par is the length of the shortest way to win." },
      `Your steps: ${this.#stepCount}${par}`,
    );
    this.#draw(
      [html("b", {}, "Your goal: "), level.goal],
      [html("p", {}, rule), this.#response],
      [this.#helpButton(), button("Start over", () => setSteps(this.#lab, [])), score],
    );
    this.#respond(this.#lab.attempts.warning(this.#name) || this.#advice());
    showChoices(this.#lab, execution, { given: level.given, isWon });
    this.#drawClient();
    if (isWon) this.#celebrate();
    else if (level.rule && this.#stepCount > 0) {
      const advice = this.#response.textContent;
      setTimeout(() => this.#warnIfLost(advice), SEARCH_DELAY_MS);
    }
  }

  #drawClient() {
    const { confirmed, is_won: isWon, level } = this.#game;
    if (confirmed.length === 0) return;

    const damage = isWon ? ` Now it suffers ${level.prevents}.` : "";
    const text = `The client was told that ${confirmed.join(", ")} is safe.${damage}`;
    this.#lab.viewer.side.append(html("p", { id: "client" }, icon("client", 24), text));
  }

  /**
   * Searches in the background. The next move abandons that search.
   * @param {string} advice The text shown after the move. The warning replaces only this, never a hint.
   */
  async #warnIfLost(advice) {
    if (!this.#response.isConnected) return;
    const hint = await this.#lab.engine.call("hint", this.#position, () => {}).catch(() => null);
    if (hint?.kind === "lost" && this.#response.textContent === advice) {
      this.#respond(
        html("b", {}, "This cannot be won any more."),
        " Undo some steps, or start over.",
      );
    }
  }

  /** Plays the learner's steps with the rule on, and explains the rule where they stop. */
  drawReplay() {
    const { level, with_rule: stream } = this.#game;
    const rule = this.#lab.ruleNamed(level.rule);
    const evidence = this.#evidence(rule);
    const onSeek = (moment) => {
      evidence.hidden = moment < stream.events.length;
      this.#respond(
        evidence.hidden ? "Watch …" : [html("b", {}, "Here the rule stops you. "), level.moral],
      );
    };

    const back = button("Back", () => this.#lab.addressBar.visit(this.#position));
    const statement = `${rule.statement} (${plainText(rule.section)})`;
    this.#draw(
      ["Your steps again, with the rule on."],
      [html("p", {}, html("b", {}, "The rule: "), statement), this.#response],
      [back, this.#nextButton()],
    );
    find("#lesson").classList.remove("task");

    this.#lab.showStream(stream, { isBrief: true, onSeek });
    const { viewer } = this.#lab;
    viewer.side.append(evidence);
    viewer.seek(level.given);
    viewer.play();
    find("#lesson .main").focus({ preventScroll: true });
  }

  #draw(caption, content, buttons) {
    const { screen, learner } = this.#lab;
    screen.showTitle({ summary: [this.#levels.find(({ name }) => name === this.#name).title] });

    const links = this.#levels.map(({ name, title }, index) => {
      const attributes = {
        href: puzzleAddress(name),
        title,
        "aria-current": name === this.#name && "page",
      };
      return html("a", attributes, index + 1, learner.hasSolved(name) && "✓");
    });
    find("#levels").replaceChildren(...links);

    const section = find("#lesson");
    section.className = "task level";
    section.replaceChildren(
      html("div", {}, html("p", { class: "caption" }, caption), content),
      html("nav", { "aria-label": "This level" }, buttons),
    );
  }

  #respond(...parts) {
    this.#response.replaceChildren(...parts.flat());
  }

  #advice() {
    const { level, execution } = this.#game;
    const solution = this.#lab.learner.answerTo(this.#name);
    if (this.#stepCount === 0 && solution && level.rule) {
      const href = address({ ...this.#position, steps: solution });
      return [level.position, html("a", { href }, "Show your solution")];
    }
    if (this.#stepCount === 0) return `${level.position} ${HOW_TO_MOVE}`;
    if (execution.choices.at(-1).moves.length === 0) {
      return "Nothing more can happen within the limits. Undo some steps, or start over.";
    }
    return `${HOW_TO_MOVE} You may leave a message waiting for ever. One that would change nothing disappears.`;
  }

  #helpButton() {
    if (!this.#game.level.rule) return button("Give up", () => this.#giveUp());

    const attributes = {
      disabled: this.#game.is_won,
      title: "The model checker searches from your position (H).",
      "aria-keyshortcuts": "H",
    };
    return button("Hint", () => this.#hint(), attributes);
  }

  #nextButton() {
    // Levels count from 1, so the number of this one is the index of the next.
    const next = this.#levels[Number(this.#position.level)];
    const { course } = this.#lab.catalogue;
    const { learner, addressBar } = this.#lab;
    const go = (label, parts) => button(label, () => addressBar.visit(parts), { class: "main" });

    // A learner who is in the middle of the course has not met the next level's rule yet.
    const { lesson } = this.#game.level;
    if (learner.hasSolved(lesson) && !learner.hasSolved(next.lesson)) {
      const index = course.findIndex(({ name }) => name === lesson);
      return go("Next lesson", { lesson: course[index + 1].name });
    }
    return go("Next level", { level: Number(this.#position.level) + 1 });
  }

  // Winning

  /** Keeps the steps as the learner's solution, unless an earlier one is shorter. */
  #keepSolution() {
    const { learner, attempts } = this.#lab;
    const best = learner.answerTo(this.#name);
    const isBestShorter = best?.split("\n").length < this.#stepCount;
    attempts.solve(this.#name, isBestShorter ? best : this.#position.steps);
  }

  #celebrate() {
    const { par } = this.#game.level;
    const praise = this.#stepCount === par ? "No way is shorter." : `The shortest way has ${par}.`;
    const href = address({ ...this.#position, replay: "" });
    const replay = html("a", { class: "main", href }, "Replay with the rule on");
    this.#respond(
      html("b", { class: "right" }, `You broke it in ${this.#stepCount} steps.`),
      ` ${this.#lab.attempts.warning(this.#name) || praise} `,
      replay,
    );
    find("#lesson").classList.add("solved");
    replay.focus({ preventScroll: true });
  }

  /** Returns the line of the core that upholds a rule, and the reports of its absence. */
  #evidence(rule) {
    const links = this.#game.reports.map(([name, href], index) => [
      index > 0 && " · ",
      html("a", { href, target: "_blank", rel: "noreferrer" }, name),
    ]);
    return html(
      "div",
      { id: "rule-evidence" },
      sourceLine({ ...rule.code, place: `The rule in our core, ${rule.code.place}` }),
      links.length > 0 && html("p", {}, html("b", {}, "This bug was reported in: "), links),
    );
  }

  // The model checker

  /** Searches from the position after these steps. Returns `null` if that fails. */
  async #search(steps) {
    closeMenu();
    this.#respond("The model checker is searching …");
    try {
      return await this.#lab.engine.call("hint", { ...this.#position, steps });
    } catch (error) {
      if (!isAbandoned(error)) this.#respond(noticeOf(error));
      return null;
    }
  }

  /** First says whether the level can still be won. Only a second request gives a step away. */
  async #hint() {
    const offered = find("#show-step");
    if (offered) {
      offered.click();
      return;
    }

    this.#lab.viewer.seek(this.#lab.viewer.length);
    const hint = await this.#search(this.#position.steps);
    if (!hint) return;

    if (hint.kind === "open") {
      this.#respond(
        html("b", {}, `You can still win, in ${counted(hint.steps.length, "more step")}.`),
        button("Show the next step", () => this.#pointAt(hint.steps[0]), { id: "show-step" }),
      );
    } else {
      const { stream } = this.#game.execution;
      const effort = hint.states === 1 ? "1 state" : `${hint.states.toLocaleString("en")} states`;
      this.#respond(
        html("b", {}, "This cannot be won any more."),
        ` The model checker has tried every way to go on (${effort}). `,
        `Your last chance was before this step: ${stream.events.at(-hint.undo).label}.`,
        button(`Undo ${counted(hint.undo, "step")}`, () => undo(this.#lab, hint.undo)),
      );
    }
  }

  #pointAt(step) {
    const { viewer } = this.#lab;
    const { choices, stream } = this.#game.execution;
    const move = choices.at(-1).moves.find((other) => other.step === step);
    const messages = stream.events.flatMap((event) => event.sent ?? []);
    const message = messages.find(({ id }) => id === move.message);

    const advice = message
      ? `Deliver the framed message, from ${message.from} to ${message.to}.`
      : `Click ${move.server}, and choose “${actionName(move)}”.`;
    this.#respond(
      html("b", {}, `Next step: ${advice}`),
      ` One way to win: ${this.#game.level.idea}`,
    );

    viewer.seek(viewer.length);
    viewer.select(message ? { message: message.id } : { server: move.server });
    find(".rv-stage [data-selected]").focus({ preventScroll: true });
  }

  #summary() {
    const row = (tag, ...cells) =>
      html(
        "tr",
        {},
        cells.map((cell) => html(tag, {}, cell)),
      );
    const rows = this.#game.levels
      .filter(({ rule }) => rule)
      .map(({ rule, prevents }) => row("td", this.#lab.ruleNamed(rule).statement, prevents));
    return html("table", { id: "prevented" }, row("th", "The rule", "has prevented"), rows);
  }

  /** Has the checker try every order of steps, from the start of the level. */
  async #giveUp() {
    const result = await this.#search("");
    if (!result) return;
    if (result.kind === "open") {
      this.#respond(`The checker has found a bug in our Raft: ${result.steps.join("; ")}.`);
      return;
    }

    if (this.#stepCount > 0) this.#keepSolution();
    const finish = button("Finish", () => this.#lab.addressBar.visit({}), { class: "main" });
    this.#lab.reset("lab");
    this.#draw(["Nobody can win this level."], [this.#response], [finish]);
    find("#viewer").replaceChildren(this.#summary());
    find("#lesson").classList.add("solved");
    finish.focus({ preventScroll: true });
    this.#respond(
      withCode(
        "The model checker has just tried every order of steps within the limits of this level, " +
          "where each message arrives at most once: " +
          `${result.states.toLocaleString("en")} states, and every guarantee holds in each. ` +
          "`cargo run --bin check` does the same with more servers, terms and faults.",
      ),
    );
  }
}
