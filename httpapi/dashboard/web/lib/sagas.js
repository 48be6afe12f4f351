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
 * Reports whether a job finishes when its rollback does, so that its handler never runs again.
 * @param {Api<"Job">} job
 */
export const endsAfterRollback = (job) => isRollingBack(job) && job.steps?.sagas?.rollback?.state !== "pending";

/**
 * Reports whether a job was cancelled during a saga that is still undecided. A retry would continue the saga.
 * @param {Api<"Job">} job
 */
export function isCancelledSaga(job) {
  const rollback = job.steps?.sagas?.rollback;
  return owesRollback(job) && rollback?.state === "cancelled" && !rollback.decided;
}

/**
 * Reports whether a job has a saga block that has neither ended normally nor been rolled back.
 * @param {Api<"Job">} job
 */
export const isInSaga = (job) => !!job.steps?.sagas?.steps?.length;

/**
 * Names the steps that a job's rollbacks have undone, in that order.
 * @param {Api<"Job">} job
 */
export function undoneSteps(job) {
  const { steps = [], rolled_back = [] } = job.steps?.sagas ?? {};
  const current = steps.filter((step) => step.undone).map((step) => step.name);
  return [...rolled_back.flatMap((saga) => saga.undone ?? []), ...current.toReversed()];
}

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
