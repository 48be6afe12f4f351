// Tests of the pages for queues, limits, the dead-letter queue, batches and bulk operations.

import assert from "node:assert/strict";
import { until } from "../harness.js";

/** @typedef {import("../pages.test.js").Tools} Tools */

/** @param {Tools} t */
export async function queues_and_limits({
  page,
  api,
  visit,
  expectText,
  runAction,
  button,
  confirm,
  commands,
  shell,
  state,
}) {
  const job = await api("POST", "/v1/jobs", { type: "echo", queue: "mail" });
  await visit("queues/mail");
  await runAction("Pause", { Reason: "a full disk" });
  await runAction("Resume");
  await until(async () => !(await api("GET", "/v1/queues/mail")).paused);
  await visit("queues");
  await page.getByRole("link", { name: "mail" }).click();
  await shell((await commands(button("Show CLI commands"), "Pause")).curl + " --fail");
  await state("paused");
  await runAction("Resume");
  await button("Pause").waitFor();
  await button("Show CLI commands").click();
  await page.locator('a[href="docs/api/queues#pauseQueue"]').press("Escape");
  await api("POST", `/v1/jobs/${job.id}/cancel`);
  await api("DELETE", `/v1/jobs/${job.id}`);
  await runAction("Set limit", { concurrency: "4" });
  await expectText("Concurrency limit");
  await api("DELETE", "/v1/limits/queue:mail");
  await runAction("Delete", {});
  await expectText("No queues yet");

  await visit("limits");
  await button("New limit").first().click();
  await confirm({ key: "database", concurrency: "3" });
  await page.getByRole("link", { name: "database" }).click();
  await runAction("Edit", { concurrency: "7" });
  await expectText("0 of 7");
  await runAction("Pause", {});
  await page.locator(".toast", { hasText: "database paused" }).getByRole("button", { name: "Undo" }).click();
  await expectText("Undone");
  await runAction("Pause", {});
  await runAction("Resume");
  await button("Pause").waitFor(); // the deletion applies only to the revision on the screen
  await runAction("Delete", {});
  await expectText("No limits yet");
}

/** @param {Tools} t */
export async function dead_letters({ api, visit, expectText, runAction }) {
  const bad = { type: "fail", payload: { message: "no route", permanent: true } };
  const { id } = await api("POST", "/v1/jobs?wait=30s", bad);
  await visit("dead-letters");
  await runAction("Retry", {});
  await until(async () => (await api("GET", "/v1/dead-letters")).jobs[0].attempts.length === 2);
  await visit("jobs");
  await visit("dead-letters");
  await runAction("Retry with changes", { payload: '{"times":0}' });
  assert.equal((await api("GET", `/v1/jobs/${id}?wait=30s`)).state, "completed");
  await expectText("No dead-lettered jobs");
  await api("POST", "/v1/jobs?wait=30s", bad);
  await runAction("Delete", {});
  await expectText("1 job deleted");
}

/** @param {Tools} t */
export async function batches_and_operations({ page, api, visit, expectText, runAction, state }) {
  const { id } = await api("POST", "/v1/batches", { open: true, jobs: Array(200).fill({ type: "nobody" }) });
  await visit("batches");
  await api("POST", `/v1/batches/${id}/jobs`, [{ type: "echo" }]);
  await page.getByRole("img", { name: "1 completed" }).waitFor();
  await api("POST", "/v1/operations", { action: "cancel", filter: "type=nobody", per_second: 1 });
  await visit("operations");
  await runAction("Stop");
  await expectText(/^cancelled$/);
  await visit(`batches/${id}`);
  await runAction("Close");
  await state("running");
  await runAction("Cancel", {});
  await expectText("201 of 201 jobs finished");
  await runAction("Delete", {});
  await expectText("No batches");
}

/** @param {Tools} t */
export async function queues_count_their_dead_letters({ page, api, visit, expectText }) {
  for (let i = 0; i < 2; i++) await api("POST", "/v1/jobs?wait=30s", { type: "fail", max_attempts: 1 });
  await api("POST", "/v1/jobs?wait=30s", { type: "sleep", payload: { for: "1m" }, timeout: "1s", max_attempts: 1 });
  for (const [path, name] of Object.entries({ queues: "3", "queues/default": "2" })) {
    await visit(path);
    await page.getByRole("grid").getByRole("link", { name, exact: true }).click();
    await expectText(`${name} jobs failed with no attempts left`);
  }
}
