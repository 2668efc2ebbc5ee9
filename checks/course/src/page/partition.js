// A partition that is being planned: two sides, between which the user moves servers.

/** @import { Fault } from "#viewer/stream.js" */

export class PartitionPlan {
  #names;
  #firstSide;
  #faults;

  /**
   * Starts with the most instructive partition: the leader and its neighbors in a minority.
   * @param {string[]} names
   * @param {string | undefined} leader
   * @param {Fault[]} faults The faults that are in effect.
   */
  constructor(names, leader, faults) {
    const first = Math.max(0, names.indexOf(leader));
    const leaderFirst = [...names.slice(first), ...names.slice(0, first)];
    this.#names = names;
    this.#firstSide = new Set(leaderFirst.slice(0, Math.floor(names.length / 2)));
    this.#faults = faults;
  }

  /** The servers on each of the two sides. One side may be empty. */
  get sides() {
    const isOnFirstSide = (name) => this.#firstSide.has(name);
    return [this.#names.filter(isOnFirstSide), this.#names.filter((name) => !isOnFirstSide(name))];
  }

  get hasTwoSides() {
    return this.sides.every((side) => side.length > 0);
  }

  /**
   * True if links that are already cut stay cut. An older partition should end first, which takes
   * the line `heal`. But that is not used if it would also repair a disk or a clock.
   */
  get keepsOldCuts() {
    const hasOtherFaults = this.#faults.some((fault) => fault.repair === "heal" && !fault.cut);
    return this.#hasOldCuts && hasOtherFaults;
  }

  /** The lines of a scenario that make the partition. */
  get lines() {
    const healing = this.#hasOldCuts && !this.keepsOldCuts ? "heal\n" : "";
    return `${healing}partition ${this.sides.map((side) => side.join(",")).join(" | ")}`;
  }

  /** Moves a server to the other side. */
  move(name) {
    if (!this.#firstSide.delete(name)) this.#firstSide.add(name);
  }

  get #hasOldCuts() {
    return this.#faults.some((fault) => fault.cut);
  }
}
