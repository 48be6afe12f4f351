// The dead-letter queue page. It lists the jobs that have failed permanently, grouped by error. The
// user can retry or delete these jobs.

import { html, useMemo } from "../lib/ui.js";
import { Actions, performAction } from "../lib/action.js";
import { cliFlags, get, queryString, send } from "../lib/api.js";
import { openFormDialog } from "../lib/form-dialog.js";
import { StaleSearchNotice } from "../lib/auto-refresh.js";
import { Filter } from "../lib/filter.js";
import { toQuery, withTerm } from "../lib/filter-syntax.js";
import { useList } from "../lib/list.js";
import { useResource } from "../lib/resource.js";
import { navigate, link, setQuery } from "../lib/router.js";
import { Card, ErrorMessage, PageHeader } from "../lib/components.js";
import { Table } from "../lib/table.js";
import { toastError, toast } from "../lib/toast.js";
import { Time, formatCount, formatNumber } from "../lib/format.js";

/** @typedef {Record<string, string>} Query */

/**
 * Returns the orrery flags that select the same jobs as a filter.
 * @param {Query} filter
 */
const filterFlags = (filter) => (queryString(filter) ? ["--filter", queryString(filter).slice(1)] : ["--all"]);

/**
 * Shows a toast with the number of jobs that were changed. If the change continues in the
 * background as a bulk operation, the toast also links to the list of bulk operations.
 * @param {any} response
 * @param {string} verb
 */
function toastResult(response, verb) {
  const { operation } = response;
  if (operation)
    toast({
      text: `${formatCount(operation.total, "job")} will be ${verb} in the background`,
      action: { label: "View", run: () => navigate(link("operations")) },
    });
  else toast({ text: `${formatCount(response.changed, "job")} ${verb}` });
}

/**
 * Opens a form that retries the matching jobs, optionally with a different payload or queue.
 * @param {Query} filter
 */
async function redriveWithChanges(filter) {
  try {
    const { jobs, total } = await get("/v1/dead-letters", { ...filter, limit: 1 });
    const response = await openFormDialog({
      title: `Retry ${formatCount(total, "job")}`,
      text: "Values you enter replace the current values. Leave a field empty to keep it unchanged.",
      schema: {
        type: "object",
        properties: {
          payload: { description: "The new payload for every matching job." },
          queue: { type: "string" },
        },
      },
      value: total === 1 ? { payload: jobs[0]?.payload } : {},
      yes: "Retry",
      call: (value) => ({ method: "POST", path: "/v1/dead-letters/redrive", body: { filter, ...value } }),
      cli: ({ payload, queue }) => [
        "dead",
        "redrive",
        ...filterFlags(filter),
        ...cliFlags({ payload, to_queue: queue }),
      ],
    });
    if (response) toastResult(response, "retried");
  } catch (err) {
    toastError(err, "Retry");
  }
}

/**
 * Counts the matching jobs, asks for confirmation and permanently deletes them.
 * @param {Query} filter
 */
async function purge(filter) {
  const call = { method: "POST", path: "/v1/dead-letters/purge", body: { filter } };
  try {
    const { matched } = await send({ ...call, body: { filter, dry_run: true } });
    await performAction({
      label: `Delete ${formatCount(matched, "job")}`,
      danger: true,
      confirm: "This permanently deletes the jobs, including their payloads, results and logs.",
      call,
      then: (a) => toastResult(a, "deleted"),
    });
  } catch (err) {
    toastError(err, "Delete");
  }
}

/** @param {{query: Record<string, string>}} props */
export default function DeadLetters({ query }) {
  const text = query["filter"] ?? "";
  const filter = useMemo(() => toQuery(text), [text]);
  const all = useResource("/v1/dead-letters", { query: { ...filter, limit: 1 }, watch: ["job"] });
  const total = all.data?.total ?? 0;
  const which = filterFlags(filter);
  const redrive = { method: "POST", path: "/v1/dead-letters/redrive", body: { filter } };
  return html`<${PageHeader} title="Dead-letter queue" note=${all.data && `${formatCount(total, "job")}${all.data.total_is_lower_bound ? " or more" : ""} failed with no attempts left`}>
      ${
        total > 0 &&
        html`<${Actions}
          of=${[
            {
              label: "Retry",
              needs: "operate",
              primary: true,
              confirm: `${formatCount(total, "job")} will be retried without changes.`,
              call: redrive,
              cli: ["dead", "redrive", ...which],
              then: (/** @type {any} */ a) => toastResult(a, "retried"),
            },
            {
              label: "Retry with changes",
              needs: "operate",
              call: redrive,
              cli: ["dead", "redrive", ...which, "--payload", "@payload.json"],
              run: () => void redriveWithChanges(filter),
            },
            {
              label: "Delete",
              needs: "operate",
              danger: true,
              call: { method: "POST", path: "/v1/dead-letters/purge", body: { filter } },
              cli: ["dead", "purge", ...which],
              run: () => void purge(filter),
            },
          ]}
        />`
      }
    </>
    <div class="bar">
      <${Filter} path="/v1/dead-letters" value=${text} placeholder="type=email.send text=refused …" onChange=${(/** @type {string} */ t) => setQuery({ filter: t })} />
    </div>
    <${StaleSearchNotice} />
    ${all.error && html`<${ErrorMessage} error=${all.error} retry=${all.reload} />`}
    ${
      all.data?.groups.length > 0 &&
      html`<${Card} title="Errors" class="holds-table">
        <${Table}
          label="Error groups"
          rows=${all.data.groups}
          rowKey=${(/** @type {any} */ g) => g.error_group ?? g.type + g.error_kind}
          onOpen=${(/** @type {any} */ g) => setQuery({ filter: withTerm(text, "error_group", filter["error_group"] ? "" : g.error_group) })}
          columns=${[
            { title: "Jobs", width: "4rem", end: true, cell: (/** @type {any} */ g) => formatNumber(g.count) },
            {
              title: "Error",
              width: "4fr",
              cell: (/** @type {any} */ g) => html`<span title=${g.message}>${g.message ?? g.error_kind}</span>`,
            },
            { title: "Type", width: "1.5fr", wide: true, cell: (/** @type {any} */ g) => g.type },
            { title: "Kind", width: "1fr", wide: true, cell: (/** @type {any} */ g) => g.error_kind },
            {
              title: "Last seen",
              width: "6.5rem",
              end: true,
              cell: (/** @type {any} */ g) => html`<${Time} at=${g.newest} ago />`,
            },
          ]}
        />
      </>`
    }
    <${DeadLetterTable} filter=${filter} />`;
}

/** @param {{filter: Query}} props */
function DeadLetterTable({ filter }) {
  // Request the brief form of each job, which omits payloads and stack traces.
  const query = { brief: true, state: "failed,timed_out", ...filter };
  const list = useList("/v1/jobs", { items: "jobs", key: (j) => String(j.id), kind: "job", query });
  return html`<${Table}
    label="Dead-letter queue"
    list=${list}
    rows=${list.rows}
    rowKey=${(/** @type {any} */ j) => String(j.id)}
    onOpen=${(/** @type {any} */ j) => navigate(link(["jobs", j.id]))}
    empty="No dead-lettered jobs. Jobs that fail with no attempts left appear here, where you can retry or delete them."
    columns=${[
      {
        title: "ID",
        sort: (/** @type {any} */ j) => Number(j.id),
        width: "5rem",
        cell: (/** @type {any} */ j) => html`<a href=${link(["jobs", j.id])}>${j.id}</a>`,
      },
      { title: "Type", width: "1fr", cell: (/** @type {any} */ j) => j.type },
      { title: "Error", width: "3fr", wide: true, cell: (/** @type {any} */ j) => j.error?.message },
      {
        title: "Failures",
        sort: (/** @type {any} */ j) => j.failures,
        width: "5.5rem",
        wide: true,
        end: true,
        cell: (/** @type {any} */ j) => formatNumber(j.failures),
      },
      {
        title: "Failed",
        sort: (/** @type {any} */ j) => Date.parse(j.finished_at),
        width: "7rem",
        end: true,
        cell: (/** @type {any} */ j) => html`<${Time} at=${j.finished_at} ago />`,
      },
    ]}
  />`;
}
