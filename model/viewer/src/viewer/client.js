// The client on the stage, and the list of its last requests.

/** @import { Introduced } from "#viewer/introduced.js" */
/** @import { Timeline } from "#viewer/timeline.js" */
import { html, icon, svg } from "#viewer/dom.js";
import { Path, RADIUS } from "#viewer/geometry.js";
import { failureText } from "#viewer/words.js";

const POSITION = { x: 34, y: 30 };
/** Height at which the list of requests begins. */
const LIST_TOP = 60;
const REQUESTS_SHOWN = 3;
/** A person at a live cluster can send many writes before the first one has ended. */
const LIVE_REQUESTS_SHOWN = 20;
/** Distances from the list of requests at which an arrow may bend, in the order of preference. */
const BENDS = [50, 100, 150, 200, 250];

export class Client {
  layer = svg("g", { class: "rv-client" });
  list = html("ul", { class: "rv-requests", "aria-label": "Requests of clients", tabindex: -1 });
  #timeline;
  #introduced;
  #count;

  /**
   * @param {Timeline} timeline
   * @param {Introduced} introduced
   */
  constructor(timeline, introduced, { keepsUp = false }) {
    this.#count = keepsUp ? LIVE_REQUESTS_SHOWN : REQUESTS_SHOWN;
    this.#timeline = timeline;
    this.#introduced = introduced;
  }

  /**
   * Draws a moment. `positions` has the position of each server on the stage, and `listWidth` is
   * the width that the list of requests takes there.
   */
  draw(moment, positions, listWidth) {
    // A request's `from` and `to` are the moments at which it was sent and answered.
    const sent = [...this.#timeline.requests.values()].filter(({ from }) => from <= moment);
    const unsent = this.#timeline.announced
      .filter(({ command }) => !this.#isSent(command, moment))
      .map((write) => ({ ...write, text: `write ${write.command}` }));
    const requests = [...sent, ...unsent].slice(-this.#count).reverse();
    const items = requests.map((request) => listItem(request, moment, positions, this.#introduced));
    this.list.replaceChildren(...items);
    // Keys must be able to scroll a long list.
    this.list.tabIndex = items.length > REQUESTS_SHOWN ? 0 : -1;

    // An arrow points to the server while a request is open, and back when it is answered.
    const arrows = [];
    for (const request of requests) {
      const target = this.#target(request, moment, positions);
      const wasAnsweredEarlier = request.to < moment;
      const isGivenUp = request.to === moment && request.failure === "no-answer";
      if (!target || wasAnsweredEarlier || isGivenUp) continue;
      const others = [...positions.values()].filter((position) => position !== target);
      const bend = bendOf(target, others, listWidth);
      arrows.push(requestArrow(target, bend, { isAnswer: request.to === moment }));
    }

    const figure = svg("g", { transform: "translate(18 8)" }, icon("client", 32));
    const name = svg(
      "text",
      { x: POSITION.x, y: 54, "font-size": 13, "text-anchor": "middle" },
      "client",
    );
    this.layer.replaceChildren(figure, name, ...arrows);
  }

  #isSent(command, moment) {
    const requests = [...this.#timeline.requests.values()];
    return requests.some((request) => request.command === command && request.from <= moment);
  }

  /** Returns the position of the server that gets a request, if it is known. */
  #target({ server }, moment, positions) {
    if (positions.has(server)) return positions.get(server);

    // A client that is not bound to a server looks for the leader.
    const [leader] = this.#timeline.leadersAt(moment);
    return positions.get(leader?.name);
  }
}

/**
 * Returns the control point of the curve from the client to a server. The curve bends as far as it
 * must to pass the list of requests and, if possible, the `others` among the servers.
 */
function bendOf(server, others, listWidth) {
  const slope = (server.y - POSITION.y) / (server.x - POSITION.x);
  const crossesList = listWidth > 0 && POSITION.y + slope * (listWidth - POSITION.x) > LIST_TOP;
  const bends = BENDS.map((distance) => ({ x: listWidth + distance, y: POSITION.y }));
  if (!crossesList) bends.unshift(new Path(POSITION, server).at(0.5));

  const isClear = ({ x, y }) =>
    others.every((other) => Math.hypot(other.x - x, other.y - y) > RADIUS);
  return bends.find((bend) => curvePoints(bend, server).every(isClear)) ?? bends[0];
}

/** Returns some points on the quadratic curve from the client to a server. */
function curvePoints(bend, server) {
  return Array.from({ length: 20 }, (_, step) => {
    const part = step / 20;
    const mix = (start, middle, end) =>
      (1 - part) ** 2 * start + 2 * part * (1 - part) * middle + part ** 2 * end;
    return { x: mix(POSITION.x, bend.x, server.x), y: mix(POSITION.y, bend.y, server.y) };
  });
}

/** Draws an arrow between the client and a server. */
function requestArrow(server, bend, { isAnswer }) {
  const ends = [new Path(POSITION, bend).at(0), new Path(server, bend).at(0)];
  const [tail, head] = isAnswer ? ends.reverse() : ends;
  const d = `M${tail.x} ${tail.y}Q${bend.x} ${bend.y} ${head.x} ${head.y}`;
  return svg("path", { class: "rv-trace rv-asks", d, "marker-end": "url(#rv-head)" });
}

function listItem(request, moment, positions, introduced) {
  const isAnswered = request.to <= moment;
  const { look, text, detail } = isAnswered
    ? outcome(request, introduced)
    : { look: "rv-waiting", text: "waiting …", detail: null };
  const server = positions.has(request.server) && html("span", {}, ` → ${request.server}`);
  return html(
    "li",
    { class: look, title: isAnswered && request.label },
    request.text,
    server,
    html("b", {}, text, detail && html("small", {}, ` · ${detail}`)),
  );
}

function outcome(request, introduced) {
  const { answer, violation, isDone, tookUs } = request;
  if (violation) return { look: "rv-stale", text: `stale: ${answer}` };
  if (!isDone) return { look: "rv-unconfirmed", ...failureText(request, introduced) };

  const milliseconds = (tookUs / 1000).toFixed(tookUs < 10_000 ? 1 : 0);
  const text = request.command ? "confirmed" : answer;
  return { look: "rv-done", text, detail: `${milliseconds} ms` };
}
