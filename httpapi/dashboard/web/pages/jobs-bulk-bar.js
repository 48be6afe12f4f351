// The bar of actions for the selected jobs.

import { html, useEffect, useState } from "../lib/ui.js";
import { executionTarget, hasPermission, jobTarget } from "../lib/access.js";
import { showCommands } from "../lib/action.js";
import { cliFlags, queryString } from "../lib/api.js";
import { openDialog } from "../lib/dialog.js";
import { toQuery } from "../lib/filter-syntax.js";
import { SchemaField } from "../lib/form.js";
import { formatCount } from "../lib/format.js";
import { Icon } from "../lib/icons.js";
import { toastError } from "../lib/toast.js";
import { jobAllows, pinnedVersionField } from "./job-actions.js";
import {
  applyToListed,
  applyToMatching,
  bulkActions,
  formatMatchCount,
  jobRequest,
  operationRequest,
  previewOperation,
} from "./jobs-bulk.js";

/** @import { Api } from "../lib/api_gen.js" */
/** @import { BulkAction, MatchCount, Verb } from "./jobs-bulk.js" */

/** The fields of waiting jobs that can be edited in bulk. */
const bulkEditSchema = {
  type: "object",
  properties: {
    priority: {
      type: "integer",
      minimum: 0,
      maximum: 9,
      title: "Priority",
      description: "Jobs with a higher priority run first.",
    },
    queue: { type: "string", title: "Queue" },
    delay: { type: "string", title: "Delay", description: "A duration such as 10m. Use 0s to remove the delay." },
    pinned_version: pinnedVersionField,
  },
};

/** @param {{close: (set?: object) => void}} props */
function BulkEditForm({ close }) {
  const [value, setValue] = useState({});
  return html`<form
    onSubmit=${(/** @type {Event} */ e) => {
      e.preventDefault();
      close(value);
    }}
  >
    <p>Only pending and scheduled jobs can be edited. Leave a field empty to keep it unchanged.</p>
    <${SchemaField} schema=${bulkEditSchema} value=${value} onChange=${setValue} />
    <footer>
      <button type="button" onClick=${() => close()}>Cancel</button>
      <button class="primary" disabled=${!Object.keys(value).length}>Continue</button>
    </footer>
  </form>`;
}

/** @param {{filter: string, selection: import("../lib/list.js").Selection<Api<"Job">>}} props */
export function BulkActionBar({ filter, selection }) {
  const { all, rows: jobs } = selection;
  const [counts, setCounts] = useState(/** @type {Partial<Record<Verb, MatchCount | "failed">>} */ ({}));
  // If all matching jobs are selected, send a dry run of each action to count the jobs that the
  // action would affect. Each action's button stays disabled until the count arrives.
  useEffect(() => {
    setCounts({});
    if (!all) return;
    const end = new AbortController();
    for (const { verb } of bulkActions) {
      previewOperation(verb, filter, end.signal).then(
        (m) => setCounts((c) => ({ ...c, [verb]: m })),
        () => end.signal.aborted || setCounts((c) => ({ ...c, [verb]: "failed" })),
      );
    }
    return () => end.abort();
  }, [all, filter]);
  if (!jobs.length && !all) return null;
  const permitted = bulkActions.filter(({ verb }) => {
    if (all) return hasPermission("operate");
    const target = verb === "retry" || verb === "set" ? executionTarget : jobTarget;
    return jobs.every((job) => hasPermission(verb === "delete" ? "operate" : "submit", target(job)));
  });
  const eligible = (/** @type {Verb} */ verb) => jobs.filter(jobAllows[verb]).map((job) => String(job.id));
  const clear = () => selection.set([]);
  const run = async (/** @type {BulkAction} */ way) => {
    /** @type {Api<"JobPatch"> | undefined} */
    const set =
      way.verb === "set"
        ? await openDialog("Edit jobs", (close) => html`<${BulkEditForm} close=${close} />`)
        : undefined;
    if (way.verb === "set" && !set) return;
    if (await (all ? applyToMatching(way, [filter], set) : applyToListed(way, jobs, set))) clear();
  };
  const commands = () =>
    showCommands(
      permitted
        .filter(({ verb }) => all || eligible(verb).length)
        .map(({ label, verb }) => {
          const set = verb === "set" ? { priority: 9 } : undefined;
          const [first = ""] = eligible(verb);
          return {
            label,
            call: all ? operationRequest(verb, filter, { set }) : jobRequest(verb, first, { set }),
            cli: [
              "job",
              verb,
              ...(all ? ["--filter", queryString(toQuery(filter)).slice(1) || "created_before=0s"] : eligible(verb)),
              ...cliFlags(set ?? {}),
            ],
          };
        }),
    );
  return html`<div class="bulk" role="group" aria-label="Selected jobs">
    <b role="status">${all ? "All matching jobs selected" : formatCount(jobs.length, "job") + " selected"}</b>
    <span class="actions">
      ${permitted.map((w) => {
        const n = counts[w.verb];
        // If the count has failed, a click counts again or shows the error.
        const mayMatch = n === "failed" || n?.matched || n?.matched_is_lower_bound;
        return html`<button
          type="button"
          class=${w.danger ? "danger" : ""}
          disabled=${all ? !mayMatch : !eligible(w.verb).length}
          onClick=${() => run(w).catch((err) => toastError(err, w.label))}
        >
          ${w.label} ${all && html`<small>${n === "failed" ? "?" : formatMatchCount(n)}</small>`}
        </button>`;
      })}
      ${
        permitted.length > 0 &&
        html`<button type="button" class="plain" aria-label="Show CLI commands" onClick=${commands}>
          <${Icon} name="terminal" />
        </button>`
      }
      <button type="button" class="plain" aria-label="Clear selection" onClick=${clear}>
        <${Icon} name="close" />
      </button>
    </span>
  </div>`;
}
