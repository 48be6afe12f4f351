// Saves a screenshot of every page, in both themes and at two widths, to a directory. If that is
// docs/images, it refreshes only the documentation's images. The sample data models a small online store.

import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { pages } from "../web/pages.js";
import { openBrowser, openTab } from "./browser.js";
import { apiClient, startCluster, uploadArtifact } from "./harness.js";

const directory = resolve(process.argv[2] ?? "");

/** The names of the documentation's images, by page. */
const documented = {
  "": "overview",
  jobs: "jobs",
  "jobs/:id": "job",
  "types/:name": "type",
  "runs/:id": "run",
  "workflows/:name/edit": "editor",
  "schedules/:name": "schedule",
};

const release = `workflow: release
description: Build, test and ship a version
input:
  version: {type: string, default: "1.4.2"}
steps:
  - {id: build, job: ci.build, with: {ms: 4000}}
  - {id: unit, needs: [build], job: ci.test, with: {ms: 6000}}
  - id: browsers
    needs: [build]
    foreach: [chromium, firefox, webkit]
    job: ci.test
    with: {ms: 3000, browser: "\${{ item }}"}
  - {id: staging, needs: [unit, browsers], job: deploy, with: {ms: 3000}}
  # Wait for manual approval.
  - id: approve
    needs: [staging]
    approval: {message: "Ship \${{ input.version }} to production?"}
  - {id: production, needs: [approve], job: deploy}
`;

/** A script that gets slower each time, and fails the eighth time. */
const dumpDatabase = `#!/bin/sh
echo >>dumps
n=$(wc -l <dumps)
for table in customers products orders; do echo "dumping table $table"; sleep 0.$n; done
[ $n -lt 8 ] || { echo "pg_dump: error: could not write to file: No space left on device" >&2; exit 1; }
`;

const [cluster, browser] = await Promise.all([startCluster(), openBrowser()]);
try {
  const [url, source] = [cluster.nodes[0]?.url ?? "", mkdtempSync(join(cluster.data, "history-"))];
  const incident = new Date(Date.now() - 6 * 3_600_000).toISOString().replace(/:.*/, ":00:00Z");
  execFileSync("go", ["run", "scripts/lib/history-backup.go", source, incident]);
  await apiClient(url)(
    "POST",
    "/v1/cluster/restore?confirm=true&paused=false",
    readFileSync(join(source, "backup.db")),
  );
  const { page, context, api, visit } = await openTab(browser, url, "default");
  for (const id of ["web-1", "web-2", "web-3", "build-1", "build-2"])
    await cluster.startAgent(
      "--id",
      id,
      "--group",
      id.slice(0, -2),
      "--slots",
      "2",
      "--worker",
      "node screenshots-worker.js",
    );
  await api("POST", "/v1/cluster/resume?force=true");
  await api("POST", "/v1/jobs?wait=30s", { type: "email.send" });
  await api("PUT", "/v1/channels/ops", { type: "webhook", url: "http://127.0.0.1:1/alerts" });
  await api("PUT", "/v1/alerts/failures", { channel: "ops", events: ["run.failed"], group_wait: "1s" });
  await api("PUT", "/v1/workflows/release", release);
  const run = await api("POST", "/v1/workflows/release/runs", {});
  await cluster.startShopWorker("default");
  const job = await api("POST", "/v1/jobs", {
    type: "order.fulfill",
    payload: { order: 7312, address: "12 Harbor Road" },
  });
  await api("POST", "/v1/jobs", {
    type: "invoice.render",
    payload: { order: 7312, ms: 1500, fails: 2, error: "storage: 503 Service Unavailable" },
  });
  writeFileSync(join(cluster.data, "dump-database"), dumpDatabase, { mode: 0o700 });
  await api("PUT", "/v1/schedules/backup", {
    description: "Nightly dump of the shop's database",
    expressions: ["30 3 * * *"],
    timezone: "Asia/Tokyo",
    overlap: "skip",
    template: {
      type: "exec",
      requires: "id=web-1",
      max_attempts: 1,
      payload: { argv: ["sh", "-c", "./dump-database shop --to /var/backups --keep 14"], dir: cluster.data },
    },
  });
  await api("POST", "/v1/schedules/backup/backfill", { from: new Date(Date.now() - 8 * 86_400_000).toISOString() });
  await api("PUT", "/v1/limits/smtp", { concurrency: 5, description: "The mail relay" });
  await api("PUT", "/v1/agents/web-1/twin/desired", { log_level: "debug" });
  await api("POST", "/v1/rollouts", { match: "group=web", batch: ["1"], command: ["echo", "installed"] });
  const batch = await api("POST", "/v1/batches", {
    description: "Product catalog",
    jobs: [...Array(2).fill({ type: "image.resize" }), { type: "video.encode" }],
  });

  const bounce = { type: "email.send", max_attempts: 1, payload: { fails: 1, error: "421 too many connections" } };
  const stuck = {
    type: "image.resize",
    payload: { fails: 1, error: "cdn: connection refused" },
    retry: { backoff: "list", delays: ["1h"], no_jitter: true },
  };
  await api("POST", "/v1/jobs/batch", [bounce, stuck, { type: "email.send" }, stuck, bounce, stuck]);
  await delay(30_000); // wait for the run's approval step and for the health checks

  /** @type {Record<string, string>} */
  const examples = {
    jobs: job.id,
    workflows: "release",
    runs: run.id,
    schedules: "backup",
    queues: "default",
    types: "invoice.render?since=7d",
    limits: "smtp",
    alerts: "failures",
    batches: batch.id,
    agents: "web-1",
    artifacts: await uploadArtifact(api, "release-notes.txt", "Version 1.4.2"),
  };
  const open = async (/** @type {string} */ path) => {
    await visit(path.replace(/(\w+)\/:\w+/, (_, kind) => `${kind}/${examples[kind]}`));
    await delay(1500); // wait for debounced previews to load
  };
  const devTools = await context.newCDPSession(page);
  const save = async (/** @type {string} */ name) => {
    const { data } = await devTools.send("Page.captureScreenshot", { format: "webp", quality: 90 });
    writeFileSync(join(directory, name + ".webp"), data, "base64");
  };
  for (const [path, name] of Object.entries(documented)) await open(path).then(() => save("dashboard-" + name));
  for (const { path } of directory === resolve("docs/images") ? [] : pages) {
    await open(path);
    for (const width of [390, 1280]) {
      await page.setViewportSize({ width, height: 800 });
      for (const colorScheme of /** @type {const} */ (["light", "dark"])) {
        await page.emulateMedia({ colorScheme });
        await save(`${path.replace(/\W+/g, "-") || "overview"}-${width}-${colorScheme}`);
      }
    }
  }
} finally {
  await Promise.all([browser.close(), cluster.stop()]);
}
