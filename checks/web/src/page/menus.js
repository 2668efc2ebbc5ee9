// Menus of servers, links and messages. Each choice is a line of the scenario.

import { html } from "../viewer/dom.js";
import { clientLine } from "./scenario.js";

// Returns the choices for a server: a label, a line, and a longer explanation.
export function serverChoices(name, state, run) {
  if (state.status === "down") return [["Start again", `start ${name}`, "It has only what is on its disk."]];
  return [
    ["Crash", `kill ${name}`, "The process ends at once."],
    ["Pause 2 s", `pause ${name} 2s`, "Like a virtual machine that is moved, or a long garbage collection."],
    ["Isolate", `isolate ${name}`, "No message reaches it or leaves it."],
    state.role !== "leader" && ["Election timeout", `timeout ${name}`, "Its election timer fires now."],
    ["Write through it", clientLine(run, "put", name), "A client writes, and talks only to this server."],
    ["Read through it", clientLine(run, "get", name), "A client reads, and talks only to this server."],
    ["Slow disk", `slow-disk ${name} 200ms`, "Every write to its disk takes 200 ms more."],
    state.disk_stalled ? null : ["Stall disk", `stall-disk ${name}`, "No write to its disk finishes."],
    ["Fast clock", `skew ${name} 200%`, "Its timers fire twice as early."],
    ["Slow clock", `skew ${name} 50%`, "Its timers fire twice as late."],
  ].filter(Boolean);
}

// Returns the choices for a link.
export function linkChoices(from, to, servers, isFaulty) {
  const others = servers.filter((name) => name !== from && name !== to);
  return [
    ["Cut", `partition ${from} | ${to}`, "No message passes."],
    [`Cut ${from} → ${to}`, `partition ${from} | ${to} one-way`, "Messages pass only in the other direction."],
    [`Cut ${to} → ${from}`, `partition ${to} | ${from} one-way`, "Messages pass only in the other direction."],
    ["Delay 300 ms", `link ${from} ${to} delay 300ms`, "Every message takes 300 ms more."],
    ["Lose half", `link ${from} ${to} drop 50%`, "Every second message is lost, at random."],
    others.length > 1 && [`Split off ${from}, ${to}`, `partition ${from},${to} | ${others.join(",")}`, "These two reach each other, and no other server."],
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

// Opens a menu beside a box, inside the window. `choose` gets a line; `closed` is called in any case.
export function openMenu(anchor, { title, note, choices = [], more = [] }, choose, closed) {
  const pick = (action) => () => {
    menu.hidePopover();
    action();
  };
  const item = ([label, line, about]) => html("button", { type: "button", title: `${about}\n${line}`, "data-line": line, onclick: pick(() => choose(line)) }, label);
  const extra = ([label, action]) => html("button", { type: "button", onclick: pick(action) }, label);
  const menu = html("div", { class: "menu", popover: "auto", role: "dialog", "aria-label": title },
    html("h2", {}, title), note && html("p", {}, note), html("div", {}, choices.map(item), more.map(extra)));
  menu.addEventListener("toggle", (event) => {
    if (event.newState !== "closed") return;
    menu.remove();
    closed?.();
  });
  menu.addEventListener("keydown", (event) => {
    const buttons = [...menu.querySelectorAll("button")];
    const by = { ArrowDown: 2, ArrowUp: -2, ArrowRight: 1, ArrowLeft: -1 }[event.key];
    if (!by) return;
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
  menu.querySelector("button").focus();
}

// Returns the box of what was clicked. Of a link, that is only the point of the click, or its middle if a key was pressed.
export function boxOf(event) {
  const box = event.currentTarget.getBoundingClientRect();
  if (event.currentTarget.tagName !== "line") return box;
  return event.detail ? new DOMRect(event.clientX, event.clientY) : new DOMRect(box.x + box.width / 2, box.y + box.height / 2);
}
