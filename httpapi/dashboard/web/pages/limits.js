// The list of concurrency limits and rate limits, with the current usage of each.

import { html } from "../lib/ui.js";
import { cliFlags, path } from "../lib/api.js";
import { openFormDialog } from "../lib/form-dialog.js";
import { schemaOf } from "../lib/openapi.js";
import { useResource } from "../lib/resource.js";
import { navigate, link } from "../lib/router.js";
import { hasPermission } from "../lib/access.js";
import { PageHeader, Loaded, StateBadge } from "../lib/components.js";
import { Table } from "../lib/table.js";
import { toast } from "../lib/toast.js";
import { formatNumber } from "../lib/format.js";
import { fieldText } from "../lib/json.js";

/**
 * Formats a rate limit, such as "100 per 1m".
 * @param {any} rate
 */
export const formatRate = (rate) => (rate ? `${formatNumber(rate.n)} per ${rate.per}` : "–");

/**
 * Opens a form that creates or edits a limit.
 * @param {any} [limit]  The limit to edit. Omit it to create a limit.
 */
export async function editLimit(limit) {
  const body = await schemaOf("LimitRequest");
  const properties = limit
    ? body.properties
    : {
        key: {
          type: "string",
          description:
            "The limit key that jobs specify. To match every key that starts with a prefix, enter the prefix followed by *.",
          examples: ["database", "tenant-*"],
        },
        ...body.properties,
      };
  const given =
    limit &&
    Object.fromEntries(
      Object.keys(body.properties)
        .filter((n) => limit[n] !== undefined)
        .map((n) => [n, limit[n]]),
    );
  const made = await openFormDialog({
    title: limit ? `Edit limit ${limit.key}` : "New limit",
    text: "The limit takes effect immediately, including for jobs that are already waiting.",
    schema: { type: "object", required: limit ? [] : ["key"], properties },
    value: given,
    yes: "Save",
    call: ({ key, ...rest } = {}) => ({ method: "PUT", path: path`/v1/limits/${limit?.key ?? key ?? ""}`, body: rest }),
    cli: ({ key, rate, ...rest } = {}) => [
      "limit",
      "set",
      limit?.key ?? key ?? "KEY",
      ...cliFlags({
        ...rest,
        rate: rate && `${fieldText(rate.n)}/${rate.per}` + (rate.burst ? `,burst=${fieldText(rate.burst)}` : ""),
      }),
    ],
  });
  if (made) toast({ text: `Limit ${made.key} saved` });
}

export default function Limits() {
  const limits = useResource("/v1/limits", { watch: ["limit", "job"] });
  const create =
    hasPermission("operate") &&
    html`<button type="button" class="primary" onClick=${() => editLimit()}>New limit</button>`;
  return html`<${PageHeader} title="Limits" note="Concurrency and rate limits for jobs that share a key"><div class="actions">${create}</div></>
    <${Loaded} of=${limits}>
      ${(/** @type {any} */ all) =>
        html`<${Table}
          label="Limits"
          rows=${all.limits}
          rowKey=${(/** @type {any} */ l) => l.key}
          onOpen=${(/** @type {any} */ l) => navigate(link(["limits", l.key]))}
          empty=${html`<p>No limits yet. Create one here, or set a concurrency or rate limit when you submit a job.</p>
            ${create}`}
          columns=${[
            {
              title: "Key",
              sort: (/** @type {any} */ l) => l.key,
              width: "2fr",
              cell: (/** @type {any} */ l) =>
                html`<a href=${link(["limits", l.key])}>${l.key}</a>
                  ${l.paused && html`<${StateBadge} of="paused" />`}`,
            },
            {
              title: "In use",
              sort: (/** @type {any} */ l) => l.usage?.running ?? 0,
              width: "6rem",
              end: true,
              cell: (/** @type {any} */ l) =>
                `${formatNumber(l.usage?.running ?? 0)} of ${l.concurrency ?? l.usage?.concurrency ?? "∞"}`,
            },
            {
              title: "Waiting",
              sort: (/** @type {any} */ l) => l.usage?.waiting ?? 0,
              width: "5rem",
              end: true,
              cell: (/** @type {any} */ l) =>
                formatNumber(l.usage?.waiting ?? 0) + (l.usage?.waiting_is_lower_bound ? "+" : ""),
            },
            {
              title: "Rate",
              width: "9rem",
              wide: true,
              end: true,
              cell: (/** @type {any} */ l) => formatRate(l.rate ?? l.usage?.rate),
            },
            {
              title: "Description",
              width: "2fr",
              wide: true,
              cell: (/** @type {any} */ l) =>
                l.description ?? (l.declared ? "" : html`<span class="dim">defined by jobs</span>`),
            },
          ]}
        />`}
    </>`;
}
