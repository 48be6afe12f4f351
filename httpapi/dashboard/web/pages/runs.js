// The list of workflow runs, with a filter.

import { html } from "../lib/ui.js";
import { hasPermission } from "../lib/access.js";
import { Filter } from "../lib/filter.js";
import { toQuery } from "../lib/filter-syntax.js";
import { navigate, link, setQuery } from "../lib/router.js";
import { PageHeader, StateBadge } from "../lib/components.js";
import { useList } from "../lib/list.js";
import { useResource } from "../lib/resource.js";
import { table } from "../lib/table.js";
import { Time, Elapsed, elapsed, errorSummary } from "../lib/format.js";
import { Link } from "../lib/link.js";
import { mayList, narrowFilter, ScopeNotice } from "../lib/list-scope.js";
import { retryRuns, useIncidentEnd } from "./outage.js";
import { runState } from "./run-start.js";

/** @import { Api } from "../lib/api_gen.js" */
/** @import { Column } from "../lib/table.js" */
/** @import { Children } from "../lib/ui.js" */

/** @param {{query: Record<string, string>}} props */
export default function Runs({ query }) {
  const filter = narrowFilter("workflows", query["filter"]);
  const { workflow, state } = toQuery(filter);
  const linked = useResource(query["incident"] ? "/v1/runs" : null, { query: { ...toQuery(filter), limit: 1 } });
  useIncidentEnd(filter, linked.data?.incident_ended_at);
  const retryable = workflow && /^failed(,timed_out)?$/.test(state ?? "") && hasPermission("operate", { workflow });
  return html`<${PageHeader} title="Runs">
      <div class="actions">
        ${retryable && html`<button type="button" onClick=${() => retryRuns(toQuery(filter))}>Retry recent runs</button>`}
        ${workflow && html`<${Link} optional class="button" href=${link(["workflows", workflow])}>View workflow</>`}
      </div>
    </>
    <div class="bar">
      <${Filter}
        path="/v1/runs"
        value=${filter}
        placeholder="workflow=deploy-app state=failed …"
        onChange=${(/** @type {string} */ text) => setQuery({ filter: text, incident: undefined })}
      />
    </div>
    <${ScopeNotice} part="workflows" filter=${filter} />
    ${mayList("workflows", filter) && html`<${RunTable} query=${toQuery(filter)} />`}`;
}

/** @type {Column<Api<"Run">>} */
export const versionColumn = { title: "Version", width: "4rem", wide: true, end: true, cell: (r) => r.version };

/**
 * Renders a table of runs that updates live.
 * @param {object} props
 * @param {Record<string, string | number>} props.query
 * @param {Column<Api<"Run">>[]} [props.about]  The columns that describe what each run does. The default
 *   is the workflow's name and version.
 * @param {Children} [props.empty]
 */
export function RunTable({
  query,
  about = [{ title: "Workflow", sort: (r) => r.title, width: "1.5fr", cell: (r) => r.title }, versionColumn],
  empty,
}) {
  const list = useList("/v1/runs", { items: "runs", key: (r) => String(r.id), kind: "run", query });
  /** @type {Column<Api<"Run">>[]} */
  const columns = [
    {
      title: "ID",
      sort: (r) => Number(r.id),
      width: "5rem",
      cell: (r) => html`<${Link} href=${link(["runs", r.id])}>${r.id}</>`,
    },
    { title: "State", sort: runState, width: "9.5rem", cell: (r) => html`<${StateBadge} of=${runState(r)} />` },
    ...about,
    { title: "Current steps", width: "2fr", wide: true, cell: currentSteps },
    { title: "Created by", sort: (r) => r.created_by, wide: true, cell: (r) => r.created_by },
    {
      title: "Started",
      sort: (r) => Date.parse(r.created_at),
      width: "7rem",
      wide: true,
      end: true,
      cell: (r) => html`<${Time} at=${r.created_at} ago />`,
    },
    {
      title: "Duration",
      sort: (r) => elapsed(r.started_at, r.finished_at),
      width: "6rem",
      wide: true,
      end: true,
      cell: (r) => html`<${Elapsed} from=${r.started_at} to=${r.finished_at} />`,
    },
  ];
  return table({
    label: "Runs",
    list,
    rows: list.rows,
    rowKey: (r) => String(r.id),
    onOpen: (r) => navigate(link(["runs", r.id])),
    columns,
    empty:
      empty ??
      html`<p>No runs found.</p>
        <p><${Link} optional href=${link("workflows")}>Choose a workflow to run</></p>`,
  });
}

/**
 * Renders the "Current steps" cell of a workflow run. If the run has an error, the cell shows the
 * error. Otherwise it lists the IDs of the unfinished steps.
 * @param {Api<"Run">} r
 */
function currentSteps(r) {
  if (r.error)
    return html`<span class="wrong" title=${r.error.message}
      >${r.error.step && `${r.error.step}: `}${errorSummary(r.error)}</span
    >`;
  const open = r.steps.filter((s) => !s.finished_at).map((s) => s.id);
  return open.join(", ");
}
