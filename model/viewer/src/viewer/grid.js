// All logs in one grid, as in Figures 6 to 8 of the paper: a row for each server, and a column for
// each index.

/** @import { Cell, Decision } from "#viewer/stream.js" */
/** @import { Introduced } from "#viewer/introduced.js" */
/** @import { ServerState } from "#viewer/stream.js" */
/** @import { Timeline } from "#viewer/timeline.js" */
import {
  entryContent,
  entryLabel,
  entryWidth,
  isBookkeeping,
  snapshotBox,
  termClass,
} from "#viewer/cells.js";
import { comparedCells, comparisonCard, isUnderstood } from "#viewer/comparison.js";
import { classes, html } from "#viewer/dom.js";
import { legend } from "#viewer/legend.js";
import { contains, entryAt, isRetired, lastIndex, quorum } from "#viewer/raft.js";
import { serverLook } from "#viewer/server.js";
import { Strip } from "#viewer/strip.js";
import { contentText, counted, membersText, roleName, voteText, writeText } from "#viewer/words.js";

/** Minimum number of columns, so that the cells do not change their width with each new entry. */
const COLUMNS_MIN = 6;
/** Maximum number of columns with which a term stays beside its label. */
const WIDE_COLUMNS_MAX = 7;
/** Maximum number of rows with which a cell is high enough for a term on top of its label. */
const HIGH_ROWS_MAX = 5;
/** Minimum width of a column while only commands are shown, in em. */
const COMMAND_WIDTH = 4.6;
/** Minimum width of the last column of a snapshot, in em. */
const SNAPSHOT_WIDTH = 11.5;
/** Width of a column that has only bookkeeping, in em. */
const BOOKKEEPING_WIDTH = 0.8;

/** Number of the newest entries that are not folded, if there is room. Bookkeeping does not count. */
const NEWEST_SHOWN = 5;
/** Minimum number of entries that are worth folding. */
const FOLDED_MIN = 3;
/** Width of the column that stands for the folded entries, in em. */
const FOLD_WIDTH = 5;

/** The states of an entry. Each is also the name of a CSS class. */
const ENTRY_STATES = {
  unsynced: "not on disk yet",
  committed: "committed",
  elsewhere: "committed, but this server does not know that",
  uncommitted: "not committed",
};

export class Grid {
  #timeline;
  #introduced;
  #foldsShared;
  /** The last index of the entries that share one column, or 0. */
  #foldedUpTo = 0;
  #table = html("div", { class: "rv-table", role: "table", "aria-label": "Logs", tabindex: 0 });
  /** The place of a decision's card. It keeps its height, so that the logs stand still. */
  #decision = html("div", { class: "rv-decision" });
  #strip;
  /** @type {Cell[]} */
  #compared = [];
  #moment = 0;
  /** Everything that the table was last drawn from, as JSON. */
  #drawnFrom = "";
  /** @type {string[]} */
  #voters = [];
  /** True if the servers disagree about who the voters are. */
  #areVotersDisputed = false;
  /**
   * The columns, each with the voters that store its entry. A gap in the indexes has the `index`
   * `null`.
   * @type {{ index: number | null, holders: string[], isLit: boolean, isNarrow: boolean }[]}
   */
  #columns = [];
  /** The heading of the column with the newest entry. */
  #newestHeading;

  /**
   * @param {Timeline} timeline
   * @param {Introduced} introduced
   */
  constructor(timeline, introduced, { foldsShared = false } = {}) {
    this.#foldsShared = foldsShared;
    this.#timeline = timeline;
    this.#introduced = introduced;
    this.#strip = new Strip(timeline);
    const hasCards = introduced.has("commit") || !introduced.has("role");
    this.element = html(
      "div",
      { class: "rv-logs" },
      this.#table,
      hasCards && this.#decision,
      this.#strip.element,
      legend(introduced),
    );

    // A menu can take a part of the table's width.
    new ResizeObserver(() => this.#scrollToNewest()).observe(this.#table);
  }

  /** @param {Decision | null} decision */
  draw(moment, decision) {
    this.#moment = moment;
    const servers = this.#timeline.serversAt(moment);
    this.#strip.draw(moment, this.#introduced.focus.includes("time"));
    const isShown = decision && isUnderstood(decision, this.#introduced);
    this.#decision.replaceChildren(isShown ? comparisonCard(decision, this.#introduced) : "");
    this.#compared = isShown ? comparedCells(decision) : [];

    // Draw the table again only if its content changes. Otherwise each heartbeat would take away an
    // open tooltip and the scroll position.
    const inputs = servers.map(({ name, state }) => {
      const deletion = this.#timeline.deletionAt(name, moment);
      return { state, deleted: deletion?.entries, isPending: deletion?.done > moment };
    });
    const json = JSON.stringify([inputs, this.#compared]);
    if (json === this.#drawnFrom) return;
    this.#drawnFrom = json;
    this.#drawLogs(servers, NEWEST_SHOWN);
  }

  /**
   * Rebuilds the table from the logs of these servers, and scrolls to the newest entry. If it folds
   * entries, it spares as many of the `newest` ones as fit.
   */
  #drawLogs(servers, newest) {
    const states = servers.map(({ state }) => state);
    this.#foldedUpTo = this.#foldsShared ? lastFoldedIndex(states, newest) : 0;
    const indexes = columnIndexes(states, this.#foldedUpTo);
    this.#voters = this.#timeline.votersAt(this.#moment);
    this.#areVotersDisputed = states.some(
      (state) =>
        !isRetired(state) && state.voters?.length && String(state.voters) !== String(this.#voters),
    );
    const voters = servers.filter(({ name }) => this.#voters.includes(name));
    this.#columns = indexes.map((index) => {
      const holders = holdersOf(index, voters);
      const isLit = this.#introduced.has("commit") && holders.length >= quorum(this.#voters);
      return { index, holders, isLit, isNarrow: hasOnlyBookkeeping(index, states) };
    });

    this.#table.style.setProperty("--rows", servers.length);
    if (this.#introduced.has("no-op")) {
      this.#drawEntries(servers);
    } else {
      this.#drawCommands(servers);
    }
    // The frame of a compared cell juts out by a pixel.
    const isTooWide = () => this.#table.scrollWidth > this.#table.clientWidth + 1;
    if (this.#foldsShared && newest > 1 && isTooWide()) this.#drawLogs(servers, newest - 1);
    else requestAnimationFrame(() => this.#scrollToNewest());
  }

  /** Draws every entry, in the column of its index. */
  #drawEntries(servers) {
    const states = servers.map(({ state }) => state);
    const indexes = this.#columns.map(({ index }) => index);
    const wideColumns = this.#columns.filter(({ isNarrow }) => !isNarrow).length;
    const mayStack = !this.#foldsShared && servers.length <= HIGH_ROWS_MAX;
    const isStacked = mayStack && wideColumns > WIDE_COLUMNS_MAX;
    this.#table.classList.toggle("rv-stacked", isStacked);
    this.#setTracks(
      this.#columns.map(({ index, isNarrow }, column) => {
        if (this.#isFold(column)) return `${FOLD_WIDTH}em`;
        if (isNarrow) return `${BOOKKEEPING_WIDTH}em`;
        return track(columnWidth(index, states, { isStacked }));
      }),
    );

    const headings = this.#columns.map((column) => this.#columnHeading(column));
    if (this.#isFold(0)) headings[0].replaceChildren(html("b", {}, `1–${this.#foldedUpTo}`));
    const rows = servers.map(({ name, state }) => this.#row(name, state, this.#cells(name, state)));
    this.#table.replaceChildren(headingRow("log index", headings), ...rows);
    this.#newestHeading = headings[indexes.indexOf(Math.max(...states.map(lastIndex)))];
  }

  #isFold(column) {
    return column === 0 && this.#foldedUpTo > 0;
  }

  /** Draws only the columns in which a server has a client's command, without their indexes. */
  #drawCommands(servers) {
    const commands = servers.map(({ name, state }) => this.#commands(name, state));
    const indexes = this.#columns
      .map(({ index }) => index)
      .filter((index) => commands.some((log) => entryAt(log, index)));
    const columns = Array.from({ length: Math.max(indexes.length + 1, COLUMNS_MIN) });
    this.#setTracks(columns.map(() => track(COMMAND_WIDTH)));

    const headings = columns.map(() => html("div", { role: "cell" }));
    const rows = servers.map(({ name, state }, row) => {
      const cell = (index) => {
        const content = entryAt(commands[row], index) && this.#cellContent(name, state, index);
        return html("div", { role: "cell" }, content);
      };
      const cells = columns.map((_, column) => cell(indexes[column]));
      return this.#row(name, state, cells);
    });
    this.#table.replaceChildren(headingRow("log", headings), ...rows);
    this.#newestHeading = headings[indexes.length - 1];
  }

  #setTracks(tracks) {
    this.#table.style.setProperty("--columns", tracks.join(" "));
  }

  #scrollToNewest() {
    const heading = this.#newestHeading;
    const right = heading ? heading.offsetLeft + heading.offsetWidth * 1.6 : 0;
    this.#table.scrollLeft = right - this.#table.clientWidth;
  }

  #columnHeading({ index, holders, isLit, isNarrow }) {
    if (isNarrow) {
      return html("div", {
        role: "cell",
        class: isLit && "rv-lit",
        title: `index ${index}`,
      });
    }

    const title = "Voters that have this entry on disk";
    const showsCopies = this.#introduced.has("commit") && holders.length > 0;
    const copies =
      showsCopies && html("span", { title }, `${holders.length}/${this.#voters.length}`);
    return html(
      "div",
      { role: "columnheader", class: isLit && "rv-lit" },
      html("b", {}, index ?? "…"),
      copies,
    );
  }

  /** @param {ServerState} state */
  #row(name, state, cells) {
    const look = serverLook(state, this.#introduced);
    return html("div", { role: "row", class: look }, this.#rowHeading(name, state), cells);
  }

  /**
   * Returns the cells of a server: its snapshot, and a cell for each later column.
   * @param {ServerState} state
   */
  #cells(name, state) {
    // The row marks a leader's matchIndex and nextIndex for this server. If there are two leaders,
    // it uses the one that this server follows.
    const leaders = this.#introduced.has("progress") ? this.#timeline.leadersAt(this.#moment) : [];
    const leader = leaders.find((server) => server.name === state.leader) ?? leaders[0];

    // A snapshot is one cell that spans all columns up to its last index.
    const cells = [];
    const snapshotColumns = this.#columns.findIndex(({ index }) => index === state.snapshot) + 1;
    if (snapshotColumns > 0) {
      const style = `grid-column: span ${snapshotColumns}`;
      const markers = progressMarkers(leader, name, state.snapshot);
      const box = snapshotBox(state);
      cells.push(html("div", { role: "cell", style }, box, markers));
    }

    for (let column = snapshotColumns; column < this.#columns.length; column++) {
      if (this.#isFold(column)) {
        const content = lastIndex(state) >= this.#foldedUpTo && foldBox();
        cells.push(html("div", { role: "cell" }, content));
        continue;
      }

      const { index, holders, isLit } = this.#columns[column];
      // The column of a gap has no index of its own, so it shows the last index that it hides.
      const content = this.#cellContent(name, state, index ?? this.#columns[column + 1].index - 1);
      const isCompared = this.#compared.some(
        (cell) => cell.server === name && cell.index === index,
      );
      const look = classes(
        isLit && holders.includes(name) && "rv-lit",
        isCompared && "rv-compared",
      );
      const markers = progressMarkers(leader, name, index);
      cells.push(html("div", { role: "cell", class: look }, content, markers));
    }
    return cells;
  }

  /**
   * Returns the commands that a server has, or has just deleted.
   * @param {ServerState} state
   */
  #commands(name, state) {
    const deleted = this.#timeline.deletionAt(name, this.#moment)?.entries ?? [];
    return [...state.log, ...deleted].filter(({ kind }) => kind === "command");
  }

  /** @param {ServerState} state */
  #rowHeading(name, state) {
    const [commit, vote] = this.#rowFacts(name, state);
    const summary = html(
      "span",
      {},
      commit && html("div", { class: "rv-commit-index" }, commit),
      vote && html("div", { class: "rv-voted" }, vote),
    );
    const title = [roleName(state, name), state.members && membersText(state.members)]
      .filter(Boolean)
      .join(" · ");
    const stateMachine = this.#stateMachine(state);
    return html("div", { role: "rowheader", title }, html("b", {}, name), summary, stateMachine);
  }

  /**
   * Returns the last write that a server has applied. Once the logs show terms, it gives them its
   * room.
   * @param {ServerState} state
   */
  #stateMachine({ log, applied }) {
    if (!this.#introduced.has("apply") || this.#introduced.has("term")) return null;
    const write = log.findLast((entry) => entry.index <= applied && writeText(entry));
    const text = write ? writeText(write).replace("=", " is ") : "empty";
    return html("div", { class: "rv-applied" }, html("small", {}, "state machine"), text);
  }

  /**
   * Returns the lines beside a server's name. A line that has not been introduced is `false`.
   * @param {ServerState} state
   */
  #rowFacts(name, state) {
    if (isRetired(state)) return ["removed"];

    const introduced = this.#introduced;
    // After a restart, commitIndex is 0, which would look as if entries were no longer committed.
    const hasRestarted = this.#timeline.hasForgottenCommit(name, this.#moment);
    const forgotten = state.status === "down" ? "down" : "restarted";
    const commit =
      introduced.has("commit") && (hasRestarted ? forgotten : `commit ${state.commit}`);
    if (this.#areVotersDisputed && state.voters?.length && introduced.has("quorum")) {
      return [commit, html("em", {}, counted(state.voters.length, "voter"))];
    }
    const hasVoted = Boolean(state.vote || state.votes);
    return [commit, introduced.has("vote") && hasVoted && voteText(state)];
  }

  /** Returns a server's entry at an index, and the one that it has just deleted there. */
  #cellContent(name, state, index) {
    const deletion = this.#timeline.deletionAt(name, this.#moment);
    const deleted = deletion && entryAt(deletion.entries, index);
    const isGone = deleted && deletion.done <= this.#moment;

    const entry = entryAt(state.log, index);
    const isShown = entry && (entry.kind === "command" || this.#introduced.has("no-op"));
    const remains = isGone && remainsOf(deleted, { isReplaced: isShown });
    if (isShown) return [this.#entryBox(entry, state, { isDoomed: deleted && !isGone }), remains];
    if (remains) return remains;
    const { isNarrow } = this.#columns.find((column) => column.index === index) ?? {};
    if (isNarrow) return null;
    return index <= lastIndex(state) && html("span", { title: "Older entries are not shown" }, "…");
  }

  #entryBox(entry, state, { isDoomed }) {
    const entryState = this.#entryState(entry, state);
    const showsTerm = this.#introduced.has("term");
    const look = classes(
      "rv-entry",
      termClass(showsTerm ? entry.term : 1),
      `rv-${entryState}`,
      isDoomed && "rv-doomed",
      this.#isInConflict(entry) && "rv-conflict",
    );

    const description = `index ${entry.index}, term ${entry.term}${contentText(entry)}`;
    const title = this.#introduced.has("commit") && `${description}, ${ENTRY_STATES[entryState]}`;
    const { isNarrow } = this.#columns.find(({ index }) => index === entry.index) ?? {};
    if (isNarrow) return html("div", { class: `${look} rv-bookkeeping`, title });

    const style = `--width: ${entryWidth(entry, { isStacked: false })}`;
    const attributes = { class: look, title, style, "data-index": entry.index };
    return html("div", attributes, entryContent(entry, { showsTerm }));
  }

  /** Returns whether an entry is committed, although another one is committed at its index. */
  #isInConflict(entry) {
    const states = this.#timeline.serversAt(this.#moment).map(({ state }) => state);
    const committed = states
      .filter((state) => entry.index <= state.commit)
      .flatMap((state) => entryAt(state.log, entry.index) ?? []);
    return contains(committed, entry) && committed.some((other) => !contains([other], entry));
  }

  /** @returns {keyof typeof ENTRY_STATES} */
  #entryState(entry, state) {
    if (!entry.durable && this.#introduced.has("disk")) return "unsynced";
    if (entry.index <= state.commit && this.#introduced.has("commit")) return "committed";
    return this.#timeline.isCommitted(entry, this.#moment) ? "elsewhere" : "uncommitted";
  }
}

/** Returns a column of the CSS grid with a minimum width in em. Such columns share what is left. */
function track(width) {
  return `minmax(${width}em, 1fr)`;
}

/** @param {ServerState[]} states */
function hasOnlyBookkeeping(index, states) {
  const entries = states.flatMap((state) => entryAt(state.log, index) ?? []);
  const endsSnapshot = states.some((state) => state.snapshot === index);
  return entries.length > 0 && entries.every(isBookkeeping) && !endsSnapshot;
}

function headingRow(corner, headings) {
  return html("div", { role: "row" }, html("div", { role: "rowheader" }, corner), headings);
}

function foldBox() {
  const title = "These entries are the same on all servers";
  return html("div", { class: "rv-folded", title }, "same");
}

/**
 * Returns the index up to which the logs are folded: the start that all servers share, except the
 * newest few entries. Returns 0 if that would save too little.
 * @param {ServerState[]} states
 */
function lastFoldedIndex(states, newest) {
  const members = states.filter((state) => !isRetired(state) && lastIndex(state) > 0);
  if (members.length === 0) return 0;

  // By Log Matching, logs with the same term at an index are equal up to it. An entry that the
  // stream leaves out is a committed one.
  const entriesAt = (index) => members.flatMap(({ log }) => entryAt(log, index) ?? []);
  const isShared = (index) => new Set(entriesAt(index).map(({ term }) => term)).size <= 1;
  let shared = Math.min(...members.map(lastIndex));
  while (!isShared(shared)) shared--;

  const entries = members.flatMap(({ log }) => log.filter((entry) => !isBookkeeping(entry)));
  const indexes = [...new Set(entries.map(({ index }) => index))].sort((a, b) => a - b);
  const oldestShown = indexes.at(-newest) ?? indexes[0] ?? shared;
  const folded = Math.min(shared, oldestShown) - 1;
  return folded >= FOLDED_MIN ? folded : 0;
}

/** Names a deleted entry. On top of its successor, that is worth it only if it had any content. */
function remainsOf(entry, { isReplaced }) {
  if (isBookkeeping(entry) || (isReplaced && entry.kind === "no-op")) return null;
  const [label] = entryLabel(entry).lines;
  return html("del", { title: "This entry was deleted" }, `${isReplaced ? "was" : "✗"} ${label}`);
}

/**
 * Returns the width in em that a column needs for its heading and all its cells.
 * @param {ServerState[]} states
 */
function columnWidth(index, states, layout) {
  const entries = states.flatMap((state) => entryAt(state.log, index) ?? []);
  const endsSnapshot = states.some((state) => state.snapshot === index);

  const digits = String(index ?? "").length;
  const heading = 0.7 * digits + (entries.length > 0 ? 2.2 : 1.5);
  const cells = entries.map((entry) => entryWidth(entry, layout));
  return Math.max(heading, ...cells, endsSnapshot ? SNAPSHOT_WIDTH : 0);
}

/**
 * Returns the markers of the leader's matchIndex and nextIndex that belong in a follower's cell.
 */
function progressMarkers(leader, follower, index) {
  const progress = leader?.state.progress?.[follower];
  if (!progress) return [];
  const { matched, next } = progress;

  const markers = [];
  // A leader that knows of no entry has matchIndex 0, which has no column, and so no marker.
  if (index === matched) {
    const title = `matchIndex ${matched}: ${leader.name} knows that ${follower} matches up to here`;
    markers.push(html("i", { class: "rv-match", title }));
  }
  if (index === next) {
    const title = `nextIndex ${next}: the next entry that ${leader.name} sends to ${follower}`;
    markers.push(html("i", { class: "rv-next-index", title }));
  }
  return markers;
}

/**
 * Returns the index of each column: those of all known entries, and unless some are folded, the next
 * one of each log.
 * `null` stands for a gap, such as the indexes up to `foldedUpTo`.
 * @param {ServerState[]} states
 */
function columnIndexes(states, foldedUpTo) {
  const known = new Set();
  for (const state of states) {
    if (state.snapshot) known.add(state.snapshot);
    for (const entry of state.log) known.add(entry.index);
    if (foldedUpTo === 0) known.add(lastIndex(state) + 1);
  }
  if (foldedUpTo > 0) known.add(foldedUpTo + 1);

  const indexes = [];
  const unfolded = [...known].filter((index) => index > foldedUpTo);
  for (const index of unfolded.sort((a, b) => a - b)) {
    const missing = index - (indexes.at(-1) ?? 0) - 1;
    // A single missing index takes no more room than a gap.
    if (missing > 0) indexes.push(missing === 1 ? index - 1 : null);
    indexes.push(index);
  }

  while (indexes.length < COLUMNS_MIN && foldedUpTo === 0) indexes.push((indexes.at(-1) ?? 0) + 1);
  return indexes;
}

/** Returns the names of the largest group of servers with the same entry on disk at an index. */
function holdersOf(index, servers) {
  const stores = (state, entry) => {
    const stored = entryAt(state.log, index);
    // An entry that the stream leaves out counts if it is committed.
    if (!stored) return index !== null && index <= state.commit;
    return stored.durable && entry && contains(state.log, entry);
  };

  let largest = [];
  for (const server of servers) {
    const entry = entryAt(server.state.log, index);
    const group = servers.filter(({ state }) => stores(state, entry));
    if (group.length > largest.length) largest = group;
  }
  return largest.map(({ name }) => name);
}
