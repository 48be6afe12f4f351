// The list of rollouts, which are the runs that have the tag "rollout".

import { html } from "../lib/ui.js";
import { Filter } from "../lib/filter.js";
import { toQuery } from "../lib/filter-syntax.js";
import { setQuery } from "../lib/router.js";
import { PageHeader, StateBadge } from "../lib/components.js";
import { formatNumber } from "../lib/format.js";
import { compensationOf, describeRollback } from "./run-rollback.js";
import { RunTable } from "./runs.js";
import { cliCommand } from "../lib/api.js";
import { fieldOf } from "../lib/json.js";

/** @import { Api } from "../lib/api_gen.js" */

/** @param {{query: Record<string, string>}} props */
export default function Rollouts({ query }) {
  const filter = query["filter"] ?? "";
  return html`<${PageHeader} title="Rollouts" note="Commands and workflows that run on many agents, batch by batch" />
    <div class="bar">
      <${Filter}
        path="/v1/runs"
        value=${filter}
        placeholder="state=running,paused …"
        onChange=${(/** @type {string} */ text) => setQuery({ filter: text })}
      />
    </div>
    <${RunTable}
      query=${toQuery("tag=rollout " + filter)}
      about=${[
        { title: "Work", width: "2fr", cell: describeWork },
        { title: "Agents", wide: true, cell: (/** @type {Api<"Run">} */ r) => rolloutRequest(r)?.match },
        { title: "Targets", width: "9.5rem", cell: describeTargets, note: describeRestored },
      ]}
      empty=${html`<p>No rollouts found. To start one, run:</p>
        <code>${cliCommand("rollout", "start", "--on", "id=*", "--batch", "25%", "--", "uptime")}</code>`}
    />`;
}

/**
 * Returns the run's input if POST /v1/rollouts generated its workflow. The input then describes the
 * rollout, and the workflow's name is only a hash.
 * @param {Api<"Run">} run
 */
function rolloutRequest(run) {
  const match = fieldOf(fieldOf(run.input, "agents"), "match");
  if (!run.workflow.startsWith("rollout-") || typeof match !== "string") return undefined;
  return { match, command: fieldOf(run.input, "command"), workflow: fieldOf(run.input, "workflow") };
}

/** @param {Api<"Run">} run */
function describeWork(run) {
  const { command, workflow } = rolloutRequest(run) ?? {};
  if (Array.isArray(command)) return html`<code>${command.join(" ")}</code>`;
  return typeof workflow === "string" ? workflow : run.workflow;
}

/** @param {Api<"Run">} run */
const loopSteps = (run) => run.steps.filter((s) => s.items && !s.id.startsWith("~"));

/** @param {Api<"Run">} run */
const rollbacksOf = (run) =>
  loopSteps(run).flatMap((step) => {
    const rollback = describeRollback(compensationOf(run, step.id));
    return rollback ? { ...rollback, step: step.id } : [];
  });

/**
 * Describes what is on a rollout's machines now. A listed run does not identify its agents steps, so
 * if it has several loops, the result covers only their rollbacks.
 * @param {Api<"Run">} run
 */
function describeTargets(run) {
  const rollbacks = rollbacksOf(run);
  const leastComplete = rollbacks.find((r) => r.state !== "rolled_back") ?? rollbacks[0];
  if (leastComplete) return html`<${StateBadge} of=${leastComplete.state} />`;

  const [loop, another] = loopSteps(run).flatMap((s) => s.items ?? []);
  return loop && !another ? `${formatNumber(loop.completed)} of ${formatNumber(loop.total)} succeeded` : "";
}

/** @param {Api<"Run">} run */
function describeRestored(run) {
  const hasSeveralLoops = loopSteps(run).length > 1;
  return rollbacksOf(run)
    .map(({ step, counts }) => (hasSeveralLoops ? `${step}: ${counts}` : counts))
    .join("; ");
}
