// One alert: its unresolved problems, deliveries and settings.

import { html } from "../lib/ui.js";
import { Actions } from "../lib/action.js";
import { path } from "../lib/api.js";
import { Card, DetailList, Loaded, PageHeader, StateBadge } from "../lib/components.js";
import { Time, formatNumber } from "../lib/format.js";
import { withCode } from "../lib/health.js";
import { useResource } from "../lib/resource.js";
import { link, navigate } from "../lib/router.js";
import { pollInterval } from "./access-list.js";
import { alertFields, editAlertAction } from "./alert-form.js";
import { AlertBadge, DeliveryOutcome, describeAlert } from "./alerts.js";

/** @param {{of: import("../lib/api_gen.js").Api<"AlertProblem">}} props */
function ProblemItem({ of: p }) {
  const subjects = Object.entries({ schedule: p.schedule, job: p.job, run: p.run });
  return html`<li>
    <${StateBadge} of=${p.severity ?? p.kind} />
    <span class="summary">${p.cause}</span>
    ${subjects.map(([kind, id]) => id && html`<a href=${link([kind + "s", id], {}, p.namespace)}>${kind} ${id}</a>`)}
    <small>${p.total && `${formatNumber(p.total)} in total, `}started <${Time} at=${p.since} ago /></small>
    ${p.fix && html`<div class="detail dim">${withCode(p.fix)}</div>`}
  </li>`;
}

/** @param {{at: string}} props */
function Deliveries({ at }) {
  const list = useResource(at + "/deliveries", { watch: ["alert"], every: pollInterval });
  return html`<${Card} title="Deliveries" actions=${html`<a href=${link("channels")}>View channels</a>`}>
    <${Loaded} of=${list}>
      ${(/** @type {{deliveries: import("./alerts.js").Delivery[]}} */ { deliveries }) =>
        html`${!deliveries.length && html`<p class="dim">No messages yet.</p>`}
          <ul class="items">
            ${deliveries.map((d) => html`<li key=${d.id}><span class="summary">${d.title ?? d.id}</span><${DeliveryOutcome} of=${d} /></li>`)}
          </ul>`}
    </>
  </>`;
}

/** @param {Record<string, any>} alert */
const settingsOf = (alert) =>
  Object.entries(alertFields).map(([k, title]) => [title, alert[k] === true ? "yes" : [alert[k]].flat().join(", ")]);

/** @param {{params: Record<string, string>}} props */
export default function AlertPage({ params: { name = "" } }) {
  const at = path`/v1/alerts/${name}`;
  const alert = useResource(at, { watch: ["alert"], every: pollInterval });
  const remove = {
    label: "Delete",
    needs: "operate",
    danger: true,
    confirm: `This also discards any message of ${name} that has not been delivered. If the alert covers the cluster, you need permission to view the cluster.`,
    call: { method: "DELETE", path: at },
    cli: ["alert", "rm", name],
    done: `Alert ${name} deleted`,
    then: () => navigate(link("alerts")),
  };
  return html`<${Loaded} of=${alert}>
    ${(/** @type {import("./alert-form.js").Alert} */ a) =>
      html`<${PageHeader} title=${a.name} note=${html`<${AlertBadge} of=${a} /> ${describeAlert(a)}`}>
          <${Actions} on=${{ cluster: !!a.all_namespaces }} of=${[editAlertAction(a), remove]} />
        </>
        ${a.error && html`<p class="card why bad">${a.error}</p>`}
        ${
          a.problems.length > 0 &&
          html`<${Card} title="Unresolved problems">
            <ul class="items">${a.problems.map((p) => html`<${ProblemItem} key=${p.id} of=${p} />`)}</ul>
          </>`
        }
        <${Deliveries} at=${at} />
        <${Card} title="Settings"><${DetailList} of=${settingsOf(a)} /></>`}
  </>`;
}
