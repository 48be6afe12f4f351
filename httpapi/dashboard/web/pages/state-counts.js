// A stacked bar that shows job counts by state.

import { html } from "../lib/ui.js";
import { formatNumber } from "../lib/format.js";
import { Link } from "../lib/link.js";
import { link } from "../lib/router.js";

/** @import { Column } from "../lib/table.js" */

/**
 * The job states in display order, each with its color class.
 * @type {[string, string][]}
 */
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
 * @param {{counts: Record<string, number>, total?: number, words?: boolean}} props  total is the count that fills
 *   the whole bar. If words is true, the counts are also shown as text.
 */
export function StateCountsBar({ counts, total, words }) {
  const parts = states.filter(([s]) => counts[s]);
  const rest = (total ?? 0) - parts.reduce((n, [s]) => n + (counts[s] ?? 0), 0);
  const summary = parts.map(([s]) => `${formatNumber(counts[s])} ${s.replaceAll("_", " ")}`).join(", ") || "none";
  return html`<div class="parts-bar" role="img" aria-label=${summary} title=${summary}>
      ${parts.map(([s, look]) => html`<i key=${s} class=${look} style=${{ flexGrow: counts[s] }}></i>`)}
      ${rest > 0 && html`<i style=${{ flexGrow: rest }}></i>`}
    </div>
    ${words && html`<p class="dim">${summary}</p>`}`;
}

/**
 * Returns a table column that counts each row's jobs in the dead-letter queue and links to them.
 * @template {{counts: Record<string, number>}} Row
 * @param {(row: Row) => string} filter  Returns the filter that selects the row's jobs.
 * @returns {Column<Row>}
 */
export const deadLettersColumn = (filter) => ({
  title: "Dead letters",
  sort: (row) => sumStates(row.counts, "failed", "timed_out"),
  width: "6rem",
  end: true,
  cell: (row) => {
    const count = sumStates(row.counts, "failed", "timed_out");
    if (!count) return "0";
    return html`<${Link} class="wrong" href=${link("dead-letters", { filter: filter(row) })}>${formatNumber(count)}</>`;
  },
});
