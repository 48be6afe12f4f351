// How a schedule's jobs or runs have ended.

import { html } from "../lib/ui.js";
import { Card, StateBadge } from "../lib/components.js";
import { Time, formatCount, formatTime } from "../lib/format.js";
import { Link } from "../lib/link.js";
import { link } from "../lib/router.js";
import { table } from "../lib/table.js";

/** @import { Api } from "../lib/api_gen.js" */
/** @typedef {Api<"ScheduleResult">} Result */

/**
 * Returns the schedule's state, or its most serious problem if it is active.
 * @param {Api<"Schedule">} s
 */
export function scheduleStatus({ state, overdue, overlap, outcomes }) {
  if (state !== "active") return state;
  if (outcomes?.consecutive_failures) return "failing";
  if (overdue) return "overdue";
  if (outcomes?.missed_ticks) return "missed";
  return outcomes?.overrun_ticks && overlap !== "allow" ? "overrunning" : state;
}

/** @param {Result} r */
const resultColor = (r) => (r.state === "completed" ? "good" : r.state === "cancelled" ? "quiet" : "bad");

/** @param {{of: Result}} props */
const ResultBadge = ({ of }) => html`<span class=${"state " + resultColor(of)}>${of.state.replace("_", " ")}</span>`;

/**
 * Renders the latest result and its age. An earlier success is hidden while the latest job is unfinished.
 * @param {{schedule: Api<"Schedule">}} props
 */
export function LastResult({ schedule }) {
  const last = schedule.outcomes?.recent?.[0];
  const latestIsOpen = schedule.open_jobs?.some((id) => id === schedule.last_job);
  if (latestIsOpen && !schedule.outcomes?.consecutive_failures) return html`<${StateBadge} of="unfinished" />`;
  if (!last) return "–";
  return html`<${ResultBadge} of=${last} /> <${Time} at=${last.finished_at} ago />`;
}

/**
 * Renders one mark for each recent result, oldest first.
 * @param {{schedule: Api<"Schedule">}} props
 */
export function ResultStrip({ schedule }) {
  const results = [...(schedule.outcomes?.recent ?? [])].reverse();
  const label = results.map((r) => r.state).join(", ") || "no results";
  return html`<span class="result-strip" role="img" aria-label=${label}>
    ${results.map((r) => html`<span class=${resultColor(r)} title=${`${formatTime(r.planned_at)}: ${r.state}`} />`)}
  </span>`;
}

/** @param {Result} r */
const resultLink = (r) =>
  r.run
    ? html`<${Link} href=${link(["runs", r.run])}>${r.run}</>`
    : r.job && html`<${Link} href=${link(["jobs", r.job])}>${r.job}</>`;

/**
 * Renders the schedule's current failures and its recent results.
 * @param {{schedule: Api<"Schedule">}} props
 */
export function Results({ schedule: { outcomes: o } }) {
  if (!o?.recent) return null;
  const success = o.last_success
    ? html`<span>last success <${Time} at=${o.last_success.finished_at} ago /></span>`
    : html`<span>no success yet</span>`;
  const failing = html`<div class="card why bad">
    <p>${formatCount(o.consecutive_failures, "failure")} since <${Time} at=${o.failing_since} />.</p>
    ${o.last_error && html`<pre>${o.last_error}</pre>`}
  </div>`;
  return html`${o.consecutive_failures > 0 && failing}
    <${Card} title="Recent results" class="holds-table" actions=${success}>
      ${table({
        label: "Recent results",
        sortParam: "results-sort",
        rows: o.recent,
        rowKey: (r) => String(r.run ?? r.job ?? r.planned_at),
        columns: [
          {
            title: "Scheduled for",
            cell: (r) => html`<${Time} at=${r.planned_at} />${r.manual && " (on request)"}`,
          },
          { title: "Result", width: "6.5rem", cell: (r) => html`<${ResultBadge} of=${r} />` },
          { title: "Finished", wide: true, cell: (r) => html`<${Time} at=${r.finished_at} />` },
          { title: "Duration", width: "7rem", end: true, wide: true, cell: (r) => r.duration },
          { title: "Job or run", width: "8.5rem", end: true, cell: resultLink },
        ],
      })}
    </>`;
}
