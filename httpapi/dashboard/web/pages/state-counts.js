// Counts of jobs by state, as a bar in their colours.

import { html } from "../lib/ui.js";
import { formatNumber } from "../lib/format.js";

/** The states in the order in which jobs go through them, with how they are meant. @type {[string, string][]} */
const states = [
  ["completed", "good"],
  ["failed", "bad"],
  ["timed_out", "bad"],
  ["cancelled", "quiet"],
  ["expired", "quiet"],
  ["running", "busy"],
  ["dispatched", "busy"],
  ["pending", "waiting"],
  ["scheduled", "waiting"],
];

/** @param {Record<string, number>} counts @param {...string} names */
export const sumStates = (counts, ...names) => names.reduce((n, s) => n + (counts[s] ?? 0), 0);

/**
 * @param {{counts: Record<string, number>, total?: number, words?: boolean}} props  total is how many there will be; words says the numbers, too.
 */
export function StateCountsBar({ counts, total, words }) {
  const parts = states.filter(([s]) => counts[s]);
  const rest = (total ?? 0) - parts.reduce((n, [s]) => n + (counts[s] ?? 0), 0);
  const says = parts.map(([s]) => `${formatNumber(counts[s])} ${s.replaceAll("_", " ")}`).join(", ") || "none";
  return html`<div class="parts-bar" role="img" aria-label=${says} title=${says}>
      ${parts.map(([s, look]) => html`<i key=${s} class=${look} style=${{ flexGrow: counts[s] }}></i>`)}
      ${rest > 0 && html`<i style=${{ flexGrow: rest }}></i>`}
    </div>
    ${words && html`<p class="dim">${says}</p>`}`;
}
