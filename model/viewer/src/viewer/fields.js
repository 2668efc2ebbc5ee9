// The fields of a server or a message, under the names of Figure 2 of the Raft paper.

/** @import { Message, ServerState } from "#viewer/stream.js" */
import { html } from "#viewer/dom.js";
import { lastIndex } from "#viewer/raft.js";

/** The paper has no names for replies, and does not know pre-vote. */
const MESSAGE_NAMES = {
  VoteReply: "Reply to RequestVote",
  PreVoteReply: "Reply to PreVote",
  AppendReply: "Reply to AppendEntries",
  SnapshotReply: "Reply to InstallSnapshot",
};

/** @param {Message} message */
export function messageTitle({ kind, from, to }) {
  return `${MESSAGE_NAMES[kind] ?? kind} from ${from} to ${to}`;
}

/**
 * Returns pairs of a name and a value. A message of another protocol has only its text.
 * @param {Message} message
 */
export function messageFields({ fields, text }) {
  return fields ?? [["content", text]];
}

/**
 * Returns pairs of a name and a value. Only a leader has the last two.
 * @param {ServerState} state
 */
export function serverFields(state) {
  const followers = Object.entries(state.progress ?? {});
  const ofFollowers = (field) =>
    followers.map(([name, progress]) => `${name}: ${progress[field]}`).join(", ");

  const last = lastIndex(state);
  const fields = [
    ["currentTerm", `${state.term}`],
    ["votedFor", state.vote ?? "null"],
    ["log[]", last > 0 ? `up to index ${last}` : "empty"],
    ["commitIndex", `${state.commit}`],
    ["lastApplied", `${state.applied}`],
    ["nextIndex[]", ofFollowers("next")],
    ["matchIndex[]", ofFollowers("matched")],
  ];
  return fields.filter(([, value]) => value);
}

/** Returns an element with these fields side by side. */
export function fieldList(fields) {
  const items = fields.map(([name, value]) =>
    html("div", {}, html("dt", {}, name), " ", html("dd", {}, value)),
  );
  return html("dl", { class: "rv-field-list" }, items);
}
