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
  await Promise.all(Array.from({ length: 100 }, (_, i) => api("POST", "/v1/jobs", { type: "other" + i })));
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

/** @param {Tools} t */
export async function retrying_jobs_show_their_error_and_open_by_keyboard({
  page,
  api,
  visit,
  button,
  confirm,
  expectText,
}) {
  const { id } = await api("POST", "/v1/jobs", {
    type: "fail",
    payload: { message: "no route" },
    max_attempts: 5,
    retry: { initial: "1h" },
  });
  await api("POST", "/v1/jobs", { type: "echo", delay: "1h" });
  await visit("jobs");
  await button("Retrying").click();
  await page.getByRole("row", { name: "1 of 5 no route" }).waitFor();
  await button("Retry now").click();
  await confirm();
  await expectText("1 job retried");
  await page.reload();
  await page.getByRole("row", { name: "2 of 5 no route" }).waitFor();
  for (const key of ["ArrowDown", "Enter"]) await page.keyboard.press(key);
  await page.waitForURL(new RegExp(`jobs/${id}\\b`));
}

/** @param {Tools} t */
export async function a_search_reports_all_that_it_scanned({ page, visit, expectText }) {
  await page.route(/v1\/jobs\?/, (route) => {
    const next_cursor = route.request().url().includes("cursor=") ? undefined : "next";
    return route.fulfill({ json: { jobs: [], scanned: 300, next_cursor } });
  });
  await visit("jobs?filter=text%3Dx");
  await expectText("scanned 600 jobs");
}

/** @param {Tools} t */
export async function runs_show_approvals_and_what_rollouts_do({ page, api, visit }) {
  await api("PUT", "/v1/workflows/release", { workflow: "release", steps: [{ approval: { message: "Ship it?" } }] });
  await api("POST", "/v1/workflows/release/runs", {});
  await api("POST", "/v1/rollouts", { match: "id=ant", command: ["echo", "hi"] });
  await visit("runs");
  for (const name of ["awaiting approval release", "rollout: echo hi"]) await page.getByRole("row", { name }).waitFor();
}
