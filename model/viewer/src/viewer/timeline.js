// The stream, prepared for drawing: the state of each server after each event.
//
// There are three ways to say when something happens:
// - A moment is a number from 0, before the first event, to the number of events.
// - A time is in the unit of the stream: steps of a model, or microseconds of a run.
// - A place is a position on the slider and in the lanes. Steps are evenly spaced, while a run is
//   stretched as it is in playback.

/** @import { States, Stream, StreamEvent } from "#viewer/stream.js" */
import { changeText, changedWrite } from "#viewer/changes.js";
import { Film } from "#viewer/film.js";
import { Network } from "#viewer/network.js";
import { lastWhere } from "#viewer/numbers.js";
import { deletedEntries, lastIndex, quorum } from "#viewer/raft.js";
import { ElectionTimers } from "#viewer/timers.js";
import { writeText } from "#viewer/words.js";

// A cluster is under load if it has more than this many commits within this many microseconds.
const LOAD_COMMITS = 5;
const LOAD_WINDOW_US = 500_000;

/** The strength of a stream that tells none, such as that of a single server. */
/** @type {import("#viewer/stream.js").Quorum} */
const NO_QUORUM = { from: 0, voters: [], unable: {}, tolerates: 0 };

export class Timeline {
  /** @type {StreamEvent[]} */
  events;
  /** @type {States[]} The states of all servers, for each moment. */
  states;
  /** The requests of clients by client, each with the moments `from` and, once answered, `to`. */
  requests = new Map();
  /** @type {{ command: string, server?: string }[]} Writes that may not be in the stream yet. */
  announced = [];
  /** The events that delete log entries. See `#recordDeletion`. */
  deletions = [];
  /** @type {Network} */
  network;
  /** @type {ElectionTimers} */
  timers;
  /** @type {Film} */
  film = new Film(this);

  /** For each moment and term, the highest index that any server has known to be committed. */
  #committed = [];
  /** The configuration entries of all logs by index and term, oldest first. */
  #configurations = new Map();
  /** The times of all commits, cached for a number of events. */
  #commits = { eventCount: -1, times: [] };

  /**
   * @param {Stream} stream
   * @param {boolean} isLive True if more events follow, so that a message may still arrive.
   */
  constructor(stream, isLive) {
    this.stream = stream;
    this.isLive = isLive;
    this.servers = stream.servers;
    this.unit = stream.unit ?? "step";
    /** True for a run, whose times are microseconds, and false for the steps of a model. */
    this.hasClock = this.unit === "us";
    /** A long run leaves out heartbeats, and has a note that says so. */
    this.hasHeartbeats = this.hasClock && !stream.notes?.length;
    this.latency = typicalLatency(stream.events);

    const firstAction = stream.events.findIndex((event) => event.mark === "fault" || event.request);
    /** Number of events before the first fault or request. They only start the cluster. */
    this.prelude = this.hasClock ? Math.max(0, firstAction) : 0;

    this.#reset();
    this.update(stream, 0);
  }

  /**
   * Takes the faults, quorums and curves of a stream, and its events after a moment. The events up
   * to that moment stay.
   * @param {Stream} stream
   */
  update({ events, faults = [], quorums = [], curves = [], heartbeatsFrom = 0 }, moment) {
    this.heartbeatsFrom = heartbeatsFrom;
    this.faults = faults;
    this.quorums = quorums;
    this.curves = curves;

    // Events cannot be undone, so to drop some, start again with those that stay.
    let added = events.slice(moment);
    if (moment !== this.last) {
      added = [...this.events.slice(0, moment), ...added];
      this.#reset();
      this.film.truncate(moment);
    }

    for (const event of added) this.#add(event);
    this.film.extend();
  }

  #reset() {
    this.events = [];
    this.states = [this.stream.initial];
    this.requests = new Map();
    this.deletions = [];
    this.#configurations = new Map();
    this.network = new Network(this);
    this.timers = new ElectionTimers(this);
    this.#committed = [withCommits({}, this.stream.initial)];
    for (const state of Object.values(this.stream.initial)) this.#recordConfigurations(state);
  }

  /** @param {StreamEvent} event */
  #add(event) {
    const states = { ...this.states[this.last] };
    for (const [name, state] of Object.entries(event.after ?? {})) {
      this.#recordConfigurations(state);
      states[name] = this.#withLastWrite(name, state);
    }
    this.states.push(states);
    this.#committed.push(withCommits(this.#committed[this.last], event.after));
    this.events.push(event);

    const moment = this.last;
    this.#recordDeletion(moment);
    this.timers.record(moment);
    if (event.request) this.#recordRequest(moment);
    this.network.record(moment);
  }

  /**
   * Returns the next state of a server, with a client's last write put back into its log if the
   * stream has left it out. A long run has only the newest log entries, but that write should stay
   * in sight. Only a committed write is put back, because only that is known to be still there.
   */
  #withLastWrite(name, state) {
    const isLeftOut = ({ index }) => index < state.log[0]?.index && index > (state.snapshot ?? 0);
    const write = this.states[this.last][name]?.log.findLast(
      (entry) => isLeftOut(entry) && writeText(entry) && this.isCommitted(entry, this.last),
    );
    return write ? { ...state, log: [{ ...write, durable: true }, ...state.log] } : state;
  }

  #recordConfigurations({ log }) {
    for (const entry of log) {
      if (entry.change) this.#configurations.set(`${entry.index} ${entry.term}`, entry);
    }
  }

  /** Records that a client sends a request, or gets its answer. */
  #recordRequest(moment) {
    const { request, label, violation } = this.event(moment);
    const { client, answer, failure, command } = request;
    const text = command?.includes("=") ? `write ${command}` : request.text;
    const sent = this.requests.get(client) ?? { ...request, text, from: moment };
    if (!answer) {
      this.requests.set(client, sent);
      return;
    }
    const outcome = {
      answer,
      failure,
      isDone: request.is_done,
      tookUs: request.took_us,
      label,
      violation,
    };
    this.requests.set(client, { ...sent, to: moment, ...outcome });
  }

  /** Records the entries that an event deletes, if any. */
  #recordDeletion(moment) {
    const event = this.event(moment);
    const { before, after } = this.change(moment);
    const entries = before ? deletedEntries(before, after) : [];
    // The deleted entries of a long log may be unknown, but the kind of the event still tells.
    if (entries.length === 0 && event.kind !== "truncate") return;
    if (!event.mark || event.mark === "commit") event.mark = "deletion";

    // The entries are struck out as soon as the message that deletes them is sent, and stepping
    // stops there.
    let announced = moment - 1;
    const sent = this.delivered(moment)?.sent;
    if (this.hasClock && sent) {
      announced = sent;
      this.event(sent).isQuiet = false;
    }
    this.deletions.push({ server: event.server, entries, announced, done: moment });
  }

  // Moments, times and places

  /** The last moment. */
  get last() {
    return this.events.length;
  }

  /** The time of the last event or measurement. */
  get end() {
    const curveEnds = this.curves.map((curve) => curve.points.at(-1)?.[0] ?? 0);
    return Math.max(this.time(this.last), this.time(0) + 1, ...curveEnds);
  }

  /** The place of each moment. */
  get places() {
    return this.hasClock ? this.film.times : this.film.times.map((_, moment) => moment);
  }

  /** Returns the time of a moment. */
  time(moment) {
    if (moment > 0) return this.event(moment).at;
    // A page may leave out the first steps of an execution.
    return !this.hasClock && this.events.length ? this.events[0].at - 1 : 0;
  }

  /** Returns the last moment that is not after a time. */
  momentAtTime(time) {
    return lastWhere(this.last, (moment) => this.time(moment) <= time);
  }

  /** Returns the last moment that is not after a place. */
  momentAtPlace(place, places = this.places) {
    return lastWhere(this.last, (moment) => places[moment] <= place);
  }

  /** Returns the place of a time, which can be between two moments. */
  placeOf(time) {
    const { places } = this;
    const moment = this.momentAtTime(time);
    if (moment === this.last) return places[moment];

    const start = this.time(moment);
    const part = Math.max(0, time - start) / (this.time(moment + 1) - start);
    return places[moment] + part * (places[moment + 1] - places[moment]);
  }

  /** Returns the time of a place, which can be between two moments. */
  timeOf(place) {
    const { places } = this;
    const moment = this.momentAtPlace(place);
    const start = this.time(moment);
    if (moment === this.last) return start;

    const part = (place - places[moment]) / (places[moment + 1] - places[moment] || 1);
    return start + part * (this.time(moment + 1) - start);
  }

  /** Returns how far `moment` is on the way from the moment `from` to `to`, from 0 to 1. */
  progress(from, moment, to) {
    if (!this.hasClock) return (moment - from) / (to - from || 1);
    return (this.time(moment) - this.time(from)) / (this.time(to) - this.time(from) || 1);
  }

  // The cluster at a moment

  /**
   * Returns the states of all servers. Those that a fault pauses have the status `paused`, and
   * those that are no longer members have `isRemoved`, whether or not they know that.
   */
  statesAt(moment) {
    const states = { ...this.states[moment] };
    const pauses = this.faultsAt(moment).filter((fault) => fault.kind === "pause");
    for (const name of pauses.flatMap((fault) => fault.servers)) {
      if (states[name].status !== "down") states[name] = { ...states[name], status: "paused" };
    }

    const removed = new Set();
    for (const entry of this.#configurations.values()) {
      if (!this.isCommitted(entry, moment)) continue;
      for (const name of entry.change.removed) removed.add(name);
      for (const name of entry.change.added) removed.delete(name);
    }

    for (const name of this.servers.filter((server) => removed.has(server))) {
      // With a rule disabled, a committed removal can be lost, and the server votes again.
      if (this.votersAt(moment).includes(name)) continue;

      // After too large a change, a majority of the old voters may know nothing of it.
      const { voters = [] } = states[name];
      const unaware = voters.filter((voter) => states[voter]?.voters?.includes(name));
      if (unaware.length >= quorum(voters)) continue;
      states[name] = { ...states[name], isRemoved: true };
    }
    return states;
  }

  /** Returns the name and state of each server, except those that have not been started yet. */
  serversAt(moment) {
    const states = this.statesAt(moment);
    const startsLater = (name) =>
      states[name].status === "down" &&
      states[name] === this.states[0][name] &&
      !states[name].voters;
    return this.servers
      .filter((name) => !startsLater(name))
      .map((name) => ({ name, state: states[name] }));
  }

  /**
   * Returns the running servers that call themselves leader, the one with the highest term first.
   */
  leadersAt(moment) {
    return this.serversAt(moment)
      .filter(({ state }) => state.role === "leader" && state.status !== "down")
      .sort((a, b) => b.state.term - a.state.term);
  }

  /** Returns the voters according to the most up-to-date of these servers. */
  votersAt(moment, names = this.servers) {
    const lastTerm = (state) => state.log.at(-1)?.term ?? (state.snapshot ? state.term : 0);
    const [newest] = names
      .map((name) => this.states[moment][name])
      .filter((state) => state.voters)
      .sort((a, b) => lastTerm(b) - lastTerm(a) || lastIndex(b) - lastIndex(a));
    return newest?.voters ?? [];
  }

  /** Returns the strength of the cluster, as the lab has observed it. */
  quorumAt(moment) {
    // Servers that are frozen take no steps, so the newest moment lasts until now.
    const time = this.isLive && moment === this.last ? Infinity : this.time(moment);
    return this.quorums.findLast(({ from }) => from <= time) ?? NO_QUORUM;
  }

  /** Counts the running voters of a group against the size of a quorum. */
  countAt(moment, group) {
    // The groups disagree about the voters if a membership change has reached only one of them.
    const voters = this.votersAt(moment, group);
    const { unable, leader } = this.quorumAt(moment);
    const running = group.filter((name) => voters.includes(name) && unable[name] !== "down");
    const spare = running.length - quorum(voters);
    const hasQuorum = spare >= 0;
    const text = `${running.length} of ${voters.length}, ${hasQuorum ? "a quorum" : "no quorum"}`;
    return { running, spare, hasQuorum, isWorking: hasQuorum && group.includes(leader), text };
  }

  /** Returns whether a server has restarted, and has not yet learned again what is committed. */
  hasForgottenCommit(name, moment) {
    const { commit, snapshot = 0 } = this.states[moment][name];
    if (!this.hasClock || commit > snapshot) return false;
    return this.states.slice(0, moment).some((states) => states[name].commit > commit);
  }

  /** Returns the faults that are in effect. */
  faultsAt(moment) {
    const time = this.time(moment);
    return this.faults.filter(({ from, to }) => from <= time && (to === undefined || to > time));
  }

  /** Returns whether any server has known by this moment that a log entry is committed. */
  isCommitted({ index, term }, moment) {
    return index <= (this.#committed[moment][term] ?? 0);
  }

  /** Returns the deletion that a server is about to make, or has made since the last request. */
  deletionAt(name, moment) {
    const deletion = this.deletions.findLast(
      ({ server, announced }) => server === name && announced <= moment,
    );
    if (!deletion) return null;

    const hasNewerRequest = [...this.requests.values()].some(
      ({ from }) => from > deletion.done && from <= moment,
    );
    return hasNewerRequest ? null : deletion;
  }

  // The event that led to a moment

  /** Returns the event, or `undefined` for moment 0. */
  event(moment) {
    return this.events[moment - 1];
  }

  /** Returns the message that the event delivered, if any. */
  delivered(moment) {
    return this.network.messages.get(this.event(moment)?.delivered);
  }

  /** Returns the states of the event's server before and after it, if the event has a server. */
  change(moment) {
    const { server } = this.event(moment);
    return { before: this.states[moment - 1][server], after: this.states[moment][server] };
  }

  /** Returns a sentence for each server that the event changed. */
  effects(moment) {
    const event = this.event(moment);
    const sentences = [];
    for (const name of this.servers) {
      // In a run, an event changes only its own server, and a fault changes only the process. Any
      // other difference comes from events that the stream leaves out.
      if (!event.after?.[name] || (this.hasClock && name !== event.server)) continue;
      const before = this.states[moment - 1][name];
      let after = this.states[moment][name];
      if (this.isInjectedFault(event)) {
        after = { ...before, status: after.status, disk_stalled: after.disk_stalled };
      }

      const sentence = changeText(name, before, after);
      if (sentence) sentences.push(sentence);
    }
    return sentences;
  }

  /** Returns whether an event is a crash or another fault in a run. */
  isInjectedFault(event) {
    return this.hasClock && (event.kind === "crash" || event.kind === "fault");
  }

  /** Returns whether the event must be read: a fault, a new leader, a request, or a deletion. */
  isMajor(moment) {
    const event = this.event(moment);
    if (["fault", "election", "violation", "deletion"].includes(event.mark)) return true;
    if (comesFromOutside(event)) return true;

    const before = this.states[moment - 1][event.server];
    const after = event.after?.[event.server];
    if (!before || !after) return false;

    const stepsDown = before.role === "leader" && after.role !== "leader";
    return stepsDown || changedWrite(before, after) !== "";
  }

  /** Returns whether the event passes quickly: it is quiet, or one of many writes under load. */
  isMinor(moment) {
    return this.isQuiet(moment) || (this.isUnderLoad(this.time(moment)) && !this.isMajor(moment));
  }

  /** Returns whether the event changes nothing that is worth a look, such as a heartbeat. */
  isQuiet(moment) {
    const event = this.event(moment);
    if (!event) return true;
    if (!this.hasClock || event.mark || event.violation || comesFromOutside(event)) return false;

    if (event.isQuiet === undefined) {
      // The answer to a vote request is worth a look, even if nothing changes. So is a failed
      // consistency check, and what the leader does about it.
      const message = this.delivered(moment);
      const asksForVote = ["PreVote", "RequestVote"].includes(message?.kind);
      const repairsLog = message?.kind === "AppendReply" && message.is_refusal;
      const isNews = asksForVote || repairsLog || event.decision?.is_yes === false;
      event.isQuiet = !isNews && this.effects(moment).length === 0;
    }
    return event.isQuiet;
  }

  /** Returns whether there are many commits around a time. */
  isUnderLoad(time) {
    if (!this.hasClock) return false;
    if (this.#commits.eventCount !== this.last) {
      const times = this.events.filter((event) => event.mark === "commit").map((event) => event.at);
      this.#commits = { eventCount: this.last, times };
    }

    const { times } = this.#commits;
    const commitsBefore = (limit) => lastWhere(times.length, (count) => times[count - 1] < limit);
    const commits =
      commitsBefore(time + LOAD_WINDOW_US / 2) - commitsBefore(time - LOAD_WINDOW_US / 2);
    return commits > LOAD_COMMITS;
  }
}

/**
 * Returns whether an event is a fault, a restart, a client's request or its answer, or a change
 * that the leader refuses. These are shown even if they change no server.
 * @param {StreamEvent} event
 */
function comesFromOutside(event) {
  return ["crash", "restart", "fault", "refusal"].includes(event.kind) || Boolean(event.request);
}

/**
 * Returns the median time that the first messages take, but at least 800 microseconds.
 * @param {StreamEvent[]} events
 */
function typicalLatency(events) {
  const sentAt = new Map();
  for (const event of events.slice(0, 200)) {
    for (const message of event.sent ?? []) sentAt.set(message.id, event.at);
  }

  const latencies = events
    .filter((event) => sentAt.has(event.delivered))
    .map((event) => event.at - sentAt.get(event.delivered))
    .sort((a, b) => a - b);
  const median = latencies[Math.floor(latencies.length / 2)] ?? 0;
  return Math.max(800, median);
}

/**
 * Returns the highest committed index of each term, updated with new states of servers. One index
 * per term is enough: a leader never changes an entry of its own term, so the entries of that term
 * before a committed one are committed too.
 * @param {Record<number, number>} known
 * @param {States} states
 */
function withCommits(known, states = {}) {
  const committed = { ...known };
  for (const { log, commit } of Object.values(states)) {
    for (const { index, term } of log) {
      if (index <= commit) committed[term] = Math.max(committed[term] ?? 0, index);
    }
  }
  return committed;
}
