// The client on the stage, and the list of its last requests.

/** @import { Timeline } from "#viewer/timeline.js" */
import { html, icon, svg } from "#viewer/dom.js";
import { Path } from "#viewer/geometry.js";

const POSITION = { x: 34, y: 30 };
/** Height at which the list of requests begins. */
const LIST_TOP = 60;
const REQUESTS_SHOWN = 3;

export class Client {
  layer = svg("g");
  list = html("ul", { class: "rv-requests", "aria-label": "Requests of clients" });
  #timeline;

  /** @param {Timeline} timeline */
  constructor(timeline) {
    this.#timeline = timeline;
  }

  /**
   * Draws a moment. `positions` has the position of each server on the stage, and `listWidth` is
   * the width that the list of requests takes there.
   */
  draw(moment, positions, listWidth) {
    // A request's `from` and `to` are the moments at which it was sent and answered.
    const requests = [...this.#timeline.requests.values()]
      .filter((request) => request.from <= moment)
      .slice(-REQUESTS_SHOWN)
      .reverse();
    this.list.replaceChildren(...requests.map((request) => listItem(request, moment, positions)));

    // An arrow points to the server while a request is open, and back when it is answered.
    const arrows = [];
    for (const request of requests) {
      const target = this.#target(request, moment, positions);
      const wasAnsweredEarlier = request.to < moment;
      if (!target || wasAnsweredEarlier) continue;
      arrows.push(requestArrow(target, listWidth, { isAnswer: request.to === moment }));
    }

    const figure = svg("g", { transform: "translate(18 8)" }, icon("client", 32));
    const name = svg(
      "text",
      { x: POSITION.x, y: 54, "font-size": 13, "text-anchor": "middle" },
      "client",
    );
    this.layer.replaceChildren(figure, name, ...arrows);
  }

  /** Returns the position of the server that gets a request, if it is known. */
  #target({ server }, moment, positions) {
    if (positions.has(server)) return positions.get(server);
    if (server === "follower") return undefined;

    // A client that is not bound to a server looks for the leader.
    const [leader] = this.#timeline.leadersAt(moment);
    return positions.get(leader?.name);
  }
}

/** Draws an arrow between the client and a server. It bends if the list of requests is in its way. */
function requestArrow(server, listWidth, { isAnswer }) {
  const slope = (server.y - POSITION.y) / (server.x - POSITION.x);
  const crossesList = listWidth > 0 && POSITION.y + slope * (listWidth - POSITION.x) > LIST_TOP;
  const bend = crossesList
    ? { x: listWidth + 50, y: POSITION.y }
    : new Path(POSITION, server).at(0.5);

  const ends = [new Path(POSITION, bend).at(0), new Path(server, bend).at(0)];
  const [tail, head] = isAnswer ? ends.reverse() : ends;
  const d = `M${tail.x} ${tail.y}Q${bend.x} ${bend.y} ${head.x} ${head.y}`;
  return svg("path", { class: "rv-trace rv-asks", d, "marker-end": "url(#rv-head)" });
}

function listItem(request, moment, positions) {
  const isAnswered = request.to <= moment;
  const { look, text } = isAnswered ? outcome(request) : { look: "rv-waiting", text: "waiting …" };
  const server = positions.has(request.server) && html("span", {}, ` → ${request.server}`);
  return html(
    "li",
    { class: look, title: isAnswered && request.label },
    request.text,
    server,
    html("b", {}, text),
  );
}

function outcome({ answer, violation, isDone, tookUs }) {
  if (violation) return { look: "rv-stale", text: `stale: ${answer}` };
  if (!isDone) return { look: "rv-unconfirmed", text: answer };

  const milliseconds = (tookUs / 1000).toFixed(tookUs < 10_000 ? 1 : 0);
  return { look: "rv-done", text: `${answer} · ${milliseconds} ms` };
}
