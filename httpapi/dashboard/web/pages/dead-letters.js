// The dead-letter queue page. It lists the jobs that have failed permanently, grouped by error. The
// user can retry or delete these jobs.

import { html, useMemo } from "../lib/ui.js";
import { Actions } from "../lib/action.js";
import { request } from "../lib/api.js";
import { StaleSearchNotice } from "../lib/auto-refresh.js";
import { Filter } from "../lib/filter.js";
import { toQuery, withTerm } from "../lib/filter-syntax.js";
import { jobTitle } from "../lib/job-title.js";
import { useList } from "../lib/list.js";
import { useResource } from "../lib/resource.js";
import { navigate, link, setQuery } from "../lib/router.js";
import { Card, ErrorMessage, PageHeader } from "../lib/components.js";
import { table } from "../lib/table.js";
import { Time, formatCount, formatNumber, errorSummary } from "../lib/format.js";
import { hasPermission } from "../lib/access.js";
import { Sparkline } from "../lib/chart.js";
import { CountedNotice } from "./history-notice.js";
import {
  filterFlags,
  purge,
  retryGroup,
  retryWithChanges,
  reviewRetry,
  toastResult,
  useNothingToRetry,
} from "./dead-letters-actions.js";
import { ownerAdvice } from "./jobs-bulk-warnings.js";
import { OtherFailures, useIncidentEnd } from "./outage.js";

/** @import { Api } from "../lib/api_gen.js" */
/** @import { Column } from "../lib/table.js" */

/** @typedef {Record<string, string>} Query */
/** @typedef {Api<"DeadLetterGroup"> & {mayBeOlder?: boolean}} ErrorGroup */

/**
 * Links to the run or root job of the newest job that matches a filter.
 * @param {{filter: Query}} props
 */
function OwnerLink({ filter }) {
  const job = useResource("/v1/jobs", { query: { ...filter, brief: true, limit: 1 } }).data?.jobs[0];
  if (!job) return null;
  const owner = link(job.parent ? ["jobs", job.parent.root] : ["runs", job.run_step?.run ?? ""]);
  return html`<a href=${owner} title=${ownerAdvice}>View ${job.parent ? "root" : "run"}</a>`;
}

/**
 * Returns the groups with the first and last occurrence and the trend of their error. With a filter
 * such as finished_after, the API derives these only from the matching jobs.
 * @param {ErrorGroup[] | undefined} groups
 * @param {Query} filter
 */
function useGroupLifetimes(groups, { type, queue, error_kind, error_group, ...narrowing }) {
  const narrowed = Object.keys(narrowing).length > 0;
  const query = { type, queue, error_kind, error_group, limit: 1 };
  const whole = useResource(narrowed ? "/v1/dead-letters" : null, { query, watch: ["job"] });
  if (!narrowed) return groups;
  if (whole.loading) return undefined;
  return groups?.map((g) => {
    const found = g.error_group && whole.data?.groups.find((w) => w.error_group === g.error_group);
    return found
      ? { ...g, oldest: found.oldest, newest: found.newest, trend: found.trend }
      : { ...g, mayBeOlder: true };
  });
}

/** @param {{query: Record<string, string>}} props */
export default function DeadLetters({ query }) {
  const text = query["filter"] ?? "";
  const filter = useMemo(() => toQuery(text), [text]);
  const all = useResource("/v1/dead-letters", { query: { ...filter, limit: 1 }, watch: ["job"] });
  const total = all.data?.total ?? 0;
  const setFilter = (/** @type {string} */ t) => setQuery({ filter: t, counted: undefined, incident: undefined });
  useIncidentEnd(text, all.data?.incident_ended_at);
  const groups = useGroupLifetimes(all.data?.groups, filter);
  const list = useDeadLetters(filter);
  const unavailable = useNothingToRetry(filter, all.data) && ownerAdvice;
  const which = filterFlags(filter);
  const retry = request("POST", "/v1/dead-letters/retry", { body: { filter } });
  return html`<${PageHeader} title="Dead-letter queue" note=${all.data && `${formatCount(total, "job")}${all.data.total_is_lower_bound ? " or more" : ""} failed with no attempts left`}>
      ${
        total > 0 &&
        html`<${Actions}
          of=${[
            {
              label: "Retry",
              unavailable,
              needs: "operate",
              primary: true,
              review: () => reviewRetry(filter),
              call: retry,
              cli: ["dead", "retry", ...which],
              then: (/** @type {Api<"DeadLetterResult">} */ a) => toastResult(a, "retried"),
            },
            {
              label: "Retry with changes",
              unavailable,
              needs: "operate",
              call: retry,
              cli: ["dead", "retry", ...which, "--payload", "@payload.json"],
              run: () => retryWithChanges(filter),
            },
            {
              label: "Delete",
              needs: "operate",
              danger: true,
              call: request("POST", "/v1/dead-letters/purge", { body: { filter } }),
              cli: ["dead", "purge", ...which],
              run: () => purge(filter),
            },
          ]}
        />`
      }
    </>
    <div class="bar">
      <${Filter} path="/v1/dead-letters" value=${text} placeholder="type=email.send error=refused …" onChange=${setFilter} />
    </div>
    <${OtherFailures} filter=${text} />
    <${StaleSearchNotice} />
    ${all.error && html`<${ErrorMessage} error=${all.error} retry=${all.reload} />`}
    <${CountedNotice} found=${all.data?.total_is_lower_bound ? undefined : all.data?.total} />
    <${ErrorGroups}
      title="Errors"
      groups=${groups}
      omitted=${all.data?.omitted_groups}
      filter=${filter}
      onOpen=${(/** @type {string} */ id) => setFilter(withTerm(text, "error_group", filter["error_group"] ? "" : id))}
    />
    ${all.error?.status !== 400 && html`<${DeadLetterTable} list=${list} />`}`;
}

/**
 * Renders the error groups of the dead letters that match a filter.
 * @param {{title: string, groups?: ErrorGroup[], omitted?: number, filter: Query, onOpen: (id: string) => void}} props
 */
export function ErrorGroups({ title, groups, omitted, filter, onOpen }) {
  if (!groups?.length) return null;
  const recent = (/** @type {ErrorGroup} */ g) => g.trend.reduce((sum, n) => sum + n, 0);
  /** @type {Column<ErrorGroup>[]} */
  const columns = [
    { title: "Jobs", width: "3.5rem", end: true, sort: (g) => g.count, cell: (g) => formatNumber(g.count) },
    {
      title: "Error",
      width: "3fr",
      cell: (g) =>
        html`<span title=${`${g.error_kind}: ${g.message ?? ""}`}>${g.summary ?? g.message ?? g.error_kind}</span>`,
    },
    {
      title: "Type",
      width: "1.2fr",
      sort: (g) => g.title,
      cell: (g) => (g.title === g.type ? html`<a href=${link(["types", g.type])}>${g.type}</a>` : g.title),
    },
    {
      title: "Last 48 hours",
      width: "6rem",
      wide: true,
      end: true,
      sort: recent,
      cell: (g) =>
        html`<${Sparkline}
          label=${`${formatCount(recent(g), "job")} in the last 48 hours`}
          look="bad"
          values=${g.trend}
        />`,
    },
    {
      title: "First seen",
      width: "10.5rem",
      wide: true,
      end: true,
      sort: (g) => Date.parse(g.oldest),
      cell: (g) => html`${g.mayBeOlder && "by "}<${Time} at=${g.oldest} />`,
    },
    {
      title: "Last seen",
      width: "5.5rem",
      wide: true,
      end: true,
      sort: (g) => Date.parse(g.newest),
      cell: (g) => html`<${Time} at=${g.newest} ago />`,
    },
  ];
  if (hasPermission("operate"))
    columns.push({
      title: "Action",
      width: "4.6rem",
      end: true,
      cell: (g) => {
        if (g.error_group && (g.owned ?? 0) >= g.count)
          return html`<${OwnerLink} filter=${{ ...filter, error_group: g.error_group }} />`;
        return (
          g.error_group &&
          html`<button type="button" class="small" aria-label="Retry group" onClick=${() => retryGroup(g, filter)}>
            Retry
          </button>`
        );
      },
    });
  return html`<${Card} title=${title} class="holds-table" actions=${omitted && html`<small>${formatCount(omitted, "smaller group")} not listed</small>`}>
    ${table({
      label: "Error groups",
      sortParam: "sort_errors",
      rows: groups,
      rowKey: (g) => g.error_group ?? g.title + g.error_kind,
      onOpen: (g) => onOpen(g.error_group ?? ""),
      columns,
    })}
  </>`;
}

/** @param {Query} filter */
function useDeadLetters(filter) {
  // Request the brief form of each job, which omits payloads and stack traces.
  const query = { brief: true, state: "failed,timed_out", ...filter };
  return useList("/v1/jobs", { items: "jobs", key: (j) => String(j.id), kind: "job", query });
}

/** @param {{list: ReturnType<typeof useDeadLetters>}} props */
function DeadLetterTable({ list }) {
  return table({
    label: "Dead-letter queue",
    list,
    rows: list.rows,
    rowKey: (j) => String(j.id),
    onOpen: (j) => navigate(link(["jobs", j.id])),
    empty:
      "No dead-lettered jobs. Jobs that fail with no attempts left appear here, where you can retry or delete them.",
    columns: [
      {
        title: "ID",
        sort: (j) => Number(j.id),
        width: "5rem",
        cell: (j) => html`<a href=${link(["jobs", j.id])}>${j.id}</a>`,
      },
      { title: "Type", width: "1fr", cell: jobTitle },
      {
        title: "Error",
        width: "3fr",
        wide: true,
        cell: (j) => errorSummary(j.error),
      },
      {
        title: "Failures",
        sort: (j) => j.failures,
        width: "5.5rem",
        wide: true,
        end: true,
        cell: (j) => formatNumber(j.failures),
      },
      {
        title: "Failed",
        sort: (j) => Date.parse(j.finished_at ?? ""),
        width: "7rem",
        end: true,
        cell: (j) => html`<${Time} at=${j.finished_at} ago />`,
      },
    ],
  });
}
