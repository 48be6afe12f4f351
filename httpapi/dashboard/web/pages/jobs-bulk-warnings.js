// What the user must know before an action on several jobs, and why the action skips some.

import { get, getIfExists, path } from "../lib/api.js";
import { formatCount } from "../lib/format.js";
import { countWarnings, jobWarnings } from "../lib/job-warnings.js";
import { isUndecided, owesRollback } from "../lib/sagas.js";

/** @import { Api } from "../lib/api_gen.js" */

/** @typedef {Parameters<typeof jobWarnings>[0]} Verb */

export const ownerAdvice =
  "The job of a workflow step can be retried only through its run. Retry a child job from its own page or, if its parent has failed, from the parent's.";

export const cancelledSagaAdvice = "A job that was cancelled during its saga can be retried only from its own page.";
const undecidedSagaWarning =
  "An undecided saga continues. Each step with an unknown outcome runs again, with the same idempotency key.";
export const owedRollbackAdvice = "A job with an unfinished saga is kept. Roll it back or delete it on its own page.";

/**
 * Returns what a retry does with the sagas that its preview has counted.
 * @param {Api<"OperationPreview"> | Api<"DeadLetterResult">} preview
 */
export const sagaRetryWarnings = ({ undecided_sagas, cancelled_sagas, need_step }) =>
  [
    undecided_sagas &&
      `This continues ${formatCount(undecided_sagas, "undecided saga")}. Each step with an unknown outcome runs again, with the same idempotency key.`,
    cancelled_sagas && `It skips ${formatCount(cancelled_sagas, "cancelled job")}. ${cancelledSagaAdvice}`,
    need_step && `It skips the jobs that can be retried only from a step: ${need_step.join(", ")}.`,
  ].filter((warning) => typeof warning === "string");

/** The number of a filter's newest jobs that are checked for warnings. */
const maxCheckedJobs = 500;

/** The number of jobs with durable steps that are loaded in full for that check. */
const maxLoadedJobs = 50;

/** @param {Record<string, string>} query */
export const textFilterWarning = (query) =>
  query["text"] ? "The term text= also matches payloads and labels. To match only errors, use error=." : "";

/**
 * Returns the warnings that the action would show for each of the jobs.
 * @param {Verb} verb
 * @param {Api<"Job">[]} jobs
 */
export async function warningsFor(verb, jobs) {
  // A listed job lacks the details of its steps, which determine what its cancellation does.
  const durable = verb === "cancel" ? jobs.filter((job) => job.steps) : [];
  const loaded = await Promise.all(
    durable.slice(0, maxLoadedJobs).map((job) => getIfExists(path("/v1/jobs/{id}", job.id))),
  );
  const warnings = jobs.flatMap((job) => jobWarnings(verb, loaded.find((full) => full?.id === job.id) ?? job));
  if (verb === "delete") warnings.push(...jobs.filter(owesRollback).map(() => owedRollbackAdvice));
  if (verb === "retry") warnings.push(...jobs.filter(isUndecided).map(() => undecidedSagaWarning));
  const unchecked = durable.length - loaded.length;
  return [
    ...countWarnings(warnings),
    ...(unchecked
      ? [`${formatCount(unchecked, "more job")} with durable steps may have descendants, which are cancelled too.`]
      : []),
  ];
}

/**
 * Returns the warnings for an action on the jobs that match a query.
 * @param {Verb} verb
 * @param {Record<string, string>} query
 */
export async function warningsForMatches(verb, query) {
  const warnings = [textFilterWarning(query)];
  if (verb === "cancel" || verb === "delete") {
    const { jobs, next_cursor } = await get("/v1/jobs", { ...query, brief: true, limit: maxCheckedJobs });
    warnings.push(...(await warningsFor(verb, jobs)));
    if (next_cursor) warnings.push(`Only the newest ${formatCount(jobs.length, "job")} were checked for side effects.`);
  }
  return warnings.filter(Boolean);
}
