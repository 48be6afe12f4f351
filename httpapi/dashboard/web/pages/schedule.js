// The schedule page: a schedule's command, last output, results, history and actions.

import { h, html, useState } from "../lib/ui.js";
import { Actions } from "../lib/action.js";
import { cliFlags, path, request } from "../lib/api.js";
import { Sparkline } from "../lib/chart.js";
import { openFormDialog } from "../lib/form-dialog.js";
import { ConditionRow } from "../lib/health.js";
import { stateLabel } from "../lib/job-figures.js";
import { JsonView } from "../lib/json-view.js";
import { useList } from "../lib/list.js";
import { useResource } from "../lib/resource.js";
import { formatNeeds } from "../lib/resource-units.js";
import { navigate, link } from "../lib/router.js";
import { Card, DetailList, PageHeader, loaded, StateBadge } from "../lib/components.js";
import { table } from "../lib/table.js";
import { toast } from "../lib/toast.js";
import { Time, formatCount, formatDuration, formatNumber, parseDuration } from "../lib/format.js";
import { Link, returnToList } from "../lib/link.js";
import { HistoryCharts } from "./history.js";
import { Log } from "./job-log.js";
import { useJobStream } from "./job-stream.js";
import { PauseText } from "./schedules-pause.js";
import { Calendar } from "./schedule-calendar.js";
import { Results, scheduleStatus, stallOf, workLink } from "./schedule-results.js";
import { scheduleAlertAction } from "./alert-form.js";

/** @import { Api } from "../lib/api_gen.js" */

const maxUpcomingTicks = 1000;

/** @param {{params: Record<string, string>}} props */
export default function Schedule({ params }) {
  const name = params["name"] ?? "";
  const schedule = useResource(path("/v1/schedules/{name}", name), { watch: ["schedule:" + name, "workflow", "type"] });
  return loaded(schedule, (s) => h(ScheduleDetails, { schedule: s }));
}

/** @param {{schedule: Api<"Schedule">}} props */
function ScheduleDetails({ schedule: s }) {
  const next = useResource(path("/v1/schedules/{name}/next", s.name), {
    query: { n: maxUpcomingTicks },
    watch: ["schedule:" + s.name],
  }).data;
  const isUnpaused = (/** @type {{planned_at: string}} */ tick) =>
    !s.paused || Date.parse(tick.planned_at) >= Date.parse(s.next_at ?? "");
  const stall = stallOf(s.name);
  const given = s.workflow ? s.input : s.template?.payload;
  return html`<${PageHeader} title=${s.name} note=${html`<${StateBadge} of=${scheduleStatus(s)} /> ${s.summary}${s.description && ` · ${s.description}`}`}>
      <${ScheduleActions} schedule=${s} />
    </>
    ${s.warnings?.map((w) => html`<p class="card why waiting" key=${w}>${w}</p>`)}
    ${s.pauses?.map((p) => html`<p class="card why waiting"><${PauseText} pause=${p} /></p>`)}
    ${s.outcomes && h(Failure, { outcomes: s.outcomes })}
    ${
      stall &&
      html`<ul class="card attention">
        <${ConditionRow} of=${stall} />
      </ul>`
    }
    <${Summary} schedule=${s} />
    <${LastOutput} schedule=${s} />
    ${s.outcomes?.recent && h(Results, { results: s.outcomes.recent })}
    <${HistoryCharts} scope=${{ schedule: s.name }} runs=${!!s.workflow} />
    <div class="beside">
      <${Card} title="Upcoming ticks">
        ${s.paused && !s.next_at ? html`<p class="dim">None, until you resume the schedule.</p>` : next && html`<${Calendar} next=${next.next.filter(isUnpaused)} more=${next.next.length === maxUpcomingTicks} />`}
      </>
      <${Card} title="Details">
        <${DetailList}
          of=${[
            ["Queue", s.template?.queue],
            ["Cron expression", html`<code>${s.expressions.join(", ")}</code>`],
            ["Time zone", s.timezone],
            ["Overlap", s.overlap.replaceAll("_", " ")],
            [
              "Catch-up",
              `${s.catch_up.policy}, ${s.catch_up.window ? `up to ${s.catch_up.window} late` : "no time limit"}`,
            ],
            ["Fired", formatNumber(s.ticks.fired)],
            ["Missed", formatNumber(s.ticks.missed)],
            ["Skipped", formatNumber(s.ticks.skipped)],
            [s.workflow ? "Unfinished runs" : "Unfinished jobs", formatNumber(s.open)],
          ]}
        />
        ${
          given !== undefined &&
          html`<h3>${s.workflow ? "Input" : "Payload"}</h3>
            <${JsonView} value=${given} />`
        }
      </>
    </div>
    <${Card} title="History" class="holds-table"><${History} name=${s.name} /></>`;
}

/** @param {{outcomes: Api<"ScheduleOutcomes">}} props */
function Failure({ outcomes: o }) {
  if (!o.consecutive_failures) return null;
  return html`<div class="card why bad">
    <p>${formatCount(o.consecutive_failures, "failure")} since <${Time} at=${o.failing_since} />.</p>
    ${o.last_error && html`<pre>${o.last_error}</pre>`}
  </div>`;
}

/** @param {{schedule: Api<"Schedule">}} props */
function Summary({ schedule: s }) {
  const success = s.outcomes?.last_success;
  const durations = (s.outcomes?.durations ?? []).map(parseDuration).reverse();
  const range = `${formatDuration(Math.min(...durations))} to ${formatDuration(Math.max(...durations))}`;
  return html`<section class="card" aria-label="Summary">
    ${s.command && html`<div class="command"><pre>${s.command}</pre></div>`}
    <${DetailList}
      of=${[
        s.workflow && ["Workflow", html`<${Link} href=${link(["workflows", s.workflow])}>${s.workflow}</>`],
        s.template && [
          "Job type",
          html`<${Link} href=${link("jobs", { filter: "schedule=" + s.name })}>${s.template.type}</>`,
        ],
        s.host ? ["Host", s.host] : ["Agent selector", s.template?.requires],
        ["Resources", formatNeeds(s.template?.resources)],
        ["Last success", success ? html`<${Time} at=${success.finished_at} ago />` : "none yet"],
        ["Next tick", html`<${Time} at=${s.next_at} ago />`],
        durations.length > 1 && [`Last ${durations.length} successes`, range],
        durations.length > 1 && [
          "Duration trend",
          h(Sparkline, { label: durations.map(formatDuration).join(", "), values: durations, look: "accent" }),
        ],
      ]}
    />
  </section>`;
}

/**
 * Renders the log of the latest job or, while the schedule is failing, of the latest failure. For a
 * workflow, that is the job of the run's failed or last step.
 * @param {{schedule: Api<"Schedule">}} props
 */
function LastOutput({ schedule: s }) {
  const result = s.outcomes?.consecutive_failures ? s.outcomes.last_failure : s.outcomes?.recent?.[0];
  const open = !s.outcomes?.consecutive_failures && s.open_jobs?.[0];
  const runId = s.workflow && (open || result?.run);
  const run = useResource(runId ? path("/v1/runs/{id}", runId) : null, { watch: ["run:" + runId] }).data;
  const steps = run?.steps?.filter((step) => step.job) ?? [];
  const step = steps.find((step) => step.id === run?.error?.step) ?? steps.at(-1);
  const id = s.workflow ? step?.job : open || result?.job;
  const job = useResource(id ? path("/v1/jobs/{id}", id) : null, { watch: ["job:" + id] });
  if (job.error?.status === 404 || job.data?.trimmed)
    return html`<p class="card dim">The last output is no longer stored.</p>`;
  return id && loaded(job, (job) => h(JobLog, { job, key: id }));
}

/** @param {{job: Api<"Job">}} props */
function JobLog({ job }) {
  const [attempt, setAttempt] = useState(0);
  const feed = useJobStream(job, attempt);
  const title = html`Last output <small>of <${Link} href=${link(["jobs", job.id])}>job ${job.id}</></small> <${StateBadge} of=${stateLabel(job)} />`;
  return html`<div class="last-output">${h(Log, { title, job, feed, attempt, onAttempt: setAttempt })}</div>`;
}

/** @param {{schedule: Api<"Schedule">}} props */
function ScheduleActions({ schedule: s }) {
  const at = path("/v1/schedules/{name}", s.name);
  const pause = request("POST", path("/v1/schedules/{name}/pause", s.name));
  const resume = request("POST", path("/v1/schedules/{name}/resume", s.name));
  const target = { workflow: s.workflow, queue: s.template?.queue ?? "default", type: s.template?.type };
  const start = { ...target, secrets: s.template?.secrets };
  const unavailable = s.rejection;
  return html`<${Actions}
    on=${target}
    of=${[
      {
        label: "Run now",
        unavailable,
        needs: "operate",
        on: start,
        primary: true,
        call: request("POST", path("/v1/schedules/{name}/run", s.name)),
        cli: ["schedule", "run", s.name],
        then: (/** @type {Api<"Job"> | Api<"Run">} */ { id }) =>
          toast({
            text: `${s.workflow ? "Run" : "Job"} ${id} submitted`,
            action: { label: "View", run: () => navigate(link([s.workflow ? "runs" : "jobs", id])) },
          }),
      },
      scheduleAlertAction(s.name),
      s.paused
        ? {
            label: "Resume",
            needs: "operate",
            call: resume,
            undo: pause,
            cli: ["schedule", "resume", s.name],
            done: `Schedule ${s.name} resumed`,
          }
        : {
            label: "Pause",
            needs: "operate",
            reason: true,
            call: pause,
            undo: resume,
            cli: ["schedule", "pause", s.name],
            done: `Schedule ${s.name} paused`,
          },
      {
        label: "Backfill",
        unavailable,
        needs: "operate",
        on: start,
        call: request("POST", path("/v1/schedules/{name}/backfill", s.name), {
          body: { from: "2026-01-01T00:00:00Z" },
        }),
        cli: ["schedule", "backfill", s.name, "--from", "24h"],
        run: () => backfill(s.name, s.workflow),
      },
      {
        label: "Edit",
        needs: "operate",
        on: start,
        call: request("GET", at),
        cli: ["schedule", "edit", s.name],
        run: () => navigate(link(["schedules", s.name, "edit"])),
      },
      {
        label: "Delete",
        needs: "operate",
        danger: true,
        confirm: "This permanently deletes the schedule and its history. Jobs and runs that it created are kept.",
        done: `Schedule ${s.name} deleted`,
        call: request("DELETE", at),
        seen: { revision: s.revision },
        cli: ["schedule", "rm", s.name],
        leave: () => returnToList("schedules"),
      },
    ]}
  />`;
}

/**
 * Prompts for a time range in the past, and shows how many ticks the schedule has in that range. If
 * the user confirms, creates a job or run for each of those ticks.
 * @param {string} name
 * @param {string} [workflow]  The workflow that the schedule starts, if any.
 */
async function backfill(name, workflow) {
  const noun = workflow ? "run" : "job";
  const ago = new Date(Date.now() - 86400_000);
  const time = { type: "string", description: "A timestamp such as 2026-03-01T08:00:00Z" };
  const body = { from: ago.toISOString().slice(0, 19) + "Z", to: new Date().toISOString().slice(0, 19) + "Z" };
  const at = path("/v1/schedules/{name}/backfill", name);
  /** @type {Api<"BackfillRequest">} */
  let range = body;
  const counted = await openFormDialog({
    title: `Backfill ${name}`,
    text: `Creates a ${noun} for each time that the schedule would have fired in this range. You can review the count first.`,
    schema: { type: "object", required: ["from"], properties: { from: time, to: time, reason: { type: "string" } } },
    value: body,
    yes: "Preview",
    call: (/** @type {Api<"BackfillRequest">} */ value) =>
      request("POST", at, { body: { ...(range = value), dry_run: true } }),
    cli: (value) => ["schedule", "backfill", name, ...cliFlags(value), "--dry-run"],
  });
  if (!counted) return;
  if (!counted.count) return void toast({ text: "The schedule has no ticks in that range." });
  const period = html`from <${Time} at=${counted.first} /> to <${Time} at=${counted.last} />`;
  const made = await openFormDialog({
    title: `Backfill ${name}`,
    text: html`${formatCount(counted.count, noun)} will be created, for ticks ${period}.`,
    schema: {
      type: "object",
      properties: { reason: { type: "string", description: "An optional note that explains the backfill." } },
    },
    value: { reason: range.reason },
    yes: `Create ${formatCount(counted.count, noun)}`,
    call: (/** @type {Api<"BackfillRequest">} */ { reason }) => request("POST", at, { body: { ...range, reason } }),
    cli: ({ reason }) => ["schedule", "backfill", name, ...cliFlags({ ...range, reason })],
  });
  const list = workflow
    ? link("runs", { filter: "workflow=" + workflow })
    : link("jobs", { filter: "schedule=" + name });
  if (made)
    toast({
      text: `${formatCount(made.count, noun)} created`,
      action: { label: "View", run: () => navigate(list) },
    });
}

/**
 * Maps each value of a tick's `action` field to a color class. A tick that fired has no color, because
 * its job may have failed.
 * @type {Record<string, string>}
 */
const tickColors = {
  caught_up: "waiting",
  missed: "bad",
  skipped: "waiting",
  queued: "busy",
};

/** @param {{name: string}} props */
function History({ name }) {
  const list = useList(path("/v1/schedules/{name}/ticks", name), {
    items: "ticks",
    key: (t) => String(t.seq),
    kind: "schedule",
  });
  return table({
    label: "History",
    list,
    rows: list.rows,
    rowKey: (t) => String(t.seq),
    onOpen: (t) => workLink(t) && navigate(workLink(t)),
    empty: "This schedule has not fired yet.",
    columns: [
      {
        title: "Scheduled for",
        width: "1.5fr",
        cell: (t) =>
          html`<${Time} at=${t.planned_at} />${!!t.count && t.count > 1 && ` and ${formatNumber(t.count - 1)} more`}`,
      },
      {
        title: "Action",
        width: "6.5rem",
        cell: (t) =>
          html`<span class=${"state " + (tickColors[t.action] ?? "")}>${t.action.replaceAll("_", " ")}</span>`,
      },
      {
        title: "Reason",
        width: "3fr",
        wide: true,
        cell: (t) => html`<span title=${t.reason}>${t.reason}</span>`,
      },
      { title: "Delay", width: "5rem", end: true, wide: true, cell: (t) => t.late },
      {
        title: "Job or run",
        width: "8.5rem",
        end: true,
        cell: (t) => workLink(t) && html`<a href=${workLink(t)}>${t.run ?? t.job}</a>`,
      },
    ],
  });
}
