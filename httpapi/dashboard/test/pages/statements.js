// What a page states about a job, a run or another resource is true.

import assert from "node:assert/strict";
import { interceptWrites, reject } from "../forms.js";
import { until } from "../harness.js";

/** @typedef {import("../pages.test.js").Tools} Tools */

/** @param {Tools} t */
export async function an_unchanged_job_is_not_reported_as_updated(t) {
  const { api, visit, button, dialog, enter } = t;
  const { id } = await api("POST", "/v1/jobs", { type: "unhandled", payload: { n: 1 } });
  await visit(`jobs/${id}`);
  const { writes } = await interceptWrites(t, reject);
  await enter(button("Edit"));
  await enter(button("Save", dialog));
  await dialog.getByText("Nothing to save").waitFor();
  assert.deepEqual(writes, []);
}

/** @param {Tools} t */
export async function a_count_without_a_response_is_not_zero({ page, api, visit, button, enter, expectText }) {
  await api("POST", "/v1/jobs", { type: "unhandled" });
  await visit("jobs");
  await page.evaluate(() => {
    const timeout = AbortSignal.timeout.bind(AbortSignal);
    AbortSignal.timeout = (ms) => timeout(ms / 10);
  });
  await page.route("**/v1/operations/preview", () => {}); // accepts the request, and never responds
  await enter(button("Select all"));
  await enter(button("Cancel ?"));
  await expectText("Cancel: The node is not responding.");
}

/** @param {Tools} t */
export async function an_open_run_is_not_explained_as_finished({ page, api, visit, expectText }) {
  await api("PUT", "/v1/workflows/waits", { workflow: "waits", steps: [{ wait: { signal: "go" } }] });
  const { id } = await api("POST", "/v1/workflows/waits/runs", {});
  // The explanation is loaded separately, so it can be from before a retry.
  const reasons = [
    { kind: "finished", text: "the run finished in the state completed" },
    { kind: "step_wait", text: "another reason" },
  ];
  await page.route(`**/v1/runs/${id}/explain`, (route) => route.fulfill({ json: { state: "completed", reasons } }));
  await visit(`runs/${id}`);
  await expectText("Another reason");
  assert.doesNotMatch(await page.locator("main").innerText(), /run finished/);
}

/** @param {Tools} t */
export async function nobody_is_directed_to_a_missing_button({ page, api, visit, button, expectText }) {
  const steps = [{ id: "ask", approval: { message: "Ship?" } }]; // its starter may not approve
  await api("PUT", "/v1/workflows/ship", { workflow: "ship", steps });
  const { id } = await api("POST", "/v1/workflows/ship/runs", {});
  await visit(`runs/${id}`);
  await expectText("waiting for approval from any approver");
  assert.equal(await button("Approve").count(), 0);
  assert.doesNotMatch(await page.locator("main").innerText(), /use “Approve”/);
}

/** @param {Tools} t */
export async function the_last_use_of_a_token_is_only_as_exact_as_its_record({ page, visit }) {
  const ago = (/** @type {number} */ minutes) => new Date(Date.now() - minutes * 60_000).toISOString();
  const tokens = Object.entries({ recent: 31, idle: 301 }).map(([id, minutes]) => ({
    ...{ id, identity: "bob", kind: "session" },
    ...{ created_at: ago(600), last_used_at: ago(minutes) },
  }));
  await page.route("**/v1/tokens?*", (route) => route.fulfill({ json: { tokens } }));
  await visit("tokens");
  const row = (/** @type {string} */ id) => page.locator(".items > li", { hasText: id }).innerText();
  assert.match(await row("recent"), /used within the last 2 hours/);
  assert.match(await row("idle"), /last used about 5 ?h\w* ago/);
}

/** @param {Tools} t */
export async function a_key_names_the_pattern_that_limits_it({ page, api, visit }) {
  await api("PUT", "/v1/limits/tenant-*", { concurrency: 1 });
  await api("POST", "/v1/jobs", { type: "sleep", payload: { for: "1h" }, concurrency: [{ key: "tenant-7" }] });
  await visit("limits");
  await page.getByRole("row", { name: "tenant-7" }).getByText("defined by tenant-*").waitFor();
}

/** @param {Tools} t */
export async function a_completed_job_is_never_listed_as_a_dead_letter({ page, api, url }) {
  await api("POST", "/v1/jobs?wait=30s", { type: "echo" });
  await page.goto(url + "/#/dead-letters?filter=state%3Dcompleted");
  await page.locator("main .failure").waitFor();
  assert.equal(await page.getByRole("grid").count(), 0);
}

/** @param {Tools} t */
export async function a_deleted_schedule_cannot_be_run_again({ api, visit, button }) {
  await api("PUT", "/v1/workflows/etl", { workflow: "etl", steps: [{ log: "done" }] });
  await api("PUT", "/v1/schedules/yearly", { expressions: ["@yearly"], workflow: "etl" });
  await api("POST", "/v1/schedules/yearly/run", {});
  const run = await until(async () => (await api("GET", "/v1/runs")).runs[0]);
  await visit(`runs/${run.id}`);
  await button("Run schedule again").waitFor();
  await api("DELETE", "/v1/schedules/yearly");
  await button("Run schedule again").waitFor({ state: "detached" });
}

/** @param {Tools} t */
export async function a_renamed_workflow_is_not_valid({ page, api, visit, button, expectText }) {
  const workflow = { workflow: "etl", steps: [{ log: "done" }] };
  await api("PUT", "/v1/workflows/etl", workflow);
  await visit("workflows/etl/edit");
  await page.getByRole("textbox", { name: "Definition" }).press("Control+a");
  await page.keyboard.insertText(JSON.stringify({ ...workflow, workflow: "other" }));
  await expectText("A workflow cannot be renamed");
  await expectText("1 problem");
  assert.ok(await button("Save").isDisabled());
}

/** @param {Tools} t */
export async function a_backfill_shows_the_reason_that_it_sends({ api, visit, button, dialog, enter, confirm }) {
  await api("PUT", "/v1/schedules/hourly", { expressions: ["@hourly"], template: { type: "unhandled" } });
  await visit("schedules/hourly");
  await enter(button("Backfill"));
  await confirm({ reason: "outage" });
  await dialog.getByText("will be created").waitFor();
  assert.equal(await dialog.getByLabel("reason").inputValue(), "outage");
}
