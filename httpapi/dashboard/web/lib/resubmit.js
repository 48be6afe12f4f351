// Builds the submission for the Duplicate action.

import { templateFields } from "./api_gen.js";

/** @import { Api } from "./api_gen.js" */

/**
 * Reports whether a field holds a stand-in for its task's option, which applies when the job first starts.
 * @param {Api<"Job">} job
 * @param {string} name
 */
const isUnresolved = (job, name) =>
  name === "max_attempts" && job.max_attempts === (job.ordering_key ? 20 : 5) && !job.attempts?.length;

/**
 * Returns a submission for a new job with the same settings as an existing job. Only the fields
 * that are allowed in a schedule's job template are copied. The trace context is left out, because
 * it belongs to the request that created the existing job.
 * @param {Api<"Job">} job
 * @returns {Api<"Submission">}
 */
export const submissionFromJob = (job) => ({
  type: job.type,
  ...Object.fromEntries(
    Object.entries(job).filter(
      ([name, value]) =>
        templateFields.includes(name) && name !== "traceparent" && value !== "" && !isUnresolved(job, name),
    ),
  ),
});
