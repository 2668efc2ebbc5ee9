// The runs that `raftlab serve` finds on disk.

/** @import { Lab } from "#page/lab.js" */
import { html } from "#viewer/dom.js";

const UNFINISHED = "This run has not ended. Reload the page to see more of it.";

/**
 * Opens a recorded run.
 * @param {Lab} lab
 */
export async function openRecordedRun(lab, name) {
  const runs = await lab.engine.recordedRuns();
  const isUnfinished = runs.some(([other, summary]) => other === name && !summary);

  const stream = await lab.engine.recordedRun(name);
  if (!stream) {
    // The journals of a long run were deleted, and only its own page still has the events.
    location.replace(`api/runs/${encodeURIComponent(name)}`);
    return;
  }

  const verdict = [html("b", {}, stream.verdict.name), " ", stream.verdict.text];
  lab.openRecording(stream, { banner: [html("p", {}, isUnfinished ? UNFINISHED : verdict)] });
}
