// Explains a job list that was opened from a chart. History outlives jobs, so the two can differ.

import { html } from "../lib/ui.js";
import { namespace } from "../lib/api.js";
import { toQuery } from "../lib/filter-syntax.js";
import { formatCount, formatNumber, formatPeriod } from "../lib/format.js";
import { currentRoute } from "../lib/router.js";

/**
 * Returns the query parameter for a link from a chart. A page must remove it when its filter changes.
 * It includes the namespace, because switching namespaces keeps the query.
 * @param {number | "attempts"} count  The number of jobs, or "attempts" if the chart does not count jobs.
 */
export const countedQuery = (count) => ({ counted: `${count}@${namespace.value}` });

/** @param {{found: number | undefined}} props  found is the number of jobs in the list, if it is known. */
export function CountedNotice({ found }) {
  const { counted = "", filter = "" } = currentRoute.value.query;
  const [count, countedIn] = counted.split("@");
  const { finished_after = "", finished_before, created_before = "", state } = toQuery(filter);
  const [from, to] = [Date.parse(finished_after), Date.parse(finished_before ?? created_before)];
  if (countedIn !== namespace.value || !(from < to)) return null;
  const fate = state === "completed" ? "deleted" : "retried or deleted";
  const retention = "Jobs are deleted when their retention period ends, but they remain in the charts.";
  const missing = Number(count) - (found ?? Infinity);
  let text = `The chart counted ${formatCount(Number(count), "job")}.`;
  if (count === "attempts")
    text = `These jobs ${finished_before ? "finished in this period" : "were active in this period and have finished"}. The chart also includes attempts that were retried. ${retention}`;
  else if (found === undefined) text += ` Jobs that have since been ${fate} are not listed.`;
  else if (missing > 0)
    text += ` ${formatNumber(missing)} of them ${missing === 1 ? "has" : "have"} since been ${fate}. ${retention}`;
  if (missing > 0 && state !== "completed") text += " The chart also counts expired jobs, which are not listed.";
  return html`<p class="card why" role="status"><b>${formatPeriod(from, to)}.</b> ${text}</p>`;
}
