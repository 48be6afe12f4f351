// The health report: the banner above every page, and the list of conditions.

import { html, signal, useEffect, useState } from "./ui.js";
import { get, namespace } from "./api.js";
import { autoRefresh } from "./auto-refresh.js";
import { now } from "./format.js";
import { Link } from "./link.js";
import { link } from "./router.js";

/** @typedef {import("./api_gen.js").Api<"Condition">} Condition */
/** @typedef {{status: string, conditions: Condition[], unchecked?: string[], error?: string}} Report */

const pollInterval = 3000;
const requestTimeout = 10_000;

/** The age in milliseconds after which a report is no longer shown, for example in a tab that was hidden. */
const maxAge = 30_000;

const latest = signal(/** @type {{report: Report, namespace: string, at: number} | null} */ (null));

/** Returns the report for the selected namespace, or null while it is loading. */
function currentReport() {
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

/** Keeps the report up to date, and shows it unless the status is ok. */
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
  return report && report.status !== "ok" && html`<${Banner} report=${report} />`;
}

/** @type {Record<string, string>} */
const statusLabels = { critical: "Critical", warning: "Warning", unknown: "Health unknown" };

/** @param {{report: Report}} props */
function Banner({ report }) {
  const [open, setOpen] = useState(false);
  const [first, ...others] = report.conditions.filter((c) => c.severity !== "info");
  return html`<details class=${"health " + report.status} onToggle=${(/** @type {any} */ e) => setOpen(e.target.open)}>
    <summary>
      <strong aria-live="polite"
        >${statusLabels[report.status]}${others.length > 0 && ` (${others.length + 1} problems)`}:</strong
      >
      ${" " + (first?.cause ?? report.error ?? "Some checks could not run. A node may be restarting or unreachable.")}
    </summary>
    ${open && html`<${HealthConditions} />`}
  </details>`;
}

/**
 * Returns the page on which the user can act on a condition.
 * @param {Condition} c
 */
function pageOf(c) {
  const filter = [c.type && `type=${c.type}`, c.queue && `queue=${c.queue}`].filter(Boolean).join(" ");
  if (!c.namespace) return link("cluster");
  if (c.schedule) return link(["schedules", c.schedule]);
  if (c.kind === "delivery_failing") return link("alerts");
  if (c.run) return link(["runs", c.run]);
  if (c.kind === "agents_offline") return link("agents");
  if (c.kind === "dead_letters") return link("dead-letters", { filter });
  if (c.kind === "jobs_expired") return link("jobs", { filter: "state=expired " + filter });
  if (c.pinned_version) return link("jobs", { filter: `${filter} pinned_version="${c.pinned_version}"` });
  if (c.kind === "queue_paused") return link(["queues", c.queue ?? ""]);
  return filter ? link("jobs", { filter: "state=pending " + filter }) : link("");
}

/** @param {string} text  Text with commands in backticks. */
export const withCode = (text) => text.split("`").map((part, i) => (i % 2 ? html`<code>${part}</code>` : part));

/** Lists the conditions of the cluster and the selected namespace. */
export function HealthConditions() {
  const report = currentReport();
  if (!report) return html`<p class="dim">Checking…</p>`;
  return html`${report.status === "ok" && !report.conditions.length && html`<p class="dim">No problems found.</p>`}
    ${report.error && html`<p>The health is unknown. ${report.error}</p>`}
    <ul class="attention">
      ${report.conditions.map(
        (c) => html`<li key=${c.id} class=${c.severity}>
          <${Link} href=${pageOf(c)}>${withCode(c.cause)}</>
          <small>${withCode(c.fix)}${" "}<a href=${"docs/operations/health#" + c.kind} target="_blank" rel="noopener">Runbook</a></small>
        </li>`,
      )}
    </ul>
    ${report.unchecked && html`<p class="dim">Not fully checked: ${report.unchecked.join(", ").replaceAll("_", " ")}.</p>`}`;
}
