// The end of the course: the learner sees the charts of an incident, names its cause, points to the
// evidence, and only then gets the replay.

/** @import { Incident } from "#page/answers.js" */
/** @import { Lab } from "#page/lab.js" */
import { address } from "#page/address.js";
import { button, closePanel, find } from "#page/widgets.js";
import { timeAxis } from "#viewer/axis.js";
import { MARGIN_TOP, byChart, chart } from "#viewer/chart.js";
import { buttonRole, html, svg } from "#viewer/dom.js";

/** Seeds have at most six digits, so that people can tell each other which incident they mean. */
const SEEDS = 1_000_000;

/** The only chart that has a row for each server. */
const LEADER_CHART = "Who claims to be the leader";

/** Time at which the charts begin, in microseconds. The cluster has elected a leader by then. */
const START_US = 3e6;
/** Least range of a chart of durations, in milliseconds, so that noise does not look like a fault. */
const DURATION_RANGE_MIN = 50;

/** Time by which a click may miss the onset, and by which the replay begins before it. */
const MARGIN_US = 1e6;

/** Height of a panel around its picture, and minimum height of that picture, in pixels. */
const PANEL_FRAME = 58;
const PICTURE_HEIGHT_MIN = 120;

/**
 * Opens the incident with a seed, or a new one if the address has none.
 * @param {Lab} lab
 */
export async function openIncident(lab, seedText) {
  if (!/^\d{0,9}$/.test(seedText)) {
    throw new Error("An incident has a number of at most nine digits.");
  }
  const seed = seedText ? Number(seedText) : newSeed();
  const incident = await lab.engine.call("incident", { seed });

  lab.addressBar.replace({ incident: seed });
  lab.session.close();
  lab.reset("incident");
  closePanel();
  document.title = "Diagnose an incident · raftlab";
  find("#next-incident").onclick = () => lab.addressBar.visit({ incident: newSeed() });
  new IncidentView(incident).draw();
}

function newSeed() {
  return Math.floor(Math.random() * SEEDS);
}

class IncidentView {
  #incident;
  /** @type {"cause" | "evidence" | "solved"} What the learner is asked for. */
  #step = "cause";
  /** The title of the chart that the learner has pointed to, and the time there, if any. */
  #pointed = { title: "", time: null };
  #response = html("p", { class: "response" });

  /** @param {Incident} incident */
  constructor(incident) {
    this.#incident = incident;
    window.onresize = () => this.#drawCharts();
  }

  get #cause() {
    return this.#incident.causes[this.#incident.cause];
  }

  draw() {
    const parts = {
      cause: () => this.#causeQuestion(),
      evidence: () => [
        caption("Now show the evidence: click the chart, at the place that proves it."),
      ],
      solved: () => this.#solution(),
    };
    const question = find("#question");
    question.className = this.#step;
    question.replaceChildren(...parts[this.#step](), this.#response);
    this.#drawCharts();
    find("#question .caption").focus({ preventScroll: true });
  }

  #causeQuestion() {
    const buttons = this.#incident.causes.map((cause) => {
      const content = [html("strong", {}, cause.name), html("small", {}, cause.meaning)];
      return button(content, (event) => this.#choose(cause, event.currentTarget));
    });
    return [
      caption("You are on call, and these charts are all that you have. What has gone wrong?"),
      html("div", { class: "causes" }, buttons),
    ];
  }

  #solution() {
    const { story, scenario, onset } = this.#incident;
    const href = address({ scenario, at: onset - MARGIN_US, play: "" });
    const replay = html("a", { class: "main", href }, "Watch the replay");
    return [caption(`This is what happened. ${story}`), html("p", { class: "tools" }, replay)];
  }

  #choose(cause, element) {
    if (cause !== this.#cause) {
      element.className = "wrong";
      this.#respond("wrong", "No.", `${cause.otherwise} Look at the charts again.`);
      return;
    }
    this.#respond("right", `Right: ${cause.name.toLowerCase()}.`, "");
    this.#step = "evidence";
    this.draw();
  }

  /** Judges a click on a chart. `time` is `null` if the learner has used the keyboard. */
  #point(title, time) {
    if (this.#step === "cause") this.#respond("", "First choose a cause.", "");
    if (this.#step !== "evidence") return;

    this.#pointed = { title, time };
    const [, reason] = this.#cause.evidence.find(([other]) => other === title) ?? [];
    if (!reason) {
      const advice = "Which chart shows something that only this cause does?";
      this.#respond("wrong", "That does not tell this cause from the others.", advice);
    } else if (time !== null && time < this.#incident.onset - MARGIN_US) {
      this.#respond("wrong", "The right chart, but too early.", "Nothing had changed yet.");
    } else {
      this.#respond("right", "Right.", reason);
      this.#step = "solved";
    }
    this.draw();
  }

  #respond(look, verdict, explanation) {
    this.#response.replaceChildren(html("b", { class: look }, verdict), " ", explanation);
  }

  #drawCharts() {
    const dashboard = find("#dashboard");
    if (!dashboard.checkVisibility()) return;

    // The style sheet decides how large a panel is, so lay out empty ones first.
    const charts = [...byChart(this.#incident.curves)];
    const panels = charts.map(() => html("div", { class: "panel" }));
    dashboard.replaceChildren(...panels);
    const { clientWidth: width, clientHeight } = panels[0];
    const height = Math.max(clientHeight - PANEL_FRAME, PICTURE_HEIGHT_MIN);

    const end = Math.max(...this.#incident.curves.map(({ points }) => points.at(-1)?.[0] ?? 0));
    const axis = timeAxis(START_US, end, width, "us");
    for (const [index, [title, curves]] of charts.entries()) {
      const hasLanes = title === LEADER_CHART;
      const scaleMin = curves[0].unit === "ms" ? DURATION_RANGE_MIN : 0;
      const { figure, picture } = chart(curves, { axis, height, hasLanes, scaleMin });
      const point = (event) => {
        const isPointer = event.detail > 0;
        const x = event.clientX - picture.getBoundingClientRect().left;
        this.#point(title, isPointer ? axis.time(x) : null);
      };

      if (this.#pointed.title === title && this.#pointed.time !== null) {
        const x = axis.x(this.#pointed.time);
        picture.append(svg("line", { class: "pointed", x1: x, x2: x, y1: MARGIN_TOP, y2: height }));
      }
      const attributes = this.#step === "evidence" ? buttonRole(point) : { onclick: point };
      panels[index].append(html("div", attributes, figure));
    }
  }
}

function caption(text) {
  return html("p", { class: "caption", tabindex: -1 }, text);
}
