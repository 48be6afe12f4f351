// Compares every figure on the Overview, Jobs, Queues and Agents pages with the API and the CLI. Each
// page stays open during a burst of jobs, and must then show exactly the expected lines. Any text
// with a digit counts as a figure, so a new figure fails the test until it is added here.

import assert from "node:assert/strict";
import { until } from "../harness.js";

/** @typedef {import("../pages.test.js").Tools} Tools */
/**
 * @typedef {object} Sources
 * @property {(path: string) => Promise<any>} get  Reads from the API.
 * @property {(command: string) => Promise<string>} cli
 * @property {Record<string, any>} received  The page's latest responses, for values that never stop changing.
 * @property {(from: string, to?: string) => string} elapsed  Formats a duration, by default until the page's time.
 */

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
const busySlots = ({ load }) => (load ? load.held - load.waiting : 0);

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
 * Checks the row of a CLI table that starts with key.
 * @param {string} table
 * @param {string} key
 * @param {Record<string, string | number | [ms: number, tolerance: number]>} want  The cells, by column.
 */
function assertRow(table, key, want) {
  const [head = [], ...rows] = table.split("\n").map((line) => line.split(/ {2,}/));
  for (const [column, value] of Object.entries(want)) {
    const cell = rows.find((row) => row[0] === key)?.[head.indexOf(column)] ?? assert.fail(`no ${column} in ${table}`);
    const equal = Array.isArray(value) ? Math.abs(milliseconds(cell) - value[0]) <= value[1] : cell === String(value);
    assert.ok(equal, `${column} of ${key} is ${cell} in the CLI, but ${value} in the API`);
  }
}

/** @type {(table: string, key: string, stats: any) => void} */
function assertStatsRow(table, key, stats) {
  const n = jobCounts(stats);
  const age = Date.now() - Date.parse(stats.oldest_waiting_at);
  assertRow(table, key, { SCHEDULED: n.Scheduled, PENDING: n.Pending, ACTIVE: n.Active, DEAD: n.Failed });
  assertRow(table, key, { "DONE/MIN": stats.completed_last_minute, "ERRORS/MIN": stats.failed_last_minute });
  assertRow(table, key, { OLDEST: n.Pending ? [age, age < 100_000 ? 3000 : 63_000] : "-" });
}

/** @param {Sources} sources */
async function overviewJobs({ get, cli, elapsed }) {
  const [stats, { agents }, table] = await Promise.all([get("stats"), get("overview"), cli("stats")]);
  assert.ok(stats.completed_last_minute && stats.failed_last_minute, "the last minute has no jobs yet");
  assertStatsRow(table, "(all)", stats);
  const lines = [
    `Completed ${stats.completed_last_minute} in the last minute`,
    `Failed attempts ${stats.failed_last_minute} in the last minute`,
    `Pending ${stats.counts.pending} oldest: ${elapsed(stats.oldest_waiting_at)}`,
    `Active ${jobCounts(stats).Active} ${agents.busy_slots} of ${agents.slots} slots busy`,
  ];
  for (const t of stats.types) {
    assertStatsRow(table, t.type, t);
    if (t.counts.pending) lines.push(`${t.type} ${t.counts.pending} ${elapsed(t.oldest_waiting_at)}`);
  }
  return lines;
}

/** @param {Sources} sources */
async function overviewHistory({ get, cli }) {
  const [{ series }, stats, table] = await Promise.all([get("history"), get("stats"), cli("history --by queue")]);
  const { completed, failed, run, wait } = series[0].total;
  assert.deepEqual([completed, failed], [stats.counts.completed, jobCounts(stats).Failed]);
  const [runTime, waitTime] = [milliseconds(run.p95), milliseconds(wait.p95)];
  assertRow(table, "default", { COMPLETED: completed, FAILED: failed });
  assertRow(table, "default", { "RUN P95": [runTime, 50], "WAIT P95": [waitTime, 50] });
  return [
    ...[`Completed jobs ${completed}`, `Failed jobs ${failed}`],
    ...[`Run time p95 ${duration(runTime)}`, `Wait time p95 ${duration(waitTime)}`],
  ];
}

/** @param {Sources} sources */
async function overviewErrors({ get, cli }) {
  const [{ groups }, { jobs }, table] = await Promise.all([
    get("dead-letters"),
    get("jobs?retrying=true"),
    cli("dead ls"),
  ]);
  assert.equal((await cli("job ls --filter retrying=true --json")).trim().split("\n").length, jobs.length);
  const lines = [`try later fail ${jobs.length} retrying`];
  for (const g of groups) {
    assertRow(table, g.type, { COUNT: g.count });
    lines.push(`${g.message} ${g.type} · ${g.newest} ${g.count} failed`);
  }
  return lines;
}

/** @param {Sources} sources */
async function overviewAgents({ get, cli }) {
  const [{ agents }, top] = await Promise.all([get("overview"), cli("top")]);
  assert.deepEqual(agents, { ready: 1, cordoned: 1, draining: 1, offline: 1, slots: 24, busy_slots: 5 });
  assert.match(top, /1 ready, 1 cordoned, 1 draining, 1 offline, 5 of 24 slots busy/);
  return ["ready 1", "cordoned 1", "draining 1", "offline 1"];
}

/** @param {Sources} sources */
async function overviewHealth({ received, cli }) {
  const doctor = (await cli("doctor || true")).replace(/\s+/g, " ");
  const { conditions } = received["/v1/health"];
  const lines = conditions.length > 4 ? [`Show all ${conditions.length}`] : [];
  for (const { severity, cause, error = "", since = "" } of conditions.slice(0, 4)) {
    assert.ok(doctor.includes(cause), `doctor does not report "${cause}"`);
    lines.push(`${severity}: ${cause.replaceAll("`", "")} ${cause.includes(error) ? "" : error}`, since);
  }
  for (const { lag } of received["/v1/cluster"].members) if (lag) lines.push(lag === 1 ? "1 entry" : `${lag} entries`);
  return lines;
}

/** @param {Sources} sources */
async function jobTabs({ get, cli }) {
  const stats = await get("stats");
  const lines = [`All ${sum(Object.values(stats.counts))}`];
  for (const [name, states] of Object.entries(stateGroups)) {
    const listed = (await cli(`job ls --state ${states} --limit 0 --json`)).trim().split("\n").length;
    assert.equal(listed, jobCounts(stats)[name], name);
    lines.push(`${name} ${listed}`);
  }
  return lines;
}

/** @param {Sources} sources */
async function retryingList({ get }) {
  const { jobs } = await get("jobs?retrying=true");
  return jobs.map(
    (/** @type {any} */ j) => `ID ${j.id} Type fail Errors 1 of 5 Last error try later Next attempt ${j.ready_at}`,
  );
}

/** @param {Sources} sources */
async function jobList({ get, cli, elapsed }) {
  const [{ jobs }, table] = await Promise.all([get("jobs?state=scheduled"), cli("job ls --state scheduled")]);
  const lines = [];
  for (const j of jobs) {
    const { started_at, finished_at, wait = "" } = j.attempts?.at(-1) ?? {};
    assertRow(table, String(j.id), {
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
async function queueList({ get, cli }) {
  const [{ queues }, table] = await Promise.all([get("queues"), cli("queue ls")]);
  return queues.map((/** @type {any} */ q) => {
    assertStatsRow(table, q.name, q);
    const n = jobCounts(q);
    return `Name ${q.name} Pending ${n.Pending} Oldest pending ${q.oldest_waiting_at ?? "–"} Active ${n.Active}
      Scheduled ${n.Scheduled} Completed/min ${q.completed_last_minute} Errors/min ${q.failed_last_minute}
      Dead letters ${n.Failed}`;
  });
}

/** @param {Sources} sources */
async function agentMap({ get }) {
  /** @type {any[]} */
  const agents = (await get("agents")).agents;
  const connected = agents.filter((a) => !isOffline(a) && a.state !== "left");
  const percent = (/** @type {any[]} */ of) =>
    Math.round(100 * (sum(of.map((a) => busySlots(a) / a.slots)) / of.length));
  return [
    `Agents ${agents.length} agents`,
    `(no group) ${agents.length} agents, ${agents.filter(isOffline).length} offline, ${percent(connected)}% busy on average`,
    ...agents.filter((a) => a.state === "ready").map((a) => `${a.id} ${percent([a])}% busy`),
  ];
}

/** @param {Sources} sources */
async function agentList({ get, cli }) {
  const [{ agents }, table] = await Promise.all([get("agents"), cli("agents ls")]);
  const lines = [`Agents ${agents.length} agents`];
  for (const a of agents) {
    const busy = `${a.load ? busySlots(a) : "–"}/${a.slots}`;
    assertRow(table, a.id, { BUSY: busy.replace("–", "-") });
    lines.push(`ID ${a.id} Status ${a.state} Busy ${busy} Group Node ${a.node} Version ${a.version}
      Since ${a.disconnected_at ?? a.connected_at}`);
  }
  return lines;
}

/**
 * Runs in the browser. Returns the text of each row, tile or other part that has a digit, with
 * column names, and with timestamps in place of relative times.
 * @param {Element} original
 */
function readFigures(original) {
  const main = /** @type {Element} */ (original.cloneNode(true));
  for (const label of main.querySelectorAll(".time-picker, .legend, details > p, .name, .ranks .name + .state, option"))
    label.remove();
  main.querySelector(".health.critical")?.remove(); // the banner repeats a problem of the Overview
  for (const time of main.querySelectorAll("time")) time.replaceWith(time.dateTime);
  for (const cell of main.querySelectorAll("[data-label]")) cell.prepend(cell.getAttribute("data-label") + " ");
  for (const element of main.querySelectorAll(":not(code)")) element.append(" ");
  const parts = new Set();
  for (const walker = document.createTreeWalker(main, NodeFilter.SHOW_TEXT); walker.nextNode();) {
    const { textContent, parentElement } = walker.currentNode;
    const part = parentElement?.closest(".row, .figure, .tile, .attention li > *, li, header, button") ?? parentElement;
    if (/\d/.test(textContent ?? "")) parts.add(part);
  }
  return [...parts].map((part) => part.textContent);
}

/** @param {string[]} lines */
const normalize = (lines) =>
  lines
    .filter((line) => /\d/.test(line))
    .map((line) =>
      line
        .replace(/\s+/g, " ")
        .replace(/(\d),(\d)/g, "$1$2")
        .trim(),
    )
    .sort();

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

/** @param {Tools} t */
async function runBurst(t) {
  for (let i = 0; i < 10; i++) {
    await submit(t, 30, { type: "echo" });
    await submit(t, 2, { type: "fail", payload: { message: "out of ink", permanent: true } });
  }
  await until(async () => {
    const { Pending, Active } = jobCounts(await t.api("GET", "/v1/stats"));
    return Pending === 7 && Active === 5;
  });
}

/**
 * Runs in the browser. Returns the sum of each series of a bar chart.
 * @param {Element} chart
 */
async function sumBars(chart) {
  /** @type {number[]} */
  const totals = [];
  for (let i = 0; i <= Number(chart.ariaValueMax); i++) {
    chart.dispatchEvent(new KeyboardEvent("keydown", { key: i ? "ArrowRight" : "Home" }));
    while (chart.ariaValueNow !== String(i)) await new Promise((rendered) => setTimeout(rendered));
    const values = chart.ariaValueText?.replace(/.*: /, "").match(/\d+/g) ?? [];
    values.forEach((value, n) => (totals[n] = (totals[n] ?? 0) + Number(value)));
  }
  return totals;
}

/**
 * Opens a page with its clock stopped, runs a burst, and waits until the page shows the expected lines.
 * @param {Tools} t
 * @param {string} path
 * @param {((sources: Sources) => Promise<string[]>)[]} parts  Each checks the CLI and returns expected lines.
 */
async function checkPage(t, path, ...parts) {
  const { page } = t;
  const now = Date.now();
  /** @type {Sources} */
  const sources = {
    get: (route) => t.api("GET", "/v1/" + route),
    cli: (command) => t.shell(`orrery --namespace ${t.namespace} ${command}`),
    received: {},
    elapsed: (from, to) => duration((to ? Date.parse(to) : now) - Date.parse(from)),
  };
  page.on("response", async (r) => (sources.received[new URL(r.url()).pathname] = await r.json().catch(() => null)));
  await page.clock.setFixedTime(now);
  await t.visit(path);
  await runBurst(t);
  await until(async () => {
    const want = [];
    for (const part of parts) want.push(...(await part(sources)));
    assert.deepEqual(normalize(await page.locator("main").evaluate(readFigures)), normalize(want));
    return true;
  });
  await page.clock.setFixedTime(now + 1000); // completes the live chart's bar
}

/** @param {Tools} t */
export async function every_figure_matches_the_API_and_CLI(t) {
  const kills = await populate(t);
  const columns = ["ID", "Priority", "Errors", "Created", "Wait time", "Duration"];
  await t.page.addInitScript(`localStorage["orrery.jobs.columns"] = '${JSON.stringify(columns)}'`);
  await checkPage(t, "queues", queueList);
  await checkPage(t, "?since=1h", overviewJobs, overviewHistory, overviewErrors, overviewAgents, overviewHealth);
  const charts = { "Jobs per second": [300, 0, 20], "Completed jobs": [600], "Failed jobs": [42, 3, 1] };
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
