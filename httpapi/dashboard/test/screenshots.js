// Saves a screenshot of every page in both themes to a directory. The sample data models a small
// online store.

import { setTimeout as delay } from "node:timers/promises";
import { pages } from "../web/pages.js";
import { openBrowser, openTab } from "./browser.js";
import { startCluster, uploadArtifact } from "./harness.js";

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

const [cluster, browser] = await Promise.all([startCluster(), openBrowser()]);
try {
  const { page, api, visit } = await openTab(browser, cluster.nodes[0]?.url ?? "", "default");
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
  await api("PUT", "/v1/channels/ops", { type: "webhook", url: "http://127.0.0.1:1/alerts" });
  await api("PUT", "/v1/alerts/failures", { channel: "ops", events: ["job.failed"], group_wait: "1s" });
  await api("PUT", "/v1/workflows/release", release);
  const run = await api("POST", "/v1/workflows/release/runs", {});
  const job = await api("POST", "/v1/jobs", {
    type: "invoice.render",
    payload: { order: 7312, ms: 1500, fails: 2, error: "storage: 503 Service Unavailable" },
  });
  await api("PUT", "/v1/schedules/invoices", {
    expressions: ["0 8-18/2 * * mon-fri"],
    timezone: "Asia/Tokyo",
    template: { type: "invoice.render" },
  });
  await api("POST", "/v1/schedules/invoices/run");
  await api("PUT", "/v1/limits/smtp", { concurrency: 5, description: "The mail relay" });
  await api("PUT", "/v1/agents/web-1/twin/desired", { log_level: "debug" });
  await api("POST", "/v1/rollouts", { match: "group=web", batch: ["1"], command: ["echo", "installed"] });
  const batch = await api("POST", "/v1/batches", {
    description: "Product catalog",
    jobs: [...Array(9).fill({ type: "image.resize" }), { type: "video.encode" }],
  });

  // The throughput chart shows only events that arrive while the page is open, so open it before
  // generating load.
  await visit("");
  const bounce = { type: "email.send", max_attempts: 1, payload: { fails: 1, error: "550 mailbox unavailable" } };
  const usual = ["email.send", "invoice.render", "image.resize"];
  for (let second = 0; second < 60; second++) {
    const length = Math.round(25 + 10 * Math.sin(second / 6) + 8 * Math.random());
    const jobs = Array.from({ length }, (_, i) => (Math.random() < 0.03 ? bounce : { type: usual[i % 3] }));
    await Promise.all([api("POST", "/v1/jobs/batch", jobs), delay(1000)]);
  }

  /** @type {Record<string, string>} */
  const examples = {
    jobs: job.id,
    workflows: "release",
    runs: run.id,
    schedules: "invoices",
    queues: "default",
    types: "email.send",
    limits: "smtp",
    alerts: "failures",
    batches: batch.id,
    agents: "web-1",
    artifacts: await uploadArtifact(api, "release-notes.txt", "Version 1.4.2"),
  };
  for (const { path } of pages) {
    await visit(path.replace(/(\w+)\/:\w+/, (_, kind) => `${kind}/${examples[kind]}`));
    await delay(600); // wait for debounced previews to load
    for (const colorScheme of /** @type {const} */ (["light", "dark"])) {
      await page.emulateMedia({ colorScheme });
      await page.screenshot({
        path: `${process.argv[2]}/${path.replace(/\W+/g, "-") || "overview"}-${colorScheme}.png`,
      });
    }
  }
} finally {
  await Promise.all([browser.close(), cluster.stop()]);
}
