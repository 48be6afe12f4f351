// The list of rollouts, which are the runs that have the tag "rollout".

import { html } from "../lib/ui.js";
import { Filter } from "../lib/filter.js";
import { toQuery } from "../lib/filter-syntax.js";
import { setQuery } from "../lib/router.js";
import { PageHeader, StateBadge } from "../lib/components.js";
import { formatNumber } from "../lib/format.js";
import { compensationOf, describeRollback, rollbackState } from "./run-rollback.js";
import { RunTable } from "./runs.js";
import { useResource } from "../lib/resource.js";
import { cliCommand, path } from "../lib/api.js";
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
        {
          title: "Work",
          width: "3fr",
          cell: describeWork,
          note: (/** @type {Api<"Run">} */ r) => rolloutRequest(r)?.match,
        },
        { title: "Targets", width: "9.5rem", cell: describeTargets, note: describeSteps },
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
  if (Array.isArray(command)) return html`<code title=${command.join(" ")}>${command.join(" ")}</code>`;
  return typeof workflow === "string" ? workflow : run.workflow;
}

/**
 * Returns the status of every loop step, because a listed run does not identify its agents steps.
 * @param {Api<"Run">} run
 */
const loopsOf = (run) =>
  run.steps.flatMap(({ id, items }) => {
    if (!items || id.startsWith("~")) return [];
    const progress = `${formatNumber(items.completed)} of ${formatNumber(items.total)} succeeded`;
    return { id, progress, rollback: describeRollback(compensationOf(run, id)) };
  });

/**
 * Summarizes what is on a rollout's machines now.
 * @param {Api<"Run">} run
 */
function describeTargets(run) {
  const loops = loopsOf(run);
  const states = loops.flatMap((loop) => loop.rollback?.state ?? []);
  if (!states.length) return loops.length > 1 ? `${loops.length} steps` : loops[0]?.progress;

  const unfinished = states.find((state) => state !== "rolled_back");
  if (!unfinished && states.length < loops.length) return `${states.length} of ${loops.length} steps rolled back`;
  return unfinished ? html`<${StateBadge} of=${unfinished} />` : html`<${RolledBack} run=${run} />`;
}

/**
 * Renders the state of a completed rollback. The counts do not show whether a failed target was left as it is.
 * @param {{run: Api<"Run">}} props
 */
function RolledBack({ run }) {
  const step = run.steps.find((s) => s.items?.failed && !s.id.startsWith("~"))?.id;
  const { data, loading } = useResource(step ? path("/v1/runs/{id}/targets", run.id) : null, { query: { step } });
  return !loading && html`<${StateBadge} of=${rollbackState("rolled_back", data?.targets)} />`;
}

/** @param {Api<"Run">} run */
function describeSteps(run) {
  const loops = loopsOf(run);
  if (loops.length === 1) return loops[0]?.rollback?.counts;
  return loops.map(({ id, progress, rollback }) => `${id}: ${rollback?.counts ?? progress}`).join("; ");
}
