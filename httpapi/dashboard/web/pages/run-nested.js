// The states of the steps inside a run's loops. The run itself does not list them, because each
// iteration is a child run.

import { formatNumber } from "../lib/format.js";

/** @import { Api } from "../lib/api_gen.js" */

/** A step is drawn in the first of these states that it has in any iteration. */
const precedence = ["running", "waiting", "failed", "timed_out", "cancelled", "completed", "skipped"];

/**
 * Returns a state and a summary for each step inside a loop that has started.
 * @param {Api<"Run">} run
 * @param {Api<"RunTimeline"> | undefined} timeline
 * @returns {{id: string, loop: string, state: string, summary: string}[]}
 */
export function nestedStates(run, timeline) {
  const nodes = new Map(run.graph?.map((n) => [n.id, n]));
  const own = new Map(run.steps.map((s) => [s.id, s]));
  const counted = new Map(timeline?.nested_steps?.map((s) => [s.step, s.states]));
  return [...nodes.values()].flatMap(({ id }) => {
    let node = nodes.get(id);
    while (node?.parent && !own.has(node.parent)) node = nodes.get(node.parent);
    const loop = own.get(node?.parent ?? "");
    // A named branch, such as a catch handler, is not part of the loop's body.
    if (own.has(id) || !loop || node?.branch || !(loop.items?.total || loop.run || counted.has(id))) return [];
    const counts = counted.get(id) ?? {};
    const states = precedence.filter((state) => counts[state]);
    const summary = states
      .map((state) => `${formatNumber(counts[state])}${timeline?.partial ? "+" : ""} ${state.replace("_", " ")}`)
      .join(", ");
    // Without a count, the step may still have run: counts lag, and old iterations can be deleted.
    return { id, loop: loop.id, state: states[0] ?? "in_loop", summary };
  });
}
