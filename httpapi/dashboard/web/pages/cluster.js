// The cluster page: the leader, each node's status and replication lag, and node actions.

import { h, html } from "../lib/ui.js";
import { Actions } from "../lib/action.js";
import { fetchResponse, request, sendWithoutTimeout } from "../lib/api.js";
import { useResource } from "../lib/resource.js";
import { hasPermission } from "../lib/access.js";
import { Card, DetailList, PageHeader, loaded, StateBadge } from "../lib/components.js";
import { toastError, toast } from "../lib/toast.js";
import { TextWithTimes, Time, formatBytes, formatCount, formatNumber } from "../lib/format.js";

/** @import { BodyOf } from "../lib/routes.js" */
/** @import { Api } from "../lib/api_gen.js" */

export default function Cluster() {
  const cluster = useResource("/v1/cluster", { every: 2000 });
  return html`<${PageHeader} title="Cluster" note=${cluster.data && `${formatCount(cluster.data.servers.length, "node")}, ${cluster.isStale ? "leader unknown" : cluster.data.leader ? `leader: ${cluster.data.leader}` : "no leader"}`}>
      <${Actions} of=${[{ label: "Verify", needs: "admin", on: { cluster: true }, call: request("POST", "/v1/cluster/verify"), cli: ["cluster", "verify"], run: () => void verify() }]} />
    </>
    ${loaded(cluster, (c) => h(ClusterDetails, { cluster: c, isStale: cluster.isStale }))}`;
}

/**
 * @param {Api<"Server"> & Partial<Api<"Member">>} member
 * @param {boolean} isStale  Whether the page's own node has stopped responding.
 */
export function nodeState({ leader, alive, state = "ready" }, isStale) {
  if (isStale || state === "unknown") return "unknown";
  return leader ? "leader" : alive === false ? "unreachable" : state;
}

/** Checks that all nodes have the same data, and shows the result in a toast. */
async function verify() {
  const change = toast({ kind: "busy", text: "Comparing data across nodes…" });
  try {
    const v = await sendWithoutTimeout(request("POST", "/v1/cluster/verify"));
    const missing = v.missing?.length ? ` No response from ${v.missing.join(", ")}.` : "";
    if (v.equal && v.anomalies) {
      change({
        kind: "error",
        text: `All nodes have the same data, but it contains ${formatCount(v.anomalies.count, "anomaly", "anomalies")}.${missing}`,
        detail: v.anomalies.list?.map((a) => `${a.resource} ${a.problem}. Repair: ${a.repair}`).join("\n"),
      });
      return;
    }
    change(
      v.equal
        ? { text: `All nodes are consistent at log index ${formatNumber(v.index)}.${missing}` }
        : {
            kind: "error",
            text: `The nodes are inconsistent at log index ${formatNumber(v.index)}.${missing}`,
            detail: JSON.stringify({ ...v.hashes, ...v.inconsistencies }),
          },
    );
  } catch (err) {
    change(null);
    toastError(err, "Verify");
  }
}

/** @param {{cluster: Api<"ClusterInfo">, isStale: boolean}} props */
function ClusterDetails({ cluster: c, isStale }) {
  const members = c.members ?? c.servers;
  const backupStopped = c.members?.some((m) => m.backup) && c.members.some((m) => m.leader && !m.stale && !m.backup);
  return html`${!c.leader && html`<p class="card why bad">The cluster has no leader. Writes are unavailable until a majority of the nodes can reach each other.</p>`}
    ${c.members_error && html`<p class="card why waiting">${c.members_error}</p>`}
    ${backupStopped && html`<p class="card why bad">The continuous backup has stopped. Restart the leader with <code>--backup-to</code>.</p>`}
    ${c.upgrade && html`<p class="card why waiting"><${TextWithTimes} text=${c.upgrade.summary} /></p>`}
    <div class="cards narrow">${members.map((m) => html`<${Member} key=${m.id} member=${m} isStale=${isStale} here=${m.id === c.node} many=${members.length > 1} />`)}</div>
    <div class="cards">
      <${Card} title="Raft log">
        <${DetailList}
          of=${[
            ["Commit index", formatNumber(c.commit)],
            ["Retained entries", `${formatNumber(c.log_first)} to ${formatNumber(c.log_last)}`],
            ["Synced index", formatNumber(c.synced)],
            ["Term", formatNumber(c.term)],
            ["Cluster version", c.cluster_version],
            ["Cluster ID", html`<code>${c.cluster_id}</code>`],
          ]}
        />
      </>
      <${Backup} />
    </div>`;
}

/** @param {{member: Api<"Server"> & Partial<Api<"Member">>, isStale: boolean, here: boolean, many: boolean}} props */
function Member({ member: m, isStale, here, many }) {
  return html`<${Card}
    title=${html`${m.id} ${here && html`<small>this node</small>`}`}
    actions=${html`<${StateBadge} of=${nodeState(m, isStale)} />`}
  >
    <${DetailList}
      of=${[
        ["Lag", m.lag === undefined || !m.alive ? undefined : formatCount(m.lag, "entry", "entries")],
        ["Version", m.version],
        ["Time zone data", m.tzdata_version],
        m.memory && ["Memory", `${formatBytes(m.memory.used)} of ${formatBytes(m.memory.limit)}`],
        m.backup && ["Backup to", m.backup.location],
        m.leader && m.backup && ["Backup lag", m.backup.lag ?? "None"],
        m.address && ["Address", m.address],
        !m.alive && m.last_contact && ["Last seen", html`<${Time} at=${m.last_contact} ago />`],
        !m.voter && ["Voter", "No (catching up)"],
        m.installing && [
          `Snapshot (${m.installing.phase})`,
          `${formatBytes(m.installing.bytes)} of ${formatBytes(m.installing.size)}`,
        ],
      ]}
    />
    ${m.disk_problem && html`<p class="wrong">${m.disk_problem}</p>`}
    ${m.slow_disk && html`<p class="wrong">The disk is slow: ${m.slow_disk} per write</p>`}
    ${m.backup?.error && html`<p class="wrong">The continuous backup is failing: ${m.backup.error}</p>`}
    ${m.stuck && html`<p class="wrong">The write path is stuck: ${m.stuck}</p>`}
    ${m.divergence && html`<p class="wrong">Replicas have diverged and no majority agrees: ${m.divergence}</p>`}
    ${m.conflicts?.map((text) => html`<p class="wrong">${text}</p>`)}
    ${many && html`<${Actions} about=${m.id} of=${memberActions(m)} />`}
  </>`;
}

/** @param {Api<"Server"> & Partial<Api<"Member">>} member */
function memberActions({ id, leader, draining, voter, alive }) {
  /**
   * @template {"transfer" | "drain" | "remove"} Verb
   * @param {Verb} verb
   * @param {BodyOf<"POST", `/v1/cluster/${Verb}`>} body
   */
  const post = (verb, body) => ({
    needs: "admin",
    on: { cluster: true },
    call: request("POST", `/v1/cluster/${verb}`, { body }),
    cli: ["cluster", verb, id],
  });
  return [
    !leader &&
      voter &&
      alive !== false && {
        ...post("transfer", { to: id }),
        label: "Make leader",
        confirm: `This transfers leadership to node ${id}.`,
        done: `Node ${id} is now the leader`,
      },
    alive !== false &&
      (draining
        ? {
            ...post("drain", { id, enabled: false }),
            cli: ["cluster", "drain", id, "--off"],
            label: "Stop draining",
            done: `Node ${id} accepts agents again`,
          }
        : {
            ...post("drain", { id }),
            label: "Drain",
            confirm: "Agents connected to this node will move to other nodes. Their jobs will keep running.",
            done: `Node ${id} is draining`,
          }),
    !leader && {
      ...post("remove", { id }),
      label: "Remove",
      danger: true,
      confirm: `This removes node ${id} from the cluster. Its data directory cannot be reused.`,
      done: `Node ${id} removed`,
    },
  ];
}

const backupRequest = request("POST", "/v1/cluster/backup", { headers: { Accept: "*/*" } });

async function downloadBackup() {
  const show = toast({ kind: "busy", text: "Creating backup…" });
  try {
    const file = document.createElement("a");
    file.href = URL.createObjectURL(await (await fetchResponse(backupRequest)).blob());
    file.download = `orrery-${new Date().toISOString().slice(0, 19).replaceAll(":", "")}.db.zst`;
    file.click();
    setTimeout(() => URL.revokeObjectURL(file.href), 60_000);
  } catch (err) {
    toastError(err, "Backup");
  }
  show(null);
}

const Backup = () =>
  hasPermission("backup", { cluster: true }) &&
  html`<${Card} title="Backup">
    <p>Download the cluster's data as a single file without interrupting jobs. Nodes also keep periodic backups in their data directories (<code>--backup-every</code>).</p>
    <${Actions} of=${[{ label: "Download backup", call: backupRequest, cli: ["backup", "orrery.db"], run: downloadBackup }]} />
  </>`;
