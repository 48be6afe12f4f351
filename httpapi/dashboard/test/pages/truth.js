// Tests that pages state what is true, and say what an action will repeat or destroy.

import assert from "node:assert/strict";
import { withTerm, toQuery } from "../../web/lib/filter-syntax.js";
import { apiClient, until } from "../harness.js";

/** @typedef {import("../pages.test.js").Tools} Tools */

/** @param {Tools} t */
export async function a_job_that_waits_for_a_signal_is_not_run_or_retried_unasked(t) {
  const { page, api, visit, button, dialog, shell } = t;
  const stop = await t.cluster.startShopWorker(t.namespace);
  const { id } = await api("POST", "/v1/jobs", { type: "order.confirm", payload: {} });
  await until(async () => (await api("GET", `/v1/jobs/${id}`)).steps?.suspended);
  await stop();

  await visit(`jobs/${id}`);
  await button("Run now").click();
  await dialog.getByText("stops waiting for signal confirmed").waitFor();
  await visit("jobs");
  await page.getByLabel(`Select ${id}`, { exact: true }).check();
  assert.ok(await button("Retry").isDisabled());
  await button("Scheduled 1").click();
  await button("Select all").click();
  assert.ok(await button("Retry 0").isDisabled());
  await assert.rejects(shell(`orrery job promote ${id} --namespace ${t.namespace}`), /stop waiting for signal/);
}

/** @param {Tools} t */
export async function a_retry_from_a_step_lists_the_children_that_it_repeats(t) {
  const { page, api, visit, button, dialog, confirm } = t;
  const stop = await t.cluster.startShopWorker(t.namespace);
  const [good, bad] = [{ address: "Road, 04101" }, { address: "nowhere" }];
  const batch = await api("POST", "/v1/jobs?wait=50s", { type: "label.batch", payload: [good, good, good, bad] });
  const order = await api("POST", "/v1/jobs?wait=50s", { type: "order.fulfill", payload: bad });

  const plan = await t.shell(`orrery job retry ${batch.id} --from labels --dry-run --namespace ${t.namespace}`);
  const completed = (await api("GET", "/v1/jobs?type=label.print&state=completed")).jobs.length;
  assert.equal(Number(/completed children that run again: (\d)/.exec(plan)?.[1] ?? 0), completed);

  const [child] = (await api("GET", "/v1/jobs?type=order.ship")).jobs;
  await visit(`jobs/${order.id}?job=${child.id}`);
  await button("Retry from step").click();
  await dialog.getByText("1 unsuccessful child will start over").first().waitFor();
  await dialog.getByRole("listitem").filter({ hasText: "pack completed" }).waitFor();
  await confirm();
  await until(() => !page.url().includes("job="));
  await until(async () => (await api("GET", `/v1/jobs/${child.id}`)).state === "cancelled");
  await stop();
}

/** @param {Tools} t */
export async function a_failed_child_says_whether_its_parent_waits(t) {
  const { page, api, visit, button, dialog, confirm, expectText } = t;
  const stop = await t.cluster.startShopWorker(t.namespace);
  const parent = await api("POST", "/v1/jobs?wait=50s", { type: "label.try", payload: { address: "nowhere" } });
  await stop();
  const [child] = (await api("GET", "/v1/jobs?type=label.print")).jobs;

  await visit("jobs?filter=state%3Dfailed");
  await page.getByLabel(`Select ${child.id}`, { exact: true }).check();
  await button("Retry").click();
  await expectText("None of these jobs can be retried here");
  await visit(`jobs/${child.id}`);
  await button("Retry").click();
  await dialog.getByText(`Job ${parent.id} no longer waits for this child`).waitFor();
  await confirm();
  await expectText(`Job ${child.id} will be retried`);
}

/** @param {Tools} t */
export async function ordered_jobs_link_to_the_job_ahead_and_the_first_is_cancelled_last(t) {
  const { page, api, visit, button, confirm, expectText } = t;
  const submit = () => api("POST", "/v1/jobs", { type: "unhandled", ordering_key: "acme" });
  const [first, second] = [await submit(), await submit()];
  await visit(`jobs/${second.id}`);
  await page
    .locator(".page-head")
    .getByRole("link", { name: `job ${first.id}` })
    .waitFor();
  assert.equal(await button("Run now").count(), 0);

  await page.getByRole("link", { name: "acme", exact: true }).click();
  for (const { id } of [first, second]) await page.getByLabel(`Select ${id}`, { exact: true }).check();
  await button("Cancel").click();
  const [request] = await Promise.all([page.waitForRequest("**/cancel"), confirm()]);
  assert.ok(request.url().includes(`/${second.id}/`));
  await expectText("2 jobs cancelled");
}

/** @param {Tools} t */
export async function the_health_report_counts_the_dead_letters_that_remain({ api, namespace }) {
  const fail = (/** @type {string} */ queue, /** @type {string} */ message, /** @type {number} */ count) =>
    api("POST", "/v1/jobs/batch", Array(count).fill({ type: "fail", queue, payload: { message, permanent: true } }));
  const deadLetters = async () =>
    (await api("GET", "/v1/health?namespace=" + namespace)).conditions.find((/** @type {any} */ c) =>
      c.cause.includes("failed permanently"),
    );
  await fail("default", "connection refused", 30);
  await fail("default", "mailbox full", 10);
  await until(async () => /\b40 jobs[^.]* failed permanently/.test((await deadLetters()).cause));

  await api("POST", "/v1/dead-letters/purge", { filter: { text: "mailbox" } });
  await until(async () => /\b30 jobs[^.]* failed permanently/.test((await deadLetters()).cause));
}

/** @param {Tools} t */
export async function searches_find_what_is_shown({ page, api, visit, expectText }) {
  const message = 'key "JP" & code=500 is "bad"';
  assert.deepEqual(toQuery(`state=failed text="${message}" queue=a`), { state: "failed", text: message, queue: "a" });
  assert.deepEqual(toQuery(withTerm("", "text", '5" nail')), { text: '5" nail' });
  await api("POST", "/v1/jobs?wait=30s", { type: "fail", payload: { kind: "KeyError", message, permanent: true } });
  await visit("");
  await page.keyboard.press("Control+k");
  await page.keyboard.type(`KeyError: ${message}\n`);
  await expectText("1 matching job");

  await api("POST", "/v1/jobs", { type: "unhandled", metadata: { email: "a+b@example.com" } });
  await page.getByRole("combobox", { name: "Filter" }).fill("meta.email=a+b@example.com");
  await page.keyboard.press("Enter");
  await page.getByRole("row", { name: "unhandled" }).waitFor();
  await page.getByRole("button", { name: "Select all" }).click();
  await page.getByRole("button", { name: "Cancel 1" }).waitFor();

  const argv = ["seq", "-f", "line %g .", "3001"];
  const job = await api("POST", "/v1/jobs?wait=30s", { type: "exec", payload: { argv } });
  await visit(`jobs/${job.id}`);
  await page.getByLabel("Search log").fill("line 17 ");
  await expectText(/^1 line$/);
}

/** @param {Tools} t */
export async function a_default_is_a_placeholder_and_a_typed_value_is_saved({ page, api, visit, button, state }) {
  const at = "/v1/schedules/once";
  await api("PUT", at, { expressions: ["@yearly"], template: { type: "exec", payload: { argv: ["false"] } } });
  await visit("schedules/once/edit");
  const attempts = page.getByLabel("max_attempts");
  assert.deepEqual([await attempts.inputValue(), await attempts.getAttribute("placeholder")], ["", "Default: 1"]);
  await attempts.fill("1");
  await page.getByText("More job options").click();
  await page.getByLabel("initial").fill("1s");
  await api("POST", at + "/pause"); // changes the revision, but nothing in the form
  await button("Save").click();
  await state("paused");
  const { template } = await api("GET", at);
  assert.deepEqual([template.max_attempts, template.retry.initial], [1, "1s"]);
}

/** @param {Tools} t */
export async function another_type_drops_the_fields_of_the_first({ page, api, visit, button }) {
  const define = (/** @type {string} */ type, /** @type {string} */ field) =>
    api("PUT", "/v1/types/" + type, { schema: { type: "object", properties: { [field]: { type: "string" } } } });
  await define("letter", "street");
  await define("call", "phone");
  await visit("jobs/new?type=letter");
  await page.getByLabel("street").fill("Harbor Road");
  await page.getByLabel("Type", { exact: true }).fill("call");
  await page.getByLabel("phone").fill("555");
  const [request] = await Promise.all([page.waitForRequest("**/v1/jobs"), button("Submit").click()]);
  assert.deepEqual(request.postDataJSON(), { type: "call", payload: { phone: "555" } });
}

/** @param {Tools} t */
export async function an_old_workflow_version_is_marked(t) {
  const { page, api, visit, button, dialog, confirm, expectText, state } = t;
  const at = "/v1/workflows/etl";
  const input = { legacy: { type: "string", default: "x" }, day: { type: "string", default: "mon" } };
  await api("PUT", at, { workflow: "etl", input, steps: [{ id: "one", job: "fail", with: { permanent: true } }] });
  const run = await api("POST", at + "/runs", {});
  await api("PUT", at, { workflow: "etl", input: { day: input.day }, steps: [{ id: "two", log: "done" }] });
  await api("PUT", "/v1/schedules/daily-etl", { expressions: ["@yearly"], workflow: "etl" });

  await visit("workflows/etl?version=1");
  await expectText("Version 1 of 2");
  await button("Run version 1").waitFor();
  await button("Edit").click();
  await page.getByRole("textbox", { name: "Definition" }).getByText("legacy").waitFor();

  await visit(`runs/${run.id}`);
  await button("Retry").click();
  await dialog.getByText("uses version 1 of etl").waitFor();
  await page.keyboard.press("Escape");
  await button("Run again").click();
  await dialog.getByText("no longer has the input legacy").waitFor();
  await confirm();
  await state("completed");

  await visit("workflows/etl");
  await button("Delete").click();
  await dialog.getByText("daily-etl").waitFor();
}

/** @param {Tools} t */
export async function two_quick_clicks_approve_one_step({ page, api, visit, button, expectText }) {
  const ask = (/** @type {string} */ id) => ({ id, approval: { message: id + "?", allow_self: true } });
  await api("PUT", "/v1/workflows/ship", { workflow: "ship", steps: [ask("staging"), ask("production")] });
  const run = await api("POST", "/v1/workflows/ship/runs", {});
  await visit(`runs/${run.id}`);
  await button("Approve").click();
  await page.getByRole("heading", { name: "production?" }).waitFor();
  await page.mouse.down({ clickCount: 2 });
  await page.mouse.up({ clickCount: 2 });
  await button("Reject").click();
  await expectText("Step production rejected");
}

/** @param {Tools} t */
export async function a_namespace_names_its_secrets_before_it_is_deleted({ page, api, visit, button, dialog, url }) {
  await api("PUT", "/v1/namespaces/vault", {});
  await apiClient(url, "vault")("PUT", "/v1/secrets/DB_PASSWORD", { value: "correct horse" });
  await visit("settings");
  await button("Delete", page.locator("main li", { hasText: /^vault.*1 secret/s })).click();
  await dialog.getByText("deletes 1 secret: DB_PASSWORD").waitFor();
}

/** @param {Tools} t */
export async function a_secret_is_hidden_and_loses_its_final_newline({ page, visit, button, dialog, commands }) {
  await visit("secrets");
  await button("New secret").click();
  await dialog.getByLabel("Name").fill("KEY");
  await dialog.getByLabel("Value").fill("abcdefgh\n");
  assert.doesNotMatch((await commands(button("Show command", dialog))).curl, /abcdefgh/);
  const [request] = await Promise.all([page.waitForRequest("**/v1/secrets/KEY"), button("Save", dialog).click()]);
  assert.deepEqual(request.postDataJSON(), { value: "abcdefgh" });
}

/** @param {Tools} t */
export async function a_call_shows_all_output_and_the_loss_of_its_agent({
  page,
  visit,
  button,
  startAgent,
  expectText,
}) {
  const kill = await startAgent("bee");
  const call = async (/** @type {string} */ script) => {
    await page.getByLabel("Payload").fill(JSON.stringify({ argv: ["sh", "-c", script] }));
    await button("Call bee").click();
  };
  await visit("agents/bee");
  await call("seq 300; echo oops >&2; exit 1");
  await expectText("Exit code 1");
  assert.equal((await page.locator(".step-log").innerText()).trim().split("\n").length, 301);

  await call("echo started; while echo; do sleep 1; done");
  await page.locator(".step-log", { hasText: "started" }).waitFor();
  await kill();
  await page.locator("[role=status] .card", { hasText: /started.*(unknown|lost|disconnected)/s }).waitFor();
}

/** @param {Tools} t */
export async function an_artifact_is_uploaded({ page, api, visit, button, dialog, confirm }) {
  await visit("artifacts");
  await button("Upload").click();
  await dialog
    .getByLabel("File")
    .setInputFiles({ name: "a.bin", mimeType: "text/plain", buffer: Buffer.from([0, 255]) });
  await confirm();
  await page.getByRole("row", { name: "a.bin" }).waitFor();
  assert.equal((await api("GET", "/v1/artifacts")).artifacts[0].size, 2);
}

/** @param {Tools} t */
export async function a_failed_target_without_a_rollback_is_not_listed_as_rolled_back({
  page,
  api,
  visit,
  startAgent,
}) {
  const kill = await startAgent("bee");
  const install = {
    id: "install",
    job: "exec",
    with: { argv: ["test", "${{ item }}", "=", "ant"] },
    compensate: { job: "echo" },
  };
  const steps = [{ id: "machines", agents: { match: "id=*", batch: [1] }, steps: [install] }];
  await api("PUT", "/v1/workflows/deploy", { workflow: "deploy", on_failure: "compensate", steps });
  await api("POST", "/v1/workflows/deploy/runs", {});
  await visit("rollouts");
  await page.getByRole("row", { name: "partly rolled back" }).waitFor();
  await kill();
}
