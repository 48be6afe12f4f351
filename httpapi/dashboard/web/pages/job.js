// The job page: a job's state, attempts, log, payload and result.

import { h, html, useState } from "../lib/ui.js";
import { Reasons } from "../lib/advice.js";
import { jobTarget, hasPermission, principal } from "../lib/access.js";
import { Actions } from "../lib/action.js";
import { path } from "../lib/api.js";
import { withTerm } from "../lib/filter-syntax.js";
import { JsonView } from "../lib/json-view.js";
import { useResource } from "../lib/resource.js";
import { formatNeeds } from "../lib/resource-units.js";
import { durationSpan, stateLabel } from "../lib/job-figures.js";
import { jobTitle } from "../lib/job-title.js";
import { link } from "../lib/router.js";
import { sagaOutcome } from "../lib/sagas.js";
import { Stack } from "../lib/stack.js";
import { Card, DetailList, PageHeader, loaded, Loading, StateBadge } from "../lib/components.js";
import { Elapsed, formatBytes, formatDuration, now, Time } from "../lib/format.js";
import { Link } from "../lib/link.js";
import { isCleaningUp, jobActions } from "./job-actions.js";
import { Attempts } from "./job-attempts.js";
import { waitTime } from "./jobs-columns.js";
import { useJobStream } from "./job-stream.js";
import { Log } from "./job-log.js";
import { Output } from "./job-output.js";
import { ErrorText, hidesLog } from "./job-parts.js";
import { Ancestors, Steps } from "./job-steps.js";
import { WithPane } from "./timeline-pane.js";
import { hasFailed, useSelection } from "./timeline-selection.js";
import { WatchTokenAction } from "./watch-token.js";

/** @import { Api } from "../lib/api_gen.js" */
import { describeTrace } from "../lib/trace.js";
import { fieldOf } from "../lib/json.js";

/** @param {{params: Record<string, string>}} props */
export default function Job({ params }) {
  const id = params["id"] ?? "";
  const job = useResource(path("/v1/jobs/{id}", id), { watch: ["job:" + id] });
  if (job.error?.status === 404)
    return html`<div class="failure" role="alert">
      <p><strong>${job.error.message}</strong></p>
      <p><${Link} optional href=${link("jobs")}>Go to Jobs</></p>
    </div>`;
  return loaded(job, (j) => h(JobPage, { job: j }));
}

/** @param {{job: Api<"Job">}} props */
function JobPage({ job }) {
  const [attempt, setAttempt] = useState(0);
  const feed = useJobStream(job, attempt, { withOutput: true });
  const isStopping = job.cancel_requested || job.held_until || isCleaningUp(job);
  const why = useResource(job.state === "completed" ? null : path("/v1/jobs/{id}/explain", job.id), {
    watch: [`job:${job.id}`],
    every: 5000,
  });
  // The loss of its agent does not change a job, so only the explanation reveals it on an open page.
  const awaitsLease = why.data?.reasons.some((r) => r.kind === "lease_wait");
  const isWorking = ["running", "dispatched"].includes(job.state) && !isStopping && !awaitsLease;
  const fine = job.state === "completed" || isWorking;
  const jobsBehind = why.data?.reasons.find((r) => r.kind === "jobs_behind");
  const attempts = h(Attempts, { job });
  const logFirst = job.type === "exec"; // a command's output explains its failure

  const root = { job: job.id };
  const selection = useSelection(root, hasFailed(job) && !!job.error?.step && job.finished_at);
  const failedItself = !job.error?.step || (!!selection.failure && !selection.failure.cause);

  return html`<${PageHeader}
      title=${html`${jobTitle(job)} <span class="dim">#${job.id}</span> <${StateBadge} of=${stateLabel(job)} />`}
      note=${html`Queue <${Link} href=${link("jobs", { filter: `queue=${job.queue}` })}>${job.queue}</>, created${" "}
        <${Time}
          at=${job.created_at}
          ago
        />${job.created_by && ` by ${job.created_by}`}${job.finished_at && html`, finished <${Time} at=${job.finished_at} ago />`}${job.parent && html`<br />Child of <${Ancestors} of=${job.parent} />`}${jobLine("In line behind", job.job_ahead)}${jobLine("Handles the failure of", job.failure_of?.id)}${jobLine("Failure handled by", job.failure_handler)}`}
    >
      <${Actions} of=${jobActions(job, job.finished_at && !fine ? why.data?.retry : undefined)} on=${jobTarget(job)} />
    </>
    <${Progress} job=${job} />
    <${SagaSteps} job=${job} />
    ${
      job.warning &&
      html`<section class="card why waiting" aria-label="Warning">
        <p><b>Warning:</b> ${job.warning}</p>
      </section>`
    }
    ${job.cancel_reason && html`<p class="card why">Reason for the cancellation: ${job.cancel_reason}</p>`}
    ${isWorking && jobsBehind && html`<section class="card why" aria-label="Waiting jobs"><${Reasons} reasons=${[jobsBehind]} /></section>`}
    ${!fine && html`<${Explanation} job=${job} why=${why} opensStack=${failedItself} />`}
    ${job.steps && html`<${WithPane} root=${root} ...${selection}><${Steps} job=${job} /></>`}
    ${!logFirst && attempts}
    ${job.trimmed ? html`<${TrimmedNotice} />` : !hidesLog(job, feed) && html`<${Log} job=${job} feed=${feed} attempt=${attempt} onAttempt=${setAttempt} />`}
    ${logFirst && attempts}
    <div class="cards">
      ${!job.trimmed && html`<${Payload} title="Payload" job=${job} part="payload" />`}
      ${(job.result !== undefined || job.result_bytes) && html`<${Payload} title="Result" job=${job} part="result" />`}
    </div>
    <${ArtifactLinks} title="Input artifacts" files=${fieldOf(job.payload, "inputs")} />
    <${ArtifactLinks} title="Output artifacts" files=${fieldOf(job.result, "artifacts")} />
    <${Output} feed=${feed} job=${job} />
    <${Details} job=${job} />`;
}

/** @param {{job: Api<"Job">}} props */
function SagaSteps({ job }) {
  const { undone, owed, standing, unknown, running } = sagaOutcome(job);
  const lists = Object.entries({
    Undone: undone,
    "Not undone": owed,
    Standing: standing,
    "Unknown outcome": unknown,
    Running: running,
  }).filter(([, steps]) => steps.length);
  if (!lists.length) return null;
  return html`<section class="card why" aria-label="Saga">
    ${lists.map(([label, steps]) => html`<p key=${label}><b>${label}:</b> ${steps.join(", ")}</p>`)}
  </section>`;
}

function TrimmedNotice() {
  return html`<section class="card" aria-label="Trimmed">
    <h2>Trimmed</h2>
    <p>
      The payload, result and logs were removed because the database reached the <code>retention_size</code> setting.
    </p>
  </section>`;
}

/** @param {{job: Api<"Job">}} props */
function Progress({ job }) {
  const p = job.progress;
  if (!p || job.finished_at) return null;
  const step = p.steps ? `step ${p.step} of ${p.steps}` : "";
  return html`<section class="card progress" aria-label="Progress">
    <p><b>${Math.round(p.percent ?? 0)}%</b> ${[step, p.message].filter(Boolean).join(": ")}</p>
    <progress max="100" value=${p.percent ?? 0} aria-label="Progress"></progress>
  </section>`;
}

/**
 * Explains why the job is not running, and suggests what to do about it.
 * @param {{job: Api<"Job">, why: {loading: boolean, data: Api<"Explanation"> | undefined}, opensStack: boolean}} props
 */
function Explanation({ job, why, opensStack }) {
  if (why.loading) return html`<${Loading} />`;
  const { data } = why;
  const bad = ["failed", "timed_out"].includes(job.state);
  const e = job.error;
  const delay = job.ready_at && !job.finished_at && !job.steps?.suspended ? Date.parse(job.ready_at) - now.value : 0;
  // The error of a failed job already shows that it has finished. After a retry, the explanation can be the older one.
  const isShownElsewhere = (/** @type {Api<"Reason">} */ { kind }) =>
    kind === "saga" || (kind === "finished" && (bad || !job.finished_at));
  const reasons = data?.reasons.filter((reason) => !isShownElsewhere(reason)) ?? [];
  return html`<section
    class=${"card why " + (bad ? "bad" : data?.stuck ? "waiting" : "")}
    aria-label="Why the job is not running"
  >
    ${bad && e && html`<${ErrorText} error=${e} />`}
    <${Reasons} reasons=${reasons} suggestions=${data?.suggestions} />
    ${delay > 0 && html`<p>The job is eligible to run in ${formatDuration(delay)}.</p>`}
    ${
      e?.stack &&
      html`<details open=${bad && opensStack}>
        <summary>Stack trace</summary>
        <${Stack} of=${e.stack} />
      </details>`
    }
  </section>`;
}

/** @param {{title: string, job: Api<"Job">, part: "payload" | "result"}} props */
function Payload({ title, job, part }) {
  const raw = part === "payload" ? job.payload_bytes : job.result_bytes;
  const href = `v1/jobs/${job.id}/${part}` + (job.namespace ? `?namespace=${encodeURIComponent(job.namespace)}` : "");
  return html`<${Card} title=${title} actions=${html`<a href=${href} download=${`job-${job.id}-${part}`}>Download</a>`}>
    ${
      raw
        ? html`<p class="dim">${formatBytes(atob(raw).length)} of binary data.</p>`
        : job[part] === undefined
          ? html`<p class="dim">None.</p>`
          : html`<div class="payload" tabindex="0" role="region" aria-label=${title}>
              <${JsonView} value=${job[part]} />
            </div>`
    }
  </>`;
}

/**
 * Links to the artifacts in `files`, which maps file names to digests as in the payload and result
 * of an exec job. Renders nothing for any other value.
 * @param {{title: string, files: unknown}} props
 */
function ArtifactLinks({ title, files }) {
  if (!files || typeof files !== "object" || Array.isArray(files)) return null;
  const artifacts = Object.entries(files).filter(([, v]) => typeof v === "string" && /^sha256:[0-9a-f]{64}$/.test(v));
  if (!artifacts.length) return null;
  return html`<${Card} title=${title}>
    <ul class="bar">
      ${artifacts.map(([name, digest]) => html`<li key=${name}><${Link} href=${link(["artifacts", digest])}>${name}</></li>`)}
    </ul>
  </>`;
}

/** @param {{job: Api<"Job">}} props */
function Details({ job }) {
  // A narrowed role can view only its own batches.
  const mayViewBatch = hasPermission("view") || job.created_by === principal.value?.identity;
  const jobs = (/** @type {string} */ name, /** @type {string} */ value) =>
    html`<${Link} href=${link("jobs", { filter: withTerm("", name, value) })}>${value}</>`;
  const actions = html`<${WatchTokenAction} subject=${{ job: job.id }} on=${{ queue: job.queue, type: job.type }} />`;
  const { from, to } = durationSpan(job);
  return html`<${Card} title="Details" actions=${actions}>
    <${DetailList}
      of=${[
        jobTitle(job) !== job.type && ["Type", job.type],
        ["Created", html`<${Time} at=${job.created_at} />`],
        ["Created by", job.created_by],
        ["Last started", job.started_at && html`<${Time} at=${job.started_at} />`],
        ["Wait time", job.started_at && formatDuration(waitTime(job) ?? 0)],
        ["Priority", job.priority],
        ["Failed attempts", `${job.failures} of ${job.max_attempts} allowed` + (job.lost ? `, ${job.lost} lost` : "")],
        ["Duration", job.steps && from && html`<${Elapsed} from=${from} to=${to} />`],
        ["Continuations", job.steps?.continuations],
        ["Timeout", job.timeout],
        ["Agent selector", job.requires],
        ["Resources", formatNeeds(job.resources)],
        ["Expires", job.expires_at && html`<${Time} at=${job.expires_at} />`],
        ["Schedule", job.schedule && html`<${Link} href=${link(["schedules", job.schedule])}>${job.schedule}</>`],
        [
          "Batch",
          job.batch && (mayViewBatch ? html`<${Link} href=${link(["batches", job.batch])}>${job.batch}</>` : job.batch),
        ],
        [
          "Run",
          job.run_step?.run &&
            html`<${Link} href=${link(["runs", job.run_step.run])}>${job.run_step.run}</>, ${job.run_step.step}`,
        ],
        ["Waiting for", job.waiting_for?.slice(0, 20).map((id) => html`<${Link} href=${link(["jobs", id])}>${id}</> `)],
        ["Tags", job.tags?.map((t) => html`${jobs("tag", t)} `)],
        ["Correlation ID", job.correlation_id && jobs("correlation_id", job.correlation_id)],
        ["Trace ID", describeTrace(job.traceparent)],
        ["Ordering key", job.ordering_key && jobs("ordering_key", job.ordering_key)],
        ["Tenant", job.fairness_key],
        ["Idempotency key", job.idempotency_key],
        ...Object.entries(job.metadata ?? {}).map(([k, v]) => [k, jobs("meta." + k, String(v))]),
        ["Pinned version", job.pinned_version && jobs("pinned_version", job.pinned_version)],
        ["Checkpoint", job.checkpoint && formatBytes(job.checkpoint.bytes)],
        ["Revision", job.revision],
      ]}
    />
  </>`;
}

/**
 * Returns a line that links to a related job, if there is one.
 * @param {string} label
 * @param {number | undefined} id
 */
function jobLine(label, id) {
  return id && html`<br />${label} <${Link} href=${link(["jobs", id])}>job ${id}</>`;
}
