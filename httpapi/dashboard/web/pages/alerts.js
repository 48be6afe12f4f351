// The namespace's alerts, with the outcome of each alert's latest delivery.

import { html } from "../lib/ui.js";
import { Actions } from "../lib/action.js";
import { Card, loaded, PageHeader, StateBadge } from "../lib/components.js";
import { Time, formatCount } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { link } from "../lib/router.js";
import { pollInterval } from "./access-list.js";
import { editAlertAction } from "./alert-form.js";

/** @import { Api } from "../lib/api_gen.js" */

/** @typedef {import("./alert-form.js").Alert} Alert */
/** @typedef {Api<"AlertDelivery">} Delivery */

/** @param {Alert} a */
export function describeAlert(a) {
  const kinds =
    [a.events, a.custom_events, a.conditions].flatMap((list) => list ?? []).join(", ") || "health conditions";
  const filters = Object.entries({ schedule: a.schedule, workflow: a.workflow, type: a.type, queue: a.queue })
    .flatMap(([k, v]) => (v ? `${k} ${v}` : []))
    .join(" and ");
  return `Sends ${kinds}${filters && " of " + filters}${a.all_namespaces ? " in all namespaces" : ""} to ${a.channel}`;
}

/** @param {{of: Alert}} props */
export const AlertBadge = ({ of }) => html`<${StateBadge} of=${of.error ? "failing" : of.status} />`;

/** @param {{of: Delivery}} props */
export function DeliveryOutcome({ of: d }) {
  const retrying = d.state === "pending" && d.attempts > 0;
  return html`<${StateBadge} of=${retrying ? "undelivered" : d.state} />
    <small
      ><${Time}
        at=${d.created_at}
        ago
      />${(retrying || d.attempts > 1) && `, ${formatCount(d.attempts, "attempt")}`}</small
    >
    ${retrying && d.next_attempt_at && html`<small>retry due <${Time} at=${d.next_attempt_at} ago /></small>`}
    ${d.error && html`<div class="detail">${d.error}</div>`}`;
}

export default function Alerts() {
  const list = useResource("/v1/alerts", { watch: ["alert"], every: pollInterval });
  return html`<${PageHeader} title="Alerts" note="Messages about health conditions and events">
      <${Actions} of=${[{ ...editAlertAction(), primary: true }]} />
    </>
    <${Card} title="Status and latest delivery">
      ${loaded(
        list,
        ({ alerts }) =>
          html`${!alerts.length && html`<p class="dim">No alerts yet.</p>`}
            <ul class="items">
              ${alerts.map(
                (a) =>
                  html`<li key=${a.name}>
                    <a href=${link(["alerts", a.name])}><b>${a.name}</b></a>
                    <${AlertBadge} of=${a} />
                    <span class="summary">${describeAlert(a)}</span>
                    ${a.last_delivery && html`<${DeliveryOutcome} of=${a.last_delivery} />`}
                    ${a.error && html`<div class="detail">${a.error}</div>`}
                  </li>`,
              )}
            </ul>`,
      )}
    </>`;
}
