// The agents page. It shows agents as a list or as a map of tiles. The map groups the agents by an
// attribute and colors them by load. The page also offers bulk actions.

import { html, useLayoutEffect, useRef, useState } from "../lib/ui.js";
import { Actions } from "../lib/action.js";
import { Icon } from "../lib/icons.js";
import { useList } from "../lib/list.js";
import { useResource } from "../lib/resource.js";
import { formatUsage } from "../lib/resource-units.js";
import { navigate, link, setQuery } from "../lib/router.js";
import { PageHeader, loaded, StateBadge } from "../lib/components.js";
import { table } from "../lib/table.js";
import { Time, formatCount, formatNumber } from "../lib/format.js";
import { bulkAgentActions } from "./agent-actions.js";
import { CallForm, mayCall } from "./agent-call.js";
import { AgentMap } from "./agent-map.js";
import { cliCommand } from "../lib/api.js";

/** @import { Api } from "../lib/api_gen.js" */
/** @import { FieldEvent } from "../lib/ui.js" */

/** @param {{query: Record<string, string>}} props */
export default function Agents({ query }) {
  const selector = query["select"] ?? "";
  const [typed, setTyped] = useState(selector);
  useLayoutEffect(() => setTyped(selector), [selector]);
  const gauge = query["color"] === "busy" ? undefined : query["color"];
  const agents = useResource("/v1/agent-groups", {
    query: { selector, by: query["by"], gauge },
    watch: ["agent"],
    every: 5000,
  });
  // Once it has been opened, the call form stays mounted, so that another view or selector does not stop its call.
  const callTypes = useRef(/** @type {string[] | undefined} */ (undefined));
  const showsCall = query["view"] === "call";
  if (showsCall && agents.data) callTypes.current = agents.data.types;
  return html`<${PageHeader} title="Agents" note=${agents.data && formatCount(agents.data.total, "agent")}><${Actions} of=${selector ? bulkAgentActions(selector) : []} /></>
    <form
      class="bar"
      role="search"
      onSubmit=${(/** @type {Event & {target: {elements: {select: HTMLInputElement}}}} */ e) => {
        e.preventDefault();
        setQuery({ select: e.target.elements.select.value.trim() });
      }}
    >
      <div class="filter">
        <${Icon} name="search" />
        <input
          name="select"
          aria-label="Agent selector"
          spellcheck=${false}
          autocapitalize="off"
          autocomplete="off"
          placeholder="env=prod,labels.disk>=200 …"
          value=${typed}
          onInput=${(/** @type {FieldEvent} */ e) => setTyped(e.target.value)}
          onBlur=${(/** @type {FieldEvent} */ e) => setQuery({ select: e.target.value.trim() })}
        />
      </div>
    </form>
    ${loaded(agents, (all) =>
      all.total || selector
        ? html`<${AgentViews} fleet=${all} query=${query} selector=${selector} />`
        : html`<div class="empty">
            <p>There are no agents. To start one, run:</p>
            <code>${cliCommand("agent", "start")}</code>
          </div>`,
    )}
    ${
      callTypes.current &&
      html`<div class="fields" hidden=${!showsCall}>
        <${CallForm}
          types=${callTypes.current}
          total=${agents.data?.total ?? 0}
          first=${agents.data?.groups[0]?.agents[0]?.id}
          selector=${selector}
        />
      </div>`
    }`;
}

/** @param {{fleet: Api<"AgentGroups">, query: Record<string, string>, selector: string}} props */
function AgentViews({ fleet, query, selector }) {
  const by = query["by"] ?? "group";
  const color = query["color"] ?? "busy";
  const view = query["view"] ?? "map";
  const pick = (/** @type {string} */ name) => (/** @type {FieldEvent} */ e) => setQuery({ [name]: e.target.value });
  const option = (/** @type {string} */ value, /** @type {string} */ now) =>
    html`<option value=${value} selected=${value === now}>${value}</option>`;
  return html`<div class="bar tabs">
      <button type="button" aria-pressed=${view === "map"} onClick=${() => setQuery({ view: "" })}>Map</button>
      <button type="button" aria-pressed=${view === "list"} onClick=${() => setQuery({ view: "list" })}>List</button>
      ${fleet.types.some(mayCall) && html`<button type="button" aria-pressed=${view === "call"} onClick=${() => setQuery({ view: "call" })}>Call</button>`}
      ${
        view === "map" &&
        html`<label
            >Group by
            <select onChange=${pick("by")}>
              ${["group", "node", "version", "status", ...fleet.labels].map((g) => option(g, by))}
            </select></label
          >
          <label
            >Color by
            <select onChange=${pick("color")}>
              ${["busy", ...fleet.gauges].map((c) => option(c, color))}
            </select></label
          >`
      }
    </div>
    ${view === "map" && html`<${AgentMap} fleet=${fleet} by=${by} color=${color} selector=${selector} />`}
    ${view === "list" && html`<${AgentTable} selector=${selector} total=${fleet.total} />`}`;
}

/** @type {import("../lib/table.js").Column<Api<"Agent">>} */
const resourcesColumn = {
  title: "Resources",
  width: "2fr",
  cell: (a) => html`<span title=${formatUsage(a)}>${formatUsage(a)}</span>`,
};

/** @param {{selector: string, total: number}} props */
function AgentTable({ selector, total }) {
  const list = useList("/v1/agents", {
    items: "agents",
    key: (a) => a.id,
    kind: "agent",
    query: { selector },
    every: 5000,
  });
  return table({
    label: "Agents",
    list,
    maxLength: total,
    rows: list.rows,
    rowKey: (a) => a.id,
    onOpen: (a) => navigate(link(["agents", a.id])),
    empty: "No agents match the selector.",
    columns: [
      {
        title: "ID",
        sort: (a) => a.id,
        width: "2fr",
        cell: (a) => html`<a href=${link(["agents", a.id])}>${a.id}</a>`,
      },
      {
        title: "Status",
        sort: (a) => a.state,
        width: "7rem",
        cell: (a) => html`<${StateBadge} of=${a.state} />`,
      },
      {
        title: "Busy",
        sort: (a) => a.load && a.load.assigned - a.load.waiting,
        width: "4.5rem",
        end: true,
        cell: (a) => `${formatNumber(a.load && a.load.assigned - a.load.waiting)}/${formatNumber(a.slots)}`,
      },
      ...(list.rows.some(formatUsage) ? [resourcesColumn] : []),
      {
        title: "Group",
        sort: (a) => a.group,
        width: "1fr",
        wide: true,
        cell: (a) => a.group,
      },
      {
        title: "Node",
        sort: (a) => a.node,
        width: "1fr",
        wide: true,
        cell: (a) => a.node,
      },
      {
        title: "Version",
        sort: (a) => a.version,
        width: "1fr",
        wide: true,
        cell: (a) => a.version,
      },
      {
        title: "Since",
        sort: (a) => Date.parse(a.disconnected_at ?? a.connected_at),
        width: "7rem",
        wide: true,
        end: true,
        cell: (a) => html`<${Time} at=${a.disconnected_at ?? a.connected_at} ago />`,
      },
    ],
  });
}
