// The screen "Can these logs occur?": a grid of logs that the user edits, and the answers.

/** @import { Lab } from "#page/lab.js" */
import { address } from "#page/address.js";
import { isAbandoned, noticeOf } from "#page/engine.js";
import { closePanel, find } from "#page/widgets.js";
import { termClass } from "#viewer/cells.js";
import { classes, html, withCode } from "#viewer/dom.js";

const FIRST_LOGS = "1,1,1 1,2,2,2 1,1,1,3";

/**
 * Opens the logs of an address, or plays the history of one `claim` about them. If the address has
 * no logs, opens those that the user has typed last.
 * @param {Lab} lab
 */
export async function openLogs(lab, parts) {
  const typed = parts.logs ? null : lab.learner.attemptAt("logs");
  const { logs, down = "", leader = "", claim } = typed ?? parts;
  const picture = { logs: logs || FIRST_LOGS, down, leader };
  if (claim) {
    const stream = await lab.engine.call("history", {
      picture: { ...picture, claim: Number(claim) },
    });
    const banner = [html("a", { href: address(picture) }, "← Back to your logs")];
    lab.openRecording(stream, { banner });
    return;
  }

  lab.session.close();
  lab.reset("logs");
  closePanel();
  document.title = "Can these logs occur? · raftlab";
  if (typed) lab.addressBar.replace(picture);

  const form = find("#logs form");
  form.oninput = ({ target }) => {
    if (!form.servers.value || !form.servers.validity.valid) return;
    const edited = readForm(form);
    lab.addressBar.replace(edited);
    lab.learner.setAttempt("logs", edited);
    drawForm(form, edited);
    form.elements[target.name].focus();
    answer(lab, edited);
  };
  drawForm(form, picture);
  answer(lab, picture);
}

function readForm(form) {
  const names = Array.from({ length: form.servers.value }, (_, position) => `n${position + 1}`);
  const logs = names.map((name) => {
    const cells = form.querySelectorAll(`[data-log="${name}"]`);
    const terms = [...cells].map(({ value }) => value.replace(/[\s,]/g, "") || "_");
    while (terms.at(-1) === "_") terms.pop();
    return terms.includes("?") ? "?" : terms.join(",") || "-";
  });

  return {
    logs: logs.join(" "),
    down: names.filter((name) => form.elements[name]?.checked).join(" "),
    leader: names.includes(form.leader.value) ? `${form.leader.value}@${form.term.value}` : "",
  };
}

function drawForm(form, { logs, down, leader }) {
  const rows = logs.split(" ").map((log) => log.replace(/^-$|_/g, "").split(","));
  const names = rows.map((_, position) => `n${position + 1}`);
  const length = Math.max(5, ...rows.map((terms) => terms.length)) + 1;
  const indexes = Array.from({ length }, (_, position) => position + 1);

  const row = (heading, cells) =>
    html("div", { role: "row" }, html("div", { role: "rowheader" }, heading), cells);
  const serverRow = (name, position) => {
    const checkbox = html("input", { type: "checkbox", name, checked: down.includes(name) });
    const cells = indexes.map((index) => cell(name, index, rows[position][index - 1] ?? ""));
    return row([html("b", {}, name), html("label", {}, checkbox, "down")], cells);
  };
  const headings = indexes.map((index) => html("div", { role: "columnheader" }, index));
  const table = find("#logs .rv-table");
  table.style = `--rows: ${rows.length}; --columns: repeat(${length}, minmax(2.4em, 1fr))`;
  table.replaceChildren(row("log index", headings), ...names.map(serverRow));

  const lastTerm = Math.max(1, ...rows.flat().filter(Number));
  const [server, term = lastTerm] = leader.split("@");
  form.servers.value = rows.length;
  form.leader.replaceChildren(new Option("unknown", ""), ...names.map((name) => new Option(name)));
  form.leader.value = server;
  form.term.value = term;
  form.term.disabled = !server;
}

function cell(server, index, term) {
  const name = `${server}, entry ${index}`;
  const input = html("input", {
    name,
    "aria-label": name,
    "data-log": server,
    "data-entry": `${index}@${term}`,
    class: classes("rv-entry", termClass(Number(term))),
    autocomplete: "off",
    onclick: () => input.select(),
  });
  input.value = term;
  return html("div", { role: "cell" }, input);
}

/**
 * Shows the first two answers, and then the third. A later edit abandons both.
 * @param {Lab} lab
 */
async function answer({ engine }, picture) {
  const output = find("#answers");
  engine.abandon();
  output.ariaBusy = "true";

  try {
    for (const withLosses of [false, true]) {
      // With a function for its progress, a call gets a worker of its own, which can be stopped.
      const question = { picture: { ...picture, with_losses: withLosses } };
      drawAnswers(await engine.call("logs", question, () => {}), picture);
    }
  } catch (error) {
    if (isAbandoned(error)) return;
    output.replaceChildren(
      html("p", { class: "rv-violated" }, "Error: ", withCode(noticeOf(error))),
    );
  }
  output.ariaBusy = "false";
}

function drawAnswers({ sections, assumptions, safe }, picture) {
  const claims = sections.flatMap((section) => section.claims);
  const link = (text, parts) => html("a", { href: address({ ...picture, ...parts }) }, text);
  const claimBox = (claim) => {
    const position = claims.indexOf(claim);
    const links = [
      link(position === 0 ? "Play the history" : "Play the loss", { claim: position }),
      position === 0 && link("Choose the next steps", { steps: "" }),
    ];
    return html(
      "details",
      { open: position === 0 },
      html("summary", {}, claim.text),
      claim.lines.map((line) => html("p", {}, line)),
      claim.can_replay && html("p", { class: "tools" }, links),
    );
  };

  const boxes = sections.map((section) =>
    html("section", {}, html("h2", {}, section.question), section.claims.map(claimBox)),
  );
  find("#answers").replaceChildren(...boxes);
  find("#assumptions").textContent = `Assumptions: ${assumptions}`;
  for (const [position, term] of safe.entries()) {
    for (const input of document.querySelectorAll(`[data-entry="${position + 1}@${term}"]`)) {
      input.classList.add("rv-committed");
    }
  }
}
