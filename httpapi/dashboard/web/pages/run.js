// The run page. It shows a workflow run's live step graph, the approvals and signals that the run
// is waiting for, the targets of its rollouts, and the available actions.

import { h, html, useEffect } from "../lib/ui.js";
import { Reasons } from "../lib/advice.js";
import { hasPermission, runTarget } from "../lib/access.js";
import { Actions } from "../lib/action.js";
import { cliFlags, path, request } from "../lib/api.js";
import { JsonView } from "../lib/json-view.js";
import { useResource } from "../lib/resource.js";
import { navigate, link, setQuery } from "../lib/router.js";
import { Card, DetailList, PageHeader, loaded, StateBadge } from "../lib/components.js";
import { Time, Elapsed } from "../lib/format.js";
import { Link, mayFollow } from "../lib/link.js";
import { Graph } from "./workflow-graph.js";
import { PendingInputs } from "./run-approvals.js";
import { retryRunAction, reviewRollback } from "./run-retry.js";
import { compensationOf } from "./run-rollback.js";
import { startRun, isGenerated, runState } from "./run-start.js";
import { StepDetails, errorCodes, runAllows } from "./run-step.js";
import { Targets } from "./run-targets.js";
import { nestedStates } from "./run-nested.js";
import { Ancestors, JobSteps } from "./job-steps.js";
import { Timeline, useTimeline } from "./run-timeline.js";
import { WithPane } from "./timeline-pane.js";
import { revealPane, selectionQuery, useSelection } from "./timeline-selection.js";
import { WatchTokenAction } from "./watch-token.js";

/** @import { Api } from "../lib/api_gen.js" */
import { describeTrace } from "../lib/trace.js";

const terminalStates = ["completed", "failed", "cancelled", "timed_out"];

/** @param {{params: Record<string, string>}} props */
export default function Run({ params }) {
  const id = params["id"] ?? "";
  const run = useResource(path("/v1/runs/{id}", id), { query: { graph: true }, watch: ["run:" + id] });
  return loaded(run, (r) => h(RunDetails, { run: r, reload: run.reload }));
}

/**
 * Returns the ID of the step to show when the user has not selected a step. It uses the first of
 * these that exists:
 *   - The step that failed.
 *   - The first waiting step.
 *   - The latest unfinished step.
 *   - The last step of the run so far.
 *   - The first step in the workflow's graph.
 * @param {Api<"Run">} run
 */
function defaultStepId(run) {
  const steps = run.steps.filter((s) => s.id !== RECOVERY_STEP_ID);
  const open = steps.filter((s) => !s.finished_at);
  const waits = open.find((s) => s.state === "waiting");
  const first =
    run.error?.step || run.waiting?.[0]?.step || (waits ?? open.at(-1) ?? steps.at(-1))?.id || run.graph?.[0]?.id;
  return first?.replace(/^~/, "");
}

/** The ID of the internal step that waits while a child run repeats its failed compensations. */
const RECOVERY_STEP_ID = "~child-runs";

/**
 * Returns the run's agents steps that have selected their targets. An agents step inside a loop is
 * not included, because it belongs to a child run.
 * @param {Api<"Run">} run
 */
const startedRollouts = (run) => run.steps.filter((s) => s.items && run.graph?.some((n) => n.id === s.id && n.rollout));

/**
 * A link to the step that a child run belongs to.
 * @param {{parent: {run: number, step: string}}} props
 */
function ParentLink({ parent }) {
  if (parent.step === RECOVERY_STEP_ID) return html`<${Link} href=${link(["runs", parent.run])}>run ${parent.run}</>`;
  const step = parent.step.replace(/^~/, "");
  const label = step === parent.step ? step : `compensation of ${step}`;
  return html`<${Link} href=${link(["runs", parent.run], { step })}>run ${parent.run}, ${label}</>`;
}

/**
 * A link to the run's version of its workflow, unless the workflow has been deleted. A newer workflow with the same
 * name has its own version numbers.
 * @param {{run: Api<"Run">}} props
 */
function WorkflowLink({ run }) {
  const href = link(["workflows", run.workflow], { version: String(run.version) });
  const { data, error } = useResource(mayFollow(href) ? path("/v1/workflows/{name}", run.workflow) : null);
  const label = `${run.workflow}, version ${run.version}`;
  const isDeleted = error?.status === 404 || (data && Date.parse(data.created_at) > Date.parse(run.created_at));
  return isDeleted ? `${label} (deleted)` : html`<${Link} href=${href}>${label}</>`;
}

/** @param {{run: Api<"Run">, reload: () => void}} props */
function RunDetails({ run, reload }) {
  const root = { run: run.id };
  const selection = useSelection(root, !!run.error && (run.finished_at ?? run.created_at));
  const defaultStep = selection.loading ? undefined : defaultStepId(run);
  const selected = selection.selected ?? (defaultStep ? { ...root, step: defaultStep } : undefined);
  const ownStep = selected?.run === run.id ? selected.step : undefined;
  const selectStep = (/** @type {string} */ step) => {
    setQuery(selectionQuery({ ...root, step }, root));
    revealPane();
  };

  const graph = run.graph ?? run.steps.map((s) => ({ id: s.id, kind: "" }));
  const open = !terminalStates.includes(run.state);
  const timeline = useTimeline(run.id, run.finished_at);
  const nested = nestedStates(run, timeline.data);
  // Poll if a nested step can wait for an approval or a signal. Each loop iteration is a separate
  // run, so the change stream reports no change to this run when a step inside a loop starts or
  // stops waiting.
  const polls = open && (run.graph ?? []).some((s) => s.parent && (s.approval || s.signal));
  useEffect(() => {
    if (!polls) return;
    const timer = setInterval(reload, 2000);
    return () => clearInterval(timer);
  }, [polls]);
  // While the run is unfinished, its graph and forms come first, so that a growing timeline does not move them.
  const waterfall = html`<${Timeline} key="timeline" run=${run} timeline=${timeline} JobSteps=${JobSteps} />`;
  return html`<${PageHeader}
      title=${html`${run.title} <span class="dim">#${run.id}</span>`}
      note=${html`<${StateBadge} of=${runState(run)} /> ${run.paused_at && run.state !== "paused" && html`<${StateBadge} of="paused" /> `}${run.reason && html`${run.reason} · `}${!isGenerated(run.workflow) && `version ${run.version} · `}started <${Time} at=${run.created_at} ago />${run.created_by && ` by ${run.created_by}`}${run.run_as && run.run_as !== run.created_by && ` · runs as ${run.run_as}`}`}
    >
      <${RunActions} run=${run} open=${open} />
    </>
    ${run.error && html`<${RunError} run=${run} failedSteps=${selection.failure?.steps} />`}
    ${run.warnings && html`<${RunWarnings} warnings=${run.warnings} />`}
    ${open && html`<${RunExplanation} key=${JSON.stringify(run.waiting)} run=${run} />`}
    ${startedRollouts(run).map((s) => html`<${Targets} key=${s.id} run=${run.id} step=${s.id} compensation=${compensationOf(run, s.id)} />`)}
    <${WithPane}
      root=${root}
      selected=${selected}
      loading=${selection.loading}
      forms=${open && html`<${PendingInputs} run=${run} graph=${graph} />`}
      details=${ownStep && html`<${StepDetails} run=${run} id=${ownStep} graph=${graph} nested=${nested.find((s) => s.id === ownStep)} />`}
    >
      ${!open && waterfall}
      <${Card} title="Steps">
        <${Graph}
          steps=${graph}
          states=${[...nested, ...(run.waiting ?? []).map((w) => ({ ...nested.find((s) => s.id === w.step), id: w.step, state: "waiting" })), ...run.steps]}
          selected=${ownStep?.replace(/^~/, "")}
          onSelect=${selectStep}
        />
      </>
      ${open && waterfall}
    </>
    <div class="cards">
      <${Card} title="Input"><${JsonView} value=${run.input ?? null} /></>
      ${run.event !== undefined && html`<${Card} title="Event"><${JsonView} value=${run.event} /></>`}
      ${run.output !== undefined && html`<${Card} title="Output"><${JsonView} value=${run.output} /></>`}
      ${run.output_omitted && html`<${Card} title="Output"><p class="dim">The output was too large or could not be encoded.</p></>`}
      <${Card} title="Details" actions=${html`<${WatchTokenAction} subject=${{ run: run.id }} on=${{ workflow: run.workflow }} />`}>
        <${DetailList}
          of=${[
            !isGenerated(run.workflow) && ["Workflow", html`<${WorkflowLink} run=${run} />`],
            ["Duration", html`<${Elapsed} from=${run.started_at} to=${run.finished_at} />`],
            run.deadline && open && ["Times out", html`<${Time} at=${run.deadline} ago />`],
            run.parent_job && ["Parent", html`<${Ancestors} of=${run.parent_job} />`],
            run.parent && ["Parent", html`<${ParentLink} parent=${run.parent} />`],
            run.cause?.kind && ["Started by", `${run.cause.kind} ${run.cause.name ?? ""}`],
            run.tick && ["Tick", html`<${Time} at=${run.tick} />`],
            run.concurrency_key && ["Concurrency key", run.concurrency_key],
            run.tags && ["Tags", run.tags.join(", ")],
            run.retries && ["Retries", run.retries],
            ["Trace ID", describeTrace(run.traceparent)],
          ]}
        />
      </>
    </div>`;
}

/** @param {{run: Api<"Run">, open: boolean}} props */
function RunActions({ run, open }) {
  const to = (/** @type {"pause" | "resume" | "cancel" | "rollback" | "terminate"} */ verb) =>
    request("POST", path(`/v1/runs/{id}/${verb}`, run.id));
  const name = `Run ${run.id}`;
  const ownSchedule =
    run.cause?.kind === "schedule" && hasPermission("operate", { workflow: run.workflow }) && run.schedule;
  const schedule = useResource(ownSchedule ? path("/v1/schedules/{name}", ownSchedule) : null, {
    watch: ["schedule:" + ownSchedule],
  });
  // The user cannot pause or resume a single loop iteration, only the run that contains the loop.
  const isIteration = !!run.loop_step;
  const isRollout = !!run.graph?.some((n) => n.rollout);
  const compensations = run.steps.filter((s) => s.id.startsWith("~") && s.id !== RECOVERY_STEP_ID);
  const rollbackStarted = compensations.length > 0;
  const rollbackIncomplete =
    run.error?.kind === "compensation_failed" || compensations.some((s) => s.state !== "completed");
  const canRollBack = isRollout && !rollbackStarted && runAllows(run, "rollback");
  const rollbackEffect = `${open ? "Running targets will be cancelled. " : ""}The rollout's changes will be rolled back, newest batch first. You cannot resume the rollout afterward.`;
  const retryEffect = rollbackIncomplete
    ? "The rollback will run again on the targets that were not restored."
    : "The rollout will run again on the targets that did not succeed. Targets that succeeded are not changed.";
  return html`<${Actions}
    on=${runTarget(run)}
    of=${[
      open &&
        !isIteration &&
        !run.paused_at && {
          label: "Pause",
          needs: "operate",
          reason: true,
          call: to("pause"),
          cli: ["run", "pause", run.id],
          done: `${name} paused`,
          confirm: "No new steps will start until you resume the run. Running steps will continue.",
        },
      open &&
        !isIteration &&
        runAllows(run, "resume") && {
          label: "Resume",
          needs: "operate",
          primary: true,
          call: to("resume"),
          cli: ["run", "resume", run.id],
          done: `${name} resumed`,
        },
      runAllows(run, "retry") &&
        run.error?.kind !== "invalid_event" && {
          label: "Retry",
          primary: true,
          ...retryRunAction(run, isRollout && retryEffect),
        },
      run.cause?.kind === "schedule" &&
        !!run.schedule &&
        schedule.error?.status !== 404 && {
          label: "Run schedule again", // a copy of the run would escape the overlap policy
          needs: "operate",
          on: { workflow: run.workflow },
          call: request("POST", path("/v1/schedules/{name}/run", run.schedule)),
          cli: ["schedule", "run", run.schedule],
          done: `Schedule ${run.schedule} has a new run`,
        },
      !run.parent &&
        run.cause?.kind !== "schedule" &&
        !!run.graph &&
        !isGenerated(run.workflow) && {
          label: "Run again",
          needs: "submit",
          on: { workflow: run.workflow },
          call: request("POST", path("/v1/workflows/{name}/runs", run.workflow), { body: { input: run.input } }),
          cli: ["workflow", "run", run.workflow, ...cliFlags({ input: run.input })],
          run: () => startRun(run.workflow, { input: run.input }),
        },
      open &&
        (run.outcome === undefined || (run.state === "stopping" && run.outcome === "failed")) && {
          label: "Cancel",
          yes: "Cancel run",
          needs: run.parent || run.paused_at || run.cause?.kind === "run" ? "operate" : "submit",
          danger: true,
          reason: true,
          call: to("cancel"),
          cli: ["run", "cancel", run.id],
          done: `Cancellation requested for run ${run.id}`,
          confirm:
            "Running steps will be cancelled. Completed steps will be rolled back if the workflow is configured to compensate them.",
        },
      canRollBack && {
        label: "Roll back",
        needs: "operate",
        danger: true,
        reason: true,
        call: to("rollback"),
        cli: ["rollout", "rollback", run.id],
        done: `Rollback requested for run ${run.id}`,
        confirm: rollbackEffect,
        review: () => reviewRollback(run, rollbackEffect),
      },
      open &&
        !run.parent && {
          label: "Terminate",
          needs: "operate",
          danger: true,
          reason: true,
          call: to("terminate"),
          cli: ["run", "terminate", run.id],
          done: `${name} terminated`,
          confirm:
            "The run ends immediately and cannot be retried. Its running steps are cancelled, and its remaining compensations and finally steps will not run.",
        },
      !open &&
        !run.parent &&
        !run.unavailable?.includes("delete") && {
          label: "Delete",
          needs: "operate",
          danger: true,
          confirm: "This permanently deletes the run and its child runs. Its jobs are kept.",
          done: `${name} deleted`,
          call: request("DELETE", path("/v1/runs/{id}", run.id)),
          seen: { finished_at: run.finished_at },
          cli: ["run", "rm", run.id],
          leave: () => navigate(link("runs")),
        },
    ]}
  />`;
}

/**
 * Renders the error that made the run fail.
 * @param {{run: Api<"Run">, failedSteps?: import("./timeline-selection.js").Selection[]}} props
 */
function RunError({ run, failedSteps }) {
  const { step, item, agent, message } = run.error ?? {};
  const where = agent ? ` (agent ${agent})` : item ? ` (item ${item})` : "";
  // The step can belong to a child run.
  const failed = failedSteps?.find((s) => s.run && s.step === step) ?? failedSteps?.at(-1) ?? { step };
  const query = selectionQuery(failed, { run: run.id });
  return html`<section class="card why bad" aria-label="Error">
    <p>
      <b
        >${step ? html`Step <${Link} href=${link(["runs", run.id], query)}>${step}</>${where} failed` : "The run failed"}</b
      >
    </p>
    <pre>${message}</pre>
    <p class="dim">${errorCodes(run.error)}</p>
  </section>`;
}

/**
 * Renders the warnings of the run's jobs.
 * @param {{warnings: Api<"RunWarning">[]}} props
 */
function RunWarnings({ warnings }) {
  return html`<section class="card why waiting" aria-label="Warnings">
    ${warnings.map(
      (w) =>
        html`<p>
          <b>Warning</b> in step ${w.step} (<${Link} href=${link(["jobs", w.job])}>job ${w.job}</>${w.repeated && " and others"}):
          ${" " + w.message}
        </p>`,
    )}
  </section>`;
}

/**
 * Renders the server's explanation of why the run has not finished.
 * @param {{run: Api<"Run">}} props
 */
function RunExplanation({ run }) {
  const { data } = useResource(path("/v1/runs/{id}/explain", run.id), { watch: ["run:" + run.id] });
  // Just after a retry or a rollback has reopened the run, the explanation can be the older one.
  const reasons = data?.reasons.filter((r) => r.kind !== "finished") ?? [];
  if (!reasons.length) return null;
  return html`<section class="card why" aria-label="Why the run has not finished">
    <${Reasons} reasons=${reasons} />
  </section>`;
}
