// The health report: the banner above every page, and the row that shows a condition.

import { html, signal, useEffect } from "./ui.js";
import { AdviceActions } from "./advice.js";
import { get, namespace } from "./api.js";
import { autoRefresh } from "./auto-refresh.js";
import { now, Time } from "./format.js";
import { Link } from "./link.js";
import { currentRoute, parseRoute } from "./router.js";

/** @import { Api } from "./api_gen.js" */
/** @import { Children } from "./ui.js" */

/** @typedef {Api<"Condition">} Condition */
/** @typedef {{status: string, conditions: Condition[], unchecked?: string[], error?: string}} Report */

const pollInterval = 3000;
const requestTimeout = 10_000;

/** The age in milliseconds after which a report is no longer shown, for example in a tab that was hidden. */
const maxAge = 30_000;

const latest = signal(/** @type {{report: Report, namespace: string, at: number} | null} */ (null));

/** Returns the report for the selected namespace, or null while it is loading. */
export function currentReport() {
  const found = latest.value;
  return found?.namespace === namespace.value && now.value - found.at < maxAge ? found.report : null;
}

/**
 * Returns the report to show after a failed request.
 * @param {Error & {code?: string}} error
 * @returns {Report}
 */
function reportOfError(error) {
  if (error.code !== "token_unverifiable") {
    const message = error.name === "TimeoutError" ? "The node is not responding." : error.message;
    return { status: "unknown", conditions: [], error: message };
  }
  const cause = "The node cannot reach a leader, so it cannot verify your session.";
  const fix = "Start or reconnect the missing nodes. For details, run `orrery doctor` with the node's token file.";
  return {
    status: "critical",
    conditions: [{ id: "quorum_lost", kind: "quorum_lost", severity: "critical", cause, fix }],
  };
}

/** Keeps the report up to date, and shows critical problems, including a node that does not respond. */
export function HealthBanner() {
  const selected = namespace.value;
  useEffect(() => {
    const load = async () => {
      const report = await get("/v1/health", { namespace: selected }, AbortSignal.timeout(requestTimeout)).catch(
        reportOfError,
      );
      if (selected === namespace.value) latest.value = { report, namespace: selected, at: Date.now() };
      return 0;
    };
    return autoRefresh(load, (changes) => !!changes.all, pollInterval).end;
  }, [selected]);
  const report = currentReport();
  if (report?.error) return html`<p class="health unknown" role="status"><b>Health unknown:</b> ${report.error}</p>`;
  const critical = report?.conditions.filter((c) => c.severity === "critical");
  if (!critical?.length) return null;
  return html`<ul class="health critical attention" aria-label="Critical problems">
    ${critical.map((c) => html`<${ConditionRow} key=${c.id} of=${c} />`)}
  </ul>`;
}

/**
 * Returns the link to the page that shows a condition, or "" if it has none.
 * @param {{page?: string}} c
 */
export const pageOf = (c) => c.page?.replace(/^[^#]*/, "") ?? "";

/** On the page that an alert links to, shows the problem and its whole error, which a table would truncate. */
export function LinkedProblem() {
  const here = currentRoute.value;
  const found = currentReport()?.conditions.find((c) => {
    const { path, query } = parseRoute(pageOf(c));
    // A failing schedule links to its own page or to that of a job or run, which already show the error.
    if (c.kind === "schedule_failing") return false;
    if (c.severity === "critical") return false; // the banner shows it
    return c.error && !/^(jobs|runs)\//.test(path) && path === here.path && query["filter"] === here.query["filter"];
  });
  if (!found) return null;
  return html`<div class="card why bad">
    <p>${withCode(found.cause)}</p>
    <code class="wrong">${found.error}</code>
  </div>`;
}

/** @param {string} text  Text with commands in backticks. */
export const withCode = (text) => text.split("`").map((part, i) => (i % 2 ? html`<code>${part}</code>` : part));

/** @param {Condition} c */
function conditionTime(c) {
  if (c.last_failed_at) return html`<small>last failure <${Time} at=${c.last_failed_at} ago /></small>`;
  return c.since && html`<small>started <${Time} at=${c.since} ago /></small>`;
}

/**
 * Renders a condition with its whole error, which may be older than its last failure. The row expands
 * to show the fix and its commands.
 * @param {{of: Condition, action?: Children}} props
 */
export const ConditionRow = ({ of: c, action }) =>
  html`<li class=${c.severity}>
    <details>
      <summary>
        <span class="hidden">${c.severity}: </span>${withCode(c.cause)}
        ${c.error && html` <span class="detail">${c.last_failed_at && "Example error: "}<code class="wrong">${c.error}</code></span>`}
      </summary>
      <p>
        ${withCode(c.fix)}${" "}<a href=${"docs/operations/health#" + c.kind} target="_blank" rel="noopener">Runbook</a>
      </p>
      <${AdviceActions} parts=${c.fix_parts} />
    </details>
    ${conditionTime(c)} ${action} ${c.page && html`<${Link} optional class="button" href=${pageOf(c)}>View</>`}
  </li>`;
