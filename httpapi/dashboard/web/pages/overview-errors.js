// The most common errors of retrying jobs and of dead letters.

import { html } from "../lib/ui.js";
import { Card, loaded } from "../lib/components.js";
import { withTerm } from "../lib/filter-syntax.js";
import { clusterNow, formatCompact, Time, errorSummary } from "../lib/format.js";
import { jobTitle } from "../lib/job-title.js";
import { useResource } from "../lib/resource.js";
import { link } from "../lib/router.js";

/** @import { Api } from "../lib/api_gen.js" */

const maxRows = 5;

/** Retrying jobs come first, because they are failing now, but they leave room for dead letters. */
const maxRetryingRows = 3;

/**
 * Groups a page of retrying jobs by title and error kind. Only dead letters have stored error groups.
 * @param {Api<"JobList">} page
 */
function retryingRows({ jobs, previews, next_cursor }) {
  /** @type {Map<string, {job: Api<"Job">, filter: string, message: string | undefined, count: number}>} */
  const groups = new Map();
  for (const [i, job] of jobs.entries()) {
    const message = errorSummary(job.error) ?? previews?.[i]?.waiting; // only the preview has the error of a step
    const work = withTerm(`retrying=true type=${job.type}`, "schedule", job.run_step ? "" : (job.schedule ?? ""));
    const filter = withTerm(work, "error_kind", job.error?.kind ?? "");
    const key = `${jobTitle(job)} ${filter}`;
    const group = groups.get(key) ?? { job, filter, message, count: 0 };
    group.count++;
    groups.set(key, group);
  }
  return [...groups]
    .sort(([, a], [, b]) => b.count - a.count)
    .slice(0, maxRetryingRows)
    .map(
      ([, { job, filter, message, count }]) =>
        html`<li>
          <a href=${link("jobs", { filter })} title=${message}>${message || "No error message"}</a>
          <small>${jobTitle(job)}</small>
          <span class="state waiting">${count}${next_cursor && "+"} retrying</span>
        </li>`,
    );
}

/** @param {Api<"DeadLetterGroup">} g */
function deadLetterRow(g) {
  const filter = withTerm(`type=${g.type}`, "error_group", g.error_group ?? "");
  return html`<li>
    <a href=${link("dead-letters", { filter })} title=${g.message}>${g.summary || g.message || g.error_kind}</a>
    <small>${g.title} · <${Time} at=${g.newest} ago /></small>
    <span class="state bad">${formatCompact(g.count)} failed</span>
  </li>`;
}

/** Ranks the errors of the last hour first, so that large old groups do not hide them. */
const recency = (/** @type {Api<"DeadLetterGroup">} */ g) => Number(clusterNow() - Date.parse(g.newest) < 3_600_000);

export function TopErrors() {
  const dead = useResource("/v1/dead-letters", { query: { limit: 1 }, watch: ["job"], every: 60_000 });
  const retrying = useResource("/v1/jobs", { query: { retrying: true, brief: true, limit: 200 }, watch: ["job"] });
  const list = (/** @type {Api<"DeadLetters">} */ letters) => {
    const groups = letters.groups.toSorted((a, b) => recency(b) - recency(a));
    const rows = [...retryingRows(retrying.data ?? { jobs: [] }), ...groups.map(deadLetterRow)];
    if (rows.length)
      return html`<ul class="top-errors">
        ${rows.slice(0, maxRows)}
      </ul>`;
    return loaded(retrying, () => html`<p class="dim">No failed or retrying jobs found.</p>`);
  };
  return html`<${Card} title="Top errors" actions=${html`<a href=${link("dead-letters")}>Dead-letter queue</a>`}>
    ${loaded(dead, list)}
  </>`;
}
