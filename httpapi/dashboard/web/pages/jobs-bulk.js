// Bulk actions on the selected jobs, or on all jobs that match the filter.

import { html, useEffect, useState } from "../lib/ui.js";
import { showCommands } from "../lib/action.js";
import { mutate } from "../lib/mutate.js";
import { cliFlags, get, namespace, path, queryString, request, send } from "../lib/api.js";
import { confirmDialog, openDialog } from "../lib/dialog.js";
import { onChanges } from "../lib/changes.js";
import { toQuery, withTerm } from "../lib/filter-syntax.js";
import { SchemaField } from "../lib/form.js";
import { Icon } from "../lib/icons.js";
import { fieldOf } from "../lib/json.js";
import { hasPermission, executionTarget, jobTarget } from "../lib/access.js";
import { toastError, toast } from "../lib/toast.js";
import { formatCount, formatNumber } from "../lib/format.js";
import { jobAllows, pinnedVersionField } from "./job-actions.js";

/** @import { Api } from "../lib/api_gen.js" */
/** @import { ApiRequest, Draft } from "../lib/routes.js" */

/**
 * @typedef {"cancel" | "retry" | "delete" | "set"} Verb
 * @typedef {{verb: Verb, label: string, done: string, danger?: boolean}} BulkAction
 * @typedef {Pick<Api<"OperationPreview">, "matched" | "matched_is_lower_bound">} MatchCount
 */

/** @type {BulkAction} */
export const retry = { verb: "retry", label: "Retry", done: "retried" };

/** @type {BulkAction[]} */
const bulkActions = [
  retry,
  { verb: "set", label: "Edit", done: "updated" },
  { verb: "cancel", label: "Cancel", done: "cancelled", danger: true },
  { verb: "delete", label: "Delete", done: "deleted", danger: true },
];

/** The number of IDs that a confirmation lists. */
const maxListedIds = 50;

/**
 * Limits a query to the jobs that exist or have finished by now. An action then affects only the jobs that its
 * confirmation has counted, however long the user takes.
 * @param {Record<string, string>} query
 * @param {"created_before" | "finished_before"} term
 * @returns {Promise<Record<string, string>>}
 */
export async function untilNow(query, term) {
  const { at } = await get("/v1/changes"); // the browser's clock may be wrong
  return { [term]: at, ...query };
}

/**
 * Describes a bulk operation on all jobs that match a filter.
 * @param {Verb} action
 * @param {string} filter
 * @param {Draft<Partial<Api<"OperationRequest">>>} [more]
 */
const operationBody = (action, filter, more) => ({
  action,
  filter: queryString(toQuery(filter)).slice(1) || {},
  ...more,
});

/** @param {Parameters<typeof operationBody>} args */
const operationRequest = (...args) => request("POST", "/v1/operations", { body: operationBody(...args) });

/**
 * Counts the jobs that an operation would affect.
 * @param {Verb} verb
 * @param {string} filter
 * @param {AbortSignal} [signal]
 */
async function previewOperation(verb, filter, signal) {
  const set = verb === "set" ? { priority: 4 } : undefined;
  return send(request("POST", "/v1/operations/preview", { body: operationBody(verb, filter, { set }) }), signal);
}

/** @param {Parameters<typeof operationRequest>} args */
const startOperation = (...args) => mutate(operationRequest(...args));

/**
 * Returns the request that applies an action to one job.
 * @param {Verb} verb
 * @param {string} id
 * @param {{set?: Api<"JobPatch"> | undefined, reason?: string}} options
 */
function jobRequest(verb, id, { set, reason }) {
  if (verb === "set") return request("PATCH", path("/v1/jobs/{id}", id), { body: set });
  if (verb === "delete") return request("DELETE", path("/v1/jobs/{id}", id));
  return request("POST", path(`/v1/jobs/{id}/${verb}`, id), reason ? { body: { reason } } : {});
}

/** @param {MatchCount} [m] */
const formatMatchCount = (m) => (m ? formatNumber(m.matched) + (m.matched_is_lower_bound ? "+" : "") : "…");

/** The fields of waiting jobs that can be edited in bulk. */
const bulkEditSchema = {
  type: "object",
  properties: {
    priority: {
      type: "integer",
      minimum: 0,
      maximum: 9,
      title: "Priority",
      description: "Jobs with a higher priority run first.",
    },
    queue: { type: "string", title: "Queue" },
    delay: { type: "string", title: "Delay", description: "A duration such as 10m. Use 0s to run now." },
    pinned_version: pinnedVersionField,
  },
};

/** @param {{close: (set?: object) => void}} props */
function BulkEditForm({ close }) {
  const [value, setValue] = useState({});
  return html`<form
    onSubmit=${(/** @type {Event} */ e) => {
      e.preventDefault();
      close(value);
    }}
  >
    <p>Only pending and scheduled jobs can be edited. Leave a field empty to keep it unchanged.</p>
    <${SchemaField} schema=${bulkEditSchema} value=${value} onChange=${setValue} />
    <footer>
      <button type="button" onClick=${() => close()}>Cancel</button>
      <button class="primary" disabled=${!Object.keys(value).length}>Continue</button>
    </footer>
  </form>`;
}

/**
 * Shows a bulk operation's progress in a toast. When the operation finishes, the toast shows the
 * result.
 * @param {Api<"Operation">} op
 * @param {BulkAction} way
 */
function watchOperation(op, way) {
  const where = { namespace: namespace.value }; // the toast stays if the user selects another one
  const cancel = { ...request("POST", path("/v1/operations/{id}/cancel", op.id)), ...where };
  const stop = () => void mutate(cancel).catch((e) => toastError(e, "Stop"));
  const show = toast({
    kind: "busy",
    text: `${way.label}: ${formatCount(op.total, "job")}`,
    progress: 0,
    action: { label: "Stop", run: stop },
  });
  let hasFinished = false;
  const look = async () => {
    const now = await send({ ...request("GET", path("/v1/operations/{id}", op.id)), ...where }).catch(() => null);
    if (!now || hasFinished) return; // after an error, try again on the next change notification
    if (!now.finished_at) {
      const text = `${formatNumber(now.done)} of ${formatCount(now.total, "job")} ${way.done}`;
      return show({ kind: "busy", text, progress: now.progress / 100, action: { label: "Stop", run: stop } });
    }
    hasFinished = true;
    unsubscribe();
    const rest = [
      now.state === "cancelled" && "stopped early",
      now.awaiting_turn && `${formatNumber(now.awaiting_turn)} queued by an overlap policy`,
      now.skipped && `${formatNumber(now.skipped)} skipped`,
      now.failed && `${formatNumber(now.failed)} rejected`,
      now.error,
    ];
    show({
      kind: now.failed || now.error ? "error" : "done",
      text: `${formatCount(now.done, "job")} ${way.done}`,
      detail: rest.filter(Boolean).join(", "),
    });
  };
  const unsubscribe = onChanges(() => void look());
  void look();
}

/**
 * Counts the jobs that match the filters and can be retried, asks for confirmation and retries them.
 * @param {string[]} filters  They must not overlap.
 */
export async function retryMatching(...filters) {
  try {
    const counts = await Promise.all(
      filters.map(async (filter) => ({
        ...(await previewOperation("retry", filter)),
        filter,
      })),
    );
    const found = counts.filter((c) => c.matched || c.matched_is_lower_bound);
    if (!found.length)
      throw new Error(
        "None of the matching jobs can be retried here. Open a child job or its root to retry it. Retry the job of a workflow step through its run.",
      );
    const total = found.reduce((n, c) => n + c.matched, 0);
    const title = `Retry ${formatCount(total, "job")}${found.some((c) => c.matched_is_lower_bound) ? " or more" : ""}`;
    const text = html`These jobs will run again
    now:${found.map((c) => html`<br />${formatMatchCount(c)} with <code>${c.filter}</code>`)}`;
    if ((await confirmDialog({ title, text, yes: title })) === null) return;
    for (const { filter } of found) watchOperation(await startOperation("retry", filter), retry);
  } catch (err) {
    toastError(err, "Retry");
  }
}

/**
 * Applies an action to the given jobs or runs, one request at a time.
 * @param {string[]} ids
 * @param {BulkAction} way
 * @param {(id: string) => ApiRequest} requestFor
 */
export async function applyToEach(ids, way, requestFor, noun = "job") {
  const where = { namespace: namespace.value };
  const show = toast({ kind: "busy", text: way.label, progress: 0 });
  let [done, stopping, unknown] = [0, 0, 0];
  /** @type {string[]} */
  const wrong = [];
  for (const [i, id] of ids.entries()) {
    try {
      const result = await mutate({ ...requestFor(id), ...where });
      const isCancelled = fieldOf(result, "state") === "cancelled";
      if (way.verb === "retry" && isCancelled)
        wrong.push(`The retry of ${noun} ${id} did not start: ${fieldOf(result, "reason")}.`);
      else if (way.verb === "cancel" && !isCancelled) stopping++;
      else done++;
    } catch (err) {
      const { code, message } = /** @type {import("../lib/api.js").Problem} */ (err);
      if (code === "outcome_unknown") unknown++;
      else wrong.push(message);
    }
    const text = `${formatNumber(done)} of ${formatCount(ids.length, noun)} ${way.done}`;
    show({ kind: "busy", text, progress: (i + 1) / ids.length });
  }

  const rest = [
    stopping && `${formatNumber(stopping)} asked to stop.`,
    unknown && `${formatNumber(unknown)} not confirmed by the cluster, and may have been ${way.done}.`,
    wrong.length && `${formatNumber(wrong.length)} rejected: ${wrong.slice(0, 3).join("; ")}`,
  ];
  show({
    kind: wrong.length || unknown ? "error" : "done",
    text: `${formatCount(done, noun)} ${way.done}`,
    detail: rest.filter(Boolean).join(" "),
  });
}

/**
 * @param {BulkAction} way
 * @param {string} many  The number of jobs, in words.
 * @param {import("../lib/ui.js").Children} text
 */
const confirmBulk = (way, many, text) =>
  confirmDialog({
    title: `${way.label} ${many}`,
    text,
    yes: `${way.label} ${many}`,
    danger: way.danger,
    reason: way.verb === "cancel",
  });

/**
 * Counts the jobs that match a filter, asks for confirmation and starts an operation. Reports whether it did.
 * @param {BulkAction} way
 * @param {string} shown
 * @param {Api<"JobPatch"> | undefined} set
 */
async function applyToMatching(way, shown, set) {
  const term = way.verb === "delete" ? "finished_before" : "created_before";
  const filter = withTerm(shown, term, (await untilNow(toQuery(shown), term))[term] ?? "");
  const many = `${formatMatchCount(await previewOperation(way.verb, filter))} jobs`;
  const text = html`This applies to all jobs that currently match <code>${shown || "(no filter)"}</code>. You can stop
    the operation while it runs.`;
  const reason = await confirmBulk(way, many, text);
  if (reason === null) return false;
  watchOperation(await startOperation(way.verb, filter, { reason: reason || undefined, set }), way);
  return true;
}

/**
 * Reports whether a retry of several jobs includes a job. It skips a child that no parent waits for.
 * @param {Api<"Job">} job
 */
async function isAwaitedOrRoot({ id, parent, finished_at }) {
  if (!parent || !finished_at) return true;
  const plan = await get(path("/v1/jobs/{id}/retry-plan", id)).catch((err) => {
    if (err.status !== 409) throw err;
  });
  return plan?.jobs.length === 1 && !plan.former_parent;
}

/**
 * Lists the jobs, asks for confirmation and changes them. Reports whether it started to.
 * @param {BulkAction} way
 * @param {Api<"Job">[]} jobs
 * @param {Api<"JobPatch"> | undefined} set
 */
async function applyToListed(way, jobs, set) {
  const included = await Promise.all(jobs.map((job) => way !== retry || isAwaitedOrRoot(job)));
  // Jobs with an ordering key keep their order in a retry, and none starts because the one ahead is cancelled.
  const ids = jobs
    .filter((_, i) => included[i])
    .sort((a, b) => (way.verb === "cancel" ? b.id - a.id : a.id - b.id))
    .map((job) => String(job.id));
  if (!ids.length) throw new Error("No parent waits for these child jobs. Open one to retry it.");

  const more = ids.length > maxListedIds ? ` and ${formatNumber(ids.length - maxListedIds)} more` : "";
  const text = `This applies to ${ids.length > 1 ? "jobs" : "job"} ${ids.slice(0, maxListedIds).join(", ")}${more}.`;
  const reason = await confirmBulk(way, formatCount(ids.length, "job"), text);
  if (reason === null) return false;
  void applyToEach(ids, way, (id) => jobRequest(way.verb, id, { set, reason }));
  return true;
}

/** @param {{filter: string, selection: import("../lib/list.js").Selection<Api<"Job">>}} props */
export function BulkActionBar({ filter, selection }) {
  const { all, rows: jobs } = selection;
  const [counts, setCounts] = useState(/** @type {Partial<Record<Verb, MatchCount>>} */ ({}));
  // If all matching jobs are selected, send a dry run of each action to count the jobs that the
  // action would affect. Each action's button stays disabled until the count arrives.
  useEffect(() => {
    setCounts({});
    if (!all) return;
    const end = new AbortController();
    for (const { verb } of bulkActions) {
      previewOperation(verb, filter, end.signal).then(
        (m) => setCounts((c) => ({ ...c, [verb]: m })),
        (e) =>
          end.signal.aborted ||
          setCounts((c) => ({ ...c, [verb]: { matched: 0, matched_is_lower_bound: false, error: e } })),
      );
    }
    return () => end.abort();
  }, [all, filter]);
  if (!jobs.length && !all) return null;
  const permitted = bulkActions.filter(({ verb }) => {
    if (all) return hasPermission("operate");
    const target = verb === "retry" || verb === "set" ? executionTarget : jobTarget;
    return jobs.every((job) => hasPermission(verb === "delete" ? "operate" : "submit", target(job)));
  });
  const eligible = (/** @type {Verb} */ verb) => jobs.filter(jobAllows[verb]).map((job) => String(job.id));
  const clear = () => selection.set([]);
  const run = async (/** @type {BulkAction} */ way) => {
    /** @type {Api<"JobPatch"> | undefined} */
    const set =
      way.verb === "set"
        ? await openDialog("Edit jobs", (close) => html`<${BulkEditForm} close=${close} />`)
        : undefined;
    if (way.verb === "set" && !set) return;
    if (await (all ? applyToMatching(way, filter, set) : applyToListed(way, jobs.filter(jobAllows[way.verb]), set)))
      clear();
  };
  const commands = () =>
    showCommands(
      permitted
        .filter(({ verb }) => all || eligible(verb).length)
        .map(({ label, verb }) => {
          const set = verb === "set" ? { priority: 9 } : undefined;
          const [first = ""] = eligible(verb);
          return {
            label,
            call: all ? operationRequest(verb, filter, { set }) : jobRequest(verb, first, { set }),
            cli: [
              "job",
              verb,
              ...(all ? ["--filter", queryString(toQuery(filter)).slice(1) || "created_before=0s"] : eligible(verb)),
              ...cliFlags(set ?? {}),
            ],
          };
        }),
    );
  return html`<div class="bulk" role="group" aria-label="Selected jobs">
    <b role="status">${all ? "All matching jobs selected" : formatCount(jobs.length, "job") + " selected"}</b>
    <span class="actions">
      ${permitted.map((w) => {
        const n = counts[w.verb];
        return html`<button
          type="button"
          class=${w.danger ? "danger" : ""}
          disabled=${all ? !n?.matched && !n?.matched_is_lower_bound : !eligible(w.verb).length}
          onClick=${() => run(w).catch((err) => toastError(err, w.label))}
        >
          ${w.label} ${all && html`<small>${formatMatchCount(n)}</small>`}
        </button>`;
      })}
      ${
        permitted.length > 0 &&
        html`<button type="button" class="plain" aria-label="Show CLI commands" onClick=${commands}>
          <${Icon} name="terminal" />
        </button>`
      }
      <button type="button" class="plain" aria-label="Clear selection" onClick=${clear}>
        <${Icon} name="close" />
      </button>
    </span>
  </div>`;
}
