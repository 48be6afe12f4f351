// Tests of the schedule pages.

import assert from "node:assert/strict";
import { until } from "../harness.js";

/** @typedef {import("../pages.test.js").Tools} Tools */

/** @param {Tools} t */
export async function schedule_of_jobs({ page, api, visit, expectText, runAction, button, confirm, state }) {
  await visit("schedules/new");
  await page.getByLabel("Name *").fill("new"); // this name collides with the form's own route, schedules/new
  await page.getByLabel(/^Cron expression/).fill("0 9 * * mon-fri");
  await expectText("at 09:00 Monday through Friday");
  await button("Job").click();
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

/**
 * Returns a schedule like those that `orrery import crontab` writes. It never fires during a test.
 * @param {string} command
 * @param {string} [requires]
 */
const cronEntry = (command, requires) => ({
  expressions: ["@every 2h"],
  template: { type: "exec", requires, max_attempts: 1, payload: { argv: ["/bin/sh", "-c", command] } },
});

/** @param {Tools} t */
export async function a_failed_command_is_found_by_name_and_shows_its_output({ page, api, visit, button, expectText }) {
  const backup = cronEntry("echo $((6 * 7)) tables; echo disk' 'full >&2; exit 1");
  await api("PUT", "/v1/schedules/backup", { ...backup, description: "Dumps the shop" });
  await api("PUT", "/v1/schedules/rotate", cronEntry("logrotate app.conf", "host=web1"));
  const job = await api("POST", "/v1/schedules/backup/run");
  const listsOnly = (/** @type {string} */ name) =>
    until(async () => (await page.locator(".rows a").allInnerTexts()).join() === name);
  for (const filter of ["app.conf", "web1"]) {
    await visit("schedules?filter=" + filter);
    await listsOnly("rotate");
    await page.getByRole("row", { name: "logrotate app.conf web1" }).waitFor();
  }
  await button("Clear filter").click();
  await button("Failing").click();
  await listsOnly("backup");
  await expectText("Dumps the shop");
  await page.locator('[data-label="Duration"]', { hasText: /\d m?s/ }).waitFor();

  await button("Timeline").click();
  await page
    .getByRole("group", { name: /1 failed.*1 planned/ })
    .getByRole("link", { name: "1 failed" })
    .click();
  await page.getByRole("heading", { name: `backup #${job.id}` }).waitFor();
  await page.getByRole("log").getByText("42 tables").waitFor();
  assert.equal(await page.locator(".error-text").innerText(), "disk full\nexit status 1");
  assert.equal(await page.locator(".attempts .wrong").innerText(), "disk full");
  await visit("jobs");
  await page.getByRole("gridcell", { name: "backup exec" }).waitFor();

  await visit("schedules/backup");
  await page.reload(); // loads the health report again
  await page.getByRole("log").getByText("42 tables").waitFor();
  assert.equal(await page.locator("main > :not(.last-output)", { hasText: "disk full" }).count(), 1);
}

/** @param {Tools} t */
export async function a_workflow_schedule_shows_the_output_of_its_failed_step({ page, api, visit }) {
  const steps = [{ id: "dump", job: "exec", max_attempts: 1, with: { argv: ["sh", "-c", "echo dumping; exit 1"] } }];
  await api("PUT", "/v1/workflows/backup", { workflow: "backup", steps });
  await api("PUT", "/v1/schedules/nightly", { expressions: ["@every 2h"], workflow: "backup" });
  await api("POST", "/v1/schedules/nightly/run");
  await visit("schedules/nightly");
  await page.getByRole("log").getByText("dumping").waitFor();
  await page.getByRole("heading", { name: "Last output" }).getByRole("link").click();
  await page.getByRole("heading", { name: "backup/dump" }).waitFor();
}

/** @param {Tools} t */
export async function maintenance_leaves_earlier_pauses_alone({ page, api, visit, runAction, expectText }) {
  for (const [name, host] of Object.entries({ a: "db1", b: "db1", c: "web1" }))
    await api("PUT", "/v1/schedules/" + name, cronEntry("true", "host=" + host));
  await api("POST", "/v1/schedules/a/pause");
  const paused = async () =>
    (await api("GET", "/v1/schedules?state=paused")).schedules.map((/** @type {any} */ s) => s.name);
  await visit("schedules?filter=host%3Ddb1");
  await runAction("Pause matching", { Reason: "new disks" });
  await expectText("new disks");
  assert.deepEqual(await paused(), ["a", "b"]);
  await runAction("End maintenance", {});
  await expectText("1 schedule resumed");
  await expectText("Still paused: a");
  assert.deepEqual(await paused(), ["a"]);

  await visit("schedules");
  await page.getByLabel("Select c").check();
  await runAction("Pause selected", { "Resume after": "1h" });
  await expectText("The pause ends at");
  assert.deepEqual(await paused(), ["a", "c"]);
}

/** @param {Tools} t */
export async function the_command_field_keeps_the_rest_of_an_entry({ page, api, visit, button, state }) {
  const [command, host] = [page.getByLabel("Command *"), page.getByLabel("Host", { exact: true })];
  const at = "/v1/schedules/entry";
  const save = async () => {
    await button("Save").click();
    await state("active");
    return (await api("GET", at)).template;
  };
  await visit("schedules/new");
  await page.getByLabel("Name *").fill("entry");
  await page.getByLabel(/^Cron expression/).fill("@every 2h");
  await command.fill("ls | wc -l");
  await host.pressSequentially("db1");
  const created = await save();
  assert.deepEqual([created.payload, created.requires], [{ argv: ["/bin/sh", "-c", "ls | wc -l"] }, "host=db1"]);

  const payload = {
    argv: ["/bin/bash", "-c", `psql "$DB"`],
    user: "postgres",
    env: { DB: "shop" },
    stdin: "vacuum;\n",
    keep_background: true,
  };
  const imported = (await api("PATCH", at, { template: { payload, expires_in: "5m" } })).template;
  await visit("schedules/entry/edit");
  assert.deepEqual([await command.inputValue(), await host.inputValue()], [`psql "$DB"`, "db1"]);
  await command.fill("");
  await command.fill("psql -q");
  assert.deepEqual(await save(), { ...imported, payload: { ...payload, argv: ["/bin/bash", "-c", "psql -q"] } });

  const template = { payload: { argv: ["python3", "-c", "print(1)"] }, requires: "host=db1,rack=2" };
  const direct = (await api("PATCH", at, { template })).template;
  await visit("schedules/entry/edit");
  assert.equal(await page.getByLabel("Agent selector").inputValue(), template.requires);
  await command.fill("a change that is undone");
  await command.fill("python3 -c 'print(1)'");
  assert.deepEqual(await save(), direct);
}

/** @param {Tools} t */
export async function a_hung_schedule_is_not_shown_as_active({ page, api, visit, state, expectText }) {
  await api("PUT", "/v1/schedules/backup", cronEntry("true"));
  // A real hang takes minutes to detect.
  const hung = { id: "1", kind: "schedule_hung", severity: "warning", schedule: "backup", cause: "It hangs.", fix: "" };
  await page.route(/\/v1\/health/, (r) => r.fulfill({ json: { status: "warning", conditions: [hung] } }));
  await visit("schedules");
  await page.getByRole("gridcell", { name: "hung" }).click();
  await state("hung");
  await expectText(hung.cause);
}
