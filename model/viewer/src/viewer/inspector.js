// The panel with the whole state of one server, or with the fields of a message.

/** @import { Message, ServerState } from "#viewer/stream.js" */
/** @import { Timeline } from "#viewer/timeline.js" */
import { buttonRole, html } from "#viewer/dom.js";
import { fieldList, messageFields, messageTitle, serverFields } from "#viewer/fields.js";
import { membersText, roleName, withPlainMembers } from "#viewer/words.js";

export class Inspector {
  element = html("div", { class: "rv-panel", hidden: true });
  #timeline;
  #seek;
  #moment = 0;
  /** Name of the server that is shown, or `null` while the panel is closed. */
  #server = null;

  /**
   * @param {Timeline} timeline
   * @param {(moment: number) => void} seek
   */
  constructor(timeline, seek) {
    this.#timeline = timeline;
    this.#seek = seek;
  }

  /** Opens the panel for a server, or closes it if it already shows that server. */
  toggle(name, moment) {
    this.#server = name === this.#server ? null : name;
    this.draw(moment);
    // On a phone, the panel may be below the screen.
    if (this.#server) this.element.scrollIntoView({ block: "nearest" });
  }

  /**
   * Shows the fields of a message, until another moment is drawn.
   * @param {Message} message
   */
  showMessage(message) {
    this.#server = null;
    this.#show(messageTitle(message), fieldList(messageFields(message)));
    this.element.scrollIntoView({ block: "nearest" });
  }

  close() {
    this.toggle(null, this.#moment);
  }

  #show(title, content) {
    const onclick = () => this.close();
    const close = html("button", { type: "button", "aria-label": "Close", onclick }, "×");
    this.element.replaceChildren(close, html("h2", {}, title), content);
    this.element.hidden = false;
  }

  draw(moment) {
    const name = this.#server;
    this.#moment = moment;
    this.element.hidden = name === null;
    if (name === null) return;

    const rows = this.#factsAt(moment).map(([label, value]) => {
      const button = buttonRole(() => this.#seek(this.#whenSet(label, value, moment)));
      const attributes = { title: "Show the event that set this", ...button };
      const link = html("span", attributes, withPlainMembers(value));
      return [html("dt", {}, label), html("dd", {}, link)];
    });
    this.#show(name, html("dl", { class: "rv-facts" }, rows));
  }

  /** Returns the state of the server as pairs of a label and a value. */
  #factsAt(moment) {
    const state = this.#timeline.statesAt(moment)[this.#server];
    const facts = serverFacts(state, this.#server);
    return facts.filter(([, value]) => value);
  }

  /** Returns the moment since which a fact has had the value that it has `now`. */
  #whenSet(label, value, now) {
    const isSame = (fact) => fact[0] === label && fact[1] === value;
    let moment = now;
    while (moment > 0 && this.#factsAt(moment - 1).some(isSame)) moment--;
    return moment;
  }
}

/**
 * Returns the facts about a server. Those that do not apply have an empty value.
 * @param {ServerState} state
 */
function serverFacts(state, name) {
  const { disk } = state;
  const entries = state.log.map(({ index, term, kind, value, change }) =>
    kind === "no-op" ? `${index}@${term}` : `${index}@${term}=${change?.text ?? value}`,
  );

  return [
    ["role", roleName(state, name)],
    ...serverFields(state),
    ["leader", state.leader || "unknown"],
    ["votes", state.votes?.join(", ")],
    ["entries (index@term)", entries.join(", ") || "empty"],
    ["snapshot", state.snapshot && `up to ${state.snapshot}`],
    ["configuration", state.members && membersText(state.members)],
    ["on disk", disk.log && `term ${disk.term}, vote ${disk.vote || "none"}, log ${disk.log}`],
    ["not synced", state.unsynced?.join(", ")],
    ["executed", state.executed?.join(", ")],
    ["violates", state.broken],
  ];
}
