// The order in which listed jobs are cancelled. The Go package cancelorder explains the rules.

/** @import { Api } from "../lib/api_gen.js" */

/**
 * Ranks a job by what its end would free for other jobs.
 * @param {Api<"Job">} job
 */
function stage(job) {
  const hasProgress = job.checkpoint ?? job.steps;
  if (job.state === "running") return 6;
  if (job.state === "dispatched") return 5;
  if (hasProgress && job.concurrency?.some((c) => (c.limit ?? 0) <= 1)) return 4;
  if (job.parent ?? job.run_step) return 3;
  if (hasProgress) return 2;
  return job.schedule && !job.awaits_turn ? 1 : 0;
}

/**
 * @param {Api<"Job">} waiter
 * @param {Api<"Job">} job
 */
const waitsFor = (waiter, job) =>
  !!waiter.depends_on?.jobs?.includes(job.id) || // a listed job has no waiting_for
  waiter.id === job.parent?.job ||
  (!!waiter.job_ahead && !job.job_ahead && waiter.ordering_key === job.ordering_key);

/**
 * Returns the jobs in an order in which cancelling one does not start another.
 * @param {Api<"Job">[]} jobs
 */
export function cancellationOrder(jobs) {
  const candidates = jobs.toSorted((a, b) => stage(a) - stage(b) || b.id - a.id);
  const seen = new Set();
  /** @type {Api<"Job">[]} */
  const ordered = [];
  const add = (/** @type {Api<"Job">} */ job) => {
    if (seen.has(job)) return;
    seen.add(job);
    candidates.filter((other) => waitsFor(other, job)).forEach(add);
    ordered.push(job);
  };
  candidates.forEach(add);
  return ordered;
}
