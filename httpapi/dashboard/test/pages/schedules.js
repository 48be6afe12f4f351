// Tests of the schedule pages.

import assert from "node:assert/strict";

/** @typedef {import("../pages.test.js").Tools} Tools */

/** @param {Tools} t */
export async function schedule_of_jobs({ page, api, visit, expectText, runAction, button, confirm, state }) {
  await visit("schedules/new");
  await page.getByLabel("Name *").fill("new"); // this name collides with the form's own route, schedules/new
  await page.getByLabel(/^Cron expression/).fill("0 9 * * mon-fri");
  await expectText("at 09:00 Monday through Friday");
  await page.getByLabel(/^type/).fill("echo");
  await button("Save").click();
  await page.locator(".calendar .fires").first().waitFor();
  await runAction("Run now");
  await expectText("manual");
  await runAction("Backfill", { from: "2024-01-01T12:00:00Z", to: "2024-01-03T12:00:00Z" });
  await expectText("Create 2 jobs");
  await confirm();
  await expectText("backfilled");
  await runAction("Pause", { Reason: "holidays" });
  await expectText("holidays");
  await runAction("Resume");
  await state("active");
  await runAction("Edit");
  await page.getByLabel(/^Cron expression/).fill("@daily");
  await button("Save").click();
  await state("active");
  assert.deepEqual((await api("GET", "/v1/schedules/new")).expressions, ["@daily"]);
  await runAction("Delete", {});
  await expectText("No schedules yet");
}

/** @param {Tools} t */
export async function schedule_of_a_workflow({
  page,
  api,
  visit,
  expectText,
  runAction,
  button,
  commands,
  shell,
  state,
}) {
  await api("PUT", "/v1/workflows/report", { workflow: "report", steps: [{ job: "echo" }] });
  await visit("schedules/new");
  await page.getByLabel("Name *").fill("yearly");
  await page.getByLabel(/^Cron expression/).fill("@yearly");
  await button("Workflow").click();
  await page.getByLabel(/^workflow/).fill("report");
  await shell((await commands(button("Show command"))).cli);
  page.once("dialog", (d) => d.accept()); // the form was not saved
  await visit("schedules");
  await page.getByText("workflow report").click();
  await runAction("Run now");
  await page.getByText("manual", { exact: true }).click();
  await state("completed");
  await expectText("report, version 1");
}

/** @param {Tools} t */
export async function schedule_shows_whether_the_backup_succeeded({ page, api, visit, expectText, state }) {
  const at = "/v1/schedules/backup";
  const daysAgo = (/** @type {number} */ n) => new Date(Date.now() - n * 86400_000).toISOString();
  const hour = (new Date().getUTCHours() + 12) % 24; // no tick is due during the test
  await api("PUT", at, { expressions: `0 ${hour} * * *`, template: { type: "echo", max_attempts: 1 } });
  await api("POST", at + "/backfill", { from: daysAgo(4), to: daysAgo(1) });
  await api("PATCH", at, { template: { type: "fail" } });
  await api("POST", at + "/backfill", { from: daysAgo(1) });

  // The first click shows the answer, and the second shows the error.
  await visit("jobs");
  await page.getByRole("link", { name: "Schedules", exact: true }).click();
  const row = page.getByRole("row").filter({ hasText: "backup" });
  await row.getByRole("img", { name: "completed, completed, completed, failed" }).waitFor();
  await row.getByText("failing", { exact: true }).waitFor();
  await row.getByRole("link", { name: "backup" }).click();
  await expectText("1 failure since");
  await expectText((await api("GET", at)).outcomes.last_error);

  // The page updates when the job finishes, which is after the last event about the schedule itself.
  await api("PATCH", at, { template: { type: "sleep", payload: { for: "1500ms" } } });
  await api("POST", at + "/run");
  await state("active");
  await api("DELETE", at);
}
