// Applies an action to listed jobs, or to all jobs that match a filter.

import { html } from "../lib/ui.js";
import { get, namespace, path, queryString, request, send } from "../lib/api.js";
import { onChanges, refreshAll } from "../lib/changes.js";
import { confirmDialog } from "../lib/dialog.js";
import { toQuery, withTerm } from "../lib/filter-syntax.js";
import { formatCount, formatNumber } from "../lib/format.js";
import { fieldOf } from "../lib/json.js";
import { atRevision, mutate } from "../lib/mutate.js";
import { readFresh } from "../lib/recheck.js";
import { link } from "../lib/router.js";
import { isCancelledSaga } from "../lib/sagas.js";
import { toast, toastError } from "../lib/toast.js";
import { jobAllows } from "./job-actions.js";
import { cancellationOrder } from "./cancel-order.js";
import {
  cancelledSagaAdvice,
  owedRollbackAdvice,
  ownerAdvice,
  sagaRetryWarnings,
  warningsFor,
  warningsForMatches,
} from "./jobs-bulk-warnings.js";

/** @import { Api } from "../lib/api_gen.js" */
/** @import { ApiRequest, Draft } from "../lib/routes.js" */

/**
 * @typedef {"cancel" | "retry" | "delete" | "set"} Verb
 * @typedef {{verb: Verb, label: string, done: string, danger?: boolean, skips?: string}} BulkAction  skips has the
 *   usual reasons why the cluster leaves a matching job unchanged.
 * @typedef {Pick<Api<"OperationPreview">, "matched" | "matched_is_lower_bound">} MatchCount
 */

/** @type {BulkAction} */
export const retry = {
  verb: "retry",
  label: "Retry",
  done: "retried",
  skips: `${ownerAdvice} ${cancelledSagaAdvice} A job is also skipped if another job has its unique key.`,
};

/** @type {BulkAction[]} */
export const bulkActions = [
  retry,
  { verb: "set", label: "Edit", done: "updated" },
  { verb: "cancel", label: "Cancel", done: "cancelled", danger: true },
  {
    verb: "delete",
    label: "Delete",
    done: "deleted",
    danger: true,
    skips: `${owedRollbackAdvice} A job is also kept while other jobs depend on it.`,
  },
];

/** The number of IDs that a confirmation lists. */
const maxListedIds = 50;

/** The number of rejections that a result explains. */
const maxListedErrors = 3;

/** @param {string[]} texts */
const paragraphs = (texts) => texts.map((text) => html`<p>${text}</p>`);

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
export const operationRequest = (...args) => request("POST", "/v1/operations", { body: operationBody(...args) });

/**
 * Counts the jobs that an operation would affect.
 * @param {Verb} verb
 * @param {string} filter
 * @param {AbortSignal} [signal]
 */
export async function previewOperation(verb, filter, signal) {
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
export function jobRequest(verb, id, { set, reason }) {
  if (verb === "set") return request("PATCH", path("/v1/jobs/{id}", id), { body: set });
  if (verb === "delete") return request("DELETE", path("/v1/jobs/{id}", id));
  return request("POST", path(`/v1/jobs/{id}/${verb}`, id), reason ? { body: { reason } } : {});
}

/** @param {MatchCount} [m] */
export const formatMatchCount = (m) => (m ? formatNumber(m.matched) + (m.matched_is_lower_bound ? "+" : "") : "…");

/**
 * Shows a bulk operation's progress in a toast. When the operation finishes, the toast shows the
 * result.
 * @param {Api<"Operation">} op
 * @param {BulkAction} way
 */
export function watchOperation(op, way) {
  const where = { namespace: namespace.value }; // the toast stays if the user selects another one
  const cancel = { ...request("POST", path("/v1/operations/{id}/cancel", op.id)), ...where };
  const stop = () => void mutate(cancel).catch((e) => toastError(e, "Stop"));
  const show = toast({
    kind: "busy",
    text: `${way.label}: ${formatCount(op.total, "job")}`,
    progress: 0,
    action: { label: "Stop", run: stop },
  });
  const rejection = (/** @type {Api<"JobError">} */ { job, message }) =>
    html`<br /><a href=${link(["jobs", job], {}, where.namespace)}>Job ${job}</a>: ${message}`;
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
    refreshAll(); // a slow search would otherwise show the jobs as they were
    const rest = [
      now.state === "cancelled" && "stopped early",
      now.awaiting_turn && `${formatNumber(now.awaiting_turn)} queued by an overlap policy`,
      now.skipped && `${formatNumber(now.skipped)} skipped`,
      now.failed && `${formatNumber(now.failed)} rejected`,
      now.error,
    ];
    show({
      kind: now.failed || now.error || (now.skipped && !now.done) ? "error" : "done",
      text: `${formatCount(now.done, "job")} ${way.done}`,
      detail: [
        rest.filter(Boolean).join(", "),
        !!now.skipped && way.skips && html`<br />${way.skips}`,
        now.errors?.slice(0, maxListedErrors).map(rejection),
      ],
    });
  };
  const unsubscribe = onChanges(() => void look());
  void look();
}

/**
 * Counts the jobs that match the filters and can be retried, asks for confirmation and retries them.
 * @param {string[]} filters  They must not overlap.
 */
export const retryMatching = (...filters) => applyToMatching(retry, filters).catch((err) => toastError(err, "Retry"));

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
      else if (code === "precondition_failed") wrong.push(`${noun} ${id} has changed since it was listed`);
      else wrong.push(message.includes(id) ? message : `${noun} ${id}: ${message}`);
    }
    const text = `${formatNumber(done)} of ${formatCount(ids.length, noun)} ${way.done}`;
    show({ kind: "busy", text, progress: (i + 1) / ids.length });
  }

  const rest = [
    stopping && `${formatNumber(stopping)} asked to stop.`,
    unknown && `${formatNumber(unknown)} not confirmed by the cluster, and may have been ${way.done}.`,
    wrong.length && `${formatNumber(wrong.length)} rejected: ${wrong.slice(0, maxListedErrors).join("; ")}`,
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
 * @param {Api<"JobPatch"> | undefined} set
 */
function confirmBulk(way, many, text, set) {
  const changes = Object.entries(set ?? {})
    .map(([name, value]) => `${name} to ${value}`)
    .join(", ");
  return confirmDialog({
    title: `${way.label} ${many}`,
    text: [text, changes && html`<p>It sets ${changes}.</p>`],
    yes: `${way.label} ${many}`,
    danger: way.danger,
    reason: way.verb === "cancel",
  });
}

/**
 * Returns a filter that no job can come to match by being created or by finishing later.
 * @param {Verb} verb
 * @param {string} filter
 */
async function withCutoff(verb, filter) {
  const query = toQuery(filter);
  const selectsWaitingJobs = query["retrying"] || /scheduled/.test(query["state"] ?? "");
  const term = verb === "delete" || (verb === "retry" && !selectsWaitingJobs) ? "finished_before" : "created_before";
  return withTerm(filter, term, (await untilNow(query, term))[term] ?? "");
}

/**
 * Counts the jobs that match the filters, asks for confirmation and starts an operation for each filter. Reports
 * whether it did.
 * @param {BulkAction} way
 * @param {string[]} shown
 * @param {Api<"JobPatch">} [set]
 */
export async function applyToMatching(way, shown, set) {
  const filters = await Promise.all(shown.map((text) => withCutoff(way.verb, text)));
  const count = async () => {
    const previews = await readFresh(() => Promise.all(filters.map((filter) => previewOperation(way.verb, filter))));
    const parts = previews
      .map((preview, i) => ({
        ...preview,
        stored: preview.filter,
        filter: filters[i] ?? "",
        text: shown[i] || "(no filter)",
      }))
      .filter((part) => part.matched || part.matched_is_lower_bound);
    const total = parts.reduce((n, part) => n + part.matched, 0);
    const sagaWarnings = previews.flatMap(sagaRetryWarnings);
    return { parts, total, sagaWarnings, isExact: !parts.some((part) => part.matched_is_lower_bound) };
  };

  let counted = await count();
  while (counted.parts.length) {
    const { parts, total, sagaWarnings, isExact } = counted;
    const queries = parts.map((part) => Object.fromEntries(new URLSearchParams(part.stored)));
    const warnings = await Promise.all(queries.map((query) => warningsForMatches(way.verb, query)));
    const text = html`<p>
        This applies to:${parts.map((p) => html`<br />${formatMatchCount(p)} with <code>${p.text}</code>`)}
      </p>
      ${paragraphs([...new Set([...sagaWarnings, ...warnings.flat()])])}`;
    const reason = await confirmBulk(way, formatCount(total, "job") + (isExact ? "" : " or more"), text, set);
    if (reason === null) return false;

    // An older job can come to match while the dialog is open, for example by moving to another queue.
    counted = await count();
    if (isExact && counted.total > total) {
      toast({ text: "More jobs match now. Check the number, and confirm again." });
      continue;
    }
    for (const { filter } of parts)
      watchOperation(await startOperation(way.verb, filter, { reason: reason || undefined, set }), way);
    return true;
  }
  const advice = counted.sagaWarnings.join(" ") || ownerAdvice;
  throw new Error(
    way === retry ? `None of the matching jobs can be retried here. ${advice}` : "No job matches any longer.",
  );
}

/**
 * Reports whether a retry of several jobs includes a job. Like an operation, it skips a cancelled saga and a child
 * that no parent waits for.
 * @param {Api<"Job">} job
 */
async function isRetriedInBulk(job) {
  if (isCancelledSaga(job)) return false;
  if (!job.parent || !job.finished_at) return true;
  const plan = await get(path("/v1/jobs/{id}/retry-plan", job.id)).catch((err) => {
    if (err.status !== 409) throw err;
  });
  return plan?.jobs.length === 1 && !plan.former_parent;
}

/** @param {Api<"Job">[]} jobs */
function listIds(jobs) {
  const ids = jobs.slice(0, maxListedIds).map((job) => job.id);
  const more = jobs.length > ids.length ? ` and ${formatNumber(jobs.length - ids.length)} more` : "";
  return `${jobs.length > 1 ? "jobs" : "job"} ${ids.join(", ")}${more}`;
}

/**
 * Lists the jobs, asks for confirmation and changes them. Reports whether it started to.
 * @param {BulkAction} way
 * @param {Api<"Job">[]} selected
 * @param {Api<"JobPatch"> | undefined} set
 */
export async function applyToListed(way, selected, set) {
  const allowed = await Promise.all(
    selected.map((job) => jobAllows[way.verb](job) && (way !== retry || isRetriedInBulk(job))),
  );
  const jobs = selected.filter((_, i) => allowed[i]).sort((a, b) => a.id - b.id);
  const skipped = selected.filter((_, i) => !allowed[i]);
  const reasons = [
    skipped.some((job) => job.parent ?? job.run_step) && ownerAdvice,
    skipped.some(isCancelledSaga) && cancelledSagaAdvice,
  ];
  const advice = way === retry ? reasons.filter(Boolean).join(" ") : "";
  if (!jobs.length) throw new Error(`None of these jobs can be ${way.done} here. ${advice}`);

  const text = html`<p>This applies to ${listIds(jobs)}.</p>
    ${skipped.length > 0 && html`<p>It skips ${listIds(skipped)}. ${advice}</p>`}
    ${paragraphs(await warningsFor(way.verb, jobs))}`;
  const reason = await confirmBulk(way, formatCount(jobs.length, "job"), text, set);
  if (reason === null) return false;

  const ordered = way.verb === "cancel" ? cancellationOrder(jobs) : jobs;
  // Someone may have cancelled or retried a job since it was listed.
  const needsRevision = way === retry || way.verb === "delete";
  const revisions = new Map(ordered.map((job) => [String(job.id), needsRevision ? job.revision : undefined]));
  void applyToEach([...revisions.keys()], way, (id) =>
    atRevision(jobRequest(way.verb, id, { set, reason }), revisions.get(id)),
  );
  return true;
}
