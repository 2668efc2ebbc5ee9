// Starts the web lab. This is the only module that does anything when it is loaded.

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
  addEventListener("keydown", (event) => {
    if (event.key !== "Escape") return;
    closeMenu();
    closePanel();
  });
  addEventListener("popstate", () => lab.followAddress());
  await lab.followAddress();
}

start()
  .catch(showError)
  .finally(() => find("#loading").remove());
