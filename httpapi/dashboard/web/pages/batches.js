// The list of batches, with the progress of each.

import { html } from "../lib/ui.js";
import { Filter } from "../lib/filter.js";
import { toQuery } from "../lib/filter-syntax.js";
import { useList } from "../lib/list.js";
import { navigate, link, setQuery } from "../lib/router.js";
import { PageHeader, StateBadge } from "../lib/components.js";
import { table } from "../lib/table.js";
import { Time, formatNumber } from "../lib/format.js";
import { StateCountsBar } from "./state-counts.js";
import { cliCommand } from "../lib/api.js";

/** @param {{query: Record<string, string>}} props */
export default function Batches({ query }) {
  const filter = query["filter"] ?? "";
  const list = useList("/v1/batches", {
    items: "batches",
    key: (b) => String(b.id),
    kind: "batch",
    counts: "job",
    query: toQuery(filter),
  });
  return html`<${PageHeader} title="Batches" note="Groups of jobs that are tracked together" />
    <div class="bar">
      <${Filter}
        path="/v1/batches"
        value=${filter}
        placeholder="state=open,running tag=import …"
        onChange=${(/** @type {string} */ t) => setQuery({ filter: t })}
      />
    </div>
    ${table({
      label: "Batches",
      list,
      rows: list.rows,
      rowKey: (b) => String(b.id),
      onOpen: (b) => navigate(link(["batches", b.id])),
      empty: html`<p>No batches found. To create one, run:</p>
        <code>seq 100 | ${cliCommand("batch", "create", "-", "--type", "echo")}</code>`,
      columns: [
        {
          title: "ID",
          sort: (b) => Number(b.id),
          width: "5rem",
          cell: (b) => html`<a href=${link(["batches", b.id])}>${b.id}</a>`,
        },
        {
          title: "State",
          sort: (b) => b.state,
          width: "6.5rem",
          cell: (b) => html`<${StateBadge} of=${b.state} />`,
        },
        { title: "Description", width: "2fr", wide: true, cell: (b) => b.description },
        {
          title: "Progress",
          width: "1.5fr",
          cell: (b) => html`<${StateCountsBar} counts=${b.jobs} total=${b.progress.total} />`,
        },
        {
          title: "Jobs",
          sort: (b) => b.progress.total,
          width: "5rem",
          wide: true,
          end: true,
          cell: (b) => formatNumber(b.progress.total),
        },
        {
          title: "Created",
          sort: (b) => Date.parse(b.created_at),
          width: "7rem",
          wide: true,
          end: true,
          cell: (b) => html`<${Time} at=${b.created_at} ago />`,
        },
      ],
    })}`;
}
