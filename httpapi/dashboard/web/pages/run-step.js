// The details of one step of a run: its state, input, output and log.

import { html, useState } from "../lib/ui.js";
import { runTarget } from "../lib/access.js";
import { Actions } from "../lib/action.js";
import { path } from "../lib/api.js";
import { useResource } from "../lib/resource.js";
import { link } from "../lib/router.js";
import { Stack } from "../lib/stack.js";
import { Card, DetailList, StateBadge } from "../lib/components.js";
import { Time, Elapsed, formatCount, formatNumber, errorSummary } from "../lib/format.js";
import { JobLog, JobPayload, useJob, Value } from "./job-parts.js";
import { stepKindLabel } from "./workflow-graph.js";
import { retryRunAction } from "./run-retry.js";
import { compensationOf, describeRollback } from "./run-rollback.js";

/** @import { Api } from "../lib/api_gen.js" */
/** @typedef {ReturnType<typeof import("./run-nested.js").nestedStates>[number]} NestedState */

/**
 * Formats an error's kind, exit code and HTTP status. These are the values that a workflow's retry
 * filters and catch handlers can match.
 * @param {Api<"RunError"> | undefined} e
 */
export const errorCodes = (e) =>
  [
    e && `Error kind ${e.kind}`,
    e?.exit_code && `exit code ${e.exit_code}`,
    e?.http_status && `HTTP status ${e.http_status}`,
  ]
    .filter(Boolean)
    .join(", ");

/** @param {{error: Api<"RunError">, stack?: string}} props */
export const StepError = ({ error, stack }) =>
  html`<pre class="step-error">${error.message}</pre>
    <p class="dim">${errorCodes(error)}</p>
    ${stack && html`<${Stack} of=${stack} />`}`;

/** @param {{run: Api<"Run">, id: string, graph: import("./workflow-layout.js").Step[], nested?: NestedState}} props */
export function StepDetails({ run, id, graph, nested }) {
  const node = graph.find((n) => n.id === id);
  const step = run.steps.find((s) => s.id === id);
  const undo = run.steps.find((s) => s.id === "~" + id);
  const branches = [...new Set(graph.filter((n) => n.parent === id).map((n) => n.branch))];
  const winner = node?.kind === "parallel" && step?.branch && branches[step.branch - 1];
  const job = useJob(step?.job).data;
  const stack = job?.error?.stack;

  return html`<div class="step-parts">
    <${Card} title=${html`${id.replace(/^~/, "compensate ")} ${node && html`<small>${stepKindLabel(node)}</small>`}`} actions=${step && html`<${StateBadge} of=${step.state} />`}>
      ${step?.error && html`<${StepError} error=${step.error} stack=${stack} />`}
      ${!step && html`<p class="dim">${missingStepText(run, id, graph, nested)}</p>`}
      ${
        step &&
        html`<${DetailList}
            of=${[
              step.started_at && ["Started", html`<${Time} at=${step.started_at} />`],
              step.started_at &&
                step.state !== "skipped" && [
                  "Duration",
                  html`<${Elapsed} from=${step.started_at} to=${step.finished_at} />`,
                ],
              (step.start_count ?? 0) > Math.max(1, step.repetitions ?? 0) && ["Attempts", step.start_count],
              !!step.repetitions && ["Repetitions", step.repetitions],
              !!winner && ["Winning branch", winner],
              step.signal && ["Signal", step.signal],
              step.until && !step.finished_at && ["Waiting until", html`<${Time} at=${step.until} />`],
              step.job && ["Job", html`<a href=${link(["jobs", step.job])}>${step.job}</a>`],
              step.run && ["Run", html`<a href=${link(["runs", step.run])}>${step.run}</a>`],
              undo && [
                "Compensation",
                undo.job ? html`<a href=${link(["jobs", undo.job])}>job ${undo.job}</a>, ${undo.state}` : undo.state,
              ],
            ]}
          />
          ${step.reason && html`<p>${step.reason}</p>`} ${step.steps && html`<${HandlerSteps} of=${step.steps} />`}
          ${
            step.caught_error &&
            html`<h3>Caught by catch ${step.catch}</h3>
              <${StepError} error=${step.caught_error} stack=${!step.error && stack} />`
          }
          ${step.votes?.map(
            (v) =>
              html`<p>
                ${v.approve ? "Approved" : "Rejected"} ${v.by && `by ${v.by}`}${" "}
                <${Time} at=${v.at} ago />${v.reason && `: ${v.reason}`}
              </p>`,
          )}
          ${job && html`<${JobPayload} title="Input" job=${job} />`}
          <${Value} title="Output" value=${step.output} />
          ${step.output_omitted && html`<p class="dim">The output was discarded or is too large to show here.</p>`}
          ${!node?.finally && !id.startsWith("~") && html`<${StepActions} run=${run} id=${id} />`}`
      }
    </>
    ${step?.items && html`<${StepItems} run=${run.id} step=${step} rollback=${describeRollback(compensationOf(run, step.id))} />`} ${job && html`<${JobLog} job=${job} />`}
  </div>`;
}

/**
 * Returns the text to show for a step that is missing from run.steps, for example because the step
 * has not started or is inside a loop.
 * @param {Api<"Run">} run
 * @param {string} id
 * @param {import("./workflow-layout.js").Step[]} graph
 * @param {NestedState} [nested]
 */
function missingStepText(run, id, graph, nested) {
  const iterations = (run.waiting ?? []).filter((w) => w.step === id);
  if (iterations.length)
    return `This step is waiting in iteration ${iterations.map((w) => w.iteration).join(", ")} of ${iterations[0]?.loop}.`;
  if (nested)
    return `This step is inside the loop ${nested.loop}${nested.summary && `: ${nested.summary}`}. The timeline shows each iteration.`;

  const node = graph.find((n) => n.id === id.replace(/^~/, ""));
  if (!node) return "This run has no such step.";
  const { needs } = node;
  return `This step has not started${needs?.length ? `. It depends on ${needs.join(", ")}` : ""}.`;
}

/** @param {{run: Api<"Run">, id: string}} props */
function StepActions({ run, id }) {
  if (run.state === "completed" || !runAllows(run, "retry") || !runAllows(run, "retry_from:" + id)) return null;
  const items = run.steps.find((s) => s.id === id)?.items?.completed;
  const effect =
    `Step ${id} and the steps that follow it will run again, even if they completed.` +
    (items ? ` That includes ${formatCount(items, "completed item")} of ${id}.` : "");
  const retry = { label: "Retry from this step", ...retryRunAction(run, effect, id) };
  return html`<${Actions} on=${runTarget(run)} about=${`Step ${id}`} of=${[retry]} />`;
}

/**
 * Renders the durable steps inside a job's handler. The list has the completed steps, followed by
 * the steps that the handler is waiting on.
 * @param {{of: Api<"Steps">}} props
 */
function HandlerSteps({ of }) {
  return html`<h3>Handler steps</h3>
    <ol class="inner-steps">
      ${of.done?.map(
        (s) =>
          html`<li key=${s.name}>
            ${s.name} <small><${Time} at=${s.at} ago /></small>
          </li>`,
      )}
      ${of.waits?.map(
        (w) =>
          html`<li>
            ${w.step}
            <small
              >waiting${w.signal && ` for signal ${w.signal}`}${w.until && html` until <${Time} at=${w.until} />`}</small
            >
          </li>`,
      )}
    </ol>`;
}

const pageSize = 50;

/**
 * Renders the item counts of a loop step and one page of its items.
 * @param {{run: number, step: {id: string, items: Api<"LoopProgress">}, rollback: ReturnType<typeof describeRollback>}} props
 */
function StepItems({ run, step, rollback }) {
  const [state, setState] = useState(step.items.failed ? "failed" : "");
  // Remember the cursor of each page that the user has visited, so that the Previous button can go
  // back.
  const [begins, setBegins] = useState([""]);
  const cursor = begins.at(-1) ?? "";
  const { data } = useResource(path("/v1/runs/{id}/steps/{step}/items", run, step.id), {
    query: { state, cursor, limit: pageSize },
    watch: ["run:" + run],
  });
  const { total, running, completed, failed, cancelled = 0 } = step.items;
  const waiting = total - running - completed - failed - cancelled;
  const parts = /** @type {[string, string, number][]} */ ([
    ["completed", "good", completed],
    ["failed", "bad", failed],
    ["running", "busy", running],
    ...(cancelled ? [["cancelled", "waiting", cancelled]] : []),
  ]);
  const choose = (/** @type {string} */ s) => {
    setState(s);
    setBegins([""]);
  };
  return html`<${Card} title=${formatCount(total, "item")} actions=${html`<small>${formatNumber(waiting)} not started</small>`}>
    ${
      rollback
        ? html`<p class="rollback"><${StateBadge} of=${rollback.state} /> ${rollback.counts}. Before the rollback:</p>`
        : html`<div class="parts-bar" role="img" aria-label=${parts.map(([name, , n]) => `${name}: ${n}`).join(", ")}>
            ${parts.map(([name, look, n]) => n > 0 && html`<i key=${name} class=${look} style=${{ flexGrow: n }}></i>`)}
            ${waiting > 0 && html`<i style=${{ flexGrow: waiting }}></i>`}
          </div>`
    }
    <div class="bar">
      <button type="button" aria-pressed=${state === ""} onClick=${() => choose("")}>All</button>
      ${parts.map(([name, , n]) => html`<button type="button" aria-pressed=${state === name} onClick=${() => choose(name)}>${formatNumber(n)} ${name}</button>`)}
    </div>
    <ul class="items">
      ${data?.items.map(
        (i) =>
          html`<li key=${i.item}>
            <span class="num">${formatNumber(i.item)}</span> <${StateBadge} of=${i.state} />
            <span class="text"
              >${i.error ? errorSummary(i.error) : i.output !== undefined ? JSON.stringify(i.output) : i.output_omitted ? "The output was discarded." : ""}</span
            >
            ${i.job && html`<a href=${link(["jobs", i.job])}>job ${i.job}</a>`}
            ${i.child && html`<a href=${link(["runs", i.child])}>run ${i.child}</a>`}
          </li>`,
      )}
      ${data?.items.length === 0 && html`<li class="dim">${state ? `No ${state} items.` : "No items."}</li>`}
    </ul>
    <div class="bar">
      <button type="button" disabled=${begins.length < 2} onClick=${() => setBegins(begins.slice(0, -1))}>Previous</button>
      <button type="button" disabled=${!data?.next_cursor} onClick=${() => data?.next_cursor && setBegins([...begins, data.next_cursor])}>Next ${pageSize}</button>
    </div>
  </>`;
}

/**
 * Reports whether the node would accept an action. A run has no graph if its workflow was deleted.
 * @param {Api<"Run">} run
 * @param {string} action
 */
export const runAllows = (run, action) => !!run.graph && !run.unavailable?.includes(action);
