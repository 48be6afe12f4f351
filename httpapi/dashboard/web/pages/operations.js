// What is being done to many jobs at once, with how far it is.

import { html } from "../lib/ui.js";
import { Actions } from "../lib/action.js";
import { path } from "../lib/api.js";
import { useResource } from "../lib/resource.js";
import { link } from "../lib/router.js";
import { Card, PageHeader, Loaded, StateBadge } from "../lib/components.js";
import { Time, formatCount, formatNumber } from "../lib/format.js";

export default function Operations() {
  const operations = useResource("/v1/operations", { watch: ["operation", "job"] });
  return html`<${PageHeader} title="Operations" note="What is done to all jobs that fit a filter" />
    <${Loaded} of=${operations}>
      ${(/** @type {any} */ all) =>
        all.operations.length
          ? all.operations.map((/** @type {any} */ o) => html`<${Operation} key=${o.id} of=${o} />`)
          : html`<div class="empty">
              <p>None. Select jobs by a filter, and choose what becomes of all of them.</p>
              <a href=${link("jobs")}>To the jobs</a>
            </div>`}
    </>`;
}

/** @param {{of: any}} props */
function Operation({ of: o }) {
  const title = html`${o.action} <code>${o.filter || "all jobs"}</code>`;
  const running = o.state === "running";
  const stop = {
    label: "Stop",
    needs: "operate",
    danger: true,
    call: { method: "POST", path: path`/v1/operations/${o.id}/cancel` },
    cli: ["operation", "cancel", o.id],
    done: "It stops. What was done stays done.",
  };
  return html`<${Card}
    title=${title}
    actions=${html`<div class="actions">
      <${StateBadge} of=${o.state} />
      <${Actions} about=${"Operation " + o.id} of=${[running && stop]} />
    </div>`}
  >
    <progress max="100" value=${o.progress} aria-label="Progress"></progress>
    <p class="dim">
      ${formatNumber(o.done)} of ${formatCount(o.total, "job")}${o.skipped ? `, ${formatNumber(o.skipped)} had nothing to do` : ""}${o.failed ? `, ${formatNumber(o.failed)} refused` : ""} ·${" "}
      started <${Time} at=${o.created_at} ago />${o.created_by && ` by ${o.created_by}`}${o.reason && ` · ${o.reason}`}
    </p>
    ${o.error && html`<p class="wrong">${o.error}</p>`}
    ${o.errors?.slice(0, 5).map((/** @type {any} */ e) => html`<p><a href=${link(["jobs", e.job])}>Job ${e.job}</a>: ${e.message}</p>`)}
  </>`;
}
