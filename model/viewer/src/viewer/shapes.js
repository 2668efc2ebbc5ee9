// Shapes that several parts of the picture share.

import { svg, textWidth } from "#viewer/dom.js";

/** Returns the CSS classes that color a kind of message. */
export function messageClass(kind) {
  let topic = "rv-other";
  if (/Vote/.test(kind)) {
    topic = "rv-vote";
  } else if (/Append|Snapshot/.test(kind)) {
    topic = "rv-append";
  }
  return kind.endsWith("Reply") ? `${topic} rv-reply` : topic;
}

/** Draws an arrow between two points of the stage. */
export function arrow(look, tail, head) {
  const ends = { x1: tail.x, y1: tail.y, x2: head.x, y2: head.y };
  return svg("line", { class: `rv-trace ${look}`, ...ends, "marker-end": "url(#rv-head)" });
}

export function tagSize(text) {
  return { width: textWidth(text, 11, 700) + 12, height: 18 };
}

/** Draws a few words on a colored plate, with its middle at a point. */
export function tag(text, { x, y }, look = "rv-tag") {
  const { width, height } = tagSize(text);
  const plate = svg("rect", { x: x - width / 2, y: y - height / 2, width, height, rx: height / 2 });
  const label = svg("text", { x, y: y + 4, "font-size": 11, "text-anchor": "middle" }, text);
  return svg("g", { class: look }, plate, label);
}

export function tooltip(text) {
  return svg("title", {}, text);
}
