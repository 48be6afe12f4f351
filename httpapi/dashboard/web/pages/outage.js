// Retries everything that an outage affected: retrying jobs together with dead letters, or failed runs.

import { html, useEffect } from "../lib/ui.js";
import { hasPermission } from "../lib/access.js";
import { get, path, request } from "../lib/api.js";
import { confirmDialog } from "../lib/dialog.js";
import { toQuery, withTerm } from "../lib/filter-syntax.js";
import { formatCount, now, Time } from "../lib/format.js";
import { currentReport } from "../lib/health.js";
import { genericType } from "../lib/job-title.js";
import { countWarnings } from "../lib/job-warnings.js";
import { useResource } from "../lib/resource.js";
import { currentRoute, link, setQuery } from "../lib/router.js";
import { toastError } from "../lib/toast.js";
import { applyToEach, retry, retryMatching } from "./jobs-bulk.js";
import { supersededRollouts } from "./rollout-newer.js";
import { versionWarning } from "./run-retry.js";

const failureKinds = ["failure_rate", "dead_letters", "runs_failing"];
const outageTerms = ["type", "queue", "error_group", "retrying", "finished_after"];
const minute = 60_000;
const hour = 60 * minute;

/**
 * Returns a time just before the reported failures of a type or workflow began, or about a day ago if
 * none are reported. Older failures are unrelated, so they must not run again.
 * @param {Record<string, string>} query
 */
function outageStart({ type, workflow }) {
  const linked = currentRoute.value.query["incident"];
  if (linked) return linked;
  const failures = currentReport()?.conditions.filter((c) => c.since && failureKinds.includes(c.kind));
  const since = failures?.find((c) => c.type === type && c.workflow === workflow)?.since;
  return new Date(since ? Date.parse(since) - minute : (Math.floor(now.peek() / hour) - 24) * hour).toISOString();
}

/**
 * Takes the filter of the Retrying tab or of the dead-letter queue, and returns one filter for each.
 * @param {string} filter
 * @returns {[retrying: string, dead: string]}
 */
export function outageFilters(filter) {
  const query = toQuery(filter);
  const dead = withTerm(withTerm(filter, "retrying", ""), "state", "failed,timed_out");
  if (query["retrying"]) return [filter, withTerm(dead, "finished_after", outageStart(query))];
  // Jobs that share only a generic type are unrelated, so their filter is not widened.
  const finalTerms = genericType.test(query["type"] ?? "") ? [] : ["error_group", "finished_after"];
  const widened = finalTerms.reduce((text, name) => withTerm(text, name, ""), filter);
  return [withTerm(widened, "retrying", "true"), dead];
}

/**
 * On a list that an alert links to, leaves out what failed after the alert's incident had ended.
 * @param {string} filter
 * @param {string | undefined} end  The incident_ended_at field of the list.
 */
export function useIncidentEnd(filter, end) {
  const incident = currentRoute.value.query["incident"];
  useEffect(() => {
    if (incident && end) setQuery({ filter: withTerm(filter, "finished_before", end), incident: undefined });
  }, [incident, end]);
}

/**
 * Points from the Retrying tab to the matching dead letters, or the reverse, and offers to retry both.
 * @param {{filter: string}} props
 */
export function OtherFailures({ filter }) {
  const query = toQuery(filter);
  const filters = outageFilters(filter);
  const incident = currentRoute.value.query["incident"];
  const end = useResource(incident && query["retrying"] ? "/v1/dead-letters" : null, {
    query: { ...toQuery(filters[1]), limit: 1 },
  }).data?.incident_ended_at;
  useEffect(() => {
    // What is left of an incident that has ended is in the dead-letter queue.
    if (end) location.replace(link("dead-letters", { filter: withTerm(filters[1], "finished_before", end) }));
  }, [end]);
  const other = filters[query["retrying"] ? 1 : 0];
  const isOutage = Object.keys(query).every((name) => outageTerms.includes(name));
  const wanted = isOutage && hasPermission("view") && !!currentReport();
  const { data } = useResource(wanted ? "/v1/jobs" : null, {
    query: { ...toQuery(other), brief: true, limit: 1 },
    watch: ["job"],
  });
  if (!wanted || !data?.jobs.length) return null;
  return html`<p>
    Other jobs${" "}
    <a href=${link("jobs", { filter: other })}>${query["retrying"] ? "have no attempts left" : "are still retrying"}</a
    >.${" "}
    ${hasPermission("operate") && html`<button type="button" onClick=${() => retryMatching(...filters)}>Retry all affected jobs</button>`}
  </p>`;
}

/**
 * Asks for confirmation, and retries the matching top-level runs that failed during the outage.
 * @param {Record<string, string>} query
 */
export async function retryRuns(query) {
  const since = outageStart(query);
  try {
    const { runs, next_cursor } = await get("/v1/runs", { ...query, limit: 500 });
    const failed = runs.filter((r) => !r.parent && (query["finished_after"] || (r.finished_at ?? "") >= since));
    if (!failed.length) throw new Error("No top-level run has failed recently. Open a run to retry it.");

    const superseded = await supersededRollouts(failed);
    const skipped =
      superseded.length > 0 &&
      `The retry skips ${superseded.length > 1 ? "rollouts" : "rollout"} ${superseded.join(", ")}, because a newer rollout has changed the same agents. Open a rollout to retry it anyway.`;
    const ids = failed.filter((r) => !superseded.includes(r.id)).map((r) => String(r.id));
    if (skipped && !ids.length) throw new Error(skipped);

    const retryRun = (/** @type {string} */ id) => request("POST", path("/v1/runs/{id}/retry", id));
    const title = `Retry ${formatCount(ids.length, "run")}`;
    const byVersion = Map.groupBy(
      failed.filter((r) => ids.includes(String(r.id))),
      (r) => `${r.workflow} ${r.version}`,
    );
    const warnings = await Promise.all(
      [...byVersion.values()].map(async (same) => Array(same.length).fill(same[0] && (await versionWarning(same[0])))),
    );
    const text = html`This retries the${" "}
    ${query["finished_after"] ? "listed runs" : html`runs that have failed since <${Time} at=${since} />`}.${" "}
    ${next_cursor && `Only the newest ${formatCount(runs.length, "run")} were checked, so repeat it for the rest.`}
    ${skipped && html`<p>${skipped}</p>`}
    ${countWarnings(warnings.flat().filter(Boolean), "run").map((warning) => html`<p>${warning}</p>`)}`;
    if ((await confirmDialog({ title, text, yes: title })) !== null) await applyToEach(ids, retry, retryRun, "run");
  } catch (err) {
    toastError(err, "Retry");
  }
}
