// The list of bulk operations, with the progress of each.

import { html } from "../lib/ui.js";
import { Actions } from "../lib/action.js";
import { path, request } from "../lib/api.js";
import { useResource } from "../lib/resource.js";
import { link } from "../lib/router.js";
import { Card, PageHeader, loaded, StateBadge } from "../lib/components.js";
import { Time, formatCount, formatNumber } from "../lib/format.js";

/** @import { Api } from "../lib/api_gen.js" */

export default function Operations() {
  const operations = useResource("/v1/operations", { watch: ["operation", "job"] });
  return html`<${PageHeader} title="Bulk operations" note="Actions applied to all jobs that match a filter" /> ${loaded(
      operations,
      (all) =>
        all.operations.length
          ? all.operations.map((o) => html`<${Operation} key=${o.id} of=${o} />`)
          : html`<div class="empty">
              <p>No bulk operations. To start one, filter the job list, click “Select all” and choose an action.</p>
              <a href=${link("jobs")}>Go to jobs</a>
            </div>`,
    )}`;
}

/** @param {{of: Api<"Operation">}} props */
function Operation({ of: o }) {
  const title = html`${o.action} <code>${o.filter || "all jobs"}</code>`;
  const running = o.state === "running";
  const stop = {
    label: "Stop",
    needs: "operate",
    call: request("POST", path("/v1/operations/{id}/cancel", o.id)),
    cli: ["operation", "cancel", o.id],
    done: "Operation stopped. Changes already made are kept.",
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
      ${formatNumber(o.done)} of ${formatCount(o.total, "job")}${o.skipped ? `, ${formatNumber(o.skipped)} skipped` : ""}${o.failed ? `, ${formatNumber(o.failed)} rejected` : ""} ·${" "}
      started <${Time} at=${o.created_at} ago />${o.created_by && ` by ${o.created_by}`}${o.reason && ` · ${o.reason}`}
    </p>
    ${o.error && html`<p class="wrong">${o.error}</p>`}
    ${o.errors?.slice(0, 5).map((e) => html`<p><a href=${link(["jobs", e.job])}>Job ${e.job}</a>: ${e.message}</p>`)}
  </>`;
}
