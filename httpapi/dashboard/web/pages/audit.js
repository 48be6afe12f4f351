// The audit log, with a filter and an export.

import { html } from "../lib/ui.js";
import { hasPermission } from "../lib/access.js";
import { getResponse, namespace } from "../lib/api.js";
import { DetailList, PageHeader, StateBadge } from "../lib/components.js";
import { openDialog } from "../lib/dialog.js";
import { Filter } from "../lib/filter.js";
import { toQuery } from "../lib/filter-syntax.js";
import { Time } from "../lib/format.js";
import { Icon } from "../lib/icons.js";
import { useList } from "../lib/list.js";
import { setQuery } from "../lib/router.js";
import { table } from "../lib/table.js";
import { toastError } from "../lib/toast.js";
import { pollInterval } from "./access-list.js";

/** @import { Api } from "../lib/api_gen.js" */
/** @import { QueryOf } from "../lib/routes.js" */
/** @import { Column } from "../lib/table.js" */

/** @type {Column<Api<"AuditEntry">>[]} */
const columns = [
  { title: "Time", width: "6.5rem", wide: true, cell: (e) => html`<${Time} at=${e.time} ago />` },
  { title: "Identity", cell: (e) => [e.identity, e.requested_by?.join(", ")].filter(Boolean).join(" for ") },
  { title: "Address", wide: true, cell: (e) => e.address },
  { title: "Namespace", wide: true, cell: (e) => e.namespace },
  { title: "Action", width: "1.4fr", cell: (e) => e.action },
  { title: "Target", width: "2fr", wide: true, cell: (e) => e.target },
  { title: "Result", width: "5.5rem", cell: (e) => html`<${StateBadge} of=${e.result} />` },
];

/** @param {Api<"AuditEntry">} entry */
function showEntry(entry) {
  const fields = Object.entries(entry).filter(([name]) => name !== "changes"); // the detail repeats them
  openDialog(`Audit entry ${entry.id}`, () => html`<${DetailList} of=${fields} />`, { wide: true });
}

/**
 * Saves all matching entries as JSON lines. A plain link cannot do this, because the format depends on
 * the Accept header.
 * @param {QueryOf<"GET", "/v1/audit">} query
 */
async function exportEntries(query) {
  try {
    const response = await getResponse("/v1/audit", query, { accept: "application/x-ndjson" });
    const href = URL.createObjectURL(await response.blob());
    Object.assign(document.createElement("a"), { href, download: "audit.jsonl" }).click();
    setTimeout(() => URL.revokeObjectURL(href), 60_000);
  } catch (err) {
    toastError(err, "Export");
  }
}

/** @param {{query: Record<string, string>}} props */
export default function Audit({ query }) {
  const filter = query["filter"] ?? "";
  const scope = hasPermission("admin", { cluster: true }) ? "*" : namespace.value;
  const { text: identity, ...terms } = toQuery(filter); // a bare word is an identity
  const selection = { namespace: scope, identity, ...terms };
  const list = useList("/v1/audit", {
    items: "entries",
    key: (e) => String(e.id),
    query: selection,
    every: pollInterval,
  });
  return html`<${PageHeader}
      title="Audit log"
      note=${selection.namespace === "*" ? "All namespaces and the cluster" : `Namespace ${selection.namespace}`}
    >
      <button type="button" onClick=${() => exportEntries(selection)}><${Icon} name="download" />Export</button>
    </>
    <div class="bar">
      <${Filter}
        path="/v1/audit"
        value=${filter}
        placeholder="identity=ann target=/v1/agents/web-1 since=24h …"
        onChange=${(/** @type {string} */ text) => setQuery({ filter: text })}
      />
    </div>
    ${table({
      label: "Audit log",
      list,
      rows: list.rows,
      rowKey: (e) => String(e.id),
      onOpen: showEntry,
      columns,
      empty: `No entries match.${identity ? " A word without a name, such as target=, matches only an identity." : ""}${terms["target"] ? " A target is the start of a path, such as /v1/agents/web-1." : ""}`,
    })}`;
}
