// The columns of the job list, and the dialog for choosing them.

import { html, useState } from "../lib/ui.js";
import { openDialog } from "../lib/dialog.js";
import { durationSpan, stateLabel } from "../lib/job-figures.js";
import { jobTitle } from "../lib/job-title.js";
import { link } from "../lib/router.js";
import { StateBadge } from "../lib/components.js";
import { Time, Elapsed, elapsed, formatDuration, parseDuration, errorSummary } from "../lib/format.js";

/** @import { JobRow } from "../lib/routes.js" */
/** @import { Column } from "../lib/table.js" */

/**
 * Returns a job's most relevant message: the reason for its cancellation, its error, its progress message or
 * the reason for its pause.
 * @param {JobRow} j
 */
const latestMessage = (j) =>
  (j.state === "cancelled" ? j.cancel_reason : undefined) ??
  errorSummary(j.error) ??
  (j.warning && `warning: ${j.warning}`) ??
  (j.finished_at ? undefined : j.progress?.message) ??
  j.paused?.reason ??
  j.cancel_reason ??
  (j.trimmed ? "trimmed" : "");

/**
 * Renders why a job is waiting, followed by its latest message or else the start of its payload.
 * @param {JobRow} j
 */
function summary(j) {
  const { waiting, payload } = j.preview ?? {};
  const message = latestMessage(j);
  if (!waiting && !message && !payload) return null;
  const due = j.state === "scheduled" && j.ready_at && html`, due <${Time} at=${j.ready_at} ago />`;
  return html`<span class="dim" title=${[waiting, message, payload].filter(Boolean).join("\n")}
    >${waiting && html`<span class="waiting-reason">${waiting}${due}</span> `}${message || html`<code>${payload}</code>`}</span
  >`;
}

/**
 * Returns the wait time of a job's latest attempt in milliseconds, or undefined if it has not started.
 * @param {JobRow} j
 */
export function waitTime(j) {
  if (!j.started_at) return undefined;
  const attempt = j.attempts?.at(-1);
  return attempt ? parseDuration(attempt.wait) : elapsed(j.ready_at, j.started_at);
}

/** @type {Column<JobRow>[]} */
export const columns = [
  {
    title: "ID",
    sort: (j) => Number(j.id),
    width: "5.2rem",
    cell: (j) => html`<a href=${link(["jobs", j.id])} tabindex="-1">${j.id}</a>`,
  },
  {
    title: "State",
    sort: listedState,
    width: "6.5rem",
    cell: (j) => html`<${StateBadge} of=${listedState(j)} />`,
  },
  {
    title: "Type",
    sort: jobTitle,
    width: "2fr",
    cell: (j) => html`${jobTitle(j)}${jobTitle(j) !== j.type && html` <small>${j.type}</small>`}`,
  },
  { title: "Queue", sort: (j) => j.queue, wide: true, cell: (j) => j.queue },
  { title: "Priority", sort: (j) => j.priority, width: "4rem", wide: true, end: true, cell: (j) => j.priority },
  { title: "Agent", sort: (j) => j.agent, wide: true, cell: (j) => j.agent },
  {
    title: "Errors",
    sort: (j) => j.failures,
    width: "5rem",
    wide: true,
    end: true,
    cell: (j) => `${j.failures} of ${j.max_attempts}`,
  },
  { title: "Tags", wide: true, cell: (j) => j.tags?.join(" ") },
  { title: "Created by", wide: true, cell: (j) => j.created_by },
  { title: "Schedule", wide: true, cell: (j) => j.schedule },
  { title: "Tenant", wide: true, cell: (j) => j.fairness_key },
  { title: "Ordering key", wide: true, cell: (j) => j.ordering_key },
  { title: "Correlation ID", wide: true, cell: (j) => j.correlation_id },
  {
    title: "Summary",
    width: "4fr",
    wide: true,
    cell: summary,
  },
  {
    title: "Payload",
    width: "3fr",
    wide: true,
    cell: (j) => j.preview?.payload && html`<code>${j.preview.payload}</code>`,
  },
  {
    title: "Created",
    sort: (j) => Date.parse(j.created_at),
    width: "7rem",
    wide: true,
    end: true,
    cell: (j) => html`<${Time} at=${j.created_at} ago />`,
  },
  {
    title: "Wait time",
    sort: waitTime,
    width: "6rem",
    wide: true,
    end: true,
    cell: (j) => (j.started_at ? formatDuration(waitTime(j) ?? 0) : "–"),
  },
  {
    title: "Duration",
    sort: (j) => elapsed(durationSpan(j).from, durationSpan(j).to),
    width: "6rem",
    wide: true,
    end: true,
    cell: (j) => html`<${Elapsed} from=${durationSpan(j).from} to=${durationSpan(j).to} />`,
  },
];

/**
 * The columns of the Retrying tab.
 * @type {Column<JobRow>[]}
 */
export const retryingColumns = [
  ...columns.filter((c) => ["ID", "Type", "Errors"].includes(c.title)),
  {
    title: "Last error",
    width: "5fr",
    wide: true,
    cell: (j) => html`<span title=${j.error?.message}>${errorSummary(j.error)}</span>`,
  },
  {
    title: "Next attempt",
    sort: (j) => Date.parse(j.ready_at ?? ""),
    width: "8rem",
    end: true,
    cell: (j) =>
      j.state === "pending"
        ? html`<span title=${j.preview?.waiting}>queued</span>`
        : html`<${Time} at=${j.ready_at} ago />`,
  },
];

export const defaultColumns = ["ID", "State", "Type", "Queue", "Summary", "Created", "Duration"];

/**
 * Opens the column picker. The promise resolves to the chosen column titles, or to undefined if the
 * dialog is dismissed.
 * @param {string[]} shown
 * @returns {Promise<string[] | undefined>}
 */
export const chooseColumns = (shown) =>
  openDialog("Columns", (close) => html`<${ColumnPicker} shown=${shown} close=${close} />`);

/** @param {{shown: string[], close: (shown?: string[]) => void}} props */
function ColumnPicker({ shown, close }) {
  const [chosen, setChosen] = useState(shown);
  const toggle = (/** @type {string} */ title) =>
    setChosen(chosen.includes(title) ? chosen.filter((t) => t !== title) : [...chosen, title]);
  return html`<form
    onSubmit=${(/** @type {Event} */ e) => {
      e.preventDefault();
      close(chosen);
    }}
  >
    <div class="choices">
      ${columns.map(
        (c) =>
          html`<label>
            <input type="checkbox" checked=${chosen.includes(c.title)} onChange=${() => toggle(c.title)} /> ${c.title}
          </label>`,
      )}
    </div>
    <footer>
      <button type="button" onClick=${() => close(defaultColumns)}>Reset to defaults</button>
      <button class="primary" disabled=${!chosen.length}>Apply</button>
    </footer>
  </form>`;
}

/**
 * Returns a job's state, or the reason why it makes no progress in that state.
 * @param {JobRow} job
 */
function listedState(job) {
  if (job.paused) return "paused";
  if (job.agent_lost) return "agent_lost";
  return job.held_until && !job.finished_at ? "held" : stateLabel(job);
}
