// A server on the stage: a disc with its name and role, and its term in the color of that term's
// log entries. All positions are relative to the middle of the disc.

/** @import { Introduced } from "#viewer/introduced.js" */
/** @import { ServerState } from "#viewer/stream.js" */
import { termClass } from "#viewer/cells.js";
import { classes, clip, svg } from "#viewer/dom.js";
import { RADIUS } from "#viewer/geometry.js";
import { isRetired, statusOf } from "#viewer/raft.js";
import { roleName } from "#viewer/words.js";

/** Height at which the part of the disc with the term begins. */
const TERM_TOP = 6;
/** Position of the words about what is wrong with a server. */
export const WARNING_POSITION = { x: 0, y: -RADIUS - 3 };
/** Position of the number of a candidate's votes. */
export const VOTES_POSITION = { x: 0, y: RADIUS + 3 };

/**
 * Returns the CSS classes for a server's role and status, on the stage and beside its log.
 * @param {ServerState} state
 * @param {Introduced} introduced
 */
export function serverLook(state, introduced) {
  const role = introduced.has("role") ? state.role : "follower";
  return classes(`rv-${role}`, `rv-is-${statusOf(state)}`, isRetired(state) && "rv-removed");
}

/**
 * Returns the disc of a server, and everything that is written on it.
 * @param {ServerState} state
 * @param {Introduced} introduced
 */
export function serverDisc(name, state, introduced) {
  const halo = svg("circle", { class: "rv-halo", r: RADIUS + 10 });
  const disc = svg("circle", { class: "rv-disc", r: RADIUS });

  const showsRole = introduced.has("role") || statusOf(state) !== "running";
  const role = showsRole ? roleName(state, name) : "";
  const texts = introduced.has("term")
    ? [nameAndRole(name, role, { y: role ? -17 : -7, size: 20 }), termPlate(state.term)]
    : nameAndRole(name, role, { y: role ? 0 : 9, size: 26 });
  return [halo, disc, texts].flat(2);
}

function nameAndRole(name, role, { y, size }) {
  const roleText = role ? [textInDisc(role, { y: y + 17, size: 13.5, weight: 400 })] : [];
  return [textInDisc(name, { y, size }), ...roleText];
}

function textInDisc(text, { y, size, weight = 700 }) {
  const font = { "font-size": size, "font-weight": weight, "text-anchor": "middle" };
  return svg("text", { y, ...font }, clip(text, 2 * RADIUS - 4, size, weight));
}

/** Draws the term on the lower part of the disc. */
function termPlate(term) {
  const radius = RADIUS - 2.5;
  const halfWidth = Math.sqrt(radius ** 2 - TERM_TOP ** 2);
  const outline = `M${-halfWidth} ${TERM_TOP}A${radius} ${radius} 0 0 0 ${halfWidth} ${TERM_TOP}z`;

  // A long number is smaller, and from three digits on it leaves no room for the word.
  const digits = String(term).length;
  const size = digits === 1 ? 26 : 19;
  const word = digits < 3 && svg("tspan", { "font-size": 11, dy: -size / 7 }, "term ");
  const font = { "font-size": size, "font-weight": 700 };
  const number = svg("tspan", { ...font, dy: word && size / 7 }, term);
  const text = svg(
    "text",
    { x: -2, y: digits === 1 ? 30 : 26, "text-anchor": "middle" },
    word,
    number,
  );
  return svg("g", { class: `rv-plate ${termClass(term)}` }, svg("path", { d: outline }), text);
}

/**
 * Returns a word or two about a fault of a server, if it has one.
 * @param {ServerState} state
 */
export function serverWarning(name, state, event, faults) {
  if (event?.server === name && event.kind === "crash") return "crashes";
  if (state.isRemoved) return isRetired(state) ? null : "removed";
  return state.disk_stalled ? "disk stalled" : faultsText(name, faults);
}

/** Names the newest fault that affects only this server, and counts the others. */
function faultsText(name, faults) {
  const isOnlyHere = ({ servers, cut }) => !cut && servers.length === 1 && servers[0] === name;
  const tags = [
    ...new Set(faults.filter((fault) => fault.tag && isOnlyHere(fault)).map((fault) => fault.tag)),
  ];
  return tags.length > 1 ? `${tags.at(-1)} +${tags.length - 1}` : tags[0];
}
