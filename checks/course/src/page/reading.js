// The pause in which the learner reads a caption, before its slide starts to move.

/** Time to find the caption, in milliseconds. */
const START_MS = 500;
/** Time to read a word, in milliseconds. That is 300 words per minute. */
const WORD_MS = 200;
/** The playback speed "fastest", at which nobody reads along. */
const SKIMMING_SPEED = 12;

/** Returns the time to read a caption at a playback speed, in milliseconds. */
export function readingTime(caption, speed) {
  if (speed >= SKIMMING_SPEED) return 0;
  const words = caption.split(/\s+/).length;
  return (START_MS + words * WORD_MS) / Math.max(1, speed);
}
