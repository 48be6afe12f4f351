// The list of concurrency limits and rate limits, with the current usage of each.

import { html } from "../lib/ui.js";
import { cliFlags, getIfExists, path, request } from "../lib/api.js";
import { openFormDialog } from "../lib/form-dialog.js";
import { schemaOf } from "../lib/openapi.js";
import { useResource } from "../lib/resource.js";
import { navigate, link } from "../lib/router.js";
import { hasPermission } from "../lib/access.js";
import { PageHeader, loaded, StateBadge } from "../lib/components.js";
import { table } from "../lib/table.js";
import { toast, toastError } from "../lib/toast.js";
import { formatCount, formatNumber } from "../lib/format.js";
import { fieldText } from "../lib/json.js";

/** @import { Api } from "../lib/api_gen.js" */

/**
 * Formats a rate limit, such as "100 per 1m".
 * @param {Api<"RateLimit"> | undefined} rate
 */
export const formatRate = (rate) => (rate ? `${formatNumber(rate.n)} per ${rate.per}` : "–");

/**
 * Opens a form that creates or edits a limit.
 * @param {Partial<Api<"Limit">> & {key: string}} [limit]  The key to edit, and the values to start from if it has no
 *   limit of its own. Omit it to create a limit.
 */
export async function editLimit(limit) {
  const { properties: fields = {} } = await schemaOf("LimitRequest");
  const properties = limit
    ? fields
    : {
        key: {
          type: "string",
          description:
            "The limit key that jobs specify. To match every key that starts with a prefix, enter the prefix followed by *.",
          examples: ["database", "tenant-*"],
        },
        ...fields,
      };
  const load = async () => {
    const stored = await getIfExists(path("/v1/limits/{key}", limit?.key ?? ""));
    const declared = stored?.declared ? stored : undefined;
    const value = Object.fromEntries(Object.entries(declared ?? limit ?? {}).filter(([name]) => name in fields));
    return { value, revision: declared?.revision };
  };
  const made = await openFormDialog({
    title: limit ? `Edit limit ${limit.key}` : "New limit",
    text: "The limit takes effect immediately, including for jobs that are already waiting.",
    schema: { type: "object", required: limit ? [] : ["key"], properties },
    load: limit && load,
    yes: "Save",
    call: (/** @type {Api<"LimitRequest"> & {key?: string}} */ { key, ...rest }) =>
      request("PUT", path("/v1/limits/{key}", limit?.key ?? key ?? ""), { body: rest }),
    cli: ({ key, rate, ...rest }) => [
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

/**
 * Describes where the limit of a key comes from, if none is declared for the key itself.
 * @param {string} key
 * @param {Api<"Limit">[]} limits  In the order of their keys, so the longest matching prefix is last.
 */
function originOf(key, limits) {
  const pattern = limits.findLast((l) => l.declared && l.key.endsWith("*") && key.startsWith(l.key.slice(0, -1)));
  return pattern ? `defined by ${pattern.key}` : "defined by jobs";
}

export default function Limits() {
  const limits = useResource("/v1/limits", { watch: ["limit", "job"] });
  const omitted = limits.data?.omitted_keys;
  const create =
    hasPermission("operate") &&
    html`<button type="button" class="primary" onClick=${() => editLimit().catch(toastError)}>New limit</button>`;
  return html`<${PageHeader} title="Limits" note="Concurrency and rate limits for jobs that share a key"><div class="actions">${create}</div></>
    ${omitted && html`<p class="dim">Not shown: ${formatCount(omitted, "more key")} in use.</p>`}
    ${loaded(limits, (all) =>
      table({
        label: "Limits",
        rows: all.limits,
        rowKey: (l) => l.key,
        onOpen: (l) => navigate(link(["limits", l.key])),
        empty: html`<p>No limits yet. Create one here, or set a concurrency or rate limit when you submit a job.</p>
          ${create}`,
        columns: [
          {
            title: "Key",
            sort: (l) => l.key,
            width: "2fr",
            cell: (l) =>
              html`<a href=${link(["limits", l.key])}>${l.key}</a> ${l.paused && html`<${StateBadge} of="paused" />`}`,
          },
          {
            title: "In use",
            sort: (l) => l.usage?.running ?? 0,
            width: "6rem",
            end: true,
            cell: (l) => `${formatNumber(l.usage?.running ?? 0)} of ${l.concurrency ?? l.usage?.concurrency ?? "∞"}`,
          },
          {
            title: "Waiting",
            sort: (l) => l.usage?.waiting ?? 0,
            width: "5rem",
            end: true,
            cell: (l) => formatNumber(l.usage?.waiting ?? 0) + (l.usage?.waiting_is_lower_bound ? "+" : ""),
          },
          {
            title: "Rate",
            width: "9rem",
            wide: true,
            end: true,
            cell: (l) => formatRate(l.rate ?? l.usage?.rate),
          },
          {
            title: "Description",
            width: "2fr",
            wide: true,
            cell: (l) =>
              l.description ?? (l.declared ? "" : html`<span class="dim">${originOf(l.key, all.limits)}</span>`),
          },
        ],
      }),
    )}`;
}
