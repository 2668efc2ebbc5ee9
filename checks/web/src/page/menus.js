// Menus of servers, links, messages, partitions and settings. Each choice is a line of the scenario.

import { html } from "../viewer/dom.js";
import { clientLine, flagAt } from "./scenario.js";

// Returns the choices for a server: a label, a line, and a longer explanation.
export function serverChoices(name, state, run, faults) {
  const remove = ["Remove", `propose remove ${name}`, "The leader appends a configuration without it."];
  if (state.status === "down") return [["Start again", `start ${name}`, "It has only what is on its disk."], remove];
  const isSlow = faults.some(({ kind, servers }) => kind === "disk" && servers.includes(name));
  return [
    ["Crash", `kill ${name}`, "The process ends at once."],
    ["Pause 2 s", `pause ${name} 2s`, "Like a virtual machine that is moved, or a long garbage collection."],
    ["Isolate", `isolate ${name}`, "No message reaches it or leaves it."],
    state.learners?.includes(name) && ["Promote", `propose promote ${name}`, "The learner becomes a voter."],
    state.role !== "leader" && state.voters?.includes(name) && ["Election timeout", `timeout ${name}`, "Its election timer fires now."],
    ["Write through it", clientLine(run, "put", name), "A client writes, and talks only to this server."],
    ["Read through it", clientLine(run, "get", name), "A client reads, and talks only to this server."],
    ["Slow disk", `slow-disk ${name} 200ms`, "Every write to its disk takes 200 ms more."],
    ["Very slow disk", `slow-disk ${name} 2500ms`, "Every write to its disk takes 2.5 s more."],
    isSlow && ["Move to a fast disk", `move-log ${name}`, "It stops, its log is moved, and it starts again."],
    state.disk_stalled ? null : ["Stall disk", `stall-disk ${name}`, "No write to its disk finishes."],
    ["Fast clock", `skew ${name} 200%`, "Its timers fire twice as early."],
    ["Slow clock", `skew ${name} 2%`, "Its timers fire 50 times as late."],
    remove,
  ].filter(Boolean);
}

// Returns the choices for a link.
export function linkChoices(from, to, isFaulty) {
  return [
    ["Cut", `partition ${from} | ${to}`, "No message passes."],
    [`Cut ${from} → ${to}`, `partition ${from} | ${to} one-way`, "Messages pass only in the other direction."],
    [`Cut ${to} → ${from}`, `partition ${to} | ${from} one-way`, "Messages pass only in the other direction."],
    ["Delay 300 ms", `link ${from} ${to} delay 300ms`, "Every message takes 300 ms more."],
    ["Lose half", `link ${from} ${to} drop 50%`, "Every second message is lost, at random."],
    isFaulty && ["Heal all links", "heal", "Removes the faults of disks and clocks, too."],
  ].filter(Boolean);
}

// Returns the choices for a message. `place` is its number among the messages with the same
// sender and receiver: 1 is the oldest.
export function messageChoices({ from, to }, place) {
  const which = `${from} ${to}${place > 1 ? ` ${place}` : ""}`;
  return [
    ["Deliver now", `deliver ${which}`, "It arrives before all others."],
    ["Drop", `drop ${which}`, "It never arrives."],
  ];
}

// Label, values and default of each flag that the settings offer.
const SETTINGS = {
  "pre-vote": ["Pre-vote", { true: "on", false: "off" }, "true"],
  "check-quorum": ["Check-quorum", { true: "on", false: "off" }, "true"],
  "read-mode": ["Read mode", { log: "log", index: "ReadIndex", lease: "lease" }, "index"],
  "snapshot-count": ["Snapshots", { 0: "off", 4: "every 4 entries", 10: "every 10 entries" }, "0"],
  "election-timeout": ["Election timeout", { "1s": "1 s", "2s": "2 s", "5s": "5 s" }, "1s"],
  "disk-io": ["Disk writes", { parallel: "in parallel", inline: "block the server" }, "parallel"],
};

// Returns a list to choose from, after its label. `options` has the text of each value.
function field(label, options, value) {
  const items = Object.entries({ ...options, [value]: options[value] || value }).map(([own, text]) => html("option", { value: own, selected: own === value && "" }, text));
  return html("label", {}, label, html("select", { "aria-label": label }, items));
}

// Returns the fields of the settings at a time, and the choice that applies them.
export function settingsForm(run, time) {
  const fields = Object.entries(SETTINGS).map(([flag, [label, options, usual]]) => field(label, options, flagAt(run, time, flag) || usual));
  // Short logs would otherwise be kept behind a snapshot, and no follower would ever need one.
  const line = () => `restart all ${Object.keys(SETTINGS).map((flag, at) => `--${flag} ${fields[at].control.value}`).join(" ")} --kept-bytes 0`;
  return { fields, choices: [["Restart with these", line, "All running servers restart with these settings."]] };
}

// Returns a field for the group of each server, and the choice that cuts the links between the groups. At first, the
// leader is in a minority.
export function partitionForm(names, leader, faults) {
  // `heal` ends the old partition, but it would also repair disks and clocks.
  const [isCut, hasOthers] = [faults.some(({ cut }) => cut), faults.some(({ repair, cut }) => repair === "heal" && !cut)];
  const minority = [...names, ...names].slice(Math.max(0, names.indexOf(leader))).slice(0, names.length >> 1);
  const fields = names.map((name) => field(`Group of ${name}`, { A: "A", B: "B", C: "C" }, minority.includes(name) ? "A" : "B"));
  const lines = () => {
    const groups = [..."ABC"].map((group) => names.filter((_, at) => fields[at].control.value === group)).filter((group) => group.length);
    return (isCut && !hasOthers ? "heal\n" : "") + groups.slice(1).map((group, at) => `partition ${groups.slice(0, at + 1)} | ${group}`).join("\n");
  };
  return { fields, ...(isCut && hasOthers && { note: "Links that are cut already stay so, until you heal all." }), choices: [["Split the network", lines, "No message passes between the groups."]] };
}

// Opens a menu beside a box, inside the window. `prepare` and then `choose` get a line; `closed` is called in any case.
export function openMenu(anchor, { title, note, prepare, fields = [], choices = [], more = [] }, choose, closed) {
  const pick = (action) => () => {
    menu.hidePopover();
    action();
  };
  const lineOf = (line) => (fields.length ? line() : line);
  const item = ([label, line, about]) => html("button", { type: "button", title: about, onpointerdown: () => prepare(lineOf(line)), onclick: pick(() => choose(lineOf(line))) }, label);
  const extra = ([label, action]) => html("button", { type: "button", onclick: pick(action) }, label);
  const menu = html("div", { class: "menu", popover: "auto", role: "dialog", "aria-label": title },
    html("h2", {}, title), note && html("p", {}, note), html("div", {}, fields, choices.map(item), more.map(extra)));
  menu.addEventListener("toggle", (event) => {
    if (event.newState !== "closed") return;
    menu.remove();
    closed?.();
  });
  menu.addEventListener("keydown", (event) => {
    const buttons = [...menu.querySelectorAll("button")];
    const by = { ArrowDown: 2, ArrowUp: -2, ArrowRight: 1, ArrowLeft: -1 }[event.key];
    if (!by || fields.length) return;
    event.preventDefault();
    event.stopPropagation();
    buttons[buttons.indexOf(document.activeElement) + by]?.focus();
  });
  document.body.append(menu);
  menu.showPopover();
  const size = menu.getBoundingClientRect();
  const place = (wanted, length, room) => `${Math.max(8, Math.min(wanted, room - length - 8))}px`;
  const width = document.documentElement.clientWidth;
  // Beside what was clicked, or else below it.
  const aside = [anchor.right + 8, anchor.left - size.width - 8].find((x) => x >= 8 && x + size.width <= width - 8);
  menu.style.left = place(aside ?? anchor.left, size.width, width);
  menu.style.top = place(aside === undefined ? anchor.bottom + 8 : anchor.top, size.height, innerHeight);
  menu.querySelector("select, button")?.focus();
}

// Returns the box of what was clicked. Of a link, that is only the point of the click, or its middle if a key was pressed.
export function boxOf(event) {
  const box = event.currentTarget.getBoundingClientRect();
  if (event.currentTarget.tagName !== "line") return box;
  return event.detail ? new DOMRect(event.clientX, event.clientY) : new DOMRect(box.x + box.width / 2, box.y + box.height / 2);
}
