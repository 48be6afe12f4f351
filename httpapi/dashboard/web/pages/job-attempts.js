// A timeline of a job's attempts, from submission until the job finished or until now.

import { cx, html, useState } from "../lib/ui.js";
import { link } from "../lib/router.js";
import { Card, StateBadge } from "../lib/components.js";
import { errorSummary, formatCount, formatDuration, now, Time, Elapsed } from "../lib/format.js";
import { attemptCountAt, isSuspension, usesSteps } from "../lib/job-figures.js";
import { Link } from "../lib/link.js";

/** @import { Api } from "../lib/api_gen.js" */

/** A job with durable steps shows its work on their timeline, and lists only the attempts that went wrong. */
const wentWrong = (/** @type {Api<"Attempt">} */ a) => a.outcome && a.outcome !== "completed" && !isSuspension(a);

/** @param {{job: Api<"Job">}} props */
export function Attempts({ job }) {
  const durable = usesSteps(job);
  const attempts = (job.attempts ?? []).filter((a) => !durable || wentWrong(a));
  const dropped = durable ? 0 : (job.attempts_dropped ?? 0);
  const [from, setFrom] = useState(-10);
  const shown = attempts.slice(from);
  if (!shown[0]) return null;
  const begin = Date.parse(from < -10 || attempts.length <= 10 ? job.created_at : shown[0].dispatched_at);
  const end = job.finished_at ? Date.parse(job.finished_at) : now.value;
  const span = Math.max(1, end - begin);
  const place = (/** @type {Api<"Attempt">} */ a) => {
    const start = Date.parse(a.started_at ?? a.finished_at ?? a.dispatched_at) - begin;
    const stop = (a.finished_at ? Date.parse(a.finished_at) : end) - begin;
    return { insetInlineStart: `${(99 * start) / span}%`, width: `${(99 * Math.max(0, stop - start)) / span}%` };
  };
  const hidden = attempts.length - shown.length + dropped;
  return html`<${Card}
    title=${`${formatCount(attempts.length + dropped, durable ? "unsuccessful attempt" : "attempt")} in ${formatDuration(span)}`}
    actions=${hidden > dropped && html`<button type="button" onClick=${() => setFrom(-attempts.length)}>Show ${hidden} older</button>`}
  >
    <ol class="attempts">
      ${shown.map(
        (a) =>
          html`<li key=${a.number}>
            <b>${attemptCountAt(job, a.number)}</b>
            <span class="track" aria-hidden="true"
              ><i class=${cx("state", a.outcome ?? "running")} style=${place(a)}></i
            ></span>
            <span><${Elapsed} from=${a.started_at} to=${a.finished_at} /></span>
            <${StateBadge} of=${a.outcome ?? job.state} />
            <p>
              <${Link} href=${link(["agents", a.agent])}>${a.agent}</>${" "}
              <small>via ${a.node}, <${Time} at=${a.dispatched_at} /></small>
            </p>
            ${a.error && html`<p class="wrong clip" title=${a.error.message}>${a.error.kind === "exit" ? errorSummary(a.error) : `${a.error.kind}: ${a.error.message}`}</p>`}
            ${a.kept_running && html`<p class="wrong">The handler kept running after its lease expired.</p>`}
          </li>`,
      )}
    </ol>
  </>`;
}
