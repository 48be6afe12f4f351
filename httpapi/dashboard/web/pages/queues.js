// The list of queues, with the backlog and throughput of each.

import { html } from "../lib/ui.js";
import { useResource } from "../lib/resource.js";
import { navigate, link } from "../lib/router.js";
import { PageHeader, Loaded, StateBadge } from "../lib/components.js";
import { Table } from "../lib/table.js";
import { Time, formatNumber, elapsed } from "../lib/format.js";
import { deadLettersColumn, sumStates } from "./state-counts.js";

export default function Queues() {
  const queues = useResource("/v1/queues", { watch: ["queue", "job"], every: 3000 });
  return html`<${PageHeader} title="Queues" />
    <${Loaded} of=${queues}>
      ${(/** @type {any} */ all) => {
        // Sort the queues by the time at which each queue's oldest waiting job began to wait. Break
        // ties by name. A queue with no waiting jobs gets the year 9999, so that it sorts last.
        const since = (/** @type {any} */ q) => q.oldest_waiting_at ?? "9999";
        const rows = all.queues.toSorted(
          (/** @type {any} */ a, /** @type {any} */ b) =>
            since(a).localeCompare(since(b)) || a.name.localeCompare(b.name),
        );
        return html`<${Table}
          label="Queues"
          rows=${rows}
          rowKey=${(/** @type {any} */ q) => q.name}
          onOpen=${(/** @type {any} */ q) => navigate(link(["queues", q.name]))}
          empty="No queues yet. A queue is created automatically when you submit a job to it."
          columns=${[
            {
              title: "Name",
              sort: (/** @type {any} */ q) => q.name,
              width: "2fr",
              cell: (/** @type {any} */ q) =>
                html`<a href=${link(["queues", q.name])}>${q.name}</a>
                  ${q.paused && html`<${StateBadge} of="paused" />`}`,
            },
            {
              title: "Backlog",
              sort: (/** @type {any} */ q) => q.backlog,
              width: "5rem",
              wide: true,
              end: true,
              cell: (/** @type {any} */ q) => formatNumber(q.backlog),
            },
            {
              title: "Pending",
              sort: (/** @type {any} */ q) => sumStates(q.counts, "pending"),
              width: "5rem",
              end: true,
              cell: (/** @type {any} */ q) => formatNumber(sumStates(q.counts, "pending")),
            },
            {
              title: "Oldest pending",
              sort: (/** @type {any} */ q) => elapsed(q.oldest_waiting_at),
              width: "7.5rem",
              end: true,
              cell: (/** @type {any} */ q) => html`<${Time} at=${q.oldest_waiting_at} ago />`,
            },
            {
              title: "Active",
              sort: (/** @type {any} */ q) => sumStates(q.counts, "running", "dispatched"),
              width: "5rem",
              wide: true,
              end: true,
              cell: (/** @type {any} */ q) => formatNumber(sumStates(q.counts, "running", "dispatched")),
            },
            {
              title: "Scheduled",
              sort: (/** @type {any} */ q) => sumStates(q.counts, "scheduled"),
              width: "5rem",
              wide: true,
              end: true,
              cell: (/** @type {any} */ q) => formatNumber(sumStates(q.counts, "scheduled")),
            },
            {
              title: "Completed/min",
              sort: (/** @type {any} */ q) => q.completed_last_minute,
              width: "7.5rem",
              wide: true,
              end: true,
              cell: (/** @type {any} */ q) => formatNumber(q.completed_last_minute),
            },
            {
              title: "Errors/min",
              sort: (/** @type {any} */ q) => q.failed_last_minute,
              width: "5rem",
              wide: true,
              end: true,
              cell: (/** @type {any} */ q) =>
                html`<span class=${q.failed_last_minute ? "wrong" : ""}>${formatNumber(q.failed_last_minute)}</span>`,
            },
            deadLettersColumn((q) => `queue=${q.name}`),
          ]}
        />`;
      }}
    </>`;
}
