// A grid of a rollout's targets by batch and result, with the details of the selected target.

import { cx, h, html, useId, useState } from "../lib/ui.js";
import { path } from "../lib/api.js";
import { Icon } from "../lib/icons.js";
import { useResource } from "../lib/resource.js";
import { link } from "../lib/router.js";
import { Card, DetailList, loaded, StateBadge } from "../lib/components.js";
import { formatCount, formatNumber, formatRoughDuration, now, parseDuration } from "../lib/format.js";
import { Link } from "../lib/link.js";
import { hasPermission } from "../lib/access.js";
import { isConnected } from "./agent-actions.js";
import { useJob } from "./job-parts.js";
import { describeRollback, rollbackState } from "./run-rollback.js";
import { errorCodes } from "./run-step.js";

/** @import { FieldEvent } from "../lib/ui.js" */
/** @import { Api } from "../lib/api_gen.js" */

/**
 * @typedef {Api<"RolloutTarget">} Target
 *
 * @typedef {object} Status  One value of a target's state or rollback state.
 * @property {"state" | "rollback"} field
 * @property {string} value
 * @property {string} label
 * @property {import("../lib/icons.js").IconName} icon  Unique, so that a status is recognizable without its color.
 * @property {string} color
 */

/**
 * The statuses in display order.
 * @type {Status[]}
 */
const statuses = [
  { field: "state", value: "succeeded", label: "succeeded", icon: "check", color: "good" },
  { field: "state", value: "failed", label: "failed", icon: "close", color: "bad" },
  { field: "state", value: "unknown", label: "unknown", icon: "question", color: "bad" },
  { field: "state", value: "unreachable", label: "unreachable", icon: "blocked", color: "bad" },
  { field: "state", value: "running", label: "running", icon: "runs", color: "busy" },
  { field: "state", value: "waiting", label: "waiting", icon: "schedules", color: "waiting" },
  { field: "state", value: "skipped", label: "skipped", icon: "minus", color: "quiet" },
  { field: "state", value: "pending", label: "pending", icon: "dot", color: "quiet" },
  { field: "rollback", value: "running", label: "rolling back", icon: "rewind", color: "busy" },
  { field: "rollback", value: "restored", label: "restored", icon: "undo", color: "waiting" },
  { field: "rollback", value: "failed", label: "not restored", icon: "dead", color: "bad" },
];

/** The maximum number of tiles that are rendered. */
const pageSize = 500;

/** The number of unfinished rollbacks whose agents are looked up. */
const maxExplainedRollbacks = 10;

/** Tiles show agent IDs only if at most this many targets match the filters. */
const maxNamedTiles = 60;

/** @param {Target} target @param {Status} status */
const hasStatus = (target, status) => target[status.field] === status.value;

/**
 * Returns the target's state, followed by its rollback state if it has one.
 * @param {Target} target
 */
const statusesOf = (target) => statuses.filter((s) => hasStatus(target, s));

const notReached = Number.MAX_SAFE_INTEGER;

/**
 * Returns the number that orders a target's batch. Targets without one come first, because they are usually
 * offline, unless the rollout ended before it reached them.
 * @param {Target} target
 */
const batchOf = (target) => target.batch ?? (target.state === "skipped" ? notReached : 0);

/** @param {Target[]} targets */
const countStatuses = (targets) =>
  statuses.map((status) => ({ status, count: targets.filter((t) => hasStatus(t, status)).length }));

/**
 * Counts each target once, by its rollback state if it has one, and otherwise by its state.
 * @param {Target[]} targets
 */
function countCurrentStatuses(targets) {
  const current = targets.map((t) => statusesOf(t).at(-1));
  return statuses
    .map((status) => ({ status, count: current.filter((s) => s === status).length }))
    .filter(({ count }) => count > 0);
}

/** @param {{status: Status, count: number}[]} counts */
const summarize = (counts) => counts.map((c) => `${formatNumber(c.count)} ${c.status.label}`).join(", ");

/** @param {{run: number, step: string, compensation?: import("./run-rollback.js").Compensation}} props */
export function Targets({ run, step, compensation }) {
  const resource = useResource(path("/v1/runs/{id}/targets", run), { query: { step }, watch: ["run:" + run] });
  const rollback = describeRollback(compensation);
  const badge = rollback && html`<${StateBadge} of=${rollbackState(rollback.state, resource.data?.targets)} />`;
  return html`<${Card} class="targets" title=${`Targets of ${step}`} actions=${badge}>
    ${resource.data?.targets
      .filter((t) => t.rollback === "running")
      .slice(0, maxExplainedRollbacks)
      .map((t) => html`<${OfflineRollback} key=${t.agent} target=${t} timeout=${resource.data?.unreachable_after} />`)}
    ${loaded(resource, (r) => h(TargetBrowser, { targets: r.targets }))}
  </>`;
}

/**
 * Points out that the rollback of a target waits for its agent, and until when.
 * @param {{target: Target, timeout: string | undefined}} props
 */
function OfflineRollback({ target: { agent: id, rollback_job, rollback_run }, timeout }) {
  const agent = useResource(hasPermission("view") ? path("/v1/agents/{id}", id) : null, { watch: ["agent:" + id] });
  const isOffline = agent.error?.status === 404 || (!!agent.data && !isConnected(agent.data));
  const job = useJob(isOffline ? rollback_job : undefined).data;
  const run = useResource(isOffline && rollback_run ? path("/v1/runs/{id}", rollback_run) : null).data;
  if (!isOffline) return null;

  // The leader counts from when it noticed, so this is an estimate.
  const startedAt = (job ?? run)?.created_at;
  const since = startedAt && Math.max(Date.parse(startedAt), Date.parse(agent.data?.disconnected_at ?? startedAt));
  const left = since && timeout && since + parseDuration(timeout) - now.value;
  return html`<p class="warns" role="status">
    The rollback is waiting for ${id}, which is offline.${" "}
    ${!!left && `It gives up on that agent ${left > 1000 ? "in about " + formatRoughDuration(left) : "soon"}.`}
  </p>`;
}

/** @param {{targets: Target[]}} props */
function TargetBrowser({ targets }) {
  const [filter, setFilter] = useState({ status: /** @type {Status | null} */ (null), text: "", page: 0 });
  const [selectedAgent, selectAgent] = useState("");
  const counts = countStatuses(targets);
  const currentCounts = countCurrentStatuses(targets);
  const text = filter.text.trim().toLowerCase();
  const matches = targets
    .filter((t) => (!filter.status || hasStatus(t, filter.status)) && t.agent.toLowerCase().includes(text))
    .sort((a, b) => batchOf(a) - batchOf(b));
  const lastPage = Math.max(0, Math.ceil(matches.length / pageSize) - 1);
  const page = Math.min(filter.page, lastPage);
  const visible = matches.slice(page * pageSize, (page + 1) * pageSize);
  // Keep the user's selection even if it no longer matches, because its state can change at any time.
  const selected =
    targets.find((t) => t.agent === selectedAgent) ??
    matches.find((t) => t.rollback === "failed") ??
    matches.find((t) => t.state === "failed" || t.state === "unknown");
  const chooseStatus = (/** @type {Status | null} */ status) => setFilter({ ...filter, status, page: 0 });
  const pageButton = (/** @type {string} */ label, /** @type {number} */ to) => {
    const exists = to >= 0 && to <= lastPage; // the button stays enabled so that it keeps the focus
    return html`<button
      type="button"
      aria-disabled=${!exists}
      onClick=${() => exists && setFilter({ ...filter, page: to })}
    >
      ${label}
    </button>`;
  };
  return html`<div
      class="parts-bar"
      role="img"
      aria-label=${summarize(currentCounts)}
      title=${summarize(currentCounts)}
    >
      ${currentCounts.map(({ status, count }) => html`<i class=${status.color} style=${{ flexGrow: count }}></i>`)}
    </div>
    <div class="bar" role="group" aria-label="Filter targets">
      <button type="button" aria-pressed=${!filter.status} onClick=${() => chooseStatus(null)}>
        ${formatCount(targets.length, "target")}
      </button>
      ${counts
        .filter(({ status, count }) => count > 0 || status === filter.status)
        .map(
          ({ status, count }) =>
            html`<button
              key=${status.label}
              type="button"
              aria-pressed=${status === filter.status}
              onClick=${() => chooseStatus(status)}
            >
              <${Icon} name=${status.icon} />${formatNumber(count)} ${status.label}
            </button>`,
        )}
      <input
        type="search"
        aria-label="Find an agent"
        placeholder="Find an agent"
        spellcheck=${false}
        value=${filter.text}
        onInput=${(/** @type {FieldEvent} */ e) => setFilter({ ...filter, text: e.target.value, page: 0 })}
      />
    </div>
    ${
      matches.length
        ? html`<${TargetGrid}
            targets=${targets}
            visible=${visible}
            named=${matches.length <= maxNamedTiles}
            selected=${selected}
            onSelect=${selectAgent}
          />`
        : html`<p class="dim">No targets match.</p>`
    }
    ${
      lastPage > 0 &&
      html`<div class="bar">
        ${pageButton("Previous", page - 1)} ${pageButton("Next", page + 1)}
        <small
          >${`${formatNumber(page * pageSize + 1)} to ${formatNumber(page * pageSize + visible.length)} of ${formatNumber(matches.length)}`}</small
        >
      </div>`
    }
    ${selected && html`<${TargetDetails} target=${selected} />`}`;
}

/**
 * Groups targets by their batch number.
 * @param {Target[]} targets
 */
function groupByBatch(targets) {
  /** @type {Map<number, Target[]>} */
  const batches = new Map();
  for (const t of targets) {
    const batch = batches.get(batchOf(t));
    if (batch) batch.push(t);
    else batches.set(batchOf(t), [t]);
  }
  return batches;
}

/**
 * Renders one row of tiles for each batch of the visible targets. A row's summary counts all targets
 * of its batch. The tiles are radio buttons, so the grid is one tab stop and the arrow keys select a
 * target.
 * @param {{targets: Target[], visible: Target[], named: boolean, selected?: Target, onSelect: (agent: string) => void}} props
 */
function TargetGrid({ targets, visible, named, selected, onSelect }) {
  const group = useId();
  const batches = groupByBatch(targets);
  const tile = (/** @type {Target} */ t) => {
    const own = statusesOf(t);
    const label = `${t.agent}: ${own.map((s) => s.label).join(", ")}`;
    return html`<label key=${t.agent} class=${cx("target", own.at(-1)?.color, named && "named")} title=${label}>
      <input
        type="radio"
        name=${group}
        aria-label=${label}
        checked=${t === selected}
        onClick=${() => onSelect(t.agent)}
      />
      ${own.map((s) => html`<${Icon} name=${s.icon} />`)}${named && t.agent}
    </label>`;
  };
  return html`<div class="target-grid" role="radiogroup" aria-label="Targets">
    ${[...groupByBatch(visible)].map(([number, members]) => {
      const name = number === notReached ? "Not started" : number ? `Batch ${formatNumber(number)}` : "No batch";
      return html`<div key=${number} class="target-batch" role="group" aria-label=${name}>
        <p><b>${name}</b> <small>${summarize(countCurrentStatuses(batches.get(number) ?? []))}</small></p>
        <div class="tiles">${members.map(tile)}</div>
      </div>`;
    })}
  </div>`;
}

/** @param {{target: Target}} props */
function TargetDetails({ target: t }) {
  const [state, rollback] = statusesOf(t).map((s) => html`<span class=${cx("state", s.color)}>${s.label}</span>`);
  const error = (/** @type {string} */ title, /** @type {Api<"RunError"> | undefined} */ e) =>
    e &&
    html`<h3>${title}</h3>
      <pre class="step-error" tabindex="0">${e.message}</pre>
      <p class="dim">${errorCodes(e)}</p>`;
  return html`<div class="target-details" role="group" aria-label="Selected target">
    <${DetailList}
      of=${[
        ["Agent", html`<${Link} href=${link(["agents", t.agent])}>${t.agent}</>`],
        ["State", state],
        ["Rollback", rollback],
        ["Batch", t.batch],
        ["Job", t.job && html`<${Link} href=${link(["jobs", t.job])}>job ${t.job}</>`],
        ["Run", t.run && html`<${Link} href=${link(["runs", t.run])}>run ${t.run}</>`],
        [
          "Rollback job",
          t.rollback_job && html`<${Link} href=${link(["jobs", t.rollback_job])}>job ${t.rollback_job}</>`,
        ],
        [
          "Rollback run",
          t.rollback_run && html`<${Link} href=${link(["runs", t.rollback_run])}>run ${t.rollback_run}</>`,
        ],
      ]}
    />
    ${error(t.state === "skipped" ? "Reason" : "Error", t.error)} ${error("Rollback error", t.rollback_error)}
  </div>`;
}
