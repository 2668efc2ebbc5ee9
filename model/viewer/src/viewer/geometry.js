// Geometry of the stage. Sizes are in the stage's own units, which scale with it.

/** @typedef {{ x: number, y: number }} Point */
/** @typedef {{ width: number, height: number }} Size */

/** Radius of a server. */
export const RADIUS = 42;
/** Distance between the middle of a server and the edge of the stage. */
export const BORDER = RADIUS + 14;

/** The visible part of the straight line from one server to another. */
export class Path {
  /**
   * @param {Point} from
   * @param {Point} to
   * @param {number} offset Distance by which the path is moved to its right.
   */
  constructor(from, to, offset = 0) {
    const distance = Math.hypot(to.x - from.x, to.y - from.y) || 1;
    this.from = from;
    this.offset = offset;
    this.direction = { x: (to.x - from.x) / distance, y: (to.y - from.y) / distance };
    /** Length that is hidden at each end, by the server and a small gap. */
    this.hidden = RADIUS + 5;
    this.length = Math.max(0, distance - 2 * this.hidden);
  }

  /** Returns the point at a part of the path, from 0 to 1. */
  at(part) {
    const { from, direction, offset } = this;
    const along = this.hidden + this.length * part;
    return {
      x: from.x + direction.x * along - direction.y * offset,
      y: from.y + direction.y * along + direction.x * offset,
    };
  }

  /**
   * Returns the point nearest to the part `wanted` at which a box overlaps none of those that are
   * `taken`, or `null` if there is none.
   * @param {number} wanted
   * @param {Size} size
   * @param {(Point & Size)[]} taken
   */
  freeSpot(wanted, size, taken) {
    // Stay far enough from both ends for the whole box to be on the path.
    const reachX = size.width / 2 / Math.abs(this.direction.x || 1e-9);
    const reachY = size.height / 2 / Math.abs(this.direction.y || 1e-9);
    const margin = (Math.min(reachX, reachY) + 1) / (this.length || 1);
    const ideal = margin < 0.5 ? margin + (1 - 2 * margin) * wanted : 0.5;

    // Search outwards from there, in both directions.
    for (let step = 0; step <= 40; step++) {
      for (const part of [ideal + step * 0.025, ideal - step * 0.025]) {
        if (part < 0 || part > 1) continue;
        const spot = this.at(part);
        if (!taken.some((box) => overlaps(spot, size, box))) return spot;
      }
    }
    return null;
  }
}

/**
 * Returns the point of an area that is nearest to `wanted`, and at which a box overlaps none of
 * those that are `taken`. Returns `null` if there is none.
 * @param {Point} wanted
 * @param {Size} size
 * @param {(Point & Size)[]} taken
 * @param {Size} area
 */
export function nearestFreeSpot(wanted, size, taken, area) {
  const step = 4;
  let nearest = null;
  let leastDistance = Infinity;
  for (let x = size.width / 2; x <= area.width - size.width / 2; x += step) {
    for (let y = size.height / 2; y <= area.height - size.height / 2; y += step) {
      const distance = Math.hypot(x - wanted.x, y - wanted.y);
      if (distance >= leastDistance || taken.some((box) => overlaps({ x, y }, size, box))) continue;
      nearest = { x, y };
      leastDistance = distance;
    }
  }
  return nearest;
}

/** Returns whether a box of this size around `middle` overlaps another box. */
function overlaps(middle, size, other) {
  return (
    Math.abs(middle.x - other.x) * 2 < size.width + other.width &&
    Math.abs(middle.y - other.y) * 2 < size.height + other.height
  );
}

/**
 * Places servers clockwise on an ellipse, in the area to the right of `left`.
 * @param {string[]} names
 * @returns {Map<string, Point>}
 */
export function onEllipse(names, { left, width, height }) {
  // Two servers stand next to each other. Any other number starts at the top.
  const firstAngle = names.length === 2 ? Math.PI : -Math.PI / 2;
  const angles = names.map((_, index) => firstAngle + (2 * Math.PI * index) / names.length);

  // Fill the area, but do not let the ellipse get too flat or too narrow.
  const freeWidth = width - left - 2 * BORDER - 12;
  const freeHeight = height - 2 * BORDER;
  const xs = spread(
    angles.map(Math.cos),
    (width + left) / 2,
    Math.min(freeWidth, freeHeight * 1.6),
  );
  const ys = spread(angles.map(Math.sin), height / 2, Math.min(freeHeight, freeWidth * 1.1));
  return new Map(names.map((name, index) => [name, { x: xs[index], y: ys[index] }]));
}

/** Scales and moves values so that they span `length` around `middle`. */
function spread(values, middle, length) {
  const lowest = Math.min(...values);
  const range = Math.max(...values) - lowest;
  if (range < 0.01) return values.map(() => middle);
  return values.map((value) => middle + ((value - lowest) / range - 0.5) * length);
}
