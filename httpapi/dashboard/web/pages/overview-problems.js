// The overview's list of health conditions, and the buttons that act on them.

import { html, useState } from "../lib/ui.js";
import { hasPermission } from "../lib/access.js";
import { performAction } from "../lib/action.js";
import { path, request } from "../lib/api.js";
import { Card } from "../lib/components.js";
import { toQuery } from "../lib/filter-syntax.js";
import { backupTime } from "../lib/format.js";
import { ConditionRow, currentReport, pageOf } from "../lib/health.js";
import { parseRoute } from "../lib/router.js";
import { retryMatching } from "./jobs-bulk.js";
import { outageFilters, retryRuns } from "./outage.js";

/** More rows than this would push the charts off the first screen. */
const maxRows = 4;

/**
 * @param {"queues/{name}" | "types/{name}" | "limits/{key}"} resource
 * @param {string} name
 */
const resume = (resource, name) =>
  performAction({
    label: "Resume",
    confirm: `The waiting jobs of ${name} will start.`,
    call: request("POST", path(`/v1/${resource}/resume`, name)),
    done: `${name} resumed`,
  });

const resumeCluster = () =>
  performAction({
    label: "Resume",
    confirm:
      "Jobs, runs and schedules will continue in all namespaces, and retention will delete expired history. If the old cluster outlived its backup, overdue ticks may run a second time.",
    call: request("POST", "/v1/cluster/resume", { query: { catch_up: true } }),
    done: "Cluster resumed",
  });

const endDispatchDelay = () =>
  performAction({
    label: "Start jobs now",
    confirm: "Unless every agent has stopped or reconnected, a job may run twice at the same time.",
    call: request("POST", "/v1/cluster/resume", { query: { force: true } }),
    done: "Cluster resumed",
  });

/**
 * Returns the button that fixes a condition, or null if a single request cannot fix it.
 * @param {import("../lib/health.js").Condition} c
 */
function fixButton(c) {
  const button = (/** @type {string} */ label, /** @type {() => unknown} */ run) =>
    html`<button type="button" onClick=${run}>${label}</button>`;
  const { kind, queue, type, limit } = c;
  if (kind === "cluster_paused" && hasPermission("admin", { cluster: true })) return button("Resume", resumeCluster);
  if (kind === "dispatch_delayed" && hasPermission("admin", { cluster: true }))
    return button("Start jobs now", endDispatchDelay);
  if (kind === "queue_paused" && queue) return button("Resume", () => resume("queues/{name}", queue));
  if (kind === "type_paused" && type) return button("Resume", () => resume("types/{name}", type));
  if (kind === "limit_paused" && limit) return button("Resume", () => resume("limits/{key}", limit));
  const page = parseRoute(pageOf(c));
  const filter = page.query["filter"] ?? "";
  if (page.path === "dead-letters" || filter.includes("retrying=true"))
    return button("Retry", () => retryMatching(...outageFilters(filter)));
  if (kind === "runs_failing" && c.workflow) return button("Retry", () => retryRuns(toQuery(filter)));
  return null;
}

export function Problems() {
  const [all, showAll] = useState(false);
  const report = currentReport();
  if (backupTime.value) return null;
  if (!report) return html`<p class="card why dim">Checking…</p>`;
  const { status, conditions, unchecked, error } = report;
  if (status === "ok" && !conditions.length) return html`<p class="card why good">No problems found.</p>`;
  const toggle = html`<button type="button" class="plain small" onClick=${() => showAll(!all)}>
    ${all ? "Show fewer" : `Show all ${conditions.length}`}
  </button>`;
  return html`<${Card} title="Needs attention" actions=${conditions.length > maxRows && toggle}>
    ${error && html`<p>The health is unknown. ${error}</p>`}
    <ul class="attention">
      ${(all ? conditions : conditions.slice(0, maxRows)).map(
        (c) => html`<${ConditionRow} key=${c.id} of=${c} action=${hasPermission("operate") && fixButton(c)} />`,
      )}
    </ul>
    ${unchecked && html`<p class="dim">Not fully checked: ${unchecked.join(", ").replaceAll("_", " ")}.</p>`}
  </>`;
}
