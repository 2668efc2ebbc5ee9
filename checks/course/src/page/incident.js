// The end of the course: the learner sees the charts of an incident, names its cause and its server,
// points to the evidence, and applies a remedy. The address holds the seed and the answer so far,
// and the step follows from that. So a link shows the same incident, and a reload loses nothing.

/** @import { Aftermath, Incident } from "#page/answers.js" */
/** @import { Lab } from "#page/lab.js" */
import { address } from "#page/address.js";
import { IncidentCharts } from "#page/incident-charts.js";
import { simulate } from "#page/session.js";
import { button, closePanel, find, showError } from "#page/widgets.js";
import { html } from "#viewer/dom.js";
import { mount } from "#viewer/main.js";
import { counted } from "#viewer/words.js";

const STEPS = ["Cause", "Server", "Evidence", "Remedy", "Result"];

/**
 * Opens the incident that an address names, or else the learner's first unsolved one.
 * @param {Lab} lab
 */
export async function openIncident(lab, parts) {
  if (![parts.incident, parts.seed ?? ""].every((text) => /^\d{0,9}$/.test(text))) {
    throw new Error("The number and the seed of an incident have at most nine digits.");
  }
  const { learner, engine } = lab;
  const number = Number(parts.incident) || firstUnsolved(learner);
  const seed = Number(parts.seed || learner.seed);
  const name = seed === learner.seed ? `incident-${number}` : `incident-${number} of seed ${seed}`;
  const load = () => engine.call("incident", { incident: number, seed });
  const [opened, incident] = await lab.attempts.open(name, parts, "answer", load);

  const answer = parseAnswer(opened.answer ?? learner.answerTo(name));
  await new IncidentView(lab, { name, number, seed }, incident, answer).open("replay" in parts);
}

function firstUnsolved(learner) {
  let number = 1;
  while (learner.hasSolved(`incident-${number}`)) number++;
  return number;
}

/** Returns the answer in a text, or an empty one if the text is missing or damaged. */
function parseAnswer(text) {
  try {
    return { ...JSON.parse(text) };
  } catch {
    return {};
  }
}

class IncidentView {
  #lab;
  /** The name under which the learner's attempt and solution are stored. */
  #name;
  #number;
  #seed;
  #incident;
  /** The `cause`, `server`, `chart`, `time` and `remedy` so far, and the number of `mistakes`. */
  #answer;
  /** @type {Aftermath | null} */
  #aftermath = null;
  #charts = new IncidentCharts(find("#dashboard"));
  #response = html("p", { class: "response" });

  /**
   * @param {Lab} lab
   * @param {{ name: string, number: number, seed: number }} origin
   * @param {Incident} incident
   */
  constructor(lab, { name, number, seed }, incident, answer) {
    this.#lab = lab;
    this.#name = name;
    this.#number = number;
    this.#seed = seed;
    this.#incident = incident;
    this.#answer = { mistakes: 0, ...answer };
  }

  get #cause() {
    return this.#incident.causes[this.#incident.cause];
  }

  /** The first step that the answer does not get right. */
  get #step() {
    const { cause, server, chart, time } = this.#answer;
    if (cause !== this.#incident.cause) return "Cause";
    if (server !== this.#incident.server) return "Server";
    if (this.#objection(chart, time)) return "Evidence";
    return this.#aftermath ? "Result" : "Remedy";
  }

  /** The parts of the address that leads back to this step. */
  get #parts() {
    const isUntouched = this.#step === "Cause" && this.#answer.mistakes === 0;
    const answer = isUntouched ? undefined : JSON.stringify(this.#answer);
    return { incident: this.#number, seed: this.#seed, answer };
  }

  /** The incidents that count for the learner's progress. Those of another seed do not. */
  get #counted() {
    if (this.#seed !== this.#lab.learner.seed) return [];
    return this.#lab.catalogue.puzzles.filter(({ name }) => name.startsWith("incident-"));
  }

  async open(wantsReplay) {
    const lab = this.#lab;
    const { remedy } = this.#answer;
    if (this.#step === "Remedy" && this.#incident.remedies[remedy]) await this.#apply(remedy);
    const hasReplay = wantsReplay && this.#aftermath;
    const run = hasReplay ? await simulate(lab.engine, this.#aftermath.scenario) : null;

    lab.session.close();
    lab.reset("incident");
    closePanel();
    const total = this.#counted.length;
    const title = `Incident ${this.#number}${this.#number <= total ? ` of ${total}` : ", for practice"}`;
    document.title = `${title} · raftlab`;
    find("#incident h1").textContent = title;
    find("#next-incident").href = address({ incident: this.#number + 1 });
    find("#replay").replaceChildren();
    window.onresize = () => this.#drawCharts();

    if (run) {
      this.#showReplay(run.stream);
    } else {
      this.#advance({});
    }
  }

  /** Has the simulator carry out a remedy. If it is right, the incident is solved. */
  async #apply(remedy) {
    const { engine, attempts } = this.#lab;
    const question = { incident: this.#number, seed: this.#seed, remedy };
    this.#aftermath = await engine.call("remedy", question);
    this.#answer.remedy = remedy;

    const counts = this.#number <= this.#counted.length;
    if (counts && this.#aftermath.effect.kind === "right") {
      attempts.solve(this.#name, JSON.stringify(this.#answer));
    }
  }

  /** Writes the answer so far to the address, and stores it. */
  #keep() {
    const { addressBar, attempts, learner } = this.#lab;
    const { answer } = this.#parts;
    addressBar.replace(this.#parts);
    if (answer && answer !== learner.answerTo(this.#name)) attempts.keep(this.#name, { answer });
  }

  /** Adds choices to the answer, and shows the step that follows. */
  #advance(choices) {
    Object.assign(this.#answer, choices);
    this.#keep();
    this.#response.replaceChildren();

    const contents = {
      Cause: () => this.#causeQuestion(),
      Server: () => this.#serverQuestion(),
      Evidence: () => this.#evidenceQuestion(),
      Remedy: () => this.#remedyQuestion(),
      Result: () => this.#result(),
    };
    this.#draw(this.#aftermath?.effect.kind === "right" ? "solved" : "", contents[this.#step]());
    this.#drawCharts();
    find("#question .caption").focus();
  }

  /** Says why a choice is wrong. The step stays. */
  #reject(reason, element = null) {
    this.#answer.mistakes++;
    this.#keep();
    element?.classList.add("wrong");
    find("#question .right")?.remove();
    this.#response.replaceChildren(html("b", { class: "wrong" }, "Not quite. "), reason);
    this.#response.scrollIntoView({ block: "nearest" });
  }

  // The steps

  #causeQuestion() {
    const { causes } = this.#incident;
    const choose = (cause, element) => {
      if (cause === this.#incident.cause) this.#advance({ cause });
      else this.#reject(`With that cause, ${causes[cause].sign}.`, element);
    };
    return [
      caption("You are on call, and these charts are all that you have. What has happened?"),
      this.#options(causes, choose),
      this.#response,
    ];
  }

  #serverQuestion() {
    const { name, question, sign } = this.#cause;
    const lanes = this.#incident.curves.filter((curve) => curve.is_flag);
    const servers = new Set(lanes.map((curve) => curve.name));
    const buttons = [...servers].map((server) =>
      button(server, ({ currentTarget }) => {
        if (server === this.#incident.server) this.#advance({ server });
        else this.#reject(`Look for this in the charts: ${sign}.`, currentTarget);
      }),
    );
    return [
      praise(`The cause is ${name.toLowerCase()}.`),
      caption(question),
      html("p", { class: "tools" }, buttons),
      this.#response,
    ];
  }

  #evidenceQuestion() {
    const { causes, cause, server } = this.#incident;
    const lookAlike = causes[cause % 2 ? cause - 1 : cause + 1];
    return [
      praise(`The server is ${server}.`),
      caption(
        `What shows that this is ${this.#cause.name.toLowerCase()}, and not ${lookAlike.name.toLowerCase()}?`,
      ),
      html(
        "p",
        {},
        html("b", {}, "Click in one of the charts below, at the moment when it first shows. "),
        "(Keyboard: Tab to the chart, ← → to the moment, Enter.)",
      ),
      this.#response,
    ];
  }

  /** Returns the reason why a place in a chart is no evidence, or `null` if it is. */
  #objection(chart, time) {
    const { evidence, hint } = this.#cause;
    const { start, end } = this.#incident.evidence;
    if (!evidence.includes(chart)) return `“${chart}” does not settle it. ${hint}`;
    if (time >= start && time <= end) return null;

    const seconds = Math.round(time / 1e6);
    const direction = time < start ? "early: click further right" : "late: click further left";
    return `The chart is right, but ${seconds} s is too ${direction}. ${hint}`;
  }

  #point(chart, time) {
    const objection = this.#objection(chart, time);
    if (objection) this.#reject(objection);
    else this.#advance({ chart, time, remedy: undefined });
  }

  #remedyQuestion() {
    const choose = (remedy) => this.#apply(remedy).then(() => this.#advance({}), showError);
    return [
      praise(this.#incident.story),
      caption("What do you do now? The cluster will run on with your remedy."),
      this.#options(this.#incident.remedies, choose),
    ];
  }

  #result() {
    const { effect } = this.#aftermath;
    const remedy = this.#incident.remedies[this.#answer.remedy];
    const name = this.#withServer(remedy.name);
    const { mistakes } = this.#answer;
    const outcome = mistakes ? `Repaired, after ${counted(mistakes, "wrong answer")}.` : "Solved.";
    const verdicts = {
      right: `${outcome} “${name}” was right.`,
      needless: `“${name}” was not needed: the cluster is healthy without it, too.`,
      useless: "trouble" in effect && `“${name}” has not helped: ${effect.trouble}.`,
    };

    const isSolved = effect.kind === "right";
    const retry = () => {
      if (!isSolved) this.#answer.mistakes++;
      this.#aftermath = null;
      this.#advance({ remedy: undefined });
    };
    const visit = (parts) => () => this.#lab.addressBar.visit(parts);
    const buttons = [
      button("Try another remedy", retry, { class: !isSolved && "main" }),
      button("Watch the replay", visit({ ...this.#parts, replay: "" })),
    ];
    if (isSolved) {
      buttons.unshift(
        button("Next incident", visit({ incident: this.#number + 1 }), { class: "main" }),
      );
    }
    return [
      caption(verdicts[effect.kind]),
      html(
        "p",
        {},
        html("b", {}, lossText(this.#aftermath)),
        isSolved && ` ${this.#withServer(remedy.result)}`,
      ),
      html("p", {}, `How to recognize this cause: ${this.#cause.sign}.`),
      html("p", { class: "tools" }, buttons),
    ];
  }

  #showReplay(stream) {
    const { screen, addressBar } = this.#lab;
    const back = button("Back to the result", () => addressBar.visit(this.#parts), {
      class: "main",
    });
    const advice = html("b", {}, " Click a chart to go to that moment.");
    this.#draw("replay", [html("p", {}, this.#incident.story, advice), back]);

    const onSeek = () => {
      if (screen.viewer) this.#charts.moveCursor(screen.viewer.time);
    };
    const viewer = mount(find("#replay"), stream, { isEmbedded: true, isBrief: true, onSeek });
    screen.viewer = viewer;
    find("#question").scrollIntoView({ block: "nearest" });
    this.#drawCharts();
    viewer.seek(viewer.momentAt(this.#incident.evidence.start));
    viewer.play();
  }

  // Drawing

  #draw(look, content) {
    const steps = STEPS.map((step, index) =>
      html("li", { "aria-current": step === this.#step && "step" }, `${index + 1}. ${step}`),
    );
    find("#incident-steps").replaceChildren(...steps);
    find("#question").className = look;
    find("#question").replaceChildren(...content);
  }

  #drawCharts() {
    if (find("#incident").hidden) return;

    const { viewer } = this.#lab;
    let onPoint = null;
    if (this.#step === "Evidence") onPoint = (chart, time) => this.#point(chart, time);
    if (viewer) onPoint = (_, time) => viewer.seek(viewer.momentAt(time));

    const { curves } = this.#aftermath ?? this.#incident;
    this.#charts.draw(curves, { now: this.#incident.now, onPoint });
  }

  /** Returns a button for each cause or remedy. `onChoose` gets its position and its button. */
  #options(options, onChoose) {
    const buttons = options.map(({ name, meaning }, index) => {
      const content = [html("strong", {}, this.#withServer(name)), html("small", {}, meaning)];
      return button(content, (event) => onChoose(index, event.currentTarget));
    });
    return html("div", { class: "options" }, buttons);
  }

  #withServer(text) {
    return text.replaceAll("$a", this.#incident.server);
  }
}

/** @param {Aftermath} aftermath */
function lossText({ effect, lost_writes: count }) {
  const writes = `${count} of the writes that clients were told had succeeded`;

  // A cluster that is still broken may have such a write in a log, or may yet have to give one up.
  if (effect.kind === "useless") {
    return count
      ? `No running server has applied ${writes}.`
      : "No confirmed write is lost so far.";
  }
  return count
    ? `Lost for good: ${writes}. Diverged logs cannot be merged.`
    : "No confirmed write is lost.";
}

function caption(text) {
  return html("p", { class: "caption", tabindex: -1 }, text);
}

function praise(text) {
  return html("p", {}, html("b", { class: "right" }, "Right. "), text);
}
