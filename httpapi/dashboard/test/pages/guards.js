// Tests that retries and bulk cancellations do not start work that the user did not intend.

import assert from "node:assert/strict";
import { until } from "../harness.js";

/** @typedef {import("../pages.test.js").Tools} Tools */

/** @param {Tools} t */
export async function a_retry_warns_about_a_newer_rollout({ api, visit, button, dialog, confirm, expectText }) {
  const finished = (/** @type {number} */ id) => until(async () => (await api("GET", `/v1/runs/${id}`)).finished_at);
  const steps = [{ agents: "id=ant", job: "fail", with: { permanent: true } }];
  await api("PUT", "/v1/workflows/deploy", { workflow: "deploy", steps });
  const old = await api("POST", "/v1/workflows/deploy/runs", {});
  await finished(old.id);
  const newer = await api("POST", "/v1/workflows/deploy/runs", {});
  await finished(newer.id);

  await visit("runs?filter=state%3Dfailed+workflow%3Ddeploy");
  await button("Retry recent runs").click();
  await dialog.getByText(`The retry skips rollout ${old.id}`).waitFor();
  await confirm();
  await expectText(/^1 run retried/);
  assert.ok(!(await api("GET", `/v1/runs/${old.id}`)).retries);

  await visit(`runs/${old.id}`);
  await button("Retry").click();
  await dialog.getByText(`Rollout ${newer.id} is newer and has also changed agent ant`).waitFor();
  await button("Retry anyway", dialog).click();
  await until(async () => (await api("GET", `/v1/runs/${old.id}`)).retries === 1);
}

/** @param {Tools} t */
export async function cancelling_listed_jobs_starts_no_dependent({ page, api, visit, button, confirm, expectText }) {
  const first = await api("POST", "/v1/jobs", { type: "echo", delay: "1h" });
  const depends_on = { jobs: [first.id], on_failure: "continue" };
  const dependent = await api("POST", "/v1/jobs", { type: "echo", depends_on });
  await visit("jobs");
  for (const { id } of [first, dependent]) await page.getByRole("checkbox", { name: new RegExp(`\\b${id}$`) }).check();
  await button("Cancel").click();
  await confirm();
  await expectText(/^2 jobs cancelled/);
  assert.equal((await api("GET", `/v1/jobs/${dependent.id}`)).attempts, undefined);
}
