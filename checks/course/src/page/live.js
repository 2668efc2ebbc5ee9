// The live page of `raftlab demo` and `raftlab up`. It shows real processes, and each click is a
// line of the scenario language that is carried out on them.
//
// A message takes microseconds, so the picture slows down for what matters, and then catches up.

/** @import { News } from "#page/answers.js" */
/** @import { Choice } from "#page/choices.js" */
/** @import { Lab } from "#page/lab.js" */
import { canHeal, serverChoices } from "#page/choices.js";
import { partitionForm } from "#page/forms.js";
import { LiveCharts } from "#page/live-charts.js";
import { closeMenu, openMenu } from "#page/menus.js";
import { blurAfterMouseClick, button, find, notify, openPanel, showError } from "#page/widgets.js";
import { html, withCode } from "#viewer/dom.js";
import { messageFields, messageTitle } from "#viewer/fields.js";
import { Introduced } from "#viewer/introduced.js";
import { withNames } from "#viewer/pointing.js";
import { entryAt } from "#viewer/raft.js";
import { roleName } from "#viewer/words.js";

/** Time between two requests for news, in milliseconds. */
const POLL_INTERVAL_MS = 250;
/** Time without an answer after which the page warns of its picture, in milliseconds. */
const ANSWERS_WITHIN_MS = 3000;
/** Number of events above which the viewer starts again with the newest ones, to stay fast. */
const EVENTS_MAX = 6000;
/** Time that is replayed when the page opens, in microseconds. */
const RECAP_US = 3e6;
/** Number of events that the list keeps. */
const LINES_MAX = 200;
/** Time for which the page remarks on a leader that has stepped down, in microseconds. */
const STEP_DOWN_TOLD_US = 15e6;
/** Length from which an outage replaces the caption, in microseconds: more than an election takes. */
const OUTAGE_TOLD_US = 3e6;
/** Section of the dissertation by which a leader without a majority steps down. */
const QUORUM_RULE = "D 6.2";

/** What a person can do to a real server. */
const ACTIONS = new Introduced({
  introduced: ["crash", "isolate", "through", "read", "slow-disk"],
});

const TITLE = "A live cluster of real processes. Write or break something at any time.";
const STORY_TITLE =
  "A live cluster of real processes. A script breaks it, until you write or break something yourself.";
const SILENT = "The lab does not answer, so this picture may be out of date.";
const PAUSED = "The picture and its story are paused. The servers keep running.";
const CHECK_QUORUM = "has stepped down, because it hears from no majority.";
const RETRIED =
  "is in the log twice, because its client has sent it again. A retry takes effect only once.";
const PRE_VOTE =
  "“Pre-vote” means that a server has no leader, and asks whether a majority would elect it.";
const YOUR_TURN = "The cluster is yours. Click a server to break it. “Finish” checks the run.";
const NO_SIDE = "A new server would reach both sides of the cut. Press “Heal” first.";
const GONE = "The cluster is gone. Start a new one with `raftlab demo` or `raftlab up`.";

/**
 * Opens the live page. `token` is the secret with which the server lets it in.
 * @param {Lab} lab
 */
export async function openLivePage(lab, token) {
  const page = new LivePage(lab, token);
  await page.open();
  page.follow().catch(showError);
}

class LivePage {
  #lab;
  #token;
  /** @type {News} The last news. Its stream has all events that the viewer has. */
  #news;
  #viewer;
  #charts = new LiveCharts(find("#live-charts"));
  #caption = html("p", { class: "caption" });
  #remark = html("p");
  #eventList = html("ol", { id: "live-events", "aria-label": "What has happened", tabindex: 0 });
  /** @type {News["lines"]} The events that the list does not have yet, because the picture is behind. */
  #untold = [];
  /** The time of the newest event in the list. */
  #toldUpTo = -1;
  /** False while the picture shows the story. */
  #isUsersTurn = false;
  /** The line that the cluster is carrying out, if any. */
  #pending = "";
  /** The highest number that has been written to x. */
  #lastValue = 0;
  /** The writes that the user has asked for, such as `x=1`, each with the server that gets it. */
  #writes = [];
  /** The time of the last event about each write. */
  #sentAt = new Map();

  #healButton = this.#tool("Heal", () => this.#do("heal"));
  #addButton = this.#tool("Add a server", () => this.#addServer());
  #tools = html(
    "div",
    { class: "tools", id: "live-tools" },
    this.#tool("Write", () => this.#do(this.#writeLine())),
    this.#tool("Partition", () => this.#offerPartition()),
    this.#healButton,
    this.#addButton,
    this.#tool("Finish", () => this.#do("down")),
    this.#tool("Charts", () => this.#openCharts()),
  );

  /** @param {Lab} lab */
  constructor(lab, token) {
    this.#lab = lab;
    this.#token = token;
  }

  async open() {
    // The first events come a moment after the first leader.
    let news = await this.#fetchNews(0);
    while (news.told === 0 && !news.ended) {
      await pause(POLL_INTERVAL_MS);
      news = await this.#fetchNews(0);
    }

    this.#lab.session.close();
    this.#lab.reset("lab");
    this.#showTitle(news.users_turn_from !== null);
    this.#lab.screen.showIntroduced(new Introduced({ introduced: [] }));
    find("#lab").classList.add("live");
    find("#lesson").className = "";
    find("#lesson").replaceChildren(html("div", {}, this.#caption, this.#remark));

    const { initial, events } = news.stream;
    this.#charts.add(events[0]?.at ?? 0, initial);
    this.#note(news);
    this.#mount(news, (events.at(-1)?.at ?? 0) - RECAP_US);
  }

  /** Fetches the news until the run ends, or the user opens another page. */
  async follow() {
    while (!this.#news.ended) {
      await pause(POLL_INTERVAL_MS);
      const warning = setTimeout(() => this.#caption.replaceChildren(SILENT), ANSWERS_WITHIN_MS);
      const news = await this.#fetchNews(this.#news.told);
      clearTimeout(warning);
      if (this.#lab.viewer !== this.#viewer) return;
      await this.#add(news);
      this.#drawMoment();
      if (find("#charts").open) this.#drawCharts();
    }
    this.#showResult();
    // The process waits for this request, but not for ever.
    await this.#request("live", { method: "DELETE" }).catch(() => {});
  }

  #showTitle(isUsersTurn) {
    this.#isUsersTurn = isUsersTurn;
    this.#lab.screen.showTitle({ summary: [isUsersTurn ? TITLE : STORY_TITLE] });
  }

  #openCharts() {
    openPanel("#charts");
    this.#drawCharts();
  }

  #drawCharts() {
    this.#charts.draw(this.#news.stream.servers, this.#viewer.time);
  }

  #fetchNews(known) {
    return this.#request(`live/${known}${this.#isPaused ? "?paused" : ""}`);
  }

  get #isPaused() {
    return this.#viewer?.isPlaying === false;
  }

  /** @param {News} news */
  async #add(news) {
    const shown = this.#news.stream;
    const { servers, events } = news.stream;
    const hasGap = news.told - events.length !== this.#news.told;
    const isFull = shown.events.length > EVENTS_MAX && !find(".menu");
    if (hasGap || isFull || servers.length !== shown.servers.length) {
      const whole = await this.#fetchNews(0);
      this.#untold = [];
      this.#note(whole);
      this.#mount(whole, this.#viewer.time);
      return;
    }

    this.#note(news);
    this.#news = { ...news, stream: { ...news.stream, events: [...shown.events, ...events] } };
    this.#viewer.update(this.#news.stream, this.#viewer.length);
  }

  /**
   * Updates the charts, the events to list, and the value to write next.
   * @param {News} news
   */
  #note({ stream, lines, last_value: lastValue }) {
    this.#untold.push(...lines.filter(([at]) => at > this.#toldUpTo));
    for (const { at, after, request } of stream.events) {
      if (after) this.#charts.add(at, after);
      if (request?.command) this.#sentAt.set(request.command, at);
    }
    this.#lastValue = Math.max(this.#lastValue, lastValue);
  }

  /** Shows the stream of some news in a new viewer, from a time on. */
  #mount(news, time) {
    const wasPaused = this.#isPaused;
    this.#news = news;
    this.#lab.screen.showStream(news.stream, {
      live: true,
      keepsUp: true,
      isBrief: true,
      tools: this.#tools,
      onMore: () => {},
      onSeek: () => this.#viewer?.pointFrom(this.#caption),
      onResume: () => this.#viewer.moment,
      onServerClick: (name, event) => this.#offerServer(name, event),
      onMessageClick: (message) => {
        const menu = { title: messageTitle(message), fields: messageFields(message) };
        this.#offer(menu, { message: message.id });
      },
    });
    this.#viewer = this.#lab.viewer;
    this.#viewer.side.append(this.#eventList);

    // A write whose events the stream no longer has would seem to be waiting.
    const since = news.stream.events[0]?.at ?? 0;
    this.#writes = this.#writes.filter(({ command }) => !(this.#sentAt.get(command) < since));
    this.#viewer.announce(this.#writes);
    this.#viewer.seek(this.#viewer.momentAt(time));
    if (!wasPaused) this.#viewer.play();
  }

  /** Writes the words around the picture. All of them are about the moment that it shows. */
  #drawMoment() {
    const { time, faults, quorum, moment, length } = this.#viewer;
    const { captions, now, users_turn_from: usersTurnFrom } = this.#news;
    // Frozen servers take no steps, so the newest moment lasts until now.
    const until = moment === length && !this.#isPaused ? now : time;
    const isUsersTurn = usersTurnFrom !== null && usersTurnFrom <= until;
    if (isUsersTurn !== this.#isUsersTurn) this.#showTitle(isUsersTurn);

    const [since, story = ""] = captions.findLast(([at]) => at <= until) ?? captions[0] ?? [];
    const caption = outageText(quorum.outage, until) ?? (isUsersTurn ? YOUR_TURN : story);
    this.#eventList.hidden = !isUsersTurn;
    this.#listEvents(time);
    this.#viewer.side.classList.toggle("outdated", this.#viewer.explainedEvent?.at < since);
    showText(this.#caption, caption);
    showText(this.#remark, this.#remarkAt(time));
    this.#viewer.pointFrom(this.#caption);
    this.#healButton.disabled = !canHeal(faults);
  }

  /** Adds the events up to a time to the list, in which the newest comes first. */
  #listEvents(time) {
    while (this.#untold[0]?.[0] <= time) {
      const [at, text] = this.#untold.shift();
      this.#toldUpTo = at;
      const when = html("span", {}, `${(at / 1e6).toFixed(1)} s`);
      this.#eventList.prepend(html("li", {}, when, text));
      this.#eventList.children[LINES_MAX]?.remove();
    }
  }

  /** Returns a sentence about what the picture does not explain, or "". */
  #remarkAt(time) {
    if (this.#isPaused) return PAUSED;
    if (this.#pending) return "Waiting for the cluster …";

    // The story heals the network by itself, so only the user needs this advice.
    const stranded = strandedWrite(this.#viewer.state, this.#viewer.faults);
    if (stranded && this.#isUsersTurn) return stranded;

    const stepDown = this.#news.stream.events.findLast(
      ({ at, kind, sections }) => at <= time && kind === "role" && sections?.includes(QUORUM_RULE),
    );
    const retried = retriedWrite(this.#viewer.state);
    const isAsking = ({ role, status }) => role === "pre-candidate" && status !== "down";
    const preVote = Object.values(this.#viewer.state).some(isAsking) ? PRE_VOTE : "";
    const remark = preVote || (retried ? `${retried} ${RETRIED}` : "");
    if (!stepDown || stepDown.at < time - STEP_DOWN_TOLD_US) return remark;

    const { server, after } = stepDown;
    const { status, term } = this.#viewer.state[server];
    const isStillAlone = status !== "down" && term === after[server].term;
    return isStillAlone ? `${server} ${CHECK_QUORUM} ${preVote}` : remark;
  }

  #showResult() {
    const { sentence, has_passed: hasPassed, report } = this.#news.ended;
    closeMenu();
    this.#viewer.seek(this.#viewer.length);
    for (const tool of [...this.#tools.children].slice(0, -1)) {
      tool.toggleAttribute("disabled", true);
    }

    // The course came from the process of this run, which ends now.
    find("#lab").classList.add("ended");
    const title = "This run has ended. For the course, run `raftlab serve`.";
    this.#lab.screen.showTitle({ summary: [title] });
    this.#listEvents(Infinity);
    find("#lesson").classList.toggle("solved", hasPassed);
    this.#caption.replaceChildren(...withCode(sentence));
    this.#remark.replaceChildren(report ? reportLink(report) : "");
  }

  // Actions of the user

  #tool(label, action) {
    return button(label, (event) => {
      blurAfterMouseClick(event);
      action();
    });
  }

  /** Returns the line for the next write. Without a server, the client looks for the leader. */
  #writeLine(server = null) {
    const value = this.#lastValue + 1;
    const recipient = server ? ` to ${server}` : "";
    return `put x ${value}${recipient} as write-${value}`;
  }

  async #addServer() {
    if (this.#news.stream.faults?.some(({ cut, to }) => cut?.length && to === undefined)) {
      notify(NO_SIDE);
      return;
    }
    this.#addButton.disabled = true;
    await this.#do(`add n${this.#news.stream.servers.length + 1}`);
    // The next name is only known once the picture has this server.
    await pause(2 * POLL_INTERVAL_MS);
    this.#addButton.disabled = Boolean(this.#news.ended);
  }

  #offerServer(name, event) {
    blurAfterMouseClick(event);
    const state = this.#viewer.state[name];
    const requests = { write: this.#writeLine(name), read: `get x to ${name}` };
    const cluster = { state, requests, faults: this.#viewer.faults };
    const choices = serverChoices(name, cluster, ACTIONS);
    const fields = [];

    if (state.role === "leader" && state.status !== "down") {
      choices.splice(2, 0, this.#strandChoice(name));
    }

    const [leader] = this.#viewer.leaders;
    if (this.#viewer.state[leader]?.learners?.includes(name)) {
      const about = "The learner becomes a voter.";
      choices.unshift({ label: "Promote", about, line: () => `promote ${name}` });
    }

    // A removed server has no process.
    const process = this.#news.processes[name];
    if (process) {
      const about = "It leaves the cluster, and its process ends.";
      choices.push({ label: "Remove", about, line: () => `remove ${name}` });
      fields.push(["process", String(process.pid ?? "none")]);
    }
    const menu = {
      title: `${name} · ${roleName(state, name)}`,
      beside: name,
      fields,
      choices: this.#news.ended ? [] : choices,
    };
    this.#offer(menu, { server: name });
  }

  #offerPartition() {
    closeMenu();
    const form = partitionForm(this.#viewer, "");
    const [leader] = this.#viewer.leaders;
    const choices = leader ? [...form.choices, this.#strandChoice(leader)] : form.choices;
    this.#offer({ title: "Partition", ...form, choices }, null);
  }

  /**
   * Returns the choice that cuts off a leader and writes to it. Such a leader steps down within two
   * seconds, which is too soon for separate clicks.
   * @returns {Choice}
   */
  #strandChoice(leader) {
    return {
      label: "Strand a write",
      about: `Isolates the leader ${leader}, and writes to it before it steps down.`,
      line: () => `isolate ${leader}\n${this.#writeLine(leader)}`,
    };
  }

  /**
   * Opens a menu about the `selection` on the stage. The cluster does not wait for the choice.
   * @param {{ title: string, choices?: Choice[] }} content
   */
  #offer({ choices = [], ...menu }, selection) {
    const viewer = this.#viewer;
    const actions = choices.map(({ line, ...appearance }) => ({
      ...appearance,
      action: () => this.#do(line()),
    }));
    const onClose = () => {
      viewer.select(null);
      viewer.previewPartition(null);
    };
    openMenu({ ...menu, actions, onClose });
    viewer.select(selection);
  }

  /** Carries out lines of the scenario language, one after the other. */
  async #do(lines) {
    notify(null);
    this.#viewer.play();
    const [, value, server] = /^put x (\d+)(?: to (\w+))?/m.exec(lines) ?? [];
    if (value) {
      this.#lastValue = Number(value);
      this.#writes.push({ command: `x=${value}`, server });
      this.#viewer.announce(this.#writes);
    } else {
      this.#pending = lines;
    }
    try {
      for (const body of lines.split("\n")) await this.#request("live", { method: "POST", body });
    } catch (error) {
      // After "Finish", the process may end before it has replied.
      if (lines !== "down") showError(error);
    }
    if (this.#pending === lines) this.#pending = "";
  }

  /** @returns {Promise<News>} */
  async #request(path, options = {}) {
    const headers = { Authorization: `Bearer ${this.#token}` };
    const response = await fetch(`api/${path}`, { ...options, headers }).catch(() => {
      throw new Error(GONE);
    });
    if (!response.ok) throw new Error((await response.text()) || GONE);

    const answer = await response.json();
    if (answer?.error) throw new Error(capitalized(answer.error));
    return answer;
  }
}

/** Returns a sentence with a capital first letter, unless that belongs to the name of a server. */
function capitalized(sentence) {
  return sentence.replace(/^(?!n\d)./, (first) => first.toUpperCase());
}

/**
 * Returns the sentence about an outage, if it has lasted for long at a time.
 * @param {import("#viewer/stream.js").Quorum["outage"]} outage
 */
function outageText(outage, time) {
  if (!outage || time - outage[0] < OUTAGE_TOLD_US) return null;
  const [since, why] = outage;
  const seconds = Math.floor((time - since) / 1e6);
  return `Outage. For ${seconds} s, no leader has been able to confirm a write: ${why.replaceAll("`", "")}.`;
}

/** Returns a link that opens the HTML of a report in a new tab. */
function reportLink(report) {
  const href = URL.createObjectURL(new Blob([report], { type: "text/html" }));
  return html("a", { href, target: "_blank" }, "Open the report of this run");
}

/** Returns a write that a log has twice in a row, if there is one. */
function retriedWrite(states) {
  const repeats = (entry, position, log) =>
    entry.kind === "command" && entry.value === log[position - 1]?.value;
  return Object.values(states).flatMap(({ log }) => log.filter(repeats))[0]?.value;
}

/** Says what will become of a write that only a replaced leader has, if there is one. */
function strandedWrite(states, faults) {
  const servers = Object.entries(states);
  for (const [name, { log, commit, status }] of servers) {
    const write = log.findLast((entry) => entry.kind === "command" && entry.index > commit);
    const isReplaced = ([, other]) =>
      other.commit >= write.index && entryAt(other.log, write.index)?.term > write.term;
    const steps = [status === "down" && `restart ${name}`, canHeal(faults) && "press “Heal”"];
    if (write && servers.some(isReplaced) && steps.some(Boolean)) {
      const advice = `To see it overwritten, ${steps.filter(Boolean).join(" and ")}.`;
      return `${write.value} is stranded on ${name}: a new leader has committed another entry at its index. ${advice}`;
    }
  }
  return "";
}

/** Leaves an unchanged text alone, so that a screen reader does not repeat it. */
function showText(element, text) {
  if (element.textContent !== text) element.replaceChildren(...withNames(text));
}

function pause(milliseconds) {
  return new Promise((resolve) => setTimeout(resolve, milliseconds));
}
