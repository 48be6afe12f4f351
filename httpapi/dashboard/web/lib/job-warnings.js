// What the user must know before an action on a job. The single and the bulk form of an action show the same warnings.

import { errorSummary, formatCount } from "./format.js";
import { isInSaga } from "./sagas.js";

/** @import { Api } from "./api_gen.js" */

/** @type {Record<string, (job: Api<"Job">) => unknown[]>} */
const warningsByAction = {
  cancel(job) {
    const { state, steps, parent } = job;
    const isActive = state === "dispatched" || state === "running";
    const hasChildren = steps?.child_steps?.some((s) => s.state === "waiting" && s.children.count);
    return [
      steps?.cleanup && `The handler has up to ${steps.cleanup.timeout} to clean up.`,
      isInSaga(job) && "The job finishes its running steps, and then rolls back its saga.",
      isActive &&
        !steps?.cleanup &&
        !isInSaga(job) &&
        "The agent will be asked to stop the job, and has a grace period to do so.",
      hasChildren && "The job's unfinished descendants will be cancelled too.",
      parent && "Its parent will see it as a failed child.",
    ];
  },
  delete: (job) => [
    job.parent &&
      job.state !== "completed" &&
      "Its parent can then no longer resume this child, so a retry may have to repeat the child's completed steps.",
  ],
};

/**
 * Returns the warnings for an action on a job. They name no job, so that those of several jobs can be counted.
 * @param {"cancel" | "retry" | "delete" | "set"} verb
 * @param {Api<"Job">} job
 */
export const jobWarnings = (verb, job) =>
  (warningsByAction[verb]?.(job) ?? []).filter((warning) => typeof warning === "string");

/**
 * Returns each distinct warning once, with the number of items to which it applies.
 * @param {string[]} warnings
 */
export const countWarnings = (warnings, noun = "job") =>
  [...Map.groupBy(warnings, (text) => text)].map(([text, all]) => `For ${formatCount(all.length, noun)}: ${text}`);

/**
 * Describes the failed attempts of a job, or returns "" if it has none.
 * @param {Api<"Job">} job
 */
export const describeFailures = ({ failures, max_attempts, error }) =>
  failures && error
    ? `It has failed ${failures} of its ${max_attempts} attempts. Last error: ${errorSummary(error)}`
    : "";
