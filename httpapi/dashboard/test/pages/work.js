// Queues, limits, dead letters, batches and operations.

import assert from "node:assert/strict";
import { until } from "../world.js";

/** @typedef {import("../pages.test.js").Tools} Tools */

/** @param {Tools} t */
export async function queues_and_limits({ page, api, go, see, act, button, confirm, commands, shell, state }) {
  const job = await api("POST", "/v1/jobs", { type: "echo", queue: "mail" });
  await go("queues/mail");
  await act("Pause", { Reason: "a full disk" });
  await page.getByRole("button", { name: "Undo" }).click();
  await until(async () => !(await api("GET", "/v1/queues/mail")).paused);
  await go("queues");
  await page.getByRole("link", { name: "mail" }).click();
  await shell((await commands(button("Show as commands"), "Pause")).curl + " --fail");
  await state("paused");
  await act("Resume");
  await button("Pause").waitFor();
  await button("Show as commands").click();
  await page.locator('a[href="docs#pauseQueue"]').press("Escape");
  await api("POST", `/v1/jobs/${job.id}/cancel`);
  await api("DELETE", `/v1/jobs/${job.id}`);
  await act("Delete");
  await see("There are no queues yet");

  await go("limits");
  await button("New limit").first().click();
  await confirm({ key: "database", concurrency: "3" });
  await page.getByRole("link", { name: "database" }).click();
  await act("Change", { concurrency: "7" });
  await see("0 of 7");
  await act("Pause", {});
  await act("Resume");
  await act("Delete", {});
  await see("Nothing is limited");
}

/** @param {Tools} t */
export async function dead_letters({ api, go, see, act }) {
  const bad = { type: "fail", payload: { message: "no route", permanent: true } };
  const { id } = await api("POST", "/v1/jobs?wait=30s", bad);
  await go("dead-letters");
  await act("Run again", {});
  await until(async () => (await api("GET", "/v1/dead-letters")).jobs[0].attempts.length === 2);
  await go("jobs");
  await go("dead-letters");
  await act("Run again with changes", { payload: '{"times":0}' });
  assert.equal((await api("GET", `/v1/jobs/${id}?wait=30s`)).state, "completed");
  await see("None. Jobs that fail");
  await api("POST", "/v1/jobs?wait=30s", bad);
  await act("Remove", {});
  await see("1 job removed");
}

/** @param {Tools} t */
export async function batches_and_operations({ page, api, go, see, act, state }) {
  const { id } = await api("POST", "/v1/batches", { open: true, jobs: Array(200).fill({ type: "nobody" }) });
  await go("batches");
  await api("POST", `/v1/batches/${id}/jobs`, [{ type: "echo" }]);
  await page.getByRole("img", { name: "1 completed" }).waitFor();
  await api("POST", "/v1/operations", { action: "cancel", filter: "type=nobody", per_second: 1 });
  await go("operations");
  await act("Stop");
  await see(/^cancelled$/);
  await go(`batches/${id}`);
  await act("Close");
  await state("running");
  await act("Cancel", {});
  await see("201 of 201 jobs have ended");
  await act("Forget", {});
  await see("No batches");
}
