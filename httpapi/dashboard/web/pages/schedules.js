// The list of schedules, with the recent results and the next tick of each.

import { html } from "../lib/ui.js";
import { Filter } from "../lib/filter.js";
import { toQuery } from "../lib/filter-syntax.js";
import { useList } from "../lib/list.js";
import { navigate, link, setQuery } from "../lib/router.js";
import { hasPermission } from "../lib/access.js";
import { PageHeader, StateBadge } from "../lib/components.js";
import { table } from "../lib/table.js";
import { Time } from "../lib/format.js";
import { LastResult, ResultStrip, scheduleStatus } from "./schedule-results.js";

/** @param {{query: Record<string, string>}} props */
export default function Schedules({ query }) {
  const filter = query["filter"] ?? "";
  const list = useList("/v1/schedules", {
    items: "schedules",
    key: (s) => s.name,
    kind: "schedule",
    query: toQuery(filter),
  });
  const create =
    hasPermission("operate") && html`<a class="button primary" href=${link("schedules/new")}>New schedule</a>`;
  return html`<${PageHeader} title="Schedules"><div class="actions">${create}</div></>
    <div class="bar">
      <${Filter} path="/v1/schedules" value=${filter} placeholder="state=paused queue=mail …" onChange=${(/** @type {string} */ text) => setQuery({ filter: text })} />
    </div>
    ${table({
      label: "Schedules",
      list,
      rows: list.rows,
      rowKey: (s) => s.name,
      onOpen: (s) => navigate(link(["schedules", s.name])),
      empty: html`<p>
          ${filter ? "No schedules match the filter." : "No schedules yet. A schedule creates jobs from a cron expression, at an interval or at a fixed time."}
        </p>
        ${!filter && create}`,
      columns: [
        {
          title: "Name",
          sort: (s) => s.name,
          width: "2fr",
          cell: (s) => html`<a href=${link(["schedules", s.name])}>${s.name}</a>`,
        },
        { title: "Schedule", width: "3fr", wide: true, cell: (s) => s.summary },
        {
          title: "Target",
          sort: (s) => s.workflow ?? s.template?.type,
          width: "1.5fr",
          wide: true,
          cell: (s) => (s.workflow ? "workflow " + s.workflow : s.template?.type),
        },
        {
          title: "State",
          sort: scheduleStatus,
          width: "7rem",
          wide: true,
          cell: (s) => html`<${StateBadge} of=${scheduleStatus(s)} />`,
        },
        {
          title: "Last result",
          sort: (s) => s.outcomes?.recent?.[0]?.finished_at,
          width: "11rem",
          cell: (s) => html`<${LastResult} schedule=${s} />`,
        },
        {
          title: "Recent",
          sort: (s) => s.outcomes?.consecutive_failures,
          width: "5.5rem",
          wide: true,
          cell: (s) => html`<${ResultStrip} schedule=${s} />`,
        },
        {
          title: "Next tick",
          sort: (s) => s.next_at,
          width: "7rem",
          wide: true,
          end: true,
          cell: (s) => html`<${Time} at=${s.next_at} ago />`,
        },
      ],
    })}`;
}
