// What a click does: on the stage, or on one of the buttons of `index.html`.

/** @import { Choice } from "#page/choices.js" */
/** @import { Lab } from "#page/lab.js" */
/** @import { MenuAction } from "#page/menus.js" */
/** @import { Selection } from "#viewer/stage.js" */
import { linkChoices, messageChoices, serverChoices } from "#page/choices.js";
import { throwForAuthor } from "#page/engine.js";
import { partitionForm, settingsForm } from "#page/forms.js";
import { closeMenu, openMenu } from "#page/menus.js";
import { isLesson, readLine, writeLine } from "#page/scenario.js";
import { blurAfterMouseClick, download, notify, openPanel } from "#page/widgets.js";
import { messageFields, messageTitle, serverFields } from "#viewer/fields.js";
import { roleName, timeText } from "#viewer/words.js";

/** @type {Record<string, (lab: Lab) => string>} The buttons that add a line to the scenario. */
const LINE_BUTTONS = {
  put: (lab) => writeLine(lab.session.run, recipient(lab)),
  get: (lab) => readLine(lab.session.run, recipient(lab)),
  heal: () => "heal",
  add: (lab) => `propose add ${nextServerName(lab)}`,
};

/**
 * Returns the server that gets a client's request. During an election, the client waits for the
 * winner.
 * @param {Lab} lab
 */
function recipient(lab) {
  return lab.viewer.leaders[0] ?? "leader";
}

/** @type {Record<string, (lab: Lab, event: Event) => void>} All other buttons. */
const OTHER_BUTTONS = {
  partition: offerPartition,
  settings: offerSettings,
  undo: (lab) => lab.inTurn(() => lab.undo()),
  rules: (lab) => lab.listRules(""),
  events: () => openPanel("#events"),
  text: () => openPanel("#text"),
  edit: (lab) => lab.inTurn(() => lab.runEditedText()),
  discard: (lab) => lab.editor.discardDraft(),
  link: (lab) => lab.inTurn(() => copyLink(lab)),
  save: saveScenario,
  share: (lab) => lab.inTurn(() => saveReport(lab)),
};

/**
 * Connects each button that has the attribute `data-do` with what it does.
 * @param {Lab} lab
 */
export function connectButtons(lab) {
  for (const element of document.querySelectorAll("[data-do]")) {
    const name = element.getAttribute("data-do");
    const line = LINE_BUTTONS[name];
    element.addEventListener("click", blurAfterMouseClick);
    if (line) {
      element.addEventListener("pointerdown", () => lab.session.prepareLine(line(lab)));
      element.addEventListener("click", () => lab.inTurn(() => lab.act(line(lab))));
    } else {
      element.addEventListener("click", (event) => OTHER_BUTTONS[name](lab, event));
    }
  }
}

/**
 * Returns the viewer's options that open a menu for a server, a link or a message. Links can be
 * clicked only once they have been introduced.
 * @param {Lab} lab
 */
export function stageHandlers(lab) {
  const onServerClick = (name, event) => offerChoices(lab, event, () => serverMenu(lab, name));

  const onLinkClick = (from, to, event) =>
    offerChoices(lab, event, () => ({
      title: `Link ${from} – ${to}`,
      selection: { link: [from, to] },
      choices: linkChoices(from, to, lab.viewer.faults),
    }));

  const onMessageClick = (message, event) =>
    offerChoices(lab, event, () => ({
      title: messageTitle(message),
      fields: messageFields(message),
      selection: { message: message.id },
      choices: lab.introduced.has("messages") ? messageChoices(message, lab.viewer.messages) : [],
    }));

  return {
    onServerClick,
    onLinkClick: lab.introduced.has("links") ? onLinkClick : null,
    onMessageClick,
  };
}

/**
 * @param {Lab} lab
 * @returns {ChoiceMenu}
 */
function serverMenu({ viewer, session, introduced }, name) {
  const state = viewer.state[name];
  const requests = { write: writeLine(session.run, name), read: readLine(session.run, name) };
  const choices = serverChoices(name, { state, requests, faults: viewer.faults }, introduced);
  const inspect = { label: "Show its state", group: "Details", action: () => viewer.inspect(name) };

  let note;
  if (state.isRemoved) {
    note = `${name} is no longer a member. It gets no entries, and its vote does not count.`;
  } else if (choices.length === 0) {
    note = "You can act on this server later in the lesson.";
  }
  return {
    title: introduced.has("role") ? `${name} · ${roleName(state, name)}` : name,
    fields: introduced.has("role") ? serverFields(state) : null,
    selection: { server: name },
    note,
    choices,
    extras: introduced.has("tools") ? [inspect] : [],
  };
}

/** @param {Lab} lab */
function offerPartition(lab, event) {
  offerChoices(lab, event, () => ({
    title: "Partition",
    ...partitionForm(lab.viewer, lab.session.textSoFar),
  }));
}

/** @param {Lab} lab */
function offerSettings(lab, event) {
  offerChoices(lab, event, () => ({
    title: "Settings of all servers",
    ...settingsForm(lab.session.run, lab.viewer.time),
  }));
}

/**
 * @typedef {object} ChoiceMenu
 * @property {string} title
 * @property {string[][]} [fields]
 * @property {Choice[]} choices
 * @property {MenuAction[]} [extras] Actions that add no line.
 * @property {Selection} [selection] The part of the stage that the menu is about.
 * @property {string} [note]
 * @property {Element} [form]
 * @property {boolean} [usesStage]
 */

/**
 * Opens a menu whose choices add a line to the scenario. The clock stands still while it is open.
 * @param {Lab} lab
 * @param {Event} event
 * @param {() => ChoiceMenu} content Is called once earlier actions are done, because they change
 *   what is possible.
 */
function offerChoices(lab, event, content) {
  blurAfterMouseClick(event);

  lab.inTurn(() => {
    // A menu that is still open has paused playback, and resumes it now.
    closeMenu();
    notify(null);
    const { keepsPlaying, viewer } = lab;
    // If the menu is closed without a choice, playback goes on as before. If the user chooses
    // something, `lab.act` decides whether playback goes on.
    let resumesOnClose = viewer.isPlaying;
    viewer.pause();

    const { choices, extras = [], selection, note, ...menu } = content();
    const actions = choices.map(({ line, ...appearance }) => ({
      ...appearance,
      onPress: () => lab.session.prepareLine(line()),
      action: () => {
        resumesOnClose = false;
        const chosen = line();
        lab.inTurn(() => lab.act(chosen, keepsPlaying));
      },
    }));
    const onClose = () => {
      viewer.select(null);
      if (menu.usesStage) viewer.previewPartition(null);
      blockOtherTools(false);
      if (resumesOnClose) viewer.play();
    };

    const notes = [note, choices.length > 0 && pastWarning(lab)].filter(Boolean);
    openMenu({ ...menu, note: notes.join(" "), actions: [...actions, ...extras], onClose });
    viewer.select(selection);
    blockOtherTools(Boolean(menu.usesStage));
  });
}

/** While a partition is only planned, no other button may act as if it had been made. */
function blockOtherTools(isBlocked) {
  for (const tool of document.querySelectorAll("#tools button:not([data-do=partition])")) {
    tool.toggleAttribute("inert", isBlocked);
  }
}

/** @param {Lab} lab */
function pastWarning(lab) {
  if (!lab.session.isInPast) return "";
  const time = timeText(lab.viewer.time, "us");
  return `You are in the past, at ${time}. An action now replaces everything that came after.`;
}

/**
 * Returns the name after the highest of `n1`, `n2` and so on.
 * @param {Lab} lab
 */
function nextServerName({ viewer, session }) {
  // A server that a scenario has proposed but never started is not on the stage. Yet its name is
  // taken.
  const proposed = session.textSoFar.match(/(?<=^\s*propose-add\s+)n\d+/gm) ?? [];
  const names = [...Object.keys(viewer.state), ...proposed];
  const numbers = names.map((name) => Number(name.slice(1)));
  return `n${Math.max(...numbers) + 1}`;
}

/** @param {Lab} lab */
async function copyLink(lab) {
  if (lab.editor.isEdited) await lab.runEditedText();
  lab.session.save();

  let result = "The link is copied.";
  try {
    await navigator.clipboard.writeText(location.href);
  } catch {
    result = "The link is in the address bar.";
  }

  const isLocal = lab.engine.hasServer || location.protocol === "file:";
  const advice =
    "It points to your own copy of the lab. To use it with another copy, keep the part from `#` on.";
  notify(isLocal ? `${result} ${advice}` : result);
}

/** @param {Lab} lab */
function saveScenario({ editor }) {
  download(editor.text, "session.scenario");
  if (editor.isEdited) {
    notify("Saved the draft, which has not been run. To check it, press “Run this text”.");
  } else if (isLesson(editor.text)) {
    notify("Saved the lesson. To open it again, paste it here, and press “Run this text”.");
  } else {
    notify("Saved. To repeat this session exactly, run `raftlab run session.scenario`.");
  }
}

/** @param {Lab} lab */
async function saveReport(lab) {
  const page = await lab.engine.call("page", { scenario: lab.editor.text }).catch(throwForAuthor);
  download(page, "session.html");
}
