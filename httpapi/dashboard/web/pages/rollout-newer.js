// Finds the newer rollouts whose work a retry or a rollback could undo.

import { get, path } from "../lib/api.js";
import { fieldOf } from "../lib/json.js";
import { isGenerated } from "./run-start.js";

/** @import { Api } from "../lib/api_gen.js" */

/**
 * The agents that a retry or a rollback would work on. openWorkflow is the rollout's workflow, if one of its steps has
 * yet to choose its targets. That step may reach any agent that a newer run of the workflow has changed. lock is set
 * if the cluster itself skips the agents that a newer rollout with that lock has changed.
 * @typedef {{agents: Set<string>, openWorkflow?: string, lock?: unknown}} Reach
 */

/** @typedef {{id: number, agent: string}} NewerWork */

/** @param {number} id */
async function loadTargets(id) {
  const run = await get(path("/v1/runs/{id}", id), { graph: true });
  const steps = (run.graph ?? []).filter((node) => node.rollout);
  const started = steps.filter((node) => run.steps.some((s) => s.id === node.id && s.items));
  const lists = await Promise.all(started.map((s) => get(path("/v1/runs/{id}/targets", id), { step: s.id })));
  const isOpen = lists.filter((list) => list.targets.length).length < steps.length;
  const lock = isGenerated(run.workflow) && fieldOf(fieldOf(run.input, "agents"), "lock");
  return { run, targets: lists.flatMap((list) => list.targets), isOpen, lock };
}

/**
 * Returns the agents on which a rollout has started work that it has not rolled back.
 * @param {Api<"RolloutTarget">[]} targets
 */
const changedAgents = (targets) =>
  new Set(targets.filter((t) => (t.job || t.run) && t.rollback !== "restored").map((t) => t.agent));

/**
 * @param {number} id
 * @returns {Promise<Reach>}
 */
export const rollbackReach = async (id) => ({ agents: changedAgents((await loadTargets(id)).targets) });

/**
 * @param {number} id  Any run. One that is not a rollout reaches no agents.
 * @param {string} [from]  The step to retry from.
 * @returns {Promise<Reach>}
 */
export async function retryReach(id, from) {
  const { run, targets, isOpen, lock } = await loadTargets(id);
  const repeatsRollback = run.error?.kind === "compensation_failed" && !from;
  if (repeatsRollback) return { agents: changedAgents(targets), lock };

  const retried = targets.filter((t) => !!from || t.state !== "succeeded" || !!t.rollback);
  return { agents: new Set(retried.map((t) => t.agent)), lock, ...(isOpen && { openWorkflow: run.workflow }) };
}

/**
 * Returns the newest rollout after the given one that has changed an agent within reach.
 * @param {number} id
 * @param {Reach} reach
 * @param {Map<number, Awaited<ReturnType<typeof loadTargets>>>} [known]  The loaded rollouts, which searches can share.
 * @returns {Promise<NewerWork | undefined>}
 */
export async function findNewerWork(id, { agents, openWorkflow, lock }, known = new Map()) {
  if (!agents.size && !openWorkflow) return undefined;
  /** @type {string | undefined} */
  let cursor;
  do {
    const { runs, next_cursor } = await get("/v1/runs", { tag: "rollout", limit: 100, cursor });
    for (const other of runs) {
      if (other.id <= id) return undefined; // the list is ordered newest first
      const newer = known.get(other.id) ?? (await loadTargets(other.id));
      known.set(other.id, newer);
      if (lock && lock === newer.lock) continue;
      const agent = [...changedAgents(newer.targets)].find(
        (agent) => agents.has(agent) || other.workflow === openWorkflow,
      );
      if (agent) return { id: other.id, agent };
    }
    cursor = next_cursor;
  } while (cursor);
  return undefined;
}

/**
 * Returns the IDs of the rollouts among runs whose retry could undo the work of a newer rollout.
 * @param {Api<"Run">[]} runs
 */
export async function supersededRollouts(runs) {
  const known = new Map();
  const ids = [];
  for (const { id } of runs.filter((run) => run.tags?.includes("rollout")))
    if (await findNewerWork(id, await retryReach(id), known)) ids.push(id);
  return ids;
}
