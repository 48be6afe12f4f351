// The list of workflows, with the number of runs of each.

import { html } from "../lib/ui.js";
import { useList } from "../lib/list.js";
import { navigate, link } from "../lib/router.js";
import { hasPermission } from "../lib/access.js";
import { PageHeader } from "../lib/components.js";
import { table } from "../lib/table.js";
import { Time, formatNumber } from "../lib/format.js";

/** @import { Api } from "../lib/api_gen.js" */

/** @typedef {Api<"Workflow">} Workflow */

export const openStates = ["pending", "running", "paused", "stopping", "compensating", "finishing"];

/** @param {Workflow} w @param {string[]} states */
const countRuns = (w, ...states) => states.reduce((n, s) => n + (w.runs[s] ?? 0), 0);

export default function Workflows() {
  const list = useList("/v1/workflows", { items: "workflows", key: (w) => w.name, kind: "workflow", counts: "run" });
  return html`<${PageHeader} title="Workflows" note="Multi-step processes whose steps run in sequence, in parallel or in loops">
      <div class="actions">
        <a class="button" href=${link("runs")}>All runs</a>
        ${hasPermission("operate", { part: "workflows" }) && html`<a class="button primary" href=${link("workflows/new")}>New workflow</a>`}
      </div>
    </>
    ${table({
      label: "Workflows",
      list,
      rows: list.rows,
      rowKey: (w) => w.name,
      onOpen: (w) => navigate(link(["workflows", w.name])),
      empty: html`<p>No workflows that you can view.</p>
        ${hasPermission("operate", { part: "workflows" }) && html`<p><a class="button" href=${link("workflows/new")}>Create a workflow</a></p>`}`,
      columns: [
        {
          title: "Name",
          sort: (w) => w.name,
          width: "2fr",
          cell: (w) => html`<a href=${link(["workflows", w.name])}>${w.name}</a>`,
        },
        { title: "Description", width: "3fr", wide: true, cell: (w) => w.description },
        {
          title: "Unfinished",
          sort: (w) => countRuns(w, ...openStates),
          width: "6rem",
          end: true,
          cell: (w) => formatNumber(countRuns(w, ...openStates)),
        },
        {
          title: "Failed",
          sort: (w) => countRuns(w, "failed", "timed_out"),
          width: "4.5rem",
          end: true,
          cell: (w) => {
            const n = countRuns(w, "failed", "timed_out");
            return n
              ? html`<a class="wrong" href=${link("runs", { filter: `workflow=${w.name} state=failed,timed_out` })}
                  >${formatNumber(n)}</a
                >`
              : "0";
          },
        },
        {
          title: "Completed",
          sort: (w) => countRuns(w, "completed"),
          width: "6rem",
          wide: true,
          end: true,
          cell: (w) => formatNumber(countRuns(w, "completed")),
        },
        { title: "Version", width: "4.5rem", wide: true, end: true, cell: (w) => w.version },
        {
          title: "Updated",
          sort: (w) => Date.parse(w.updated_at),
          width: "7rem",
          wide: true,
          end: true,
          cell: (w) => html`<${Time} at=${w.updated_at} ago />`,
        },
      ],
    })}`;
}
