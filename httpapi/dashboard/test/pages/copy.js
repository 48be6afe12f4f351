// Tests of the Copy buttons, and of the button that fills in the form from a type's last job.

import assert from "node:assert/strict";
import { until } from "../harness.js";

/** @typedef {import("../pages.test.js").Tools} Tools */

const payload = '{"order":9007199254740993,"amount":1.0,"p":0.123456789012345678901,"huge":1e400}';
const prettyPayload = `{
  "order": 9007199254740993,
  "amount": 1.0,
  "p": 0.123456789012345678901,
  "huge": 1e400
}`;

/** @param {Tools} t */
export async function text_is_copied_exactly_with_and_without_the_clipboard_api(t) {
  const { page, context, namespace, visit, button, dialog, shell } = t;
  await context.grantPermissions(["clipboard-read", "clipboard-write"]);
  await shell(`orrery job submit echo --namespace ${namespace} --payload '${payload}' --wait`);
  const { jobs } = await t.api("GET", "/v1/jobs");
  await visit(`jobs/${jobs[0].id}`);
  await page.evaluate("window.testClipboard = navigator.clipboard");
  const copyFrom = async (/** @type {import("../browser.js").Locator} */ within) => {
    await page.evaluate("testClipboard.writeText('')");
    await t.enter(button("Copy", within));
    await within.locator('[aria-label="Copied"]:focus').waitFor();
    return String(await page.evaluate("testClipboard.readText()"));
  };
  assert.equal(await copyFrom(page.getByRole("region", { name: "Payload" })), prettyPayload);

  // A page that another host serves over plain HTTP has no clipboard API.
  await page.evaluate("delete Navigator.prototype.clipboard");
  assert.equal(await copyFrom(page.getByRole("region", { name: "Result" })), prettyPayload);
  await button("Show CLI commands").first().click();
  assert.match(await copyFrom(dialog.locator(".command").first()), /^orrery /);
}

/** @param {Tools} t */
export async function the_form_is_filled_in_from_the_last_job({ page, api, namespace, visit, button, shell, state }) {
  await api("POST", "/v1/jobs", { type: "echo", payload: "older" });
  await shell(`orrery job submit echo --namespace ${namespace} --payload '${payload}' --correlation-id hidden`);
  await api("POST", "/v1/jobs", { type: "other", payload: "newer" });
  await visit("jobs/new?type=echo");
  const fill = button("Fill in from last job");
  await page.locator("#job-payload").fill("{not JSON");
  page.once("dialog", (question) => question.accept()); // replaces the typed payload
  await fill.click();
  await until(async () => (await page.locator("#job-payload").inputValue()) === prettyPayload);

  await page.locator("#job-type").fill("unused");
  await fill.waitFor({ state: "detached" });
  await page.locator("#job-type").fill("echo");
  await button("Submit").click();
  await state("completed");
  const [copy] = (await api("GET", "/v1/jobs")).jobs;
  assert.notEqual(copy.correlation_id, "hidden");
  await page.getByRole("region", { name: "Result" }).getByText("1e400").waitFor();
}

/** @param {Tools} t */
export async function a_binary_payload_is_never_copied_unseen({ page, api, visit, button, expectText }) {
  const original = await api("POST", "/v1/jobs", { type: "blob", payload_bytes: "AP8BAg==" });
  await visit(`jobs/${original.id}`);
  await expectText("4 B of binary data");
  await visit(`jobs/new?from=${original.id}`);
  await expectText("This copy has the original's binary payload");

  await visit("jobs/new?type=blob");
  await page.reload();
  await button("Fill in from last job").click();
  await expectText("The last job has a binary payload");
  await button("Submit").click();
  await page.waitForURL(/jobs\/\d+/);
  assert.equal((await api("GET", "/v1/jobs")).jobs[0].payload_bytes, undefined);
}

/** @param {Tools} t */
export async function the_last_job_is_one_that_the_user_may_view(t) {
  const { page, api, namespace, visit, button, shell, signIn } = t;
  await api("POST", "/v1/jobs", { type: "report", queue: "mine", payload: "visible" });
  await api("POST", "/v1/jobs", { type: "report", queue: "theirs", payload: "hidden" });
  const identity = "filler-" + namespace;
  await shell(`orrery identity grant ${identity} submitter --namespace ${namespace} --queue mine`);
  await signIn((await shell(`orrery token create ${identity}`)).trim());

  await visit("jobs/new?type=report");
  await button("Fill in from last job").click();
  assert.equal(await until(() => page.locator("#job-payload").inputValue()), '"visible"');
}

/** @param {Tools} t */
export async function a_list_shows_a_copied_value_that_it_does_not_offer({ page, api, visit, button }) {
  await api("POST", "/v1/jobs", { type: "resize", payload: { scale: 3 } });
  const schema = { type: "object", required: ["scale"], properties: { scale: { enum: [1, 2] } } };
  await api("PUT", "/v1/types/resize", { schema });

  await visit("jobs/new?type=resize");
  await page.getByLabel("scale").waitFor();
  await button("Fill in from last job").click();
  await until(async () => (await page.getByLabel("scale").locator("option:checked").textContent()) === "3");
}
