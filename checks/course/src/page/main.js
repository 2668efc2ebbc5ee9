// Starts the course. This is the only module that does anything when it is loaded.

import { AddressBar } from "#page/address.js";
import { connectButtons } from "#page/controls.js";
import { ServerEngine, WorkerEngine } from "#page/engine.js";
import { Lab } from "#page/lab.js";
import { closeMenu } from "#page/menus.js";
import { closePanel, find, showError } from "#page/widgets.js";

async function start() {
  // `build.sh` appends the engine to the page. Without it, the page comes from `raftlab serve`.
  const packedEngine = find("#engine")?.textContent;
  const addressBar = new AddressBar(window);
  const engine = packedEngine
    ? new WorkerEngine(find("#worker").textContent, packedEngine)
    : new ServerEngine(addressBar.takeToken());
  const catalogue = await engine.call("catalogue");
  const lab = new Lab(engine, addressBar, catalogue);

  connectButtons(lab);
  addEventListener("keydown", handleKey);
  addEventListener("popstate", () => lab.followAddress());
  await lab.followAddress();
}

/** Escape closes what is open. A letter presses the button that names it as its shortcut. */
function handleKey({ key = "", target, ctrlKey, metaKey, altKey }) {
  if (key === "Escape") {
    closeMenu();
    closePanel();
  }

  const isTyping = target.matches?.("input:not([type=range]), textarea, select");
  if (isTyping || ctrlKey || metaKey || altKey) return;
  find(`[aria-keyshortcuts="${CSS.escape(key.toUpperCase())}"]`)?.click();
}

start()
  .catch(showError)
  .finally(() => find("#loading").remove());
