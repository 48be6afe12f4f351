// Retries or deletes the dead letters that match a filter.

import { useEffect, useState } from "../lib/ui.js";
import { hasPermission } from "../lib/access.js";
import { performAction } from "../lib/action.js";
import { cliFlags, get, queryString, request, send } from "../lib/api.js";
import { openFormDialog } from "../lib/form-dialog.js";
import { formatCount, formatNumber } from "../lib/format.js";
import { sameJson } from "../lib/json.js";
import { toast } from "../lib/toast.js";
import { bulkActions, untilNow, watchOperation } from "./jobs-bulk.js";
import { ownerAdvice, sagaRetryWarnings, textFilterWarning, warningsForMatches } from "./jobs-bulk-warnings.js";

/** @import { Api } from "../lib/api_gen.js" */

/** @typedef {Record<string, string>} Query */

/** @param {number} [owned]  The number of jobs that only their run or root job can retry. */
const skipNotice = (owned) => (owned ? ` ${formatCount(owned, "other job")} will be skipped. ${ownerAdvice}` : "");

/**
 * Returns the orrery flags that select the same jobs as a filter.
 * @param {Query} filter
 */
export const filterFlags = (filter) => (queryString(filter) ? ["--filter", queryString(filter).slice(1)] : ["--all"]);

/**
 * Shows a toast with the number of jobs that were changed. If the change continues in the
 * background as a bulk operation, the toast shows its progress and result.
 * @param {Api<"DeadLetterResult">} response
 * @param {string} verb
 */
export function toastResult(response, verb) {
  const { operation } = response;
  const way = bulkActions.find(({ done }) => done === verb);
  if (operation && way) watchOperation(operation, way);
  else if (response.dependency_deleted)
    toast({
      kind: "error",
      text: `${formatCount(response.changed, "job")} ${verb}`,
      detail: `These jobs were skipped, because a job that they depend on was deleted: ${response.dependency_deleted.join(", ")}. Open one to run it anyway.`,
    });
  else if (response.changed < response.matched)
    toast({
      kind: response.changed ? "done" : "error",
      text: `${formatNumber(response.changed)} of ${formatCount(response.matched, "job")} ${verb}`,
      detail: response.need_step
        ? `Open these jobs to retry them from a step: ${response.need_step.join(", ")}.`
        : way?.skips,
    });
  else if (response.awaiting_turn)
    toast({
      text: `${formatCount(response.changed, "job")} ${verb}`,
      detail: `${formatNumber(response.awaiting_turn)} queued, because a schedule's overlap policy allows one job at a time.`,
    });
  else toast({ text: `${formatCount(response.changed, "job")} ${verb}` });
}

/**
 * Counts the jobs that a retry would include, and returns a filter that selects no later ones.
 * @param {Query} shown
 */
async function previewRetry(shown) {
  const filter = await untilNow(shown, "finished_before");
  const preview = await send(request("POST", "/v1/dead-letters/retry", { body: { filter, dry_run: true } }));
  const warnings = [...sagaRetryWarnings(preview), textFilterWarning(shown)].join(" ");
  return { ...preview, filter, warnings, jobs: formatCount(preview.matched, "job") };
}

/**
 * Returns the confirmation and the request for a retry without changes.
 * @param {Query} shown
 */
export async function reviewRetry(shown, which = "") {
  const { filter, jobs, owned, warnings } = await previewRetry(shown);
  return {
    confirm: `${jobs}${which} will be retried without changes.${skipNotice(owned)} ${warnings}`,
    yes: `Retry ${jobs}`,
    call: request("POST", "/v1/dead-letters/retry", { body: { filter } }),
  };
}

/**
 * Reports whether a retry would skip every job. That takes a dry run, because a child counts as owned even while
 * its parent waits for it.
 * @param {Query} filter
 * @param {Api<"DeadLetters"> | undefined} letters
 */
export function useNothingToRetry(filter, letters) {
  const { total = 0, owned = 0, total_is_lower_bound } = letters ?? {};
  const allAreOwned = total > 0 && owned >= total && !total_is_lower_bound && hasPermission("operate");
  const [isNone, setIsNone] = useState(false);
  useEffect(() => {
    let isCurrent = allAreOwned;
    setIsNone(false);
    if (allAreOwned)
      previewRetry(filter).then(
        ({ matched }) => isCurrent && setIsNone(!matched),
        () => {},
      );
    return () => void (isCurrent = false);
  }, [allAreOwned, total, filter]);
  return isNone;
}

/**
 * Opens a form that retries the matching jobs, optionally with a different payload or queue.
 * @param {Query} shown
 */
export async function retryWithChanges(shown) {
  const { filter, jobs: many, warnings } = await previewRetry(shown);
  const { jobs, total } = await get("/v1/dead-letters", { ...filter, limit: 1 });
  // A job with saved steps rejects any payload, even its own.
  /** @type {(value: {payload?: unknown}, before: {payload?: unknown}) => unknown} */
  const newPayload = ({ payload }, before) => (sameJson(payload, before.payload) ? undefined : payload);
  const response = await openFormDialog({
    title: `Retry ${many}`,
    text: `Values you enter replace the current values. Leave a field empty to keep it unchanged. ${warnings}`,
    schema: {
      type: "object",
      properties: {
        payload: { description: "The new payload for every matching job." },
        queue: { type: "string" },
      },
    },
    value: total === 1 ? { payload: jobs[0]?.payload } : {},
    yes: "Retry",
    call: (/** @type {Api<"DeadLetterRetryRequest">} */ value, before) =>
      request("POST", "/v1/dead-letters/retry", { body: { filter, ...value, payload: newPayload(value, before) } }),
    cli: (value, before) => [
      "dead",
      "retry",
      ...filterFlags(filter),
      ...cliFlags({ payload: newPayload(value, before), to_queue: value.queue }),
    ],
  });
  if (response) toastResult(response, "retried");
}

/**
 * Counts the matching jobs, asks for confirmation and permanently deletes them.
 * @param {Query} shown
 */
export async function purge(shown) {
  const filter = await untilNow(shown, "finished_before");
  const call = request("POST", "/v1/dead-letters/purge", { body: { filter } });
  const { matched } = await send({ ...call, body: { filter, dry_run: true } });
  const warnings = await warningsForMatches("delete", { state: "failed,timed_out", ...filter });
  await performAction({
    label: `Delete ${formatCount(matched, "job")}`,
    danger: true,
    confirm: ["This permanently deletes the jobs, including their payloads, results and logs.", ...warnings].join(" "),
    call,
    then: (a) => toastResult(a, "deleted"),
  });
}

/**
 * Asks for confirmation, and retries the jobs of an error group that match the filter.
 * @param {Api<"DeadLetterGroup">} group
 * @param {Query} shown
 */
export function retryGroup(group, shown) {
  const filter = { ...shown, error_group: group.error_group ?? "" };
  const error = group.summary ?? group.message ?? group.error_kind;
  return performAction({
    label: "Retry",
    review: () => reviewRetry(filter, ` of ${group.title} with an error like "${error}"`),
    call: request("POST", "/v1/dead-letters/retry", { body: { filter } }),
    then: (response) => toastResult(response, "retried"),
  });
}
