// Describes the rollback of a loop step, from the item counts of the step's compensation.

import { formatNumber } from "../lib/format.js";

/** @import { Api } from "../lib/api_gen.js" */

/** @typedef {{state: string, items?: Api<"LoopProgress">}} Compensation */

/**
 * @param {Api<"Run">} run
 * @param {string} stepId
 */
export const compensationOf = (run, stepId) => run.steps.find((s) => s.id === "~" + stepId);

/**
 * Returns undefined if the rollback has not started, or had nothing to restore.
 * @param {Compensation | undefined} compensation
 * @returns {{state: "rolled_back" | "rolling_back" | "rollback_incomplete", counts: string} | undefined}
 */
export function describeRollback(compensation) {
  if (!compensation?.items?.total) return undefined;

  const restored = formatNumber(compensation.items.completed);
  if (compensation.state === "completed") return { state: "rolled_back", counts: `${restored} restored` };

  const hasEnded = ["failed", "cancelled", "timed_out"].includes(compensation.state);
  return {
    state: hasEnded ? "rollback_incomplete" : "rolling_back",
    counts: `${restored} of ${formatNumber(compensation.items.total)} restored`,
  };
}

/**
 * Corrects the state of a completed rollback if a target failed in the middle of work that has no compensation.
 * @param {string} state
 * @param {Api<"RolloutTarget">[]} [targets]
 */
export const rollbackState = (state, targets = []) =>
  state === "rolled_back" && targets.some((t) => ["failed", "unknown"].includes(t.state) && !t.rollback)
    ? "partly_rolled_back"
    : state;
