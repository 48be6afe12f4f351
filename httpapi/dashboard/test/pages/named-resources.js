// Tests of named resources, such as GPUs, on the pages of jobs, job types, schedules and agents.

import assert from "node:assert/strict";
import { until } from "../harness.js";

/** @typedef {import("../pages.test.js").Tools} Tools */

/**
 * Waits until the page's details have a "Resources" row with the given text.
 * @param {Tools["page"]} page
 * @param {string} text
 */
const expectResources = (page, text) =>
  page.locator('dt:text-is("Resources") + dd').getByText(text, { exact: true }).waitFor();

/** @param {Tools} t */
export async function submit_a_job_that_no_agent_fits({ page, api, visit, button, commands, shell, expectText }) {
  const resources = { gpu: 2, memory_gb: 64 };
  await visit("jobs/new?type=echo");
  await page.getByText("More options").click();
  await page.getByLabel("resources", { exact: true }).fill(JSON.stringify(resources));
  await page.getByRole("status", { name: "Dry run result" }).getByText("declares the resource gpu").waitFor();

  const { cli, curl } = await commands(button("Show command"));
  assert.match(cli, /--resource '?gpu=2'? --resource '?memory_gb=64/);
  assert.ok(curl.includes(JSON.stringify(resources)), curl);
  await shell(cli);
  await button("Submit").click();
  await expectResources(page, "gpu=2, memory_gb=64");
  await expectText("declares the resource gpu");
  const { jobs } = await api("GET", "/v1/jobs");
  assert.deepEqual([jobs[0].resources, jobs[1].resources], [resources, resources]);
}

/** @param {Tools} t */
export async function a_job_inherits_the_resources_of_its_type({ page, api, visit }) {
  await api("PUT", "/v1/types/echo", { defaults: { resources: { gpu: 2 } } });
  for (const path of ["types/echo", "jobs/new?type=echo"]) {
    await visit(path);
    await page.locator('dt:text-is("resources") + dd', { hasText: '{"gpu":2} default of the job type' }).waitFor();
  }
}

/** @param {Tools} t */
export async function remove_a_resource_from_a_schedule({ page, api, visit, button, expectText }) {
  const template = { type: "echo", resources: { gpu: 2, memory_gb: 64 } };
  await api("PUT", "/v1/schedules/train", { expressions: ["@yearly"], template });
  await visit("schedules/train");
  await expectResources(page, "gpu=2, memory_gb=64");
  await expectText("declares the resource gpu");

  await visit("schedules/train/edit");
  await page.getByText("More job options").click();
  await page.getByLabel("resources", { exact: true }).fill('{"gpu": 1}');
  await button("Save").click();
  await expectResources(page, "gpu=1");
}

/** @param {Tools} t */
export async function see_the_used_and_held_units_of_an_agent({ page, api, visit, expectText, startAgent }) {
  const column = page.getByRole("columnheader", { name: "Resources" });
  await visit("agents?view=list");
  await page.getByRole("row", { name: "ant" }).waitFor();
  assert.equal(await column.count(), 0);

  const kill = await startAgent("bee", "--resource", "gpu=4");
  const submit = (/** @type {number} */ gpu) =>
    api("POST", "/v1/jobs", { type: "sleep", payload: { for: "1h" }, resources: { gpu } });
  const narrow = await submit(3);
  await until(async () => (await api("GET", `/v1/jobs/${narrow.id}`)).state === "running");
  const wide = await submit(4);
  await column.waitFor();
  await page.getByRole("row", { name: "bee" }).getByText("gpu 3/4 (1 held)").waitFor();
  await visit(`jobs/${wide.id}`);
  await expectText("bee has 1 of 4 gpu free, and the job needs 4");

  await visit("agents/bee");
  await expectResources(page, "gpu 3/4 (1 held)");
  await api("POST", `/v1/jobs/${narrow.id}/cancel`);
  await expectResources(page, "gpu 4/4");
  await kill();
}
