// Shows the durable steps that a job has finished, and its pending sleeps and waits.

import { html } from "../lib/ui.js";
import { cliFlags, path } from "../lib/api.js";
import { openFormDialog } from "../lib/form-dialog.js";
import { JsonView } from "../lib/json-view.js";
import { hasPermission, jobTarget } from "../lib/access.js";
import { Card } from "../lib/components.js";
import { Time } from "../lib/format.js";

/** @import { Api } from "../lib/api_gen.js" */

/** @param {{job: Api<"Job">}} props */
export function Steps({ job }) {
  const steps = job.steps;
  if (!steps) return null;
  const { done = [], waits = [], signals = [] } = steps;
  const send = (/** @type {string} */ signal) =>
    openFormDialog({
      title: `Send signal ${signal}`,
      schema: null,
      yes: "Send",
      call: (payload) => ({
        method: "POST",
        path: path`/v1/jobs/${job.id}/signals/${signal}`,
        body: payload ?? null,
      }),
      cli: (payload) => ["job", "signal", job.id, signal, ...cliFlags({ payload })],
    });
  return html`<${Card} title="Steps">
    <ol class="steps">
      ${done.map(
        (/** @type {any} */ s) =>
          html`<li>
            <b>${s.name}</b>
            <small><${Time} at=${s.at} /></small> ${s.result !== undefined && html`<${JsonView} value=${s.result} />`}
            ${s.error && html`<span class="dim">failed: ${s.error.message || s.error.kind}</span>`}
          </li>`,
      )}
      ${
        !job.finished_at &&
        waits.map(
          (wait) =>
            html`<li class="waits">
              <b>${wait.step}</b> is waiting
              ${wait.signal && html` for signal <b>${wait.signal}</b>`}${wait.until && html` until <${Time} at=${wait.until} />`}${" "}
              ${wait.signal && hasPermission("submit", jobTarget(job)) && html`<button type="button" onClick=${() => send(wait.signal ?? "")}>Send signal</button>`}
            </li>`,
        )
      }
    </ol>
    ${signals.length > 0 && html`<p class="dim">Signals received but not yet consumed: ${signals.map((/** @type {any} */ s) => s.name).join(", ")}</p>`}
  </>`;
}
