// The first page: a cluster at work, the course, famous counterexamples, scenarios and recorded runs.

import { html } from "../viewer/dom.js";
import { learner } from "./lesson.js";
import { newCluster } from "./scenario.js";

// Counterexamples that many people have heard of, in plain words.
const FAMOUS = {
  "commit-own-term": ["The lost commit", "Without one rule of Raft, an entry that is on a majority of the servers gets lost. This is Figure 8 without its remedy."],
  "persist-vote": ["The lost vote", "A server forgets its vote in a crash, and votes again. Now one term has two leaders."],
  "read-confirms-leadership": ["The stale read", "A leader does not know that it has been replaced, and answers with an old value."],
};

// The session that the first page plays again and again.
export const DEMO = `${newCluster(5, "seed 2\nwait 100ms")}partition n1,n2 | n3,n4,n5
put x 1 to n1
wait 100ms
timeout n4
wait 100ms
put x 2 to n4
wait 100ms
heal
wait 1s
`;

// Returns a text without backticks and references to sections of the paper.
const unmarked = (text) => text.replaceAll("`", "").replace(/ \((§|dissertation )[^)]*\)/g, "");

// Returns the part of a page's address that starts with `#`.
export function address(parts) {
  return `#${new URLSearchParams(Object.entries(parts).filter(([, value]) => value !== undefined))}`;
}

// Returns the start of a run from its name: `20261222T020346Z-election-15729`.
function startText(name) {
  const parts = /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z/.exec(name);
  return parts ? new Date(Date.UTC(parts[1], parts[2] - 1, ...parts.slice(3))).toLocaleString() : "";
}

const card = (target, title, text) => html("li", {}, html("a", { href: target }, html("strong", {}, title), html("span", {}, text)));

export function drawHome({ course, stories, rules }, runs) {
  const put = (id, items) => document.querySelector(id).replaceChildren(...items);
  const { solved } = learner();
  document.querySelector("#start").href = address({ lesson: (course.find(([name]) => !solved[name]) || course[0])[0] });
  put("#start", [Object.keys(solved).length ? "Continue the course" : "Start the course"]);
  put("#sizes", [3, 5, 7].map((size) => html("a", { href: address({ scenario: newCluster(size) }) }, size)));
  put("#course", course.map(([lesson, title], at) => card(address({ lesson }), `${at + 1}. ${title}`, solved[lesson] && "✓ solved")));
  put("#famous", Object.keys(FAMOUS).map((name) => card(address({ counterexample: name }), ...FAMOUS[name])));
  put("#more summary", [`${stories.length} scenarios with the settings of production`]);
  put("#more ul", stories.map(({ name, scenario, title }) => card(address({ scenario }), name, unmarked(title))));
  const others = rules.filter(({ name }) => !FAMOUS[name]);
  put("#others summary", [`${others.length} more rules, and what happens without them`]);
  put("#others ul", others.map(({ name, statement, property }) => html("li", {}, html("a", { href: address({ counterexample: name }) }, statement), ` Without it, “${property}” no longer holds.`)));
  document.querySelector("#runs").hidden = runs.length === 0;
  document.querySelector("#runs").open = runs.some(([, summary]) => !summary);
  put("#runs ul", runs.map(([name, summary]) => html("li", {}, html("a", { href: address({ run: name }) }, summary?.scenario || "a live cluster"), ` ${startText(name)} · ${summary?.verdict || "running now"}`)));
}
