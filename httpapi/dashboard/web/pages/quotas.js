// The selected namespace's quotas and their usage.

import { html } from "../lib/ui.js";
import { Actions } from "../lib/action.js";
import { get, namespace, path, request } from "../lib/api.js";
import { Card, loaded, PageHeader } from "../lib/components.js";
import { openFormDialog } from "../lib/form-dialog.js";
import { formatBytes, formatNumber } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { pollInterval } from "./access-list.js";
import { fieldText } from "../lib/json.js";

/** @import { Api } from "../lib/api_gen.js" */
/** @import { ExpandedPath } from "../lib/routes.js" */

/** @typedef {Api<"QuotaUsage"> & {limit: number | undefined}} Quota */

/** @param {Api<"NamespaceQuotas">} data */
const quotasOf = (data) =>
  data.usage.map((q) => ({ ...q, limit: data[/** @type {keyof Api<"QuotaLimits">} */ (q.name)] }));

/** @param {Quota[]} quotas */
const limitsOf = (quotas) => Object.fromEntries(quotas.map((q) => [q.name, q.limit]));

/** @type {Record<string, string>} */
const titles = {
  pending_jobs: "Pending jobs",
  unfinished_runs: "Unfinished runs",
  submissions_per_minute: "Submissions per minute",
  stored_bytes: "Stored bytes",
  resident_bytes: "Resident bytes",
  agents: "Agents",
  streams: "Streams per node",
};

/**
 * @param {ExpandedPath<"/v1/namespaces/{name}/quotas">} url
 * @param {Quota[]} quotas
 * @returns {import("../lib/action.js").Action}
 */
function editAction(url, quotas) {
  const value = limitsOf(quotas);
  const call = (/** @type {Api<"QuotaLimits">} */ body) => request("PUT", url, { body });
  /** @param {Record<string, number | undefined>} limits */
  const cli = (limits) => [
    ...["namespace", "quota", namespace.value],
    ...quotas.map((q) => `${q.name}=${fieldText(limits[q.name] ?? "none")}`),
  ];
  const properties = Object.fromEntries(
    quotas.map((q) => [q.name, { type: "integer", minimum: 1, title: titles[q.name] ?? q.name }]),
  );
  const load = () => get(url).then((data) => ({ value: limitsOf(quotasOf(data)), revision: data.revision }));
  const text = "Leave a field empty to remove its quota.";
  return {
    label: "Edit",
    needs: "admin",
    on: { cluster: true },
    primary: true,
    call: call(value),
    cli: cli(value),
    run: () =>
      openFormDialog({
        title: "Edit quotas",
        text,
        schema: { properties },
        load,
        yes: "Save",
        call,
        cli,
        done: "Quotas saved",
      }),
  };
}

export default function Quotas() {
  const url = path("/v1/namespaces/{name}/quotas", namespace.value);
  const resource = useResource(url, { watch: ["namespace"], every: pollInterval });
  return html`<${PageHeader} title="Quotas" note="New work that exceeds a quota is rejected. Accepted work continues.">
      <${Actions} of=${[resource.data && editAction(url, quotasOf(resource.data))]} />
    </>
    <${Card} title=${`Namespace ${namespace.value}`}>
      ${loaded(
        resource,
        (data) =>
          html`<ul class="items quotas">
            ${quotasOf(data).map((q) => html`<${Usage} key=${q.name} quota=${q} />`)}
          </ul>`,
      )}
    </>`;
}

/** @param {{quota: Quota}} props */
function Usage({ quota: q }) {
  const title = titles[q.name] ?? q.name;
  const format = q.name.endsWith("_bytes") ? formatBytes : formatNumber;
  const limit = q.limit;
  return html`<li>
    <b>${title}</b>
    ${limit && html`<progress max=${limit} value=${q.used} aria-label=${title}></progress>`}
    <span class=${limit && q.used >= limit ? "wrong" : ""}
      >${format(q.used) + (limit ? ` of ${format(limit)}` : "")}</span
    >
    ${!q.limit && html`<small>no quota</small>`}
  </li>`;
}
