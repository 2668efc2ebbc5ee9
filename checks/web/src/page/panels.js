// Notices, and the panels that open on demand.

import { html, marked } from "../viewer/dom.js";
import { plainText } from "../viewer/words.js";
import { address } from "./home.js";

export const find = (selector) => document.querySelector(selector);
export const tool = (text, action, attributes) => html("button", { type: "button", onclick: action, ...attributes }, text);

// Shows a sentence on top of the page, or removes it.
export function say(text, ...tools) {
  find("#notice").replaceChildren(...(text ? [html("span", {}, marked(text)), ...tools, tool("×", () => say(null), { "aria-label": "Dismiss" })] : []));
}

// Shows an error, unless it only says that a call was abandoned for a newer one.
export const complain = (error) => error.name !== "AbortError" && say(error.message);

// Closes the open panel, and opens the one with this selector. The stage beside it can still be used.
export function openPanel(selector) {
  find("dialog[open]")?.close();
  if (selector) find(selector).show();
}

export function download(text, name) {
  const link = html("a", { href: URL.createObjectURL(new Blob([text])), download: name });
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 1000);
}

// Lists the rules that have all words of `query`. `disable` gets the rule that is chosen; it is `null` without a session.
export function openRules(rules, query, disable) {
  const input = find("#rules input");
  const item = (rule) => html("li", {},
    html("p", {}, html("b", {}, rule.statement), ` ${plainText(rule.section)}`), html("p", {}, `Without it: ${rule.consequence}`),
    rule.code && html("p", { class: "code" }, html("span", {}, `${rule.code.file}:${rule.code.line}`), html("code", {}, rule.code.text)),
    disable && tool(rule.is_simulated ? "Disable" : "Break it in the checker", () => disable(rule)),
    html("a", { href: address({ counterexample: rule.name }) }, "Watch what goes wrong"));
  input.oninput = () => {
    const words = input.value.toLowerCase().split(/\s+/);
    const found = rules.filter(({ code, ...rule }) => !rule.is_variant && words.every((word) => Object.values(rule).join(" ").toLowerCase().includes(word)));
    find("#rules ul").replaceChildren(...(found.length ? found.map(item) : [html("li", {}, "No rule has these words.")]));
  };
  input.value = query;
  input.oninput();
  openPanel("#rules");
}

// Lists what can be typed into the text box.
export function drawSyntax(syntax) {
  const form = ([usage, help]) => html("p", {}, html("code", {}, usage), html("span", {}, marked(help)));
  find("#syntax").replaceChildren(...syntax.map(([title, forms]) => html("details", {}, html("summary", {}, marked(title)), forms.map(form))));
}

// Selects a line of the text box.
export function selectLine(line) {
  const editor = find("#text textarea");
  const rows = editor.value.split("\n");
  const from = rows.slice(0, line - 1).join("\n").length + (line > 1 ? 1 : 0);
  editor.focus();
  editor.setSelectionRange(from, from + (rows[line - 1] || "").length);
}
