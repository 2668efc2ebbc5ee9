// What a write-up still lacks. These are the rules of `hand_in/checklist.rs`, by which it is graded.
// The page applies them itself, because the engine would play all sessions again for each key.

/** @import { Checklist, TaskItem } from "#page/answers.js" */

/** Share of their words that two explanations must have in common to count as the same. */
const REPEATED_PERCENT = 80;

/** @param {Pick<TaskItem, "status">} task */
export function isShown(task) {
  return task.status.kind === "shown";
}

/**
 * Returns whether a task is shown, and has a guarantee that explains it.
 * @param {TaskItem} task
 */
export function isMapped(task) {
  return isShown(task) && task.accepted.includes(task.guarantee);
}

/** Returns whether a text has a visible letter or a digit. */
export function hasWords(text) {
  return normalized(text) !== "";
}

/**
 * Returns whether a task has an explanation that repeats none of the `tasks` before it.
 * @param {TaskItem} task
 * @param {TaskItem[]} tasks
 */
export function hasOwnExplanation(task, tasks) {
  const isWritten = (other) => isShown(other) && hasWords(other.explanation);
  const earlier = tasks.slice(0, tasks.indexOf(task)).filter(isWritten);
  return isWritten(task) && !earlier.some((other) => areAlike(task.explanation, other.explanation));
}

/**
 * Returns what one of the `tasks` still needs, as a few words, or `null` if it is complete.
 * @param {TaskItem} task
 * @param {TaskItem[]} tasks
 */
export function missingPart(task, tasks) {
  if (!isShown(task)) return "solve the task";
  if (!task.guarantee) return "choose a guarantee";
  if (!isMapped(task)) return "choose another guarantee";
  if (!hasWords(task.explanation)) return "explain it";
  if (!hasOwnExplanation(task, tasks)) return "explain it without repeating another explanation";
  return null;
}

/**
 * Returns the needed guarantees that explain no task of the course.
 * @param {Pick<Checklist, "tasks" | "needed">} checklist
 */
export function unusedGuarantees({ tasks, needed }) {
  const used = tasks
    .filter((task) => task.is_of_course && isMapped(task))
    .filter((task) => task.is_required || hasOwnExplanation(task, tasks))
    .map((task) => task.guarantee);
  return needed.filter((guarantee) => !used.includes(guarantee));
}

function areAlike(text, other) {
  const ours = words(text);
  const theirs = words(other);
  const shared = [...ours].filter((word) => theirs.has(word)).length;
  return 100 * shared >= REPEATED_PERCENT * Math.max(ours.size, theirs.size);
}

/** Returns the different words of a text, without case, accents, digits and punctuation. */
function words(text) {
  const letters = (word) => normalized(word).replace(/\p{N}/gu, "");
  return new Set(
    text
      .split(/\p{White_Space}/u)
      .map(letters)
      .filter(Boolean),
  );
}

/** Returns the visible letters and digits of a text, in lower case and without accents. */
function normalized(text) {
  const lower = [...text.normalize("NFKD")].map((character) => character.toLowerCase());
  return lower.join("").replace(/[^\p{Alphabetic}\p{N}]|\u115f|\u1160/gu, "");
}
