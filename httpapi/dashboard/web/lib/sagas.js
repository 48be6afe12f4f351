// The state of a job's saga blocks.

/** @import { Api } from "./api_gen.js" */

/** @param {Api<"Job">} job */
export const isRollingBack = (job) => !!job.steps?.sagas?.rollback && !job.finished_at;

/**
 * Reports whether a job is a dead letter whose saga is undecided or has a failed compensation.
 * @param {Api<"Job">} job
 */
export const owesRollback = (job) => !!job.steps?.sagas?.rollback && job.state === "failed";

/**
 * Reports whether a job is a dead letter whose saga an operator must continue or roll back.
 * @param {Api<"Job">} job
 */
export const isUndecided = (job) => owesRollback(job) && !job.steps?.sagas?.rollback?.decided;

/**
 * Reports whether a job finishes when its rollback does, so that its handler never runs again.
 * @param {Api<"Job">} job
 */
export const endsAfterRollback = (job) => isRollingBack(job) && job.steps?.sagas?.rollback?.state !== "pending";

/**
 * Reports whether a job was cancelled during a saga that is still undecided. A retry would continue the saga.
 * @param {Api<"Job">} job
 */
export const isCancelledSaga = (job) =>
  isUndecided(job) && (job.steps?.sagas?.rollback?.state === "cancelled" || !!job.steps?.cleanup?.until);

/**
 * Reports whether a job has a saga block that has neither ended normally nor been rolled back.
 * @param {Api<"Job">} job
 */
export const isInSaga = (job) => !!job.steps?.sagas?.steps?.length;

/**
 * Names the steps whose compensations a rollback has yet to complete, in the order in which they run.
 * @param {Api<"Job">} job
 */
export function owedSteps(job) {
  const { steps = [], rollback, abandoned = [] } = job.steps?.sagas ?? {};
  return steps
    .filter((step) => step.compensation && !step.undone)
    .filter((step) => rollback?.state !== "pending" || abandoned.includes(step.saga))
    .map((step) => step.name)
    .toReversed();
}

/**
 * Returns the names of a job's saga steps by outcome. A standing step that a rollback has yet to undo is only in `owed`.
 * @param {Api<"Job">} job
 */
export function sagaOutcome(job) {
  const { undone = [], standing = [], unknown = [], running = [] } = job.steps?.sagas?.outcome ?? {};
  const owed = job.finished_at || isRollingBack(job) ? owedSteps(job) : [];
  return { undone, owed, standing: standing.filter((step) => !owed.includes(step)), unknown, running };
}

/**
 * Returns the confirmation for the rollback of a finished job.
 * @param {Api<"Job">} job
 */
export function describeRollback(job) {
  const { owed, standing, unknown, running } = sagaOutcome(job);
  const unchecked = [...unknown, ...running].filter((step) => !owed.includes(step));
  const sentences = [
    `This undoes these steps: ${owed.join(", ") || "none"}.`,
    standing.length > 0 && `The work of these steps stands: ${standing.join(", ")}.`,
    unchecked.length > 0 &&
      `These steps may have done their work and are not undone, so check them first: ${unchecked.join(", ")}.`,
  ];
  return sentences.filter(Boolean).join(" ");
}
