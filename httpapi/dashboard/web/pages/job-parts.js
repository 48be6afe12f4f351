// The parts of a job that the pane beside a timeline shows.

import { html, useState } from "../lib/ui.js";
import { path } from "../lib/api.js";
import { JsonView } from "../lib/json-view.js";
import { useResource } from "../lib/resource.js";
import { Stack } from "../lib/stack.js";
import { Log } from "./job-log.js";
import { useJobStream } from "./job-stream.js";

/** @import { Api } from "../lib/api_gen.js" */

/** @param {number | undefined} id */
export const useJob = (id) => useResource(id ? path("/v1/jobs/{id}", id) : null, { watch: ["job:" + id] });

/** @param {{error: Api<"Failure">}} props */
export const ErrorText = ({ error }) =>
  html`<p class="error-text">${error.kind !== "exit" && html`<b>${error.kind}</b>${" "}`}${error.message}</p>`;

/** @param {{error: Api<"Failure">}} props */
export const Failure = ({ error }) =>
  html`<${ErrorText} error=${error} />${error.stack && html`<${Stack} of=${error.stack} />`}`;

/**
 * Renders a JSON value under a heading, or nothing if there is no value.
 * @param {{title: string, value: unknown, isBinary?: boolean}} props
 */
export function Value({ title, value, isBinary }) {
  if (value === undefined && !isBinary) return null;
  return html`<h3>${title}</h3>
    ${isBinary ? html`<p class="dim">Binary data.</p>` : html`<${JsonView} value=${value} />`}`;
}

/** @param {{job: Api<"Job">, title?: string}} props */
export const JobPayload = ({ job, title = "Payload" }) =>
  html`<${Value} title=${title} value=${job.payload} isBinary=${!!job.payload_bytes} />`;

/**
 * Reports whether to omit a job's log. An empty one would draw attention away from the logs of its children.
 * @param {Api<"Job">} job
 * @param {ReturnType<typeof useJobStream>} feed
 */
export const hidesLog = (job, feed) => job.steps && job.finished_at && !feed.error && !feed.groups.length;

/** @param {{job: Api<"Job">}} props */
export function JobLog({ job }) {
  const [attempt, setAttempt] = useState(0);
  const feed = useJobStream(job, attempt);
  if (job.trimmed) return html`<p class="card dim">The payload, result and log were removed to save space.</p>`;
  if (!attempt && hidesLog(job, feed)) return null;
  return html`<${Log}
    title=${`Log of job ${job.id}`}
    job=${job}
    feed=${feed}
    attempt=${attempt}
    onAttempt=${setAttempt}
  />`;
}
