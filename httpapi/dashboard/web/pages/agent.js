// The agent page: an agent's load, capabilities, recent jobs, twin, history and actions.

import { h, html } from "../lib/ui.js";
import { Actions } from "../lib/action.js";
import { getIfExists, path, request } from "../lib/api.js";
import { withTerm } from "../lib/filter-syntax.js";
import { openFormDialog } from "../lib/form-dialog.js";
import { JsonView } from "../lib/json-view.js";
import { useResource } from "../lib/resource.js";
import { formatUsage } from "../lib/resource-units.js";
import { link, navigate } from "../lib/router.js";
import { Card, DetailList, PageHeader, loaded, StateBadge } from "../lib/components.js";
import { table } from "../lib/table.js";
import { Time, formatCount, formatNumber } from "../lib/format.js";
import { agentActions, isConnected } from "./agent-actions.js";
import { CallForm } from "./agent-call.js";
import { columns } from "./jobs-columns.js";

/** @import { Api } from "../lib/api_gen.js" */

/** @param {{params: Record<string, string>}} props */
export default function Agent({ params }) {
  const id = params["id"] ?? "";
  const agent = useResource(path("/v1/agents/{id}", id), { watch: ["agent:" + id], every: 5000 });
  return loaded(agent, (a) => h(AgentDetails, { agent: a }));
}

/** @param {{agent: Api<"Agent">}} props */
function AgentDetails({ agent: a }) {
  const gone = !isConnected(a);
  const note = html`<${StateBadge} of=${a.state} />
    ${a.cordoned && html` cordoned <${Time} at=${a.cordoned.at} ago />${a.cordoned.by && ` by ${a.cordoned.by}`}${a.cordoned.reason && `: ${a.cordoned.reason}`}`}
    ${a.pinned_only && " · pinned jobs only"}
    ${a.pending_stop && ` · ${a.pending_stop.action} requested, ${formatCount(a.load?.assigned ?? 0, "job")} remaining`}
    ${a.pending_stop?.deadline && html`, deadline <${Time} at=${a.pending_stop.deadline} />`}`;
  return html`<${PageHeader} title=${a.id} note=${note}><${Actions} of=${agentActions(a)} /></>
    ${a.load?.backoff && html`<p class="card why waiting">${a.load.backoff.reason ?? "Dispatch to this agent is backing off, so some of its slots stay empty."}</p>`}
    ${a.load?.handlers?.map((h) => html`<p class="card why waiting">${h.type}${h.not_ready && " is not ready"}: ${h.cause}</p>`)}
    <div class="beside even">
      <${Card} title="Status">
        <${DetailList}
          of=${[
            [
              "Busy slots",
              html`<a href=${link("jobs", { filter: `agent=${a.id} state=running,dispatched` })}
                >${formatNumber(a.load && a.load.assigned - a.load.waiting)} of ${formatNumber(a.slots)}</a
              >`,
            ],
            ["Resources", formatUsage(a)],
            ...Object.entries(a.load?.gauges ?? {}).map(([k, v]) => [
              k,
              k === "cpu" || k === "memory" ? Math.round(v * 100) + "%" : Math.round(v * 100) / 100,
            ]),
            a.load?.last_heartbeat && ["Last seen", html`<${Time} at=${a.load.last_heartbeat} ago />`],
            ["Node", a.node],
          ]}
        />
      </>
      <${Card} title="Details">
        <${DetailList}
          of=${[
            ["Job types", a.capabilities.map((c) => c.type + (c.version ? "@" + c.version : "")).join(", ")],
            ...a.capabilities.filter((c) => c.pin).map(pinnedJobsRow),
            ["Queues", a.queues.join(", ")],
            ["Version", a.version],
            ["System", a.system],
            ["Address", a.address],
            ["Connected", html`<${Time} at=${a.connected_at} ago />`],
            ["First seen", html`<${Time} at=${a.first_seen_at} ago />`],
            ...Object.entries({ ...a.labels, ...a.server_labels }),
          ]}
        />
      </>
    </div>
    <${RecentJobs} id=${a.id} />
    <${Twin} id=${a.id} />
    <${History} id=${a.id} />
    <${CallForm} types=${a.capabilities.map((c) => c.type).sort()} total=${gone ? 0 : 1} first=${a.id} selector=${"id=" + (/[,|*"]/.test(a.id) ? JSON.stringify(a.id) : a.id)} />`;
}

/** @param {Api<"Capability">} handler */
function pinnedJobsRow({ type, version = "" }) {
  const filter = withTerm("type=" + type, "pinned_version", version);
  return [`${type}@${version}`, html`<a href=${link("jobs", { filter })}>Pinned jobs</a>`];
}

const jobColumns = columns.filter((c) => ["ID", "State", "Type", "Summary", "Created", "Duration"].includes(c.title));

/**
 * Renders the newest jobs whose current or last attempt is on the agent.
 * @param {{id: string}} props
 */
function RecentJobs({ id }) {
  // The agent filter has no index, so poll instead of reloading after every job event.
  const recent = useResource("/v1/jobs", { query: { agent: id, brief: true, limit: 10 }, every: 10_000 });
  const all = html`<a href=${link("jobs", { filter: withTerm("", "agent", id) })}>All jobs</a>`;
  return html`<${Card} title="Recent jobs" class="holds-table" actions=${all}>
    ${loaded(recent, ({ jobs }) =>
      table({
        label: "Recent jobs",
        rows: jobs,
        columns: jobColumns,
        rowKey: (j) => String(j.id),
        onOpen: (j) => navigate(link(["jobs", j.id])),
        empty: "No recent jobs.",
      }),
    )}
  </>`;
}

/**
 * Renders the agent's history, newest first.
 * @param {{id: string}} props
 */
function History({ id }) {
  const history = useResource(path("/v1/agents/{id}/history", id), { watch: ["agent:" + id] });
  const line = (/** @type {Api<"AgentChange">} */ c) =>
    html`<li>
      <${StateBadge} of=${c.event} />
      <span class="text" title=${c.detail}>${c.detail ?? c.node}</span>
      <small>${c.by && `${c.by}, `}<${Time} at=${c.at} ago /></small>
    </li>`;
  return html`<${Card} title="History">
    ${loaded(
      history,
      (h) =>
        html`<ul class="items">
          ${h.changes.toReversed().map(line)}
        </ul>`,
    )}
  </>`;
}

/**
 * Renders the agent's desired and reported state.
 * @param {{id: string}} props
 */
function Twin({ id }) {
  const at = path("/v1/agents/{id}/twin", id);
  const twin = useResource(at, { watch: ["twin:" + id, "agent:" + id] });
  const call = (/** @type {unknown} */ value) =>
    request("PUT", path("/v1/agents/{id}/twin/desired", id), { body: value ?? {} });
  const edit = () =>
    openFormDialog({
      title: `Desired state of ${id}`,
      text: "A connected agent receives the change immediately. An offline agent receives it when it reconnects.",
      schema: null,
      load: () => getIfExists(at).then((t) => ({ value: t?.desired.state ?? {}, revision: t?.desired.version })),
      yes: "Save",
      call,
      cli: (value) => ["twin", "set", id, "--replace", JSON.stringify(value ?? {})],
      done: `Desired state of ${id} saved`,
    });
  const cli = ["twin", "set", id, "FIELD=VALUE"];
  const actions = html`<${Actions}
    of=${[{ label: "Set desired state", needs: "operate", call: call({}), cli, run: edit }]}
  />`;
  const none = html`<p class="dim">No desired state is set.</p>`;
  if (twin.data?.desired.version || twin.data?.reported.version) return h(TwinStates, { twin: twin.data, actions });
  return html`<${Card} title="Twin" actions=${actions}>${twin.error?.status === 404 ? none : loaded(twin, () => none)}</>`;
}

/** @param {{twin: Api<"Twin">, actions: import("../lib/ui.js").Children}} props */
function TwinStates({ twin, actions }) {
  const differs = twin.difference !== undefined;
  return html`<${Card} title=${html`Twin <small>${differs ? "not converged" : "converged"}</small>`} actions=${actions}>
    ${twin.error && html`<p class="wrong">${twin.error}</p>`}
    ${differs && twin.unconfirmed && html`<p class="dim">The agent has not confirmed its state since it last connected, or since a restore or recovery.</p>`}
    <div class="cards narrow">
      <div><h3>Desired</h3><${JsonView} value=${twin.desired.state ?? null} /></div>
      <div><h3>Reported</h3><${JsonView} value=${twin.reported.state ?? null} /></div>
      ${
        differs &&
        html`<div>
          <h3>Difference</h3>
          <${JsonView} value=${twin.difference} />
        </div>`
      }
    </div>
  </>`;
}
