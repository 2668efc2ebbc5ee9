// What a click does: on the stage, or on one of the buttons of `index.html`.

/** @import { Choice } from "#page/choices.js" */
/** @import { Lab } from "#page/lab.js" */
/** @import { MenuAction } from "#page/menus.js" */
import { linkChoices, messageChoices, repairLines, serverChoices } from "#page/choices.js";
import { throwForAuthor } from "#page/engine.js";
import { partitionForm, settingsForm } from "#page/forms.js";
import { openHandIn, saveHandIn } from "#page/hand-in.js";
import { clickedBox, openMenu } from "#page/menus.js";
import { readLine, writeLine } from "#page/scenario.js";
import { blurAfterMouseClick, download, notify, openPanel, showError } from "#page/widgets.js";
import { timeText } from "#viewer/words.js";

/** @type {Record<string, (lab: Lab) => string>} The buttons that add a line to the scenario. */
const LINE_BUTTONS = {
  put: (lab) => writeLine(lab.session.run, lab.viewer.leaders[0]),
  get: (lab) => readLine(lab.session.run, lab.viewer.leaders[0]),
  heal: (lab) => repairLines(lab.viewer.faults).join("\n"),
  add: (lab) => `propose add ${nextServerName(lab)}`,
};

/** @type {Record<string, (lab: Lab, event: Event) => void>} All other buttons. */
const OTHER_BUTTONS = {
  partition: offerPartition,
  settings: offerSettings,
  undo: (lab) => lab.inTurn(() => lab.undo()),
  rules: (lab) => lab.listRules(""),
  events: () => openPanel("#events"),
  text: () => openPanel("#text"),
  edit: (lab) => lab.inTurn(() => lab.runEditedText()),
  link: (lab) => lab.inTurn(() => copyLink(lab)),
  save: saveScenario,
  share: (lab) => lab.inTurn(() => saveReport(lab)),
  handIn: (lab) => openHandIn(lab.learner, lab.catalogue.course),
  saveHandIn: (lab) => saveHandIn(lab.learner, lab.catalogue.course, lab.engine).catch(showError),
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
 * Returns the viewer's options that open a menu for a server, a link or a message.
 * @param {Lab} lab
 */
export function stageHandlers(lab) {
  return {
    onServerClick(name, event) {
      offerChoices(lab, event, name, () => ({
        choices: serverChoices(name, lab.viewer.state[name], lab.session.run, lab.viewer.faults),
        extras: [{ label: "Show its state", action: () => lab.viewer.inspect(name) }],
      }));
    },

    onLinkClick(from, to, event) {
      offerChoices(lab, event, `Link ${from} – ${to}`, () => ({
        choices: linkChoices(from, to, lab.viewer.faults),
      }));
    },

    onMessageClick(message, event) {
      offerChoices(lab, event, `${message.kind} from ${message.from} to ${message.to}`, () => ({
        choices: messageChoices(message, lab.viewer.messages),
      }));
    },
  };
}

/** @param {Lab} lab */
function offerPartition(lab, event) {
  offerChoices(lab, event, "Partition into groups", () => {
    const { state, leaders, faults } = lab.viewer;
    return partitionForm(Object.keys(state), leaders[0], faults);
  });
}

/** @param {Lab} lab */
function offerSettings(lab, event) {
  offerChoices(lab, event, "Settings of all servers", () =>
    settingsForm(lab.session.run, lab.viewer.time),
  );
}

/**
 * Opens a menu whose choices add a line to the scenario. The clock stands still while it is open.
 * @param {Lab} lab
 * @param {Event} event
 * @param {string} title
 * @param {() => { choices: Choice[], extras?: MenuAction[], fields?: Element[], note?: string }}
 *   content Is called once earlier actions are done, because they change what is possible.
 */
function offerChoices(lab, event, title, content) {
  const anchor = clickedBox(event);
  blurAfterMouseClick(event);

  lab.inTurn(() => {
    const { keepsPlaying } = lab;
    // If the menu is closed without a choice, playback goes on as before. If the user chooses
    // something, `lab.act` decides whether playback goes on.
    let resumesOnClose = lab.viewer.isPlaying;
    lab.viewer.pause();

    const { choices, extras = [], fields, note = pastWarning(lab) } = content();
    const actions = choices.map(({ label, about, line }) => ({
      label,
      about,
      onPress: () => lab.session.prepareLine(line()),
      action: () => {
        resumesOnClose = false;
        const chosen = line();
        lab.inTurn(() => lab.act(chosen, keepsPlaying));
      },
    }));
    const onClose = () => {
      if (resumesOnClose) lab.viewer?.play();
    };
    openMenu(anchor, { title, note, fields, actions: [...actions, ...extras], onClose });
  });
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
function saveScenario(lab) {
  download(lab.editor.text, "session.scenario");
  notify("Saved. To repeat this session exactly, run `raftlab run session.scenario`.");
}

/** @param {Lab} lab */
async function saveReport(lab) {
  const page = await lab.engine.call("page", { scenario: lab.editor.text }).catch(throwForAuthor);
  download(page, "session.html");
}
