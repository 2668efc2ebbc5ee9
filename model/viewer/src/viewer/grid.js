// All logs in one grid, as in Figures 6 to 8 of the paper: a row for each server, and a column for each index.

import { html } from "./dom.js";
import { cellText, contentText, holds, lastIndex, quorum, roleName, voteText } from "./words.js";

// Minimum number of columns, so that the cells do not change their width with each new entry.
const COLUMNS_MIN = 6;

export class Grid {
  constructor(timeline) {
    this.timeline = timeline;
    this.table = html("div", { class: "rv-table", role: "table", "aria-label": "Logs", tabindex: 0 });
    this.isRaft = !Object.values(timeline.states[0]).some((state) => state.fields);
    this.element = html("div", { class: "rv-logs" }, this.table, this.isRaft && gridLegend());
  }

  draw(moment) {
    this.moment = moment;
    const servers = this.timeline.serversAt(moment);
    // Heartbeats change nothing here, and must not take away a tooltip or the scroll position.
    const inputs = JSON.stringify(servers.map(([name, state]) => [state, this.timeline.deletion(name, moment)?.at > moment, this.timeline.deletion(name, moment)?.entries]));
    if (inputs === this.inputs && this.isRaft) return;
    this.inputs = inputs;
    if (!this.isRaft) return this.table.replaceChildren(...servers.map((server) => this.fields(...server)));
    this.leaders = this.timeline.leadersAt(moment);
    this.voters = this.timeline.votersAt(moment);
    this.columns = indexesOf(servers.map(([, state]) => state));
    this.holders = this.columns.map((index) => holdersOf(index, servers.filter(([name]) => this.voters.includes(name))));
    const copies = this.holders.map((names) => names.length);
    this.isLit = copies.map((count) => count >= quorum(this.voters));
    const heads = this.columns.map((index, at) => html("div", { role: "columnheader", class: this.isLit[at] && "rv-lit" },
      html("b", {}, index || "…"), copies[at] > 0 && html("span", { title: "Voters that have this entry on disk" }, `${copies[at]}/${this.voters.length}`)));
    this.table.style.cssText = `--cell: ${this.columns.at(-1) > 99 ? 5.6 : 3.7}em; --columns: ${this.columns.length}; --rows: ${servers.length}; --zoom: ${this.columns.length > 7 || servers.length > 5 ? 1 : 1.3}`;
    this.table.replaceChildren(html("div", { role: "row" }, html("div", { role: "rowheader" }, "log index"), heads), ...servers.map((server) => this.row(...server)));
    this.newest = heads[this.columns.indexOf(Math.max(...servers.map(([, state]) => lastIndex(state))))];
    requestAnimationFrame(() => this.showNewest());
  }

  // Returns the state of a server that does not run Raft, and marks the fields that the last event has changed.
  fields(name, { fields = [] }) {
    const before = this.timeline.statesAt(Math.max(this.moment - 1, 0))[name].fields || [];
    return html("p", { class: "rv-fields" }, html("b", {}, name), fields.map((field) => html("span", { class: !before.includes(field) && "rv-lit" }, field)));
  }

  // Scrolls to the newest entries, if the grid is too wide.
  showNewest() {
    this.table.scrollLeft = this.newest ? this.newest.offsetLeft + this.newest.offsetWidth * 1.6 - this.table.clientWidth : 0;
  }

  row(name, state) {
    // With two leaders, a server shows the markers of the one that it follows.
    const [leader, { progress } = {}] = this.leaders.find(([leader]) => leader === state.leader) || this.leaders[0] || [];
    const { matched, next } = progress?.[name] || {};
    const covered = this.columns.indexOf(state.snapshot) + 1;
    const cell = (index, at) => at + 1 >= covered && html("div", { role: "cell", class: this.isLit[at] && at >= covered && this.holders[at].includes(name) && "rv-lit", style: at < covered && `grid-column: span ${covered}` },
      at < covered ? html("div", { class: "rv-snapshot" }, html("b", {}, `snapshot 1–${index}`), state.snapshot_members) : this.cell(name, state, index ?? this.columns[at + 1] - 1),
      index === (matched === 0 ? 1 : matched) && html("i", { class: "rv-match", style: !matched && "left: 0", title: `matchIndex ${matched}: ${leader} knows that ${name} has its log up to here` }),
      index === next && html("i", { class: "rv-next-index", title: `nextIndex ${next}: the next entry that ${leader} sends to ${name}` }));
    const differs = state.voters && String(state.voters) !== String(this.voters);
    return html("div", { role: "row", class: `rv-${state.role} rv-is-${state.status || "running"}` },
      html("div", { role: "rowheader", title: `${roleName(state, name)}, configuration ${state.members}` }, html("b", {}, name),
        html("span", {}, `commit ${state.commit}`, html("br"), differs ? html("em", {}, `${state.voters.length} voters`) : voteText(state))),
      this.columns.map(cell));
  }

  // Returns the content of a cell: its entry, and the one that was just deleted there.
  cell(name, state, index) {
    const entry = state.log.find((known) => known.index === index);
    const deletion = this.timeline.deletion(name, this.moment);
    const deleted = deletion?.entries.find((known) => known.index === index);
    const trace = deleted && deletion.at <= this.moment && html("del", { title: "This entry was deleted" }, `✗ ${cellText(deleted)}`);
    if (!entry) return trace || (index <= lastIndex(state) && html("span", { title: "Older entries are not shown" }, "…"));
    const [look, status] = !entry.durable ? ["unsynced", "not on disk yet"] : index <= state.commit ? ["committed", "committed"]
      : this.timeline.isCommitted(entry, this.moment) ? ["elsewhere", "committed, but this server does not know that"] : ["uncommitted", "not committed"];
    const title = `index ${index}, term ${entry.term}${contentText(entry)}, ${status}`;
    return [html("div", { class: `rv-entry rv-term-${(entry.term + 7) % 8} rv-${look}${entry.kind === "command" && entry.value.length <= 6 ? " rv-short" : ""}${deleted && !trace ? " rv-doomed" : ""}`, title },
      html("small", {}, entry.term), html("span", {}, cellText(entry))), trace];
  }
}

// Returns the index of each column: those of all entries that are known, and the next ones. `null` stands for a gap.
function indexesOf(states) {
  const known = new Set(states.flatMap((state) => [state.snapshot, ...state.log.map(({ index }) => index), lastIndex(state) + 1]).filter(Boolean));
  const columns = [...known].sort((one, other) => one - other).flatMap((index) => (index === 1 || known.has(index - 1) ? [index] : [index === 2 || known.has(index - 2) ? index - 1 : null, index]));
  while (columns.length < COLUMNS_MIN) columns.push((columns.at(-1) || 0) + 1);
  return columns;
}

// Returns the names of the most servers that have the same entry on disk at an index. An entry that is not shown counts
// if it is committed.
function holdersOf(index, servers) {
  const entryOf = ({ log }) => log.find((entry) => entry.index === index);
  const has = (state, entry) => (entryOf(state) ? entryOf(state).durable && entry && holds(state.log, entry) : index && index <= state.commit);
  const all = servers.map(([, one]) => servers.filter(([, other]) => has(other, entryOf(one))).map(([name]) => name));
  return all.sort((one, other) => other.length - one.length)[0] || [];
}

function gridLegend() {
  const samples = {
    "rv-entry rv-committed": "committed", "rv-entry rv-uncommitted": "uncommitted", "rv-entry rv-unsynced": "not on disk",
    "rv-lit": "on a majority", "rv-match": "matchIndex", "rv-next-index": "nextIndex",
  };
  return html("p", { class: "rv-legend" }, Object.entries(samples).map(([look, text]) => html("span", {}, html("i", { class: `${look} rv-term-0` }), text)), html("span", {}, "colour and small number: term · ✓ this server knows that it is committed"));
}
