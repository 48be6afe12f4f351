// Tests that pages do not offer actions that the node would reject.

import assert from "node:assert/strict";
import { until } from "../harness.js";

/** @typedef {import("../pages.test.js").Tools} Tools */

/**
 * Waits until an action is disabled, and checks that pressing it shows the reason.
 * @param {Tools} t
 * @param {string} label
 * @param {string} reason
 */
async function expectUnavailable({ page, button, enter, dialog }, label, reason) {
  await until(() => button(label).isDisabled());
  await enter(button(label));
  await page.locator(".toasts", { hasText: new RegExp(`${label} is not available.*${reason}`) }).waitFor();
  assert.equal(await dialog.count(), 0);
}

/** @param {Tools} t */
export async function a_failed_step_is_retried_through_its_run(t) {
  await t.api("PUT", "/v1/workflows/w", { workflow: "w", steps: [{ job: "fail", with: { permanent: true } }] });
  await t.api("POST", "/v1/workflows/w/runs", {});
  for (const path of ["types/fail", "dead-letters"]) {
    await t.visit(path);
    await t.page.getByRole("link", { name: "View run" }).waitFor();
    assert.equal(await t.button("Retry group").count(), 0);
  }
  for (const label of ["Retry", "Retry with changes"]) await expectUnavailable(t, label, "through its run");
  await t.api("POST", "/v1/jobs", { type: "fail", payload: { permanent: true } });
  await t.button("Retry group").waitFor();
  const previews = { "operations/preview": { action: "retry" }, "dead-letters/retry?dry_run=true": {} };
  for (const [path, body] of Object.entries(previews)) {
    const { matched, owned } = await t.api("POST", `/v1/${path}`, { ...body, filter: {} });
    assert.deepEqual([matched, owned], [1, 1]);
  }
  await t.button("Retry").click();
  await t.dialog.getByText("1 other job will be skipped").waitFor();
  await t.confirm();
  await t.expectText("1 of 2 jobs retried");
}

/** @param {Tools} t */
export async function a_schedule_needs_its_workflow(t) {
  const create = () => t.api("PUT", "/v1/workflows/w", { workflow: "w", steps: [{ log: "x" }] });
  await create();
  await t.api("PUT", "/v1/schedules/s", { expressions: ["0 0 29 2 *"], workflow: "w" });
  await t.api("DELETE", "/v1/workflows/w");
  await t.visit("schedules/s");
  for (const label of ["Run now", "Backfill"]) await expectUnavailable(t, label, "can no longer be started");
  await t.page.keyboard.press("Control+k");
  await t.dialog.getByRole("option", { name: "This page Pause" }).waitFor();
  const runNow = t.dialog.getByRole("option", { name: "Run now" });
  assert.equal(await runNow.count(), 0);
  await create();
  await runNow.waitFor();
}

/** @param {Tools} t */
export async function a_schedule_needs_a_valid_payload(t) {
  await t.api("PUT", "/v1/schedules/s", { expressions: ["0 0 29 2 *"], template: { type: "mail", payload: {} } });
  await t.api("PUT", "/v1/types/mail", { schema: { type: "object", required: ["to"] } });
  await assert.rejects(t.api("POST", "/v1/schedules/s/run"));
  await t.visit("schedules/s");
  await expectUnavailable(t, "Run now", "no longer matches");
}

/** @param {Tools} t */
export async function a_channel_in_use_cannot_be_deleted(t) {
  await t.api("PUT", "/v1/channels/ops", { type: "webhook", url: "http://127.0.0.1:1/" });
  await t.api("PUT", "/v1/alerts/health", { channel: "ops" });
  await t.visit("channels");
  await expectUnavailable(t, "Delete", "health");
  await t.api("DELETE", "/v1/alerts/health");
  await until(() => t.button("Delete").isEnabled());
}

/** @param {Tools} t */
export async function a_missing_job_links_to_the_list(t) {
  await t.api("POST", "/v1/jobs", { type: "unhandled" });
  await t.page.goto(t.url + "/#/jobs/999999999");
  await t.page.getByRole("link", { name: "Go to Jobs" }).click();
  await t.expectText("no agent handles the job type");
}
