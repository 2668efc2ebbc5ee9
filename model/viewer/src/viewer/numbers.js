// Small helpers for numbers.

/** Limits a value to a range. If the range is empty, `lowest` wins. */
export function clamp(value, lowest, highest) {
  return Math.max(lowest, Math.min(value, highest));
}

/** Rounds up to one of the `factors` times a power of ten. */
export function roundUp(value, factors = [1, 2, 5, 10]) {
  const powerOfTen = 10 ** Math.floor(Math.log10(value));
  return factors.map((factor) => factor * powerOfTen).find((round) => round >= value);
}

/**
 * Returns the highest number from 1 to `count` for which `predicate` holds, or 0 if there is none.
 * This is a binary search: once the predicate is false, it must stay false.
 */
export function lastWhere(count, predicate) {
  let low = 0;
  let high = count;
  while (low < high) {
    const middle = Math.ceil((low + high) / 2);
    if (predicate(middle)) {
      low = middle;
    } else {
      high = middle - 1;
    }
  }
  return low;
}
