// Tests that retries and bulk cancellations do not start work that the user did not intend.

import assert from "node:assert/strict";

/** @typedef {import("../pages.test.js").Tools} Tools */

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
