// Election timers. A stream says when one restarts or fires, but not how long it would have run.

/** @import { Timeline } from "#viewer/timeline.js" */

/** Election timeout that is assumed until a real one has been observed, in microseconds. */
const DEFAULT_TIMEOUT_US = 1.5e6;

export class ElectionTimers {
  #timeline;
  /**
   * The restarts of each server's timer. If the timer had fired, `fired` has its start and end.
   * @type {Map<string, { at: number, fired?: { from: number, to: number } }[]>}
   */
  #restarts;

  /** @param {Timeline} timeline */
  constructor(timeline) {
    this.#timeline = timeline;
    this.#restarts = new Map(timeline.servers.map((name) => [name, [{ at: 0 }]]));
  }

  /** Records whether an event restarts the timer of its server. */
  record(moment) {
    const timeline = this.#timeline;
    const event = timeline.event(moment);
    const restarts = this.#restarts.get(event.server);
    if (!timeline.hasClock || !restarts) return;

    if (event.timeout !== undefined) {
      restarts.push({ at: event.at, fired: { from: event.at - event.timeout, to: event.at } });
    } else if (event.restarts_timer) {
      restarts.push({ at: event.at });
    }
  }

  /**
   * Returns the start and end of a server's timer, or `null` if it has none or they are unknown.
   */
  at(name, moment) {
    const timeline = this.#timeline;
    const state = timeline.states[moment][name];
    const isNonVoter = state.voters && !state.voters.includes(name);
    if (state.role === "leader" || state.status === "down" || isNonVoter) return null;

    const now = timeline.time(moment);
    const restarts = this.#restarts.get(name);
    const next = restarts.find((restart) => restart.at > now);
    if (next?.fired) return next.fired;

    // Without the heartbeats, it is unknown when the timer last restarted.
    if (!timeline.hasHeartbeats) return null;

    // This timer does not fire, so its end is an estimate, which must lie after the next restart.
    const from = restarts.findLast((restart) => restart.at <= now).at;
    const lastObserved =
      timeline.events.findLast(({ at, timeout }) => timeout && at <= now)?.timeout ?? 0;
    const beyondRestart = next ? 1.1 * (next.at - from) : 0;
    return { from, to: from + Math.max(DEFAULT_TIMEOUT_US, lastObserved, beyondRestart) };
  }
}
