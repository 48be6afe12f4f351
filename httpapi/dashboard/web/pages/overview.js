// The overview page: problems that need attention, throughput, pending jobs, agents and nodes.

import { h, html } from "../lib/ui.js";
import { Icon } from "../lib/icons.js";
import { useResource } from "../lib/resource.js";
import { link } from "../lib/router.js";
import { hasPermission } from "../lib/access.js";
import { Card, PageHeader, loaded, StateBadge } from "../lib/components.js";
import { backupTime, formatCompact, formatCount, formatDuration, now, formatNumber } from "../lib/format.js";
import { nodeState } from "./cluster.js";
import { HistoryCharts } from "./history.js";
import { ThroughputChart } from "./overview-live.js";
import { TopErrors } from "./overview-errors.js";
import { Problems } from "./overview-problems.js";
import { Quickstart } from "./overview-quickstart.js";
import { cliCommand } from "../lib/api.js";

/** @import { Api } from "../lib/api_gen.js" */
/** @import { Children } from "../lib/ui.js" */

export default function Overview() {
  // The counts for the last minute advance every ten seconds, without an event.
  const stats = useResource("/v1/stats", { watch: ["job", "queue"], every: 3000 });
  const overview = useResource("/v1/overview", { watch: ["job", "agent", "queue", "type", "run"], every: 20_000 });
  return html`<${PageHeader} title="Overview">
      ${hasPermission("submit", { part: "jobs" }) && html`<a class="button primary" href=${link("jobs/new")}><${Icon} name="plus" />Submit a job</a>`}
    </>
    ${loaded(stats, (s) => loaded(overview, (o) => h(OverviewContent, { stats: s, overview: o })))}`;
}

/** @param {{stats: Api<"Stats">, overview: Api<"Overview">}} props */
function OverviewContent({ stats, overview }) {
  const { agents } = overview;
  const counts = stats.counts;
  const pending = counts["pending"] ?? 0;
  const active = (counts["dispatched"] ?? 0) + (counts["running"] ?? 0);
  const none = !Object.keys(counts).length;
  return html`<${Quickstart} empty=${none} />
    <div class="figures">
      <${StatCard}
        name="Completed"
        note="in the last minute"
        href=${link("jobs", { filter: "state=completed" })}
        value=${formatCompact(stats.completed_last_minute)}
      />
      <${StatCard}
        name="Failed attempts"
        note="in the last minute"
        href=${link("jobs", { filter: "state=failed,timed_out" })}
        value=${formatCompact(stats.failed_last_minute)}
        look=${stats.failed_last_minute > 0 ? "bad" : ""}
      />
      <${StatCard}
        name="Pending"
        href=${link("jobs", { filter: "state=pending" })}
        value=${formatCompact(pending)}
        note=${stats.oldest_waiting_at ? html`oldest: ${formatDuration(now.value - Date.parse(stats.oldest_waiting_at))}` : "none waiting"}
      />
      <${StatCard}
        name="Active"
        href=${link("jobs", { filter: "state=dispatched,running" })}
        value=${formatCompact(active)}
        note=${`${formatNumber(agents.busy_slots)} of ${formatCount(agents.slots, "slot")} busy`}
      />
    </div>
    <${Problems} />
    <div class="overview">
      <div class="side"><${TopErrors} /><${PendingByType} stats=${stats} /></div>
      <${HistoryCharts} />
    </div>
    <div class="cards narrow">
      ${!backupTime.value && html`<${Card} title="Jobs per second" actions=${html`<small>live</small>`}><${ThroughputChart} /></>`}
      <${AgentSummary} agents=${agents} />
      ${!backupTime.value && hasPermission("view", { cluster: true }) && html`<${NodeSummary} />`}
    </div>`;
}

/** @param {{name: string, value: string, note?: Children, href?: string, look?: string}} props */
const StatCard = ({ name, value, note, href, look = "" }) =>
  html`<div class=${"card figure " + look}>
    <span>${href ? html`<a href=${href}>${name}</a>` : name}</span>
    <b>${value}</b>
    <small>${note}</small>
  </div>`;

/**
 * Renders the number of pending jobs of each type. The types are sorted by how long their oldest
 * job has waited, longest first.
 * @param {{stats: Api<"Stats">}} props
 */
function PendingByType({ stats }) {
  const types = stats.types
    .filter((t) => t.counts["pending"])
    .sort((a, b) => (a.oldest_waiting_at ?? "9999").localeCompare(b.oldest_waiting_at ?? "9999"));
  return html`<${Card} title="Pending by type">
    ${types.length === 0 && html`<p class="dim">No jobs are pending.</p>`}
    <ul class="ranks">
      ${types.slice(0, 6).map(
        (t) =>
          html`<li>
            <a href=${link("jobs", { filter: `state=pending type=${t.type}` })}>${t.type}</a>
            <span class="num">${formatCompact(t.counts["pending"])}</span>
            <span class="num"
              >${t.oldest_waiting_at ? formatDuration(now.value - Date.parse(t.oldest_waiting_at)) : "–"}</span
            >
          </li>`,
      )}
    </ul>
  </>`;
}

/** @param {{agents: Api<"AgentTotals">}} props */
const AgentSummary = ({ agents: { ready, draining, cordoned, offline } }) =>
  html`<${Card} title="Agents">
    <ul class="ranks">
      ${Object.entries({ ready, draining, cordoned, offline })
        .filter(([name, n]) => n || name === "ready")
        .map(
          ([name, n]) =>
            html`<li>
              <span><${StateBadge} of=${name} /></span><span class="num">${formatNumber(n)}</span>
            </li>`,
        )}
    </ul>
    ${ready === 0 && html`<p class="dim">No agents are ready to run jobs. Start one with <code>${cliCommand("agent", "start")}</code>.</p>`}
  </>`;

function NodeSummary() {
  const cluster = useResource("/v1/cluster", { every: 5000 });
  return html`<${Card} title="Nodes">
    ${loaded(
      cluster,
      (c) =>
        html`<ul class="ranks">
          ${(c.members ?? c.servers).map(
            (/** @type {Api<"Server"> & Partial<Api<"Member">>} */ m) =>
              html`<li>
                <span class="name">${m.id}</span>
                <${StateBadge} of=${nodeState(m, cluster.isStale)} />
                <span class="num" title="Replication lag behind the leader"
                  >${m.alive === false || cluster.isStale ? "unknown" : m.lag ? formatCount(m.lag, "entry", "entries") : "up to date"}</span
                >
              </li>`,
          )}
        </ul>`,
    )}
  </>`;
}
