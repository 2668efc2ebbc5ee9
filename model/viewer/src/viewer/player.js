// Slider, buttons and keys.

import { html, icon } from "./dom.js";
import { MARKS, timeText } from "./words.js";

// Names and factors of the playback speeds. None of them is real time, because important events are always shown
// longer.
const SPEEDS = { slowest: 0.25, slow: 0.5, normal: 1, fast: 3, fastest: 12 };
// Maximum number of commits that are marked on the slider.
const COMMITS = 12;
// Remaining playback time at which more events are requested, in milliseconds.
const AHEAD = 1500;
// Playback time for which the last event of a loop is shown, in milliseconds.
const LOOP_REST = 1200;

export class Player {
  // `show` draws a moment, and `travel` moves the messages between two moments. The options are those of `mount`.
  constructor(timeline, show, travel, { onMore, onResume }) {
    this.timeline = timeline;
    this.show = show;
    this.travel = travel;
    this.more = onMore;
    this.resume = onResume;
    this.position = 0;
    this.rested = 0;
    this.moment = 0;
    this.isPlaying = false;
    const tool = (name, title, action) => html("button", { type: "button", title, "aria-label": title, onclick: action }, icon(name));
    this.toggleButton = tool("play", "Play (space)", () => this.toggle());
    this.toggleButton.classList.add("rv-play");
    this.slider = html("input", { type: "range", min: 0, "aria-label": "Moment", step: "any", oninput: () => this.seek(this.timeline.momentAt(Number(this.slider.value))) });
    this.where = html("output", { class: "rv-where" });
    this.speed = html("select", { "aria-label": "Speed" }, Object.entries(SPEEDS).map(([name, speed]) => html("option", { value: speed, selected: speed === 1 && "" }, name)));
    // Faults are marked below the slider, and what follows from them above it.
    [this.marks, this.faults] = [html("div", { class: "rv-marks" }), html("div", { class: "rv-marks" })];
    this.element = html("div", { class: "rv-player" },
      html("div", { class: "rv-buttons" }, tool("back", "Step back (←)", () => this.step(-1)), this.toggleButton, tool("next", "Step forward (→)", () => this.step(1))),
      html("div", { class: "rv-track" }, this.marks, this.slider, this.faults), this.where, this.speed);
    this.extend();
  }

  // Adapts the slider to new events.
  extend() {
    this.places = this.timeline.places;
    const length = this.places[this.timeline.last];
    this.slider.max = length;
    this.slider.value = this.places[this.moment];
    const all = this.timeline.events.map((event, at) => ({ event, moment: at + 1 })).filter(({ event }) => event.mark);
    // Under load, there are too many commits to mark.
    const hasFewCommits = all.filter(({ event }) => event.mark === "commit").length <= COMMITS;
    const row = (...kinds) => {
      // Marks need some room. The more important kinds are placed first.
      const placed = [];
      for (const { event, moment } of kinds.flatMap((kind) => all.filter(({ event }) => event.mark === kind))) {
        const part = this.places[moment] / length;
        if (placed.every((other) => Math.abs(other.part - part) >= 0.035)) placed.push({ event, moment, part });
      }
      return placed.map(({ event, moment, part }) => {
        const title = `${MARKS[event.mark]}, ${timeText(event.at, this.timeline.unit)}: ${event.label}`;
        return html("span", { class: "rv-mark", style: `--part: ${part}`, title, onclick: () => this.go(moment) }, icon(event.mark, 12));
      });
    };
    this.marks.replaceChildren(...row("violation", "deletion", "election", hasFewCommits && "commit"));
    this.faults.replaceChildren(...row("fault"));
    const start = this.timeline.stream.loop_start;
    if (start !== undefined) this.faults.prepend(html("span", { class: "rv-loop", style: `left: ${100 * this.places[start] / length}%` }, "↺ loop"));
  }

  seek(moment) {
    this.draw(Math.max(0, Math.min(this.timeline.last, moment)));
    this.position = this.timeline.film[this.moment];
  }

  draw(moment) {
    this.moment = moment;
    this.slider.value = this.places[moment];
    const where = timeText(this.timeline.time(moment), this.timeline.unit);
    this.slider.setAttribute("aria-valuetext", where);
    this.where.textContent = this.timeline.unit === "step" ? `${where} of ${this.timeline.time(this.timeline.last)}` : where;
    this.show(moment);
  }

  // Plays the next frame.
  forward(now) {
    this.frame = requestAnimationFrame((now) => this.forward(now));
    const { timeline } = this;
    const { film } = timeline;
    const passed = this.isHeld ? 0 : Math.min(now - (this.now || now), 100);
    this.now = now;
    this.position = Math.min(this.position + passed * Number(this.speed.value), film[timeline.last]);
    let moment = timeline.momentAt(this.position, film);
    const violation = timeline.events.slice(this.moment, moment).findIndex((event) => event.violation);
    if (violation >= 0) moment = this.moment + violation + 1;
    if (moment !== this.moment) this.draw(moment);
    if (moment === timeline.last && timeline.stream.loop_start !== undefined) return this.repeat(passed);
    if (violation >= 0 || (moment === timeline.last && !this.more)) return this.pause();
    if (this.more && film[timeline.last] - this.position < AHEAD * Number(this.speed.value)) this.more();
    if (moment === timeline.last || matchMedia("(prefers-reduced-motion: reduce)").matches) return;
    const part = 1 - (film[moment + 1] - this.position) / Math.min(timeline.travelling(moment + 1), film[moment + 1] - film[moment]);
    if (part > 0) this.travel(part);
    if (this.places === film) this.slider.value = this.position;
  }

  // Shows the last event of a loop for a while, and then returns to the loop's start, which is the same state.
  repeat(passed) {
    this.rested += passed * Number(this.speed.value);
    if (this.rested < LOOP_REST) return;
    this.rested = 0;
    const { film, stream } = this.timeline;
    this.moment = stream.loop_start;
    this.position = Math.max(film[this.moment], film[this.moment + 1] - this.timeline.travelling(this.moment + 1));
    this.draw(this.moment);
  }

  // Stops at a moment.
  go(moment) {
    this.pause();
    this.seek(moment);
  }

  // Goes one event forward (1) or back (-1), past those that change nothing.
  step(by) {
    let moment = this.moment + by;
    while (moment > 0 && moment < this.timeline.last && this.timeline.isQuiet(moment)) moment += by;
    this.go(moment);
  }

  toggle() {
    if (this.isPlaying) return this.pause();
    this.isPlaying = true;
    this.showButton();
    if (this.moment === this.timeline.last) this.seek(this.resume?.() ?? this.timeline.prelude);
    this.now = null;
    this.frame = requestAnimationFrame((now) => this.forward(now));
  }

  pause() {
    const wasMoving = this.isPlaying;
    this.isPlaying = false;
    cancelAnimationFrame(this.frame);
    this.showButton();
    if (wasMoving) this.seek(this.moment);
  }

  showButton() {
    const title = this.isPlaying ? "Pause (space)" : "Play (space)";
    this.toggleButton.replaceChildren(icon(this.isPlaying ? "pause" : "play"));
    this.toggleButton.title = title;
    this.toggleButton.setAttribute("aria-label", title);
  }

  // Handles a key. The slider and text fields keep their own keys.
  key(event) {
    const target = event.target.closest ? event.target.closest("input, select, textarea, button, summary, a, [role=button]") : null;
    const isSlider = target === this.slider;
    if (event.ctrlKey || event.metaKey || event.altKey || (target && !isSlider && /INPUT|SELECT|TEXTAREA/.test(target.tagName))) return;
    const actions = { ArrowRight: () => this.step(1), ArrowLeft: () => this.step(-1), Home: () => this.go(0), End: () => this.go(this.timeline.last) };
    if (event.key === " " && (!target || isSlider)) this.toggle();
    else if (actions[event.key]) actions[event.key]();
    else return;
    event.preventDefault();
  }
}
