// Compares every figure on the Overview, Jobs, Queues and Agents pages with the API and the CLI. Any
// text with a digit counts as a figure, so a new figure fails the test until it is added here.
//
// While jobs are running, each figure must lie between the values that the API returned before and
// after it was read. When the load stops, each figure must be exact. An expected line writes a
// margin as in "7±2".

import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { assertWithin, readFigures, sumBars } from "../figures.js";
import { until } from "../harness.js";

/** @typedef {import("../pages.test.js").Tools} Tools */
/**
 * @typedef {object} Sources
 * @property {string} namespace
 * @property {(path: string) => Promise<any>} get  Reads from the API.
 * @property {(command: string) => Promise<string>} cli
 * @property {(name: string, got: unknown, want: unknown) => void} compare  Adds a figure that is not on the page.
 * @property {(value: number, perJob?: number) => string} gauge  Adds the margin for the jobs in flight.
 * @property {Record<string, any>} received  The page's latest responses, for values that never stop changing.
 * @property {(from: string, to?: string) => string} elapsed  Formats a duration, by default until the page's time.
 */

/** The load has at most this many unfinished jobs. */
const maxInFlight = 2;

const stateGroups = {
  Scheduled: ["scheduled"],
  Pending: ["pending"],
  Active: ["dispatched", "running"],
  Completed: ["completed"],
  Failed: ["failed", "timed_out"],
  Cancelled: ["cancelled", "expired"],
};

/** @param {number[]} values */
const sum = (values) => values.reduce((a, b) => a + b, 0);

/** @type {(stats: any) => any} */
const jobCounts = ({ counts }) =>
  Object.fromEntries(Object.entries(stateGroups).map(([name, of]) => [name, sum(of.map((s) => counts[s] ?? 0))]));

/** @type {(agent: any) => number} */
const busySlots = ({ load }) => (load ? load.assigned - load.waiting : 0);

/** @type {(agent: any) => boolean} */
const isOffline = ({ state }) => state === "disconnected" || state === "lost";

/** @param {string} text  A duration from the API or the CLI. */
const milliseconds = (text) =>
  sum([...text.matchAll(/([\d.]+)(ms|s|m)/g)].map(([, n, unit = ""]) => Number(n) * ({ s: 1e3, m: 6e4 }[unit] ?? 1)));

/** @param {number} ms */
function duration(ms) {
  if (ms < 10_000) return ms < 1000 ? `${Math.max(0, ms)} ms` : `${(ms / 1000).toFixed(1)} s`;
  const [minutes, seconds] = [Math.floor(ms / 60_000), Math.floor(ms / 1000) % 60];
  return [minutes && `${minutes} min`, seconds && `${seconds} s`].filter(Boolean).join(" ");
}

/**
 * Compares the row of a CLI table that starts with key.
 * @param {Sources["compare"]} compare
 * @param {string} table
 * @param {string} key
 * @param {Record<string, string | number | [ms: number, margin: number]>} want  The cells, by column.
 */
function compareRow(compare, table, key, want) {
  const [head = [], ...rows] = table.split("\n").map((line) => line.split(/ {2,}/));
  for (const [column, value] of Object.entries(want)) {
    const cell = rows.find((row) => row[0] === key)?.[head.indexOf(column)] ?? assert.fail(`no ${column} in ${table}`);
    compare(`CLI ${key} ${column}`, Array.isArray(value) ? milliseconds(cell) : cell, [value].flat().join("±"));
  }
}

/** @type {(sources: Pick<Sources, "compare" | "gauge">, table: string, key: string, stats: any) => void} */
function compareStatsRow({ compare, gauge }, table, key, stats) {
  const n = jobCounts(stats);
  const age = Date.now() - Date.parse(stats.oldest_waiting_at);
  compareRow(compare, table, key, {
    ...{ SCHEDULED: n.Scheduled, PENDING: gauge(n.Pending), ACTIVE: gauge(n.Active), DEAD: n.Failed },
    ...{ "DONE/MIN": stats.completed_last_minute, "ERRORS/MIN": stats.failed_last_minute },
    OLDEST: n.Pending ? [age, age < 100_000 ? 3000 : 63_000] : "-",
  });
}

/** @param {Sources} sources */
async function overviewJobs({ get, cli, compare, gauge, elapsed }) {
  const [stats, { agents }, table] = [await get("stats"), await get("overview"), await cli("stats")];
  assert.ok(stats.completed_last_minute && stats.failed_last_minute, "the last minute has no jobs yet");
  compareStatsRow({ compare, gauge }, table, "(all)", stats);
  const lines = [
    `Completed ${stats.completed_last_minute} in the last minute`,
    `Failed attempts ${stats.failed_last_minute} in the last minute`,
    `Pending ${gauge(stats.counts.pending)} oldest: ${elapsed(stats.oldest_waiting_at)}`,
    `Active ${gauge(jobCounts(stats).Active)} ${gauge(agents.busy_slots)} of ${agents.slots} slots busy`,
  ];
  for (const t of stats.types) {
    compareStatsRow({ compare, gauge }, table, t.type, t);
    if (t.counts.pending) lines.push(`${t.type} ${gauge(t.counts.pending)} ${elapsed(t.oldest_waiting_at)}`);
  }
  return lines;
}

/** @param {Sources} sources */
async function overviewHistory({ get, cli, compare }) {
  const [stats, { series }, table] = [await get("stats"), await get("history"), await cli("history --by queue")];
  const { completed, failed, run, wait } = series[0].total;
  compare("history totals", `${completed} ${failed}`, `${stats.counts.completed} ${jobCounts(stats).Failed}`);
  const [runTime, waitTime] = [milliseconds(run.p95), milliseconds(wait.p95)];
  compareRow(compare, table, "default", { COMPLETED: completed, FAILED: failed });
  compareRow(compare, table, "default", { "RUN P95": [runTime, 50], "WAIT P95": [waitTime, 50] });
  return [
    ...[`Completed jobs ${completed}`, `Failed jobs ${failed}`],
    ...[`Run time p95 ${duration(runTime)}`, `Wait time p95 ${duration(waitTime)}`],
  ];
}

/** @param {Sources} sources */
async function overviewErrors({ get, cli, compare }) {
  const [{ groups }, { jobs }, table] = [
    await get("dead-letters"),
    await get("jobs?retrying=true"),
    await cli("dead ls"),
  ];
  assert.equal((await cli("job ls --filter retrying=true --json")).trim().split("\n").length, jobs.length);
  const lines = [`try later fail ${jobs.length} retrying`];
  for (const g of groups) {
    compareRow(compare, table, g.type, { COUNT: g.count });
    lines.push(`${g.message} ${g.type} · ${g.newest} ${g.count} failed`);
  }
  return lines;
}

/** @param {Sources} sources */
async function overviewAgents({ get, cli, compare, gauge }) {
  const [{ agents }, top] = [await get("overview"), await cli("top")];
  const { busy_slots, ...rest } = agents;
  assert.deepEqual(rest, { ready: 1, cordoned: 1, draining: 1, offline: 1, slots: 24 });
  compare("API busy slots", busy_slots, gauge(5));
  compare("CLI busy slots", top.match(/1 ready, 1 cordoned, 1 draining, 1 offline, (\d+) of 24 slots/)?.[1], gauge(5));
  return ["ready 1", "cordoned 1", "draining 1", "offline 1"];
}

/** @param {Sources} sources */
async function overviewHealth({ get, cli, compare, received, namespace }) {
  const [report, doctor] = [await get("health?namespace=" + namespace), await cli("doctor || true")];
  for (const { cause } of report.conditions.slice(0, 4)) {
    const anyNumbers = cause.replace(/[^\w ]/g, ".").replace(/\d+/g, "\\d+");
    compare("CLI doctor", doctor.replace(/\s+/g, " ").match(anyNumbers)?.[0], cause);
  }
  const { conditions } = received["/v1/health"];
  const lines = conditions.length > 4 ? [`Show all ${conditions.length}`] : [];
  for (const { severity, cause, error = "", since, last_failed_at } of conditions.slice(0, 4)) {
    const label = error && last_failed_at ? "Example error: " : "";
    lines.push(`${severity}: ${cause.replaceAll("`", "")} ${label}${error}`);
    if (last_failed_at) lines.push(`last failure ${last_failed_at}`);
    else if (since) lines.push(`started ${since}`);
  }
  for (const { lag } of received["/v1/cluster"].members) if (lag) lines.push(lag === 1 ? "1 entry" : `${lag} entries`);
  return lines;
}

/** @param {Sources} sources */
async function jobTabs({ get, cli, compare, gauge }) {
  const stats = await get("stats");
  const lines = [`All ${sum(Object.values(stats.counts))}`];
  for (const [name, states] of Object.entries(stateGroups)) {
    const listed = (await cli(`job ls --state ${states} --limit 0 --json`)).trim().split("\n").length;
    const count = gauge(jobCounts(stats)[name], ["Pending", "Active"].includes(name) ? 1 : 0);
    compare("CLI " + name, listed, count);
    lines.push(`${name} ${count}`);
  }
  return lines;
}

/** @param {Sources} sources */
async function retryingList({ get }) {
  const { jobs } = await get("jobs?retrying=true");
  const rows = jobs.map(
    (/** @type {any} */ j) => `ID ${j.id} Type fail Errors 1 of 5 Last error try later Next attempt ${j.ready_at}`,
  );
  return [`Jobs ${jobs.length} matching jobs Retry now Submit`, ...rows];
}

/** @param {Sources} sources */
async function jobList({ get, cli, compare, elapsed }) {
  const [{ jobs }, table] = [await get("jobs?state=scheduled"), await cli("job ls --state scheduled")];
  const lines = [];
  for (const j of jobs) {
    const { started_at, finished_at, wait = "" } = j.attempts?.at(-1) ?? {};
    compareRow(compare, table, String(j.id), {
      PRI: j.priority,
      DURATION: started_at ? [Date.parse(finished_at) - Date.parse(started_at), 50] : "-",
    });
    lines.push(`ID ${j.id} Priority ${j.priority} Errors ${j.failures} of ${j.max_attempts} Created ${j.created_at}
      Wait time ${started_at ? duration(milliseconds(wait)) : "–"}
      Duration ${started_at ? elapsed(started_at, finished_at) : "–"}`);
  }
  return lines;
}

/** @param {Sources} sources */
async function queueList({ get, cli, compare, gauge }) {
  const { queues } = await get("queues");
  const table = (await cli("queue ls")).replace(/ \(\d+ with no agent\)/g, ""); // the Pending column has only the total
  return queues.map((/** @type {any} */ q) => {
    compareStatsRow({ compare, gauge }, table, q.name, q);
    const n = jobCounts(q);
    const badge = q.jobs_without_agent ? ` ${q.jobs_without_agent} with no agent` : "";
    return `Name ${q.name}${badge} Backlog ${gauge(q.backlog)} Pending ${gauge(n.Pending)}
      Oldest pending ${q.oldest_waiting_at ?? "–"} Active ${gauge(n.Active)}
      Scheduled ${n.Scheduled} Completed/min ${q.completed_last_minute} Errors/min ${q.failed_last_minute}
      Dead letters ${n.Failed}`;
  });
}

/** @param {Sources} sources */
async function agentMap({ get, gauge }) {
  /** @type {any[]} */
  const agents = (await get("agents")).agents;
  const connected = agents.filter((a) => !isOffline(a) && a.state !== "left");
  const percent = (/** @type {any[]} */ of) =>
    gauge(
      Math.round(100 * (sum(of.map((a) => busySlots(a) / a.slots)) / of.length)),
      Math.ceil(100 / sum(of.map((a) => a.slots))),
    );
  return [
    `Agents ${agents.length} agents`,
    `(no group) ${agents.length} agents, ${agents.filter(isOffline).length} offline, ${percent(connected)}% busy on average`,
    ...agents.filter((a) => a.state === "ready").map((a) => `${a.id} ${percent([a])}% busy`),
  ];
}

/** @param {Sources} sources */
async function agentList({ get, cli, compare, gauge }) {
  const [{ agents }, table] = [await get("agents"), await cli("agent ls")];
  const lines = [`Agents ${agents.length} agents`];
  for (const a of agents) {
    const busy = `${a.load ? gauge(busySlots(a)) : "–"}/${a.slots}`;
    compareRow(compare, table, a.id, { BUSY: busy.replace("–", "-") });
    lines.push(`ID ${a.id} Status ${a.state} Busy ${busy} Group Node ${a.node} Version ${a.version}
      Since ${a.disconnected_at ?? a.connected_at}`);
  }
  return lines;
}

/** @type {(t: Tools, count: number, job: object) => Promise<unknown>} */
const submit = async ({ api }, count, job) =>
  assert.equal((await api("POST", "/v1/jobs/batch", Array(count).fill(job))).accepted, count);

/**
 * Puts jobs and agents into each state. Returns the functions that kill the agents.
 * @param {Tools} t
 */
async function populate(t) {
  const { api, startAgent } = t;
  const kills = await Promise.all(["bee", "cat", "dog", "elk"].map((id) => startAgent(id)));
  await kills[3]?.();
  await api("POST", "/v1/agents/dog/shutdown", {});
  for (const id of ["ant", "ant", "ant", "bee", "cat"])
    await submit(t, 1, { type: "sleep", payload: { for: "1h" }, timeout: "2h", requires: "id=" + id });
  await until(async () => (await api("GET", "/v1/stats")).counts.running === 5);
  await api("POST", "/v1/agents/bee/cordon", {});
  await api("POST", "/v1/agents/cat/drain", { timeout: "1h" });
  await submit(t, 7, { type: "report", queue: "unserved" });
  // These jobs stay pending, so the load changes neither the rows of the backlog nor its oldest job.
  for (const type of ["echo", "fail"]) await submit(t, 1, { type, requires: "id=nobody" });
  await submit(t, 2, { type: "sleep", payload: { for: "1h" }, timeout: "1s", max_attempts: 1 });
  await submit(t, 3, {
    type: "fail",
    payload: { message: "try later" },
    priority: 6,
    retry: { backoff: "list", delays: ["1h"] },
  });
  await submit(t, 1, { type: "echo", delay: "1h" });
  await submit(t, 1, { type: "stale", expires_in: "1s" });
  await api("POST", `/v1/jobs/${(await api("POST", "/v1/jobs", { type: "unwanted" })).id}/cancel`);
  await until(async () => {
    const { counts } = await api("GET", "/v1/stats");
    return counts.timed_out === 2 && counts.scheduled === 4 && counts.expired;
  });
  return kills;
}

/**
 * Runs jobs in a closed loop until f returns, and counts them. One job in 16 fails.
 * @param {Tools} t
 * @param {() => Promise<unknown>} f
 */
async function underLoad({ api }, f) {
  const counts = { completed: 0, failed: 0 };
  const failing = { type: "fail", payload: { message: "out of ink", permanent: true } };
  let running = true;
  const loop = async () => {
    for (let i = 0; running; i++) {
      await api("POST", "/v1/jobs?wait=60s", i % 16 ? { type: "echo" } : failing);
      counts[i % 16 ? "completed" : "failed"]++;
      await delay(25); // the page abbreviates counts from 10,000
    }
  };
  const check = until(() => counts.completed > 10).then(f);
  await Promise.all([check.finally(() => (running = false)), ...Array.from({ length: maxInFlight }, loop)]);
  return counts;
}

/** @typedef {(sources: Sources) => Promise<string[]>} Part  Reads the API, then the CLI, and returns the page's lines. */

/**
 * Returns the expected lines for the page and the CLI, and the actual lines of the CLI.
 * @param {Omit<Sources, "compare">} sources
 * @param {Part[]} parts
 */
async function sample(sources, parts) {
  const lines = /** @type {{got: string[], want: string[]}} */ ({ got: [], want: [] });
  /** @type {Sources["compare"]} */
  const compare = (name, got, want) => {
    lines.got.push(`${name}: ${got}`);
    lines.want.push(`${name}: ${want}`);
  };
  for (const part of parts) lines.want.push(...(await part({ ...sources, compare })));
  return lines;
}

/**
 * Opens a page with its clock stopped, and checks it during and after a load. Returns the load's job counts.
 * @param {Tools} t
 * @param {string} path
 * @param {Part[]} parts
 */
async function checkPage(t, path, ...parts) {
  const { page, namespace } = t;
  const now = Date.now();
  /** @type {Sources["received"]} */
  const received = {};
  /** @type {(inFlight: number, outputs?: Record<string, string>) => Omit<Sources, "compare">} */
  const newSources = (inFlight, outputs = {}) => ({
    ...{ namespace, received },
    get: (route) => t.api("GET", "/v1/" + route),
    cli: async (command) => (outputs[command] ??= await t.shell(`orrery --namespace ${namespace} ${command}`)),
    gauge: (value, perJob = 1) => `${value}±${inFlight * perJob}`,
    elapsed: (from, to) => duration((to ? Date.parse(to) : now) - Date.parse(from)),
  });
  /** @type {(inFlight: number, samples: string[][]) => Promise<boolean>} */
  const check = async (inFlight, samples) => {
    const sources = newSources(inFlight);
    const { got, want } = await sample(sources, parts);
    got.push(...(await page.locator("main").evaluate(readFigures)));
    samples.push(want);
    if (inFlight) samples.push((await sample(sources, parts)).want);
    assertWithin(got, samples);
    return true;
  };
  page.on("response", async (r) => (received[new URL(r.url()).pathname] = await r.json().catch(() => null)));
  await page.clock.setFixedTime(now);
  await t.visit(path);
  // The page lags behind the API, so the samples are kept until it has caught up with the first one.
  const samples = /** @type {string[][]} */ ([]);
  const counts = await underLoad(t, () => until(() => check(maxInFlight, samples)));
  await until(() => check(0, []));
  await page.clock.setFixedTime(now + 1000); // completes the live chart's bar
  return counts;
}

/** @param {Tools} t */
export async function every_figure_matches_the_API_and_CLI(t) {
  const kills = await populate(t);
  const columns = ["ID", "Priority", "Errors", "Created", "Wait time", "Duration"];
  await t.page.addInitScript(`localStorage["orrery.jobs.columns"] = '${JSON.stringify(columns)}'`);
  const earlier = await checkPage(t, "queues", queueList);
  // The old change stream may not have reported the end of that load yet, and the live chart would count it.
  await t.page.reload();
  const overview = [overviewJobs, overviewHistory, overviewErrors, overviewAgents, overviewHealth];
  const { completed, failed } = await checkPage(t, "?since=1h", ...overview);
  const charts = {
    "Jobs per second": [completed, 0, failed],
    "Completed jobs": [earlier.completed + completed],
    "Failed jobs": [earlier.failed + failed + 2, 3, 1],
  };
  for (const [name, want] of Object.entries(charts))
    await until(async () => {
      assert.deepEqual(await t.page.getByRole("slider", { name }).evaluate(sumBars), want, name);
      return true;
    });
  await checkPage(t, "jobs?filter=state%3Dscheduled", jobTabs, jobList);
  await checkPage(t, "jobs?filter=retrying%3Dtrue", jobTabs, retryingList);
  await checkPage(t, "agents", agentMap);
  await checkPage(t, "agents?view=list", agentList);
  await Promise.all(kills.map((kill) => kill()));
}
