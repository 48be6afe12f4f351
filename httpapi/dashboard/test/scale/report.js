// Figures beside their bounds.

/**
 * Returns a figure as text. One above its bound makes the measurement fail.
 * @param {number} value
 * @param {number} bound
 * @param {string} unit
 */
export function checkBound(value, bound, unit) {
  const met = value <= bound;
  if (!met) process.exitCode = 1;
  return `${value.toFixed(bound < 10 ? 2 : 0).padStart(6)} ≤ ${bound} ${unit}${met ? "" : " MISSED"}`;
}

/** Prints a line of a table. @param {string} first @param {string[]} cells */
export const row = (first, ...cells) =>
  console.log((first.padEnd(30) + cells.map((c) => c.padEnd(25)).join("")).trimEnd());

/** By nearest rank. @param {number[]} values @param {number} p */
export const percentile = (values, p) =>
  values.toSorted((a, b) => a - b)[Math.ceil((values.length * p) / 100) - 1] ?? NaN;
