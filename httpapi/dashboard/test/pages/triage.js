// Tests the shortcuts from a name or a waiting job to the page or action that the user needs.

import assert from "node:assert/strict";

/** @typedef {import("../pages.test.js").Tools} Tools */

/** @param {Tools} t */
export async function a_blocked_job_is_explained_and_released_on_a_phone({ page, api, visit, runAction, state }) {
  await page.setViewportSize({ width: 360, height: 740 });
  for (const path of ["queues/default/pause", "types/echo/pause", "agents/ant/cordon"])
    await api("POST", "/v1/" + path);
  await api("POST", "/v1/jobs", { type: "echo", payload: { order: 7312, text: "é".repeat(50_000) } });
  assert.ok(JSON.stringify(await api("GET", "/v1/jobs?brief=true")).length < 2000);
  await visit("jobs");
  await page.getByRole("gridcell", { name: 'the queue is paused {"order":7312' }).click();
  for (const label of ["Resume queue default", "Resume type echo", "Uncordon ant"]) await runAction(label);
  await state("completed");
}

/** @param {Tools} t */
export async function the_palette_finds_names({ page, api, visit, dialog }) {
  await api("POST", "/v1/jobs", { type: "plant.water", queue: "plants" });
  await api("PUT", "/v1/schedules/grants", { expressions: ["0 3 1 1 *"], template: { type: "echo" } });
  await api("PUT", "/v1/workflows/tenant", { workflow: "tenant", steps: [{ log: "x" }] });
  await visit("limits");
  await page.keyboard.press("Control+k");
  await dialog.getByRole("combobox").fill("ant");
  for (const name of ["Queue plants", "Type plant.water", "Schedule grants", "Workflow tenant", "Agent ant"])
    await dialog.getByRole("option", { name }).waitFor();
  await dialog.getByRole("option", { name: "Schedule grants" }).click();
  await page.getByRole("heading", { level: 1, name: "grants" }).waitFor();
}
