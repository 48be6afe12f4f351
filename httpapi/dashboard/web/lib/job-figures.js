// The state, attempt number and duration that are shown for a job. They match the CLI, and the methods of
// Job in internal/model/job.go.

/** @import { Api } from "./api_gen.js" */

/** @param {Api<"Attempt">} a */
export const isSuspension = (a) => a.outcome === "suspended" || a.outcome === "replay";

/** @param {Api<"Job">} job */
export const usesSteps = (job) => Boolean(job.steps ?? job.attempts?.some(isSuspension));

/** @param {Api<"Job">} job */
export function stateLabel({ state, steps, failures, paused, attempts }) {
  if (state !== "scheduled") return state;
  if (steps?.sagas?.rollback) return "rolling_back";
  if (steps?.suspended) return "suspended";
  const hasFailed = ["failed", "timed_out"].includes(attempts?.at(-1)?.outcome ?? "");
  return failures && hasFailed && !paused ? "retrying" : state;
}

/**
 * Returns the number to show for an attempt. Resuming a suspended job does not count.
 * @param {Api<"Job">} job
 * @param {number} number
 */
export function attemptCountAt(job, number) {
  if (!usesSteps(job)) return number;
  return (
    1 + (job.attempts ?? []).filter((a) => a.number < number && !isSuspension(a) && a.outcome !== "revoked").length
  );
}

/**
 * Returns the period of the latest attempt, or the whole life of a job that has begun durable steps.
 * @param {Api<"Job">} job
 */
export function durationSpan(job) {
  const latest = job.attempts?.at(-1);
  if (latest && usesSteps(job)) return { from: job.created_at, to: job.finished_at };
  return { from: job.started_at, to: (latest ?? job).finished_at };
}
