// All logs in one grid, as in Figures 6 to 8 of the paper: a row for each server, and a column for
// each index.

/** @import { ServerState } from "#viewer/stream.js" */
/** @import { Timeline } from "#viewer/timeline.js" */
import { classes, html } from "#viewer/dom.js";
import { contains, entryAt, lastIndex, quorum, statusOf } from "#viewer/raft.js";
import { SHORT_COMMAND, cellText, contentText, roleName, voteText } from "#viewer/words.js";

/** Minimum number of columns, so that the cells do not change their width with each new entry. */
const COLUMNS_MIN = 6;

/** The states of an entry. Each is also the name of a CSS class. */
const ENTRY_STATES = {
  unsynced: "not on disk yet",
  committed: "committed",
  elsewhere: "committed, but this server does not know that",
  uncommitted: "not committed",
};

export class Grid {
  #timeline;
  #table = html("div", { class: "rv-table", role: "table", "aria-label": "Logs", tabindex: 0 });
  #moment = 0;
  /** Everything that the table was last drawn from, as JSON. */
  #drawnFrom = "";
  /** @type {string[]} */
  #voters = [];
  /**
   * The columns, each with the voters that store its entry. A gap in the indexes has the `index`
   * `null`.
   * @type {{ index: number | null, holders: string[], hasMajority: boolean }[]}
   */
  #columns = [];
  /** The heading of the column with the newest entry. */
  #newestHeading;

  /** @param {Timeline} timeline */
  constructor(timeline) {
    this.#timeline = timeline;
    this.isRaft = !Object.values(timeline.states[0]).some((state) => state.fields);
    this.element = html("div", { class: "rv-logs" }, this.#table, this.isRaft && legend());
  }

  draw(moment) {
    this.#moment = moment;
    const servers = this.#timeline.serversAt(moment);
    if (!this.isRaft) {
      this.#table.replaceChildren(...servers.map(({ name, state }) => this.#fields(name, state)));
      return;
    }

    // Draw the table again only if its content changes. Otherwise each heartbeat would take away an
    // open tooltip and the scroll position.
    const inputs = servers.map(({ name, state }) => {
      const deletion = this.#timeline.deletionAt(name, moment);
      return { state, deleted: deletion?.entries, isPending: deletion?.done > moment };
    });
    const json = JSON.stringify(inputs);
    if (json === this.#drawnFrom) return;
    this.#drawnFrom = json;
    this.#drawLogs(servers);
  }

  /** Rebuilds the table from the logs of these servers, and scrolls to the newest entry. */
  #drawLogs(servers) {
    const states = servers.map(({ state }) => state);
    const indexes = columnIndexes(states);
    this.#voters = this.#timeline.votersAt(this.#moment);
    const voters = servers.filter(({ name }) => this.#voters.includes(name));
    this.#columns = indexes.map((index) => {
      const holders = holdersOf(index, voters);
      return { index, holders, hasMajority: holders.length >= quorum(this.#voters) };
    });

    // Indexes with three digits need wider cells, and a small table is enlarged.
    const cellWidth = indexes.at(-1) > 99 ? 5.6 : 3.7;
    const zoom = indexes.length > 7 || servers.length > 5 ? 1 : 1.3;
    this.#table.style.cssText = [
      `--cell: ${cellWidth}em`,
      `--columns: ${indexes.length}`,
      `--rows: ${servers.length}`,
      `--zoom: ${zoom}`,
    ].join("; ");

    const headings = this.#columns.map((column) => this.#columnHeading(column));
    const corner = html("div", { role: "rowheader" }, "log index");
    const rows = servers.map(({ name, state }) => this.#row(name, state));
    this.#table.replaceChildren(html("div", { role: "row" }, corner, headings), ...rows);

    const newestIndex = Math.max(...states.map(lastIndex));
    this.#newestHeading = headings[indexes.indexOf(newestIndex)];
    requestAnimationFrame(() => this.#scrollToNewest());
  }

  /** Returns the state of a server that does not run Raft, with the last changes highlighted. */
  #fields(name, { fields = [] }) {
    const previous = Math.max(this.#moment - 1, 0);
    const before = this.#timeline.statesAt(previous)[name].fields ?? [];
    const items = fields.map((field) =>
      html("span", { class: !before.includes(field) && "rv-lit" }, field),
    );
    return html("p", { class: "rv-fields" }, html("b", {}, name), items);
  }

  #scrollToNewest() {
    const heading = this.#newestHeading;
    const right = heading ? heading.offsetLeft + heading.offsetWidth * 1.6 : 0;
    this.#table.scrollLeft = right - this.#table.clientWidth;
  }

  #columnHeading({ index, holders, hasMajority }) {
    const title = "Voters that have this entry on disk";
    const copies =
      holders.length > 0 && html("span", { title }, `${holders.length}/${this.#voters.length}`);
    return html(
      "div",
      { role: "columnheader", class: hasMajority && "rv-lit" },
      html("b", {}, index ?? "…"),
      copies,
    );
  }

  /**
   * Returns the row of a server: its heading, its snapshot, and a cell for each later column.
   * @param {ServerState} state
   */
  #row(name, state) {
    // The row marks a leader's matchIndex and nextIndex for this server. If there are two leaders,
    // it uses the one that this server follows.
    const leaders = this.#timeline.leadersAt(this.#moment);
    const leader = leaders.find((server) => server.name === state.leader) ?? leaders[0];

    // A snapshot is one cell that spans all columns up to its last index.
    const cells = [];
    const snapshotColumns = this.#columns.findIndex(({ index }) => index === state.snapshot) + 1;
    if (snapshotColumns > 0) {
      const style = `grid-column: span ${snapshotColumns}`;
      const markers = progressMarkers(leader, name, state.snapshot);
      cells.push(html("div", { role: "cell", style }, snapshotBox(state), markers));
    }

    for (let column = snapshotColumns; column < this.#columns.length; column++) {
      const { index, holders, hasMajority } = this.#columns[column];
      // The column of a gap has no index of its own, so it shows the last index that it hides.
      const content = this.#cellContent(name, state, index ?? this.#columns[column + 1].index - 1);
      const isLit = hasMajority && holders.includes(name);
      const markers = progressMarkers(leader, name, index);
      cells.push(html("div", { role: "cell", class: isLit && "rv-lit" }, content, markers));
    }

    const look = `rv-${state.role} rv-is-${statusOf(state)}`;
    return html("div", { role: "row", class: look }, this.#rowHeading(name, state), cells);
  }

  /** @param {ServerState} state */
  #rowHeading(name, state) {
    const hasOtherVoters = state.voters && String(state.voters) !== String(this.#voters);
    const detail = hasOtherVoters
      ? html("em", {}, `${state.voters.length} voters`)
      : voteText(state);
    const summary = html("span", {}, `commit ${state.commit}`, html("br"), detail);
    const title = `${roleName(state, name)}, configuration ${state.members}`;
    return html("div", { role: "rowheader", title }, html("b", {}, name), summary);
  }

  /** Returns a server's entry at an index, and the one that it has just deleted there. */
  #cellContent(name, state, index) {
    const deletion = this.#timeline.deletionAt(name, this.#moment);
    const deleted = deletion && entryAt(deletion.entries, index);
    const isGone = deleted && deletion.done <= this.#moment;
    const remains =
      isGone && html("del", { title: "This entry was deleted" }, `✗ ${cellText(deleted)}`);

    const entry = entryAt(state.log, index);
    if (entry) return [this.#entryBox(entry, state, { isDoomed: deleted && !isGone }), remains];
    if (remains) return remains;
    return index <= lastIndex(state) && html("span", { title: "Older entries are not shown" }, "…");
  }

  #entryBox(entry, state, { isDoomed }) {
    const entryState = this.#entryState(entry, state);
    const isShort = entry.kind === "command" && entry.value.length <= SHORT_COMMAND;
    // There are eight colors, and term 1 has the first.
    const color = (entry.term + 7) % 8;
    const look = classes(
      "rv-entry",
      `rv-term-${color}`,
      `rv-${entryState}`,
      isShort && "rv-short",
      isDoomed && "rv-doomed",
    );

    const description = `index ${entry.index}, term ${entry.term}${contentText(entry)}`;
    const title = `${description}, ${ENTRY_STATES[entryState]}`;
    return html(
      "div",
      { class: look, title },
      html("small", {}, entry.term),
      html("span", {}, cellText(entry)),
    );
  }

  /** @returns {keyof ENTRY_STATES} */
  #entryState(entry, state) {
    if (!entry.durable) return "unsynced";
    if (entry.index <= state.commit) return "committed";
    return this.#timeline.isCommitted(entry, this.#moment) ? "elsewhere" : "uncommitted";
  }
}

/** @param {ServerState} state */
function snapshotBox(state) {
  const label = html("b", {}, `snapshot 1–${state.snapshot}`);
  return html("div", { class: "rv-snapshot" }, label, state.snapshot_members);
}

/**
 * Returns the markers of the leader's matchIndex and nextIndex that belong in a follower's cell.
 */
function progressMarkers(leader, follower, index) {
  const progress = leader?.state.progress?.[follower];
  if (!progress) return [];
  const { matched, next } = progress;

  const markers = [];
  // Index 0 has no column, so its marker is at the left edge of column 1.
  if (index === Math.max(matched, 1)) {
    const title = `matchIndex ${matched}: ${leader.name} knows that ${follower} matches up to here`;
    markers.push(html("i", { class: "rv-match", style: matched === 0 && "left: 0", title }));
  }
  if (index === next) {
    const title = `nextIndex ${next}: the next entry that ${leader.name} sends to ${follower}`;
    markers.push(html("i", { class: "rv-next-index", title }));
  }
  return markers;
}

/**
 * Returns the index of each column: those of all known entries, and the next one of each log.
 * `null` stands for a gap.
 * @param {ServerState[]} states
 */
function columnIndexes(states) {
  const known = new Set();
  for (const state of states) {
    if (state.snapshot) known.add(state.snapshot);
    for (const entry of state.log) known.add(entry.index);
    known.add(lastIndex(state) + 1);
  }

  const indexes = [];
  for (const index of [...known].sort((a, b) => a - b)) {
    const missing = index - (indexes.at(-1) ?? 0) - 1;
    // A single missing index takes no more room than a gap.
    if (missing > 0) indexes.push(missing === 1 ? index - 1 : null);
    indexes.push(index);
  }

  while (indexes.length < COLUMNS_MIN) indexes.push((indexes.at(-1) ?? 0) + 1);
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

function legend() {
  const meanings = {
    "rv-entry rv-committed": "committed",
    "rv-entry rv-uncommitted": "uncommitted",
    "rv-entry rv-unsynced": "not on disk",
    "rv-lit": "on a majority",
    "rv-match": "matchIndex",
    "rv-next-index": "nextIndex",
  };
  const samples = Object.entries(meanings).map(([look, meaning]) =>
    html("span", {}, html("i", { class: `${look} rv-term-0` }), meaning),
  );
  const note = "color and small number: term · ✓ this server knows that it is committed";
  return html("p", { class: "rv-legend" }, samples, html("span", {}, note));
}
