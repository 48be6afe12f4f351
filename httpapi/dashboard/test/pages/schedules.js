// Schedules.

import assert from "node:assert/strict";

/** @typedef {import("../pages.test.js").Tools} Tools */

/** @param {Tools} t */
export async function of_jobs({ page, api, go, see, act, button, confirm, state }) {
  await go("schedules/new");
  await page.getByLabel("Name *").fill("new"); // as the form's own address
  await page.getByLabel(/^Times/).fill("0 9 * * mon-fri");
  await see("at 09:00 on Monday to Friday");
  await page.getByLabel(/^type/).fill("echo");
  await button("Save").click();
  await page.locator(".calendar .fires").first().waitFor();
  await act("Run now");
  await see("manual");
  await act("Backfill", { from: "2024-01-01T12:00:00Z", to: "2024-01-03T12:00:00Z" });
  await see("Make 2 jobs");
  await confirm();
  await see("backfilled");
  await act("Pause", { Reason: "holidays" });
  await see("holidays");
  await act("Resume");
  await state("active");
  await act("Edit");
  await page.getByLabel(/^Times/).fill("@daily");
  await button("Save").click();
  await state("active");
  assert.deepEqual((await api("GET", "/v1/schedules/new")).expressions, ["@daily"]);
  await act("Delete", {});
  await see("No schedules yet");
}

/** @param {Tools} t */
export async function of_a_workflow({ page, api, go, see, act, button, commands, shell, state }) {
  await api("PUT", "/v1/workflows/report", { workflow: "report", steps: [{ job: "echo" }] });
  await go("schedules/new");
  await page.getByLabel("Name *").fill("yearly");
  await page.getByLabel(/^Times/).fill("@yearly");
  await button("A workflow").click();
  await page.getByLabel(/^workflow/).fill("report");
  await shell((await commands(button("As a command"))).cli);
  await go("schedules");
  await page.getByText("workflow report").click();
  await act("Run now");
  await page.getByText("manual", { exact: true }).click();
  await state("completed");
  await see("report, version 1");
}
