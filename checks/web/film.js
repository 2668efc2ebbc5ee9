// Records the moving picture of the README: 15 seconds of the cluster on the web lab's first page.
// Usage: node checks/web/film.js PAGE.html PICTURE.gif   (needs chromium and ffmpeg)

const { execFileSync, spawn } = require("node:child_process");
const { statSync } = require("node:fs");
const { pathToFileURL } = require("node:url");

const [FRAMES, PER_SECOND, SPEED, BYTES_MAX] = [150, 10, 2, 1.5e6];
// Replaces the clock of animations, so that every machine records the same frames.
const CLOCK = `{
  let time = 0, waiting = new Set();
  requestAnimationFrame = (draw) => (waiting.add(draw), draw);
  cancelAnimationFrame = (draw) => waiting.delete(draw);
  window.tick = () => { time += ${1000 / PER_SECOND}; for (const draw of [...waiting]) if (waiting.delete(draw)) draw(time); };
}`;

const [page, picture] = process.argv.slice(2);
const flags = ["--headless", "--remote-debugging-pipe", "--hide-scrollbars", "--disable-background-networking", ...(process.getuid() ? [] : ["--no-sandbox"])];
const browser = spawn("chromium", flags, { stdio: ["ignore", "ignore", "ignore", "pipe", "pipe"] });
let [received, sessionId, answer] = [""];
browser.stdio[4].on("data", (data) => {
  const messages = (received + data).split("\0");
  received = messages.pop();
  for (const { id, result } of messages.map((message) => JSON.parse(message))) if (id) answer(result);
});

// Sends a command of the DevTools protocol, and returns its result.
function send(method, params) {
  browser.stdio[3].write(`${JSON.stringify({ id: 1, sessionId, method, params })}\0`);
  return new Promise((resolve) => (answer = resolve));
}

async function record() {
  statSync(page);
  const evaluate = async (expression) => (await send("Runtime.evaluate", { expression, returnByValue: true })).result.value;
  ({ sessionId } = await send("Target.attachToTarget", { ...(await send("Target.createTarget", { url: "about:blank" })), flatten: true }));
  await send("Emulation.setDeviceMetricsOverride", { width: 1100, height: 700, deviceScaleFactor: 1, mobile: false });
  await send("Page.enable");
  await send("Page.addScriptToEvaluateOnNewDocument", { source: CLOCK });
  await send("Page.navigate", { url: pathToFileURL(page).href });
  let [box, frames] = [null, []];
  while (!box) box = await evaluate("document.querySelector('.rv-screen')?.getBoundingClientRect().toJSON()");
  while (frames.length < FRAMES) {
    await evaluate("tick();".repeat(SPEED));
    frames.push(Buffer.from((await send("Page.captureScreenshot", { clip: { ...box, scale: 1 } })).data, "base64"));
  }
  const filter = "pad=iw+24:ih+16:12:12:white,split[a][b];[a]palettegen[p];[b][p]paletteuse=dither=none";
  execFileSync("ffmpeg", ["-y", "-v", "error", "-framerate", PER_SECOND, "-i", "-", "-vf", filter, picture], { input: Buffer.concat(frames) });
  if (statSync(picture).size >= BYTES_MAX) throw new Error(`${picture} has 1.5 MB or more`);
}

record().finally(() => browser.kill());
