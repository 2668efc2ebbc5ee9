// The runs that `raftlab serve` finds on disk.

/** @import { Lab } from "#page/lab.js" */
import { canUpdate } from "#page/screen.js";
import { showError } from "#page/widgets.js";
import { html } from "#viewer/dom.js";

/** Time between two updates of a run that has not ended, in milliseconds. */
const POLL_INTERVAL_MS = 1000;

/**
 * Opens a recorded run. If it has not ended, the page follows it.
 * @param {Lab} lab
 */
export async function openRecordedRun(lab, name) {
  const runs = await lab.engine.recordedRuns();
  const isLive = runs.some(([other, summary]) => other === name && !summary);

  const stream = await lab.engine.recordedRun(name);
  if (!stream) {
    // The journals of a long run were deleted, and only its own page still has the events.
    location.replace(`api/runs/${encodeURIComponent(name)}`);
  } else if (isLive) {
    lab.openRecording(stream, { banner: [], live: true });
    follow(lab, name, stream).catch(showError);
  } else {
    const verdict = html("p", {}, html("b", {}, stream.verdict.name), " ", stream.verdict.text);
    lab.openRecording(stream, { banner: [verdict] });
  }
}

/**
 * Shows the new events of a live run, until the user opens something else.
 * @param {Lab} lab
 */
async function follow(lab, name, firstStream) {
  let shown = firstStream;
  for (;;) {
    const { viewer } = lab;
    await new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL_MS));
    if (lab.viewer !== viewer) return;

    const stream = await lab.engine.recordedRun(name);
    if (canUpdate(shown, stream)) {
      viewer.update(stream, viewer.length);
    } else {
      lab.showStream(stream, { live: true });
    }
    lab.screen.showTitle(stream);
    shown = stream;
  }
}
