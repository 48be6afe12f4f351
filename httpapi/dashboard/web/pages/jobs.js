// The job list, with filters and bulk actions.

import { html, loadPreference, savePreference, useState } from "../lib/ui.js";
import { StaleSearchNotice } from "../lib/auto-refresh.js";
import { Filter } from "../lib/filter.js";
import { toQuery, withTerm } from "../lib/filter-syntax.js";
import { Icon } from "../lib/icons.js";
import { useList } from "../lib/list.js";
import { useResource } from "../lib/resource.js";
import { navigate, link, setQuery } from "../lib/router.js";
import { hasPermission } from "../lib/access.js";
import { PageHeader } from "../lib/components.js";
import { table } from "../lib/table.js";
import { sortsBy } from "../lib/table-sort.js";
import { formatCompact, formatCount } from "../lib/format.js";
import { mayList, narrowFilter, ScopeNotice } from "../lib/list-scope.js";
import { CountedNotice } from "./history-notice.js";
import { jobAllows } from "./job-actions.js";
import { retryMatching } from "./jobs-bulk.js";
import { BulkActionBar } from "./jobs-bulk-bar.js";
import { chooseColumns, columns, defaultColumns, retryingColumns } from "./jobs-columns.js";
import { SavedSearchesButton } from "./jobs-saved-searches.js";
import { OtherFailures } from "./outage.js";
import { sumStates } from "./state-counts.js";

/** @import { Api } from "../lib/api_gen.js" */

/**
 * The label of each tab and the job states that it includes. Retrying has a filter term of its own.
 * @type {[string, string][]}
 */
const stateTabs = [
  ["All", ""],
  ["Scheduled", "scheduled"],
  ["Pending", "pending"],
  ["Active", "dispatched,running"],
  ["Retrying", "retrying"],
  ["Completed", "completed"],
  ["Failed", "failed,timed_out"],
  ["Cancelled", "cancelled,expired"],
];

/** @param {{query: Record<string, string>}} props */
export default function Jobs({ query }) {
  const filter = narrowFilter("jobs", query["filter"]);
  const retrying = !!toQuery(filter)["retrying"];
  const permitted = mayList("jobs", filter);
  const setFilter = (/** @type {string} */ text) => setQuery({ filter: text, counted: undefined });
  const [shown, setShown] = useState(() => loadPreference("jobs.columns", defaultColumns));
  const list = useList(permitted ? "/v1/jobs" : null, {
    items: "jobs",
    key: (j) => String(j.id),
    kind: "job",
    query: { brief: true, ...toQuery(filter) },
  });
  const stats = useResource(hasPermission("view") ? "/v1/stats" : null, { watch: ["job"] }).data;
  const choose = async () => {
    const next = await chooseColumns(shown);
    if (!next) return;
    savePreference("jobs.columns", next);
    setShown(next);
  };
  const { selection } = list;
  const isUnsuccessful = (/** @type {string} */ state) => ["failed", "timed_out", "expired"].includes(state);
  const listsFailures = retrying || toQuery(filter)["state"]?.split(",").every(isUnsuccessful);
  const retryable = listsFailures && list.rows.some(jobAllows.retry);
  // The tabs have counts only if the filter has no other term.
  const isCounted = countJobs(stats, filter) !== undefined;
  const count = `${list.ended ? "" : "At least "}${formatCount(list.rows.length, "matching job")}`;
  return html`<${PageHeader} title="Jobs" note=${!isCounted && filter && list.rows.length > 0 && count}>
      ${retryable && hasPermission("operate") && html`<button type="button" class="end" onClick=${() => retryMatching(filter)}>${retrying ? "Retry now" : "Retry all"}</button>`}
      ${hasPermission("submit", { part: "jobs" }) && html`<a class="button primary" href=${link("jobs/new")}><${Icon} name="plus" />Submit</a>`}
    </>
    <div class="tabs">
      <${StateTabs} stats=${stats} filter=${filter} onChange=${setFilter} />
      ${hasPermission("operate") && html`<button type="button" class="end" aria-pressed=${selection.all} onClick=${() => selection.set(selection.all ? [] : "all")}>Select all</button>`}
    </div>
    <div class="bar">
      <${Filter} path="/v1/jobs" value=${filter} onChange=${setFilter} />
      <${SavedSearchesButton} filter=${filter} onChange=${setFilter} />
      <button type="button" class="plain" aria-label="Choose columns" title="Columns" disabled=${retrying} onClick=${choose}>
        <${Icon} name="columns" />
      </button>
    </div>
    <${ScopeNotice} part="jobs" filter=${filter} />
    ${retrying && html`<${OtherFailures} filter=${filter} />`}
    <${CountedNotice} found=${list.ended ? list.rows.length : undefined} />
    <${BulkActionBar} filter=${filter} selection=${selection} />
    ${
      permitted &&
      table({
        label: "Jobs",
        list,
        maxLength: countJobs(stats, withTerm("", "state", toQuery(filter)["state"] ?? "")),
        rows: list.rows,
        rowKey: (j) => String(j.id),
        onOpen: (j) => navigate(link(["jobs", j.id])),
        selectable: hasPermission("submit", { part: "jobs" }),
        columns: retrying
          ? retryingColumns
          : columns.filter((c) => shown.includes(c.title) || sortsBy(c, query["sort"])),
        empty: filter
          ? html`<p>No jobs match the filter.</p>
              <button type="button" onClick=${() => setFilter("")}>Show all jobs</button>`
          : html`<p>No jobs yet.</p>
              ${hasPermission("submit", { part: "jobs" }) && html`<a class="button primary" href=${link("jobs/new")}>Submit a job</a>`}`,
      })
    }
    <${StaleSearchNotice} />
    ${filter !== "retrying=true" && list.scanned > list.rows.length && html`<p class="dim">This search scanned ${formatCount(list.scanned, "job")} because no index covers the whole filter. ${narrowingHint(filter)}</p>`}`;
}

/**
 * Suggests the indexed terms that a filter lacks.
 * @param {string} filter
 */
function narrowingHint(filter) {
  const query = toQuery(filter);
  const missing = ["state", "type", "queue", "created_after"].filter((term) => !query[term]);
  return missing.length
    ? `To narrow it, add ${new Intl.ListFormat("en", { type: "disjunction" }).format(missing)}.`
    : "";
}

/**
 * Returns the number of jobs that match a filter, or undefined if the filter has any term other than `state`.
 * @param {Api<"Stats"> | undefined} stats
 * @param {string} filter
 */
function countJobs(stats, filter) {
  const { state, ...others } = toQuery(filter);
  if (!stats || Object.keys(others).length) return undefined;
  return sumStates(stats.counts, ...(state ? state.split(",") : Object.keys(stats.counts)));
}

/**
 * Renders tabs that filter the list by state. Each tab shows its job count, if that is known.
 * @param {{stats: Api<"Stats"> | undefined, filter: string, onChange: (text: string) => void}} props
 */
function StateTabs({ stats, filter, onChange }) {
  const { state = "", retrying } = toQuery(filter);
  const current = retrying ? "retrying" : state;
  const rest = withTerm(withTerm(filter, "state", ""), "retrying", "");
  const tab = (/** @type {[string, string]} */ [name, states]) => {
    const tabFilter = states === "retrying" ? withTerm(rest, states, "true") : withTerm(rest, "state", states);
    const count = countJobs(stats, tabFilter);
    return html`<button type="button" aria-pressed=${current === states} onClick=${() => onChange(tabFilter)}>
      ${name} ${count !== undefined && html`<small>${formatCompact(count)}</small>`}
    </button>`;
  };
  return html`<div role="group" aria-label="States">${stateTabs.map(tab)}</div>`;
}
