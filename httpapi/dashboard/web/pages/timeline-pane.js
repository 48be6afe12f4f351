// The pane beside a timeline. It shows the selected job, durable step, run or workflow step.

import { cx, html, useContext } from "../lib/ui.js";
import { path } from "../lib/api.js";
import { Card, DetailList, loaded, Loading, StateBadge } from "../lib/components.js";
import { Elapsed, TextWithTimes, Time } from "../lib/format.js";
import { Icon } from "../lib/icons.js";
import { useCommands } from "../lib/shortcuts.js";
import { stateLabel } from "../lib/job-figures.js";
import { jobTitle } from "../lib/job-title.js";
import { Link } from "../lib/link.js";
import { useResource } from "../lib/resource.js";
import { currentRoute, link, setQuery } from "../lib/router.js";
import { Failure, JobLog, JobPayload, useJob, Value } from "./job-parts.js";
import { runState } from "./run-start.js";
import { StepDetails, StepError } from "./run-step.js";
import { isOwnError, SelectionContext, selectionKey, selectionQuery } from "./timeline-selection.js";

/** @import { Children } from "../lib/ui.js" */
/** @import { Selection } from "./timeline-selection.js" */

/**
 * Lays out a timeline and its pane.
 * @param {object} props
 * @param {Selection} props.root  The page's own job or run.
 * @param {Selection | undefined} props.selected
 * @param {boolean} props.loading  Whether the selection is still unknown.
 * @param {Children} [props.forms]  Forms to show above the pane.
 * @param {Children} [props.details]  Replaces the pane's content, if the page has already loaded it.
 * @param {Children} props.children
 */
export function WithPane({ root, selected, loading, forms, details, children }) {
  const isOpen = !currentRoute.value.query["pane"];
  const close = () => setQuery({ ...selectionQuery(root, root), pane: "closed" });
  useCommands([{ label: "Close the details pane", keys: "escape", run: close }]);

  const content =
    isOpen && (loading ? html`<${Loading} />` : selected && (details || html`<${Selected} ...${selected} />`));
  const closeButton = html`<button type="button" class="plain small close" onClick=${close}>
    <${Icon} name="close" />Close details
  </button>`;
  return html`<${SelectionContext.Provider} value=${{ root, selected: isOpen ? selected : undefined }}>
    <div class=${cx("with-pane", !!(content || forms) && "open")}>
      <div>${children}</div>
      <div>
        ${forms}
        ${content && html`<section key=${selectionKey(selected)} class="pane" aria-label="Selection" tabindex="0">${closeButton}${content}</section>`}
      </div>
    </div>
  </>`;
}

/** @param {Selection} props */
function Selected({ job, run, step }) {
  if (run) return html`<${RunPane} id=${run} step=${step} />`;
  return step ? html`<${DurableStepPane} id=${job} name=${step} />` : html`<${JobPane} id=${job} />`;
}

/** @param {{id: number}} props */
function JobPane({ id }) {
  const { root } = useContext(SelectionContext);
  return loaded(useJob(id), (job) => {
    const title = html`<${Link} href=${link(["jobs", id])}>${jobTitle(job)} #${id}</>`;
    const agent = job.attempts?.at(-1)?.agent;
    const error = job.state !== "completed" && job.error;
    const step = job.error?.step;
    const stepLink = link(currentRoute.value.path, selectionQuery({ job: id, step }, root));
    return html`<${Card} title=${title} actions=${html`<${StateBadge} of=${stateLabel(job)} />`}>
        ${error && !job.finished_at && html`<h3>Last failed attempt</h3>`}
        ${error && html`<${Failure} error=${error} />`}
        <${DetailList}
          of=${[
            ["Failed step", error && step && html`<${Link} href=${stepLink}>${step}</>`],
            ["Created", html`<${Time} at=${job.created_at} />`],
            ["Duration", html`<${Elapsed} from=${job.created_at} to=${job.finished_at} />`],
            ["Agent", agent],
            job.failures > 0 && ["Failed attempts", `${job.failures} of ${job.max_attempts} allowed`],
            ["Cancellation reason", job.cancel_reason],
          ]}
        />
        <${JobPayload} job=${job} />
        <${Value} title="Result" value=${job.result} isBinary=${!!job.result_bytes} />
      </>
      <${JobLog} job=${job} />`;
  });
}

/** @param {{id: number, name: string}} props */
function DurableStepPane({ id, name }) {
  const { root } = useContext(SelectionContext);
  const job = useJob(id).data;
  // Only the tree has both the finished and the unfinished steps.
  const tree = useResource(path("/v1/jobs/{id}/tree", id), {
    query: { steps: 500, children: 1 },
    watch: ["job:" + id],
  });
  const node = tree.data?.nodes?.find((n) => n.name === name);
  const step = useResource(node?.number ? path("/v1/jobs/{id}/steps", id) : null, {
    query: { number: node?.number ?? 1 },
    watch: ["job:" + id],
  }).data?.steps[0];

  // If the step's error ended the job, the job may have the only stack trace.
  const jobError = job?.error?.step === name && !isOwnError(job.error, step?.error) ? job.error : undefined;
  const error = step?.error?.stack ? step.error : (jobError ?? step?.error);
  const child = (node?.kind === "invoke" || node?.kind === "compensation") && node.nodes?.find((n) => !n.deleted);
  // The page already shows the payload and log of its own job.
  const owner = id !== root.job && job;

  return loaded(tree, () => {
    const title = html`${name} <small>${node?.kind ?? "step"} of <${Link} href=${link(["jobs", id])}>${tree.data?.name} #${id}</></small>`;
    const detail = !error && step?.result === undefined && node?.detail;
    return html`<${Card} title=${title} actions=${node && html`<${StateBadge} of=${node.state} />`}>
        ${error && html`<${Failure} error=${error} />`}
        ${detail && html`<p><${TextWithTimes} text=${detail} /></p>`}
        ${
          node
            ? html`<${DetailList}
                of=${[
                  ["Started", html`<${Time} at=${node.started_at} />`],
                  ["Duration", html`<${Elapsed} from=${node.started_at} to=${node.finished_at} />`],
                  ["Attempts", step?.attempts],
                  ["Signal", step?.signal],
                ]}
              />`
            : html`<p class="dim">This step is not among the job's latest steps.</p>`
        }
        ${!child && html`<${Value} title="Result" value=${step?.result} isBinary=${step?.binary} />`}
        ${!child && owner && html`<${JobPayload} title="Payload of the job" job=${owner} />`}
      </>
      ${child ? html`<${Selected} ...${{ [child.kind]: child.id }} />` : owner && html`<${JobLog} job=${owner} />`}`;
  });
}

/** @param {{id: number, step: string | undefined}} props */
function RunPane({ id, step }) {
  const resource = useResource(path("/v1/runs/{id}", id), { query: { graph: true }, watch: ["run:" + id] });
  return loaded(resource, (run) => {
    if (step) return html`<${StepDetails} run=${run} id=${step} graph=${run.graph ?? []} />`;

    const title = html`<${Link} href=${link(["runs", id])}>${run.title} #${id}</>`;
    return html`<${Card} title=${title} actions=${html`<${StateBadge} of=${runState(run)} />`}>
      ${run.error && html`<${StepError} error=${run.error} />`}
      <${DetailList}
        of=${[
          ["Created", html`<${Time} at=${run.created_at} />`],
          ["Duration", html`<${Elapsed} from=${run.started_at} to=${run.finished_at} />`],
          ["Failed step", run.error?.step],
        ]}
      />
      <${Value} title="Input" value=${run.input} />
      <${Value} title="Output" value=${run.output} />
    </>`;
  });
}
