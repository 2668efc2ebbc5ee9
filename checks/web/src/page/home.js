// The first page: an empty cluster, famous counterexamples, stories and recorded runs.

import { html } from "../viewer/dom.js";

// Counterexamples that many people have heard of, in plain words.
const FAMOUS = {
  "commit-own-term": ["Figure 8", "Without one rule of Raft, an entry that is on a majority of the servers gets lost. The paper needs a whole figure to explain it."],
  "persist-vote": ["The lost vote", "A server forgets its vote in a crash, and votes again. Now one term has two leaders."],
  "read-confirms-leadership": ["The stale read", "A leader does not know that it has been replaced, and answers with an old value."],
};

// Stories that are shown first: a short title, and an explanation.
const FIRST = {
  "election": ["A new leader", "The leader crashes. The others notice that it is silent, and elect another."],
  "truncated": ["The truncated write", "A leader crashes before its write is on a majority. When it returns, the write is truncated."],
  "survives": ["The write that stays", "The leader crashes here, too. But now a majority has the write, so it cannot get lost."],
  "minority": ["The isolated leader", "The leader is cut off, a minority of one. It accepts writes, but can confirm none."],
  "rejoin-disruptive": ["The disruptive server", "A server returns after a while without messages, and a healthy leader has to step down."],
  "rejoin-quiet": ["Pre-vote", "The same server returns. But it has asked first whether it could win, and the leader stays."],
  "lease": ["The slow clock", "A leader trusts its clock, and does not notice its successor. A client reads an old value."],
  "bypassed": ["Raft is bypassed", "Two servers are added in a file, and not through Raft. Now two leaders accept writes."],
};

// Returns a text without backticks and references to sections of the paper.
const unmarked = (text) => text.replaceAll("`", "").replace(/ \((§|dissertation )[^)]*\)/g, "");

// Returns the short title of a story, if it is one of those that are shown first.
export const shortTitle = (name) => FIRST[name]?.[0];

// Returns a link to a story, or its name if there is none.
export function storyLink(stories, name) {
  const story = stories.find((known) => known.name === name);
  return story ? html("a", { href: address({ scenario: story.scenario }) }, FIRST[name] ? `“${shortTitle(name)}”` : name) : html("code", {}, name);
}

// Returns the part of a page's address that starts with `#`.
export function address(parts) {
  return `#${new URLSearchParams(parts)}`;
}

// Returns the start of a run from its name: `20261222T020346Z-election-15729`.
function startText(name) {
  const parts = /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z/.exec(name);
  return parts ? new Date(Date.UTC(parts[1], parts[2] - 1, ...parts.slice(3))).toLocaleString() : "";
}

const card = (target, title, text) => html("li", {}, html("a", { href: target }, html("strong", {}, title), html("span", {}, text)));

export function drawHome({ stories, rules }, runs) {
  const put = (id, items) => document.querySelector(id).replaceChildren(...items);
  put("#sizes", [1, 2, 3, 4, 5, 6, 7].map((size) => html("a", { href: address({ scenario: `up ${size}\nwait 3s\n` }), class: size === 3 && "main" }, size)));
  put("#famous", Object.keys(FAMOUS).map((name) => card(address({ counterexample: name }), ...FAMOUS[name])));
  // Short names of stories become their titles.
  const named = (text) => text.replace(/`([^`]*)`/g, (_, name) => (FIRST[name] ? `“${shortTitle(name)}”` : name));
  const firstSentence = (text) => /^.*?\.(?= |$)/.exec(text)?.[0] || text;
  const story = ({ name, scenario, title, about }) => card(address({ scenario }), ...(FIRST[name] || [unmarked(title), firstSentence(unmarked(named(about)))]));
  put("#stories", Object.keys(FIRST).map((name) => stories.find((known) => known.name === name)).filter(Boolean).map(story));
  const more = stories.filter(({ name }) => !FIRST[name]);
  put("#more summary", [`${more.length} more stories`]);
  put("#more ul", more.map(story));
  const others = rules.filter(({ name }) => !FAMOUS[name]);
  put("#others summary", [`${others.length} more rules, and what happens without them`]);
  put("#others ul", others.map(({ name, statement, property }) => html("li", {}, html("a", { href: address({ counterexample: name }) }, statement), ` Without it, “${property}” no longer holds.`)));
  document.querySelector("#runs").hidden = runs.length === 0;
  document.querySelector("#runs").open = runs.some(([, summary]) => !summary);
  put("#runs ul", runs.map(([name, summary]) => html("li", {}, html("a", { href: address({ run: name }) }, summary?.scenario || "a live cluster"), ` ${startText(name)} · ${summary?.verdict || "running now"}`)));
}
