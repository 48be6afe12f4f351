// Measures the dashboard on a large, busy cluster. See scripts/dashboard.sh for usage.

import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { fill, startNodes } from "./cluster.js";
import { measureLive } from "./live.js";
import { measureLoadTimes, measurePages } from "./pages.js";
import { killAll } from "./processes.js";

const { values: flags } = parseArgs({
  options: {
    scale: { type: "boolean" },
    lists: { type: "boolean" },
    live: { type: "boolean" },
    jobs: { type: "string" },
    schedules: { type: "string" },
    agents: { type: "string", default: "10000" },
    nodes: { type: "string", default: "1" },
    minutes: { type: "string", default: "60" },
    pages: { type: "string" },
    dir: { type: "string", default: "/var/tmp" },
  },
});

const dir = mkdtempSync(join(flags.dir, "orrery-scale-"));
process.on("exit", () => {
  killAll();
  rmSync(dir, { recursive: true, force: true, maxRetries: 10 });
});
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => process.exit(1));
const timeoutMinutes = 30 + (flags.live ? Number(flags.minutes) : 0);
setTimeout(() => {
  throw new Error(`the measurement timed out after ${timeoutMinutes} minutes`);
}, timeoutMinutes * 60_000);

const cluster = await startNodes(dir, Number(flags.nodes));
const jobs = Number(flags.jobs ?? (flags.lists ? 1_000_000 : 10_000_000));
const sizes = { jobs, schedules: Number(flags.schedules ?? Math.ceil(jobs / 100)), agents: Number(flags.agents) };
const all = await fill(cluster, sizes, timeoutMinutes);
const chosen = flags.pages?.split(",");
if (flags.lists) await measureLoadTimes(cluster, chosen ?? all.filter((path) => !path.includes("/")));
if (flags.scale) await measurePages(cluster, chosen ?? all);
if (flags.live) await measureLive(cluster, chosen ?? ["", "jobs", "agents", "events"], Number(flags.minutes));
process.exit();
