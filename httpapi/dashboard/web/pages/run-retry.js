// The actions that retry a run or roll back a rollout, with what the user must know first.

import { hasPermission } from "../lib/access.js";
import { get, path, request } from "../lib/api.js";
import { toast } from "../lib/toast.js";
import { findNewerWork, rollbackReach, retryReach } from "./rollout-newer.js";
import { isGenerated } from "./run-start.js";

/** @import { Action } from "../lib/action.js" */
/** @import { Api } from "../lib/api_gen.js" */

/**
 * Returns a warning if the run's workflow has a newer version, and otherwise "".
 * @param {Api<"Run">} run
 */
export async function versionWarning({ workflow, version }) {
  const latest = isGenerated(workflow) ? version : (await get(path("/v1/workflows/{name}", workflow))).version;
  return latest === version
    ? ""
    : `The retry uses version ${version} of ${workflow}, as the run did. To use version ${latest}, start a new run.`;
}

/**
 * Returns the fields that all retries of a run share.
 * @param {Api<"Run">} run
 * @param {string | false} effect  The text of the confirmation, if one is always needed.
 * @param {string} [from]  The step to retry from.
 * @returns {Omit<Action<Api<"Run">>, "label">}
 */
export function retryRunAction(run, effect, from) {
  const call = (/** @type {true | undefined} */ force) =>
    request("POST", path("/v1/runs/{id}/retry", run.id), { body: { from, force } });
  const then = (/** @type {Api<"Run">} */ { state, error, reason }) =>
    toast(
      state === "cancelled" && error // its concurrency policy has dropped it
        ? { kind: "error", text: `The retry of run ${run.id} did not start`, detail: reason }
        : { text: `Retrying run ${run.id}${from ? ` from step ${from}` : ""}` },
    );
  return {
    needs: "operate",
    call: call(undefined),
    cli: ["run", "retry", run.id, ...(from ? ["--from", from] : [])],
    review: async () => {
      const newer = hasPermission("view") && (await findNewerWork(run.id, await retryReach(run.id, from)));
      const warnings = [newer && undoWarning(newer, "retry"), effect, await versionWarning(run)];
      return { confirm: warnings.filter(Boolean).join(" "), ...(newer && { yes: "Retry anyway" }) };
    },
    then,
    override: ({ message, hintParts }) =>
      hintParts.some((part) => part.action?.kind.startsWith("force_retry_run"))
        ? { label: "Retry anyway", danger: true, confirm: `The retry was refused: ${message}.`, call: call(true), then }
        : undefined,
  };
}

/**
 * @param {import("./rollout-newer.js").NewerWork} newer
 * @param {"retry" | "rollback"} action
 */
const undoWarning = ({ id, agent }, action) =>
  `Rollout ${id} is newer and has also changed agent ${agent}, so this ${action} can undo its work.`;

/**
 * Warns if a newer rollout has changed the same agents. The rollback is then forced, because the cluster would
 * otherwise refuse it if both have the same lock.
 * @param {Api<"Run">} run
 * @param {string} effect
 * @returns {ReturnType<NonNullable<Action["review"]>>}
 */
export async function reviewRollback(run, effect) {
  const newer = hasPermission("view") && (await findNewerWork(run.id, await rollbackReach(run.id)));
  if (!newer) return {};
  return {
    confirm: `${undoWarning(newer, "rollback")} ${effect}`,
    yes: "Roll back anyway",
    call: request("POST", path("/v1/runs/{id}/rollback", run.id), { body: { force: true } }),
  };
}
