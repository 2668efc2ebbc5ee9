// The stream, prepared for drawing: the state after each event, and the way of each message.
//
// A moment is a number from 0, before the first event, to the number of events.
//
// The film is the schedule of playback: it says how long each event is shown. Important events stay long enough to
// read; heartbeats, load and waiting pass quickly.

import { changes, deletedEntries, lastIndex, news, sentence, written } from "./words.js";

// Time after which a message without an arrival counts as lost, in microseconds.
const LOST_AFTER = 1e6;
// Maximum number of commits in half a second without load. If there are more, clients write all the time.
const BUSY = 5;
// Playback time to read an event, in milliseconds.
const READ = 1100;
// Playback time in which a message moves from sender to receiver, in milliseconds.
const TRAVEL = 700;
// Assumed election timeout until a real one has been observed, in microseconds.
const TIMEOUT = 1.5e6;

// Returns the highest number up to `count` for which `holds` returns true. It must return true for 0, and false for
// every number after the first one for which it returns false.
function lastWhere(count, holds) {
  let [low, high] = [0, count];
  while (low < high) {
    const middle = Math.ceil((low + high) / 2);
    if (holds(middle)) low = middle;
    else high = middle - 1;
  }
  return low;
}

// Returns the highest committed index of each term, after servers reached new states. A leader never changes an entry of
// its own term, so what precedes a committed entry of the same term is committed, too.
function committed(known, states = {}) {
  const now = { ...known };
  for (const { log, commit } of Object.values(states)) for (const { index, term } of log) if (index <= commit) now[term] = Math.max(now[term] || 0, index);
  return now;
}

// Returns whether an event must be read even if it changes no server: a client's request or its result, or a change that
// the leader refuses. Other servers refuse every change, so that is no news.
const isRequest = ({ kind, request }) => kind === "refusal" || Boolean(request);

export class Timeline {
  // With `live`, a message without an arrival is still on its way. Otherwise, it never arrives.
  constructor(stream, live) {
    this.stream = stream;
    this.live = live;
    this.servers = stream.servers;
    this.unit = stream.unit || "step";
    // Time at which each moment is shown, in milliseconds since the start of playback.
    this.film = [0];
    // Typical time that a message takes, in the stream's unit.
    const sent = new Map(stream.events.slice(0, 200).flatMap(({ at, sent = [] }) => sent.map(({ id }) => [id, at])));
    const flights = stream.events.filter(({ delivered }) => sent.has(delivered)).map(({ at, delivered }) => at - sent.get(delivered));
    this.latency = Math.max(800, flights.sort((one, other) => one - other)[flights.length >> 1] || 0);
    // Number of events before the first fault or request of a client. They only prepare the story.
    const first = stream.events.findIndex((event) => event.mark === "fault" || event.request) + 1;
    this.prelude = this.unit === "step" ? 0 : Math.max(0, first - 1);
    this.update(stream, 0);
  }

  // Takes the faults and curves of a stream, and its events after a moment. The events up to that moment stay.
  update({ events, faults = [], curves = [] }, moment) {
    [this.faults, this.curves] = [faults, curves];
    const kept = moment === this.events?.length ? [] : this.rewind(moment);
    this.add([...kept, ...events.slice(moment)]);
  }

  // Goes back to the start. Returns the events up to a moment; only their film stays.
  rewind(moment) {
    const { initial, servers, in_flight: inFlight = [] } = this.stream;
    const kept = this.events?.slice(0, moment) || [];
    this.film.length = moment + 1;
    [this.events, this.deletions] = [[], []];
    this.states = [initial];
    // Highest index that any server knows to be committed, for each term, at each moment.
    this.committed = [committed({}, initial)];
    // Times at which each server's election timer was restarted, or fired.
    this.timers = new Map(servers.map((name) => [name, [{ at: 0 }]]));
    // Messages by their numbers, and requests by their clients.
    [this.messages, this.requests] = [new Map(), new Map()];
    // Moment at which the last message that has arrived over a link was sent.
    this.newestArrived = new Map();
    for (const message of inFlight) this.send(message, 0);
    return kept;
  }

  add(events) {
    for (const event of events) {
      this.events.push(event);
      const moment = this.events.length;
      this.states.push({ ...this.states[moment - 1], ...this.withNamed(event.after) });
      this.committed.push(committed(this.committed[moment - 1], event.after));
      this.addDeletion(event, moment);
      this.addTimer(event, moment);
      if (event.request) this.addRequest(event, moment);
      const arrived = this.messages.get(event.delivered);
      if (arrived) arrived.arrivals.push(moment);
      if (arrived) this.newestArrived.set(`${arrived.from} ${arrived.to}`, arrived.sent);
      const lost = this.messages.get(event.dropped);
      if (lost) lost.dropped = moment;
      for (const message of event.sent || []) this.send(message, moment);
    }
    // Time passes quickly only towards an event that matters.
    this.awaited = this.last;
    while (this.awaited > 0 && this.isPassing(this.awaited)) this.awaited--;
    while (this.film.length <= this.last) this.film.push(this.film[this.film.length - 1] + this.lasting(this.film.length));
  }

  // Returns new states of servers. If only the newest log entries are known, an older one that a client wrote by name
  // stays: once committed, it cannot be deleted.
  withNamed(after = {}) {
    const [before, moment] = [this.states[this.states.length - 1], this.states.length - 1];
    const complete = ([name, state]) => {
      const [first, snapshot] = [state.log[0]?.index, state.snapshot || 0];
      const named = before[name]?.log.findLast((entry) => entry.index < first && entry.index > snapshot && written(entry) && this.isCommitted(entry, moment));
      return [name, named ? { ...state, log: [{ ...named, durable: true }, ...state.log] } : state];
    };
    return Object.fromEntries(Object.entries(after).map(complete));
  }

  // Records that a client sends a request, or gets its answer. `from` and `to` are the moments of both.
  addRequest({ request: { client, text, server, answer, is_done: isDone, took_us: took }, label, violation }, moment) {
    const sent = this.requests.get(client) || { text, server, from: moment };
    this.requests.set(client, answer ? { ...sent, to: moment, answer, isDone, took, label, violation } : sent);
  }

  // Records what an event means for the election timer: messages from the leader and granted votes restart it.
  addTimer(event, moment) {
    const list = this.timers.get(event.server);
    if (this.unit === "step" || !list) return;
    const message = this.messages.get(event.delivered);
    const [before, after] = [this.states[moment - 1][event.server], this.states[moment][event.server]];
    const hasVoted = after.vote && after.vote !== event.server && (after.vote !== before.vote || after.term !== before.term);
    const hasHeard = message && /^(AppendEntries|InstallSnapshot)$/.test(message.kind) && message.term >= before.term;
    const fired = event.timeout === undefined ? null : { from: event.at - event.timeout, to: event.at };
    if (hasVoted || hasHeard || fired || event.kind === "restart") list.push({ at: event.at, fired });
  }

  // Returns whether all messages are known that restart election timers. A long run leaves out heartbeats, and says so.
  get hasHeartbeats() {
    return this.unit === "us" && !this.stream.notes?.length;
  }

  get hasTimers() {
    return this.hasHeartbeats || [...this.timers.values()].some((list) => list.some((entry) => entry.fired));
  }

  // Returns start and end of a server's election timer. The end is an estimate if a message restarts the timer before
  // it fires. Without heartbeats, only the timers that fire are known.
  timer(name, moment) {
    const [list, now, state] = [this.timers.get(name), this.time(moment), this.states[moment][name]];
    if (state.role === "leader" || state.status === "down" || state.voters?.includes(name) === false) return null;
    const next = list.findIndex((entry) => entry.at > now);
    if (list[next]?.fired) return list[next].fired;
    if (!this.hasHeartbeats) return null;
    const from = list[(next < 0 ? list.length : next) - 1].at;
    const earlier = this.events.findLast(({ at, timeout }) => timeout && at <= now)?.timeout;
    return { from, to: from + Math.max(TIMEOUT, earlier || 0, 1.1 * (list[next]?.at - from) || 0) };
  }

  send(message, moment) {
    this.messages.set(message.id, { ...message, sent: moment, arrivals: [], dropped: null });
  }

  get last() {
    return this.events.length;
  }

  // Returns the time of the last event or measurement.
  get end() {
    const times = this.curves.map((curve) => (curve.points.length ? curve.points[curve.points.length - 1][0] : 0));
    return Math.max(this.time(this.last), this.time(0) + 1, ...times);
  }

  // Returns whether there are many commits in the quarter of a second before a time and the one after it.
  isBusy(time) {
    if (this.unit === "step") return false;
    if (this.counted !== this.last) {
      this.commits = this.events.filter((event) => event.mark === "commit").map((event) => event.at);
      this.counted = this.last;
    }
    const before = (limit) => lastWhere(this.commits.length, (count) => this.commits[count - 1] < limit);
    return before(time + 250000) - before(time - 250000) > BUSY;
  }

  // Returns the event that led to this moment.
  event(moment) {
    return this.events[moment - 1];
  }

  // Records the entries that an event deletes. They are struck out from the moment at which its message is sent.
  addDeletion(event, moment) {
    const before = this.states[moment - 1][event.server];
    const entries = before ? deletedEntries(before, this.states[moment][event.server]) : [];
    // A long log is not known in full, but such an event has its own kind.
    if (!entries.length && event.kind !== "truncate") return;
    if (!event.mark || event.mark === "commit") event.mark = "deletion";
    const sent = this.unit === "us" && this.messages.get(event.delivered)?.sent;
    // Stepping stops there.
    if (sent) this.event(sent).isQuiet = false;
    this.deletions.push({ server: event.server, entries, from: sent || moment - 1, at: moment });
  }

  // Returns the deletion that a server is about to make, or has made since the last request of a client.
  deletion(name, moment) {
    const last = this.deletions.findLast(({ server, from }) => server === name && from <= moment);
    return last && ![...this.requests.values()].some(({ from }) => from > last.at && from <= moment) ? last : null;
  }

  // Returns names and states of the servers at a moment, without those that will start later for the first time.
  serversAt(moment) {
    const states = this.statesAt(moment);
    return this.servers.map((name) => [name, states[name]]).filter(([name, state]) => state.status !== "down" || state !== this.states[0][name]);
  }

  // Returns names and states of the running servers that call themselves leader, the newest first.
  leadersAt(moment) {
    return this.serversAt(moment).filter(([, state]) => state.role === "leader" && state.status !== "down").sort(([, one], [, other]) => other.term - one.term);
  }

  // Returns the voters according to the most up-to-date of these servers.
  votersAt(moment, names = this.servers) {
    const states = names.map((name) => this.states[moment][name]).filter((state) => state.voters);
    const lastTerm = (state) => state.log.at(-1)?.term ?? (state.snapshot ? state.term : 0);
    return states.sort((one, other) => lastTerm(other) - lastTerm(one) || lastIndex(other) - lastIndex(one))[0]?.voters || [];
  }

  // Returns whether any server knows at this moment that a log entry is committed. It may have forgotten that since.
  isCommitted({ index, term }, moment) {
    return index <= (this.committed[moment][term] || 0);
  }

  // Returns the time of a moment, in the stream's unit.
  time(moment) {
    if (moment > 0) return this.events[moment - 1].at;
    return this.unit === "step" && this.events.length ? this.events[0].at - 1 : 0;
  }

  // Returns the last moment that is not after `time`.
  moment(time) {
    return lastWhere(this.last, (moment) => this.time(moment) <= time);
  }

  // Returns the last moment whose place is not after `place`.
  momentAt(place, places = this.places) {
    return lastWhere(this.last, (moment) => places[moment] <= place);
  }

  // Returns the places of the moments on the slider and on the time axis: steps are evenly spaced, real time is as in the film.
  get places() {
    return this.unit === "step" ? this.film.map((_, moment) => moment) : this.film;
  }

  // Returns the place of a time, which can be between two moments.
  placeOf(time) {
    const [moment, places] = [this.moment(time), this.places];
    if (moment === this.last) return places[moment];
    const [from, to] = [this.time(moment), this.time(moment + 1)];
    return places[moment] + (Math.max(0, time - from) / (to - from)) * (places[moment + 1] - places[moment]);
  }

  // Returns the time of a place.
  timeAt(place) {
    const [moment, places] = [this.momentAt(place), this.places];
    if (moment === this.last) return this.time(moment);
    const [from, to] = [this.time(moment), this.time(moment + 1)];
    return from + ((place - places[moment]) / (places[moment + 1] - places[moment] || 1)) * (to - from);
  }

  // Returns whether an event has to be read: a fault, a change of the leader, a request, or a deleted entry.
  isKey(moment) {
    const { mark, kind, server, after = {} } = this.event(moment);
    if (["fault", "election", "violation", "deletion"].includes(mark) || ["crash", "restart", "fault"].includes(kind)) return true;
    if (isRequest(this.event(moment))) return true;
    const [before, now] = [this.states[moment - 1][server], after[server]];
    return Boolean(before && now) && ((before.role === "leader" && now.role !== "leader") || news(before, now) !== "");
  }

  // Returns whether an event passes quickly: a heartbeat, or one of many writes.
  isPassing(moment) {
    return this.isQuiet(moment) || (this.isBusy(this.time(moment)) && !this.isKey(moment));
  }

  // Returns the playback time between the previous moment and this one, in milliseconds.
  lasting(moment) {
    const time = this.reading(moment - 1) + this.travelling(moment);
    if (moment <= this.prelude) return time / 5;
    // Playback pauses before the first fault or request, to show the cluster.
    return this.prelude && moment === this.prelude + 1 ? time + READ : time;
  }

  // Returns the time to read an event, in milliseconds.
  reading(moment) {
    const event = this.event(moment);
    if (this.unit === "step") return event && (event.mark || (event.because || []).length) ? READ * 1.6 : READ;
    if (this.deletions.some(({ from }) => from === moment)) return READ;
    if (this.isPassing(moment)) return 0;
    if (!this.isKey(moment)) return event.mark ? READ / 2 : READ / 16;
    return /client|refusal/.test(event.kind) ? READ * 0.6 : READ * 0.9;
  }

  // Returns the part of the playback time in which messages move from the previous moment to this one, in milliseconds.
  // Real messages take only microseconds, so they are slowed down.
  travelling(moment) {
    if (this.unit === "step") return TRAVEL;
    const passed = this.time(moment) - this.time(moment - 1);
    // Heartbeats are shown briefly, and writes under load take no playback time.
    const part = this.isQuiet(moment) ? Math.min(0.3, this.latency / 1e4) : this.isPassing(moment) ? 0 : 1;
    const flight = passed < this.latency || this.event(moment).delivered ? Math.min(passed / this.latency, 1) * TRAVEL * part : 0;
    return (passed / 1000 + flight) / this.haste(moment);
  }

  // Returns the factor by which playback speeds up before a moment. It grows while nothing important happens.
  haste(moment) {
    if (moment > this.awaited) return 1;
    let since = moment - 1;
    while (since > 0 && this.isPassing(since) && this.time(moment) - this.time(since) < 3e6) since--;
    return Math.min(4, 1 + (this.time(moment) - this.time(since)) / 1e6);
  }

  // Returns the messages on their way at this moment. `fate` is `arrives`, `pending` or `lost`.
  inFlight(moment) {
    const shown = [];
    for (const message of this.messages.values()) {
      if (message.sent > moment) break;
      const next = message.arrivals.find((arrival) => arrival > moment) || message.dropped;
      if (next > moment) shown.push({ message, fate: "arrives", progress: this.progress(message.sent, moment, next) });
      else if (message.arrivals.length || message.dropped) continue;
      else if (this.live && !this.isLost(message)) shown.push({ message, fate: "pending", progress: Math.min(0.5, (this.time(moment) - this.time(message.sent)) / this.latency) });
      else if (message.sent === moment) shown.push({ message, fate: "lost", progress: 0 });
      else if (this.unit === "us" && this.time(moment) - this.time(message.sent) < this.latency) shown.push({ message, fate: "lost", progress: (this.time(moment) - this.time(message.sent)) / this.latency / 2 });
    }
    return shown;
  }

  // Returns whether a message without an arrival will never arrive: its link was cut or its receiver down since it was
  // sent, a later one has arrived, or it was sent long ago.
  isLost({ from, to, sent }) {
    const blocks = ({ kind, servers, cut = [] }) => (kind === "down" && servers.includes(to)) || cut.some((link) => link[0] === from && link[1] === to);
    const isBlocked = this.faults.some((fault) => !(fault.to <= this.time(sent)) && blocks(fault));
    const isOvertaken = this.newestArrived.get(`${from} ${to}`) > sent;
    return isBlocked || isOvertaken || this.time(this.last) - this.time(sent) > LOST_AFTER || this.states[sent][to]?.status === "down";
  }

  // Returns whether a message belongs to a steady flow: heartbeats and their replies, or writes under load.
  isRoutine({ kind, is_heartbeat: isHeartbeat, arrivals, sent }) {
    if (this.unit === "step" || !/^Append/.test(kind)) return false;
    return isHeartbeat || (kind === "AppendReply" && !arrivals.length && this.isQuiet(sent)) || this.isBusy(this.time(sent)) || (arrivals.length > 0 && arrivals.every((arrival) => this.isQuiet(arrival)));
  }

  // Returns the states of all servers at a moment. Servers that a fault pauses have the status `paused`.
  statesAt(moment) {
    const states = { ...this.states[moment] };
    for (const { kind, servers = [] } of this.faultsAt(moment)) {
      for (const name of servers) if (kind === "pause" && states[name].status !== "down") states[name] = { ...states[name], status: "paused" };
    }
    return states;
  }

  // Returns the position of `moment` between the moments `from` and `to`, as a number from 0 to 1.
  progress(from, moment, to) {
    const place = this.unit === "step" ? (moment) => moment : (moment) => this.time(moment);
    return (place(moment) - place(from)) / (place(to) - place(from) || 1);
  }

  // Returns whether an event changes nothing that is worth a look, such as a heartbeat.
  isQuiet(moment) {
    const event = this.event(moment);
    if (!event) return true;
    if (this.unit === "step" || event.mark || event.violation || /crash|restart|fault/.test(event.kind) || isRequest(event)) return false;
    // The answer to a vote request is worth a look, even if nothing changes.
    const isVote = () => /^(PreVote|RequestVote)$/.test(this.messages.get(event.delivered)?.kind);
    if (event.isQuiet === undefined) event.isQuiet = !isVote() && this.effects(moment).length === 0;
    return event.isQuiet;
  }

  // Returns the faults that last at this moment.
  faultsAt(moment) {
    const time = this.time(moment);
    return this.faults.filter((fault) => fault.from <= time && (fault.to === undefined || fault.to > time));
  }

  // Returns sentences about what the event changed.
  effects(moment) {
    const event = this.event(moment);
    const [before, after] = [this.states[moment - 1], this.states[moment]];
    // In a real run, a step changes one server, and a fault changes only its process. Everything else changed in steps that
    // are left out.
    const isOwn = (name) => this.unit === "step" || name === event.server;
    const changed = this.servers.filter((name) => event.after && event.after[name] && isOwn(name));
    const isFault = this.unit === "us" && /crash|fault/.test(event.kind);
    const state = (name) => (isFault ? { ...before[name], status: after[name].status, disk_stalled: after[name].disk_stalled } : after[name]);
    const told = changed.map((name) => [name, changes(name, before[name], state(name))]);
    return told.filter(([, phrases]) => phrases.length).map(([name, phrases]) => sentence(name, phrases));
  }
}
