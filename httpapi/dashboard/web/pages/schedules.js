// The list of schedules, with the command, the recent results and the next tick of each.

import { html } from "../lib/ui.js";
import { Actions } from "../lib/action.js";
import { Filter } from "../lib/filter.js";
import { toQuery, withTerm } from "../lib/filter-syntax.js";
import { useList } from "../lib/list.js";
import { navigate, link, setQuery } from "../lib/router.js";
import { hasPermission } from "../lib/access.js";
import { PageHeader, StateBadge } from "../lib/components.js";
import { table } from "../lib/table.js";
import { formatDuration, parseDuration } from "../lib/format.js";
import { LastResult, ResultStrip, scheduleStatus } from "./schedule-results.js";
import { MaintenanceWindows, pauseAction } from "./schedules-pause.js";
import { Timeline, nameColumn, nextColumn } from "./schedules-timeline.js";

/** @typedef {import("../lib/api_gen.js").Api<"Schedule">} Schedule */

/** @param {Schedule} s */
const targetOf = (s) => s.command ?? (s.workflow ? "workflow " + s.workflow : s.template?.type);

/** @param {Schedule} s */
const hostOf = (s) => s.host ?? s.template?.requires;

/** @type {import("../lib/table.js").Column<Schedule>[]} */
const columns = [
  { ...nameColumn, sort: (s) => s.name, width: "3fr", note: (s) => s.summary },
  {
    title: "Command",
    sort: targetOf,
    width: "2.5fr",
    wide: true,
    cell: (s) => (s.command ? html`<code class="two-lines" title=${s.command}>${s.command}</code>` : targetOf(s)),
    note: (s) => s.description,
  },
  {
    title: "Host",
    sort: hostOf,
    width: "0.7fr",
    wide: true,
    cell: (s) => hostOf(s) && html`<span title=${hostOf(s)}>${hostOf(s)}</span>`,
  },
  {
    title: "State",
    sort: scheduleStatus,
    width: "5.6rem",
    cell: (s) => html`<${StateBadge} of=${scheduleStatus(s)} />`,
  },
  {
    title: "Last result",
    sort: (s) => s.outcomes?.recent?.[0]?.finished_at,
    width: "5.2rem",
    cell: (s) => html`<${ResultStrip} schedule=${s} />`,
    note: (s) => html`<${LastResult} schedule=${s} />`,
  },
  {
    title: "Duration",
    sort: (s) => s.last_duration && parseDuration(s.last_duration),
    width: "4.8rem",
    wide: true,
    end: true,
    cell: (s) => s.last_duration && formatDuration(parseDuration(s.last_duration)),
  },
  { ...nextColumn, sort: (s) => s.next_at },
];

/** @param {{query: Record<string, string>}} props */
export default function Schedules({ query: { filter = "", view = "" } }) {
  const query = toQuery(filter);
  const list = useList("/v1/schedules", { items: "schedules", key: (s) => s.name, kind: "schedule", query });
  const deselect = () => list.selection.set([]);
  const selected = view === "timeline" ? [] : [...list.selection.keys]; // the timeline does not show the selection
  const operates = hasPermission("operate");
  const create = operates && html`<a class="button primary" href=${link("schedules/new")}>New schedule</a>`;
  const empty = html`<p>
      ${filter ? "No schedules match the filter." : "No schedules yet. A schedule creates jobs from a cron expression, at an interval or at a fixed time."}
    </p>
    ${!filter && create}`;
  return html`<${PageHeader} title="Schedules">
      <div class="actions"><${Actions} of=${[list.rows.length > 0 && pauseAction(query, selected, deselect)]} />${create}</div>
    </>
    <div class="bar schedule-tools">
      ${tabs("States", { All: "", Failing: "failing", Paused: "paused" }, query["state"] ?? "", (state) => setQuery({ filter: withTerm(filter, "state", state) }))}
      <${Filter} path="/v1/schedules" value=${filter} placeholder="backup.sh host=db1 …" onChange=${(/** @type {string} */ filter) => setQuery({ filter })} />
      ${tabs("View", { List: "", Timeline: "timeline" }, view, (view) => setQuery({ view }))}
    </div>
    <${MaintenanceWindows} schedules=${list.rows} />
    ${
      view === "timeline"
        ? html`<${Timeline} query=${query} empty=${empty} />`
        : table({
            label: "Schedules",
            list,
            rows: list.rows,
            rowKey: (s) => s.name,
            onOpen: (s) => navigate(link(["schedules", s.name])),
            selectable: operates,
            empty,
            columns,
          })
    }`;
}

/**
 * @param {string} label
 * @param {Record<string, string>} values  The value of each tab, by its text.
 * @param {string} current
 * @param {(value: string) => void} onChange
 */
const tabs = (label, values, current, onChange) =>
  html`<div class="tabs" role="group" aria-label=${label}>
    ${Object.entries(values).map(([text, value]) => html`<button type="button" aria-pressed=${value === current} onClick=${() => onChange(value)}>${text}</button>`)}
  </div>`;
