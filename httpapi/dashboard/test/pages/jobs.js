// Tests of the job list, the job submission form and the job page.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { token, until } from "../harness.js";
import { templateFields } from "../../web/lib/api_gen.js";
import { submissionFromJob } from "../../web/lib/resubmit.js";

/** @typedef {import("../pages.test.js").Tools} Tools */

/** @param {Tools} t */
export async function submitted_found_and_deleted_by_keyboard_alone({
  page,
  api,
  visit,
  expectText,
  state,
  button,
  tabTo,
  dialog,
}) {
  const { keyboard } = page;
  await visit("");
  await keyboard.press("n");
  await page.locator("#job-type:focus").waitFor();
  await keyboard.type("echo");
  await keyboard.press("Tab");
  await keyboard.insertText('{"exact": 9007199254740993}');
  await expectText("The job would start immediately");
  await tabTo(button("Submit"));
  await keyboard.press("Enter");
  await state("completed");
  await expectText("9007199254740993");

  await keyboard.type("gj");
  await page.locator(".rows").waitFor();
  await keyboard.type("/state=comp");
  await page.getByRole("option", { name: "completed" }).waitFor();
  await keyboard.press("ArrowDown");
  await keyboard.press("Enter");
  await page.getByRole("listbox").waitFor({ state: "hidden" });
  await keyboard.press("Enter");
  await page.waitForURL(/state%3Dcompleted/);
  await page.locator(".rows").waitFor();
  await tabTo(page.getByRole("grid"));
  await keyboard.press("ArrowDown");
  await keyboard.press("Enter");
  await state("completed");

  await keyboard.press("Control+k");
  await keyboard.type("delete\n");
  await dialog.getByText("permanently").waitFor();
  await keyboard.press("Shift"); // two Enters in a row would count as one
  await keyboard.press("Enter");
  await expectText("No jobs yet");
  assert.deepEqual((await api("GET", "/v1/jobs")).jobs, []);
}

/** @param {Tools} t */
export async function pause_edit_and_cancel_a_pending_job({
  page,
  api,
  visit,
  runAction,
  state,
  dialog,
  confirm,
  button,
}) {
  const { id, created_at } = await api("POST", "/v1/jobs", { type: "sleep", payload: { for: "1m" }, delay: "1h" });
  await visit(`jobs/${id}`);
  const time = page.locator(".facts time").first();
  assert.ok(
    (await time.innerText()).endsWith(new Date(created_at).toLocaleTimeString("en-GB", { timeZone: "Asia/Tokyo" })),
  );
  assert.match(String(await time.getAttribute("title")), new RegExp(created_at.slice(11, 19) + ".* UTC"));
  await runAction("Edit");
  await dialog.getByLabel("Priority").fill("8");
  await dialog.getByLabel("Queue").fill("not a name");
  await button("Save", dialog).click();
  await dialog.getByRole("alert").waitFor();
  await confirm({ Queue: "default" });
  assert.equal(
    (await api("GET", `/v1/jobs/${id}`)).priority,
    8,
    "the entered priority must be kept after a validation error",
  );
  await runAction("Pause", { Reason: "not yet" });
  await runAction("Resume");
  await runAction("Run now");
  await page.getByRole("progressbar").waitFor();
  await runAction("Cancel", {});
  await state("cancelled");
  await runAction("Delete", {});
  await page.waitForURL(/jobs\?/);
  await assert.rejects(api("GET", `/v1/jobs/${id}`), /404/);
}

/** @param {Tools} t */
export async function lost_response_does_not_duplicate_a_job({ page, api, visit, button, state }) {
  await visit("jobs/new?type=echo");
  const lose = async (/** @type {import("playwright-core").Route} */ route) => {
    await route.fetch({ headers: { ...route.request().headers(), Authorization: "Bearer " + token } });
    await route.abort();
  };
  await page.route("**/v1/jobs", lose, { times: 1 });
  await button("Submit").click();
  await state("completed");
  assert.deepEqual((await api("GET", "/v1/stats")).counts, { completed: 1 });
}

/** @param {Tools} t */
export async function payload_form_from_a_type_schema({ page, api, visit }) {
  const schema = {
    type: "object",
    required: ["to"],
    properties: { to: { type: "string", minLength: 3 }, copies: { type: "integer", default: 2 } },
  };
  await api("PUT", "/v1/types/mail.send", { description: "Sends a mail.", schema });
  await visit("jobs/new?type=mail.send");
  await page.getByText("Sends a mail.").waitFor();
  await page.getByLabel(/^to\b/).fill("ann");
  await page.getByText("no connected agent handles").waitFor();
  await page.getByRole("button", { name: "Submit", exact: true }).click();
  await page.getByRole("heading", { name: /^mail.send #/ }).waitFor();
  const id = /\d+(?=\?)/.exec(page.url())?.[0];
  assert.deepEqual((await api("GET", `/v1/jobs/${id}`)).payload, { to: "ann", copies: 2 });
  // No agent handles this type, so the job stays pending and the page explains why.
  await page.getByText("No connected agent handles jobs of type mail.send").waitFor();
  await page.getByRole("button", { name: "Cancel" }).click();
  await page.getByLabel("Reason").fill("a test");
  await page.getByRole("dialog").getByRole("button", { name: "Cancel" }).click();
  await page.locator("h1").getByText("cancelled").waitFor();
}

/** @param {Tools} t */
export async function log_of_a_job({ page, api, visit }) {
  const script =
    'i=0; while [ $i -lt 300 ]; do i=$((i+1)); printf "\\033[32mline %s\\033[0m\\n" $i; done; echo the end';
  const job = await api("POST", "/v1/jobs", { type: "exec", payload: { argv: ["sh", "-c", script] }, delay: "1h" });
  await visit(`jobs/${job.id}`);
  await api("POST", `/v1/jobs/${job.id}/promote`);
  const log = page.getByRole("log");
  await log.getByText("the end").waitFor(); // the log must update and scroll without a reload
  await page.locator("h1").getByText("completed").waitFor();
  assert.equal(await log.locator(".ansi-2").count(), 300);
  await page.keyboard.press("s");
  await page.keyboard.type("line 299");
  await page.getByText("1 line", { exact: true }).waitFor();
  assert.equal(await log.locator("mark").textContent(), "line 299");
  const [file] = await Promise.all([
    page.waitForEvent("download"),
    page.getByRole("button", { name: "Download" }).click(),
  ]);
  assert.equal(readFileSync(await file.path(), "utf8").split("\n").length, 302);
}

/** @param {Tools} t */
export async function retry_and_resubmit_a_failed_job({ page, api, visit, runAction }) {
  const payload = { argv: ["sh", "-c", "echo attempt $ORRERY_ATTEMPT; exit 1"] };
  const retry = { backoff: "fixed", initial: "10ms" };
  const job = await api("POST", "/v1/jobs?wait=30s", {
    type: "exec",
    payload,
    max_attempts: 2,
    retry,
    placement: "pack",
  });
  await visit(`jobs/${job.id}`);
  await page.getByRole("heading", { name: "2 attempts" }).waitFor();
  await runAction("Retry");
  await page
    .getByRole("log")
    .getByText(/^attempt [34]$/)
    .first()
    .waitFor();
  await runAction("Duplicate");
  await until(async () => (await page.locator("#job-payload").inputValue()).includes("exit 1"));
  const [response] = await Promise.all([
    page.waitForResponse((r) => r.url().endsWith("/v1/jobs") && r.request().method() === "POST"),
    page.getByRole("button", { name: "Submit", exact: true }).click(),
  ]);
  const copy = await response.json();
  assert.notEqual(copy.id, job.id);
  assert.deepEqual([copy.payload, copy.max_attempts, copy.retry, copy.placement], [payload, 2, job.retry, "pack"]);
}

/** @param {Tools} t */
export async function bulk_actions_saved_searches_and_columns({
  page,
  api,
  visit,
  expectText,
  runAction,
  button,
  confirm,
}) {
  await api("POST", "/v1/jobs/batch", Array(250).fill({ type: "nobody", queue: "many" }));
  await visit("jobs?filter=queue%3Dmany");
  const last = page.locator('[aria-rowindex="251"]');
  await until(() =>
    page
      .getByRole("grid")
      .press("End")
      .then(() => last.isVisible()),
  );
  assert.ok((await page.locator(".rows .row").count()) < 50, "the table must render only the visible rows");
  await last.getByRole("checkbox").check();
  await runAction("Edit", { Queue: "other" });
  await confirm();
  await until(async () => (await api("GET", "/v1/jobs?queue=other")).jobs.length === 1);
  await button("Select all").click();
  await button("Cancel 249").click();
  await confirm();
  await expectText(/^249 jobs cancelled/);
  await page.getByRole("row", { name: "cancelled" }).last().getByRole("checkbox").check();
  await runAction("Retry", {});
  await until(async () => (await api("GET", "/v1/jobs?queue=many&state=pending")).jobs.length === 1);
  await button("Select all").click();
  await button("Delete 248").click();
  await confirm();
  await expectText(/^248 jobs deleted/);

  await page.getByRole("button", { name: "Saved searches" }).click();
  await page.getByRole("textbox", { name: "Save" }).fill("The many");
  await page.getByRole("button", { name: "Save", exact: true }).click();
  await page.getByRole("button", { name: "The many" }).waitFor();
  await page.getByRole("button", { name: "Choose columns" }).click();
  await page.getByLabel("Priority").check();
  await page.getByRole("button", { name: "Apply", exact: true }).click();
  await page.getByRole("columnheader", { name: "Priority" }).waitFor();
  await page.reload();
  await page.getByRole("columnheader", { name: "Priority" }).waitFor();
}

/** @param {Tools} t */
export async function expensive_search_refreshes_on_request({ page, api, visit, expectText, button }) {
  await page.route("**/v1/jobs?*", async (route) => {
    const headers = { ...route.request().headers(), Authorization: "Bearer " + token };
    const response = await route.fetch({ headers });
    const timing = response.headers()["server-timing"]?.replace(/[\d.]+$/, "2000") ?? "";
    await route.fulfill({ response, headers: { ...response.headers(), "server-timing": timing } });
  });
  await visit("jobs?filter=type%3Drare");
  await until(() => api("POST", "/v1/jobs", { type: "other" }).then(() => button("Refresh").isVisible()));
  await api("POST", "/v1/jobs", { type: "rare" });
  await expectText("No jobs match the filter");
  await button("Refresh").click();
  await page.getByRole("row", { name: "rare" }).waitFor();
  await page.unrouteAll({ behavior: "ignoreErrors" });
}

/** @param {Tools} t */
export async function forms_keep_every_digit({ page, url, namespace, visit, button, state }) {
  const big = "1234567890123456789";
  const body = `{"schema": {"type": "object", "properties": {
    "typed": {"type": "integer", "maximum": 9223372036854775807},
    "preset": {"type": "integer", "default": ${big}},
    "chosen": {"enum": [1, ${big}]},
    "fraction": {"type": "number"},
    "listed": {"type": "array", "items": {"type": "number"}}}}}`;
  const headers = {
    Authorization: "Bearer " + token,
    "Orrery-Namespace": namespace,
    "Content-Type": "application/json",
  };
  assert.ok((await fetch(url + "/v1/types/echo", { method: "PUT", headers, body })).ok);
  await visit("jobs/new?type=echo");
  await until(async () => (await page.getByLabel("preset").inputValue()) === big);
  await page.getByLabel("typed").pressSequentially(big);
  await page.getByLabel("chosen").selectOption({ label: big });
  await page.getByLabel("fraction").pressSequentially("-0.05");
  await page.getByLabel("listed").pressSequentially(`-${big}\n1.05`);
  const submit = async () => {
    const [request] = await Promise.all([page.waitForRequest("**/v1/jobs"), button("Submit").click()]);
    const sent = String(request.postData());
    for (const field of [`"typed":${big}`, `"preset":${big}`, `"chosen":${big}`, '"fraction":-0.05', `[-${big},1.05]`])
      assert.ok(sent.includes(field), `${field} is missing from ${sent}`);
    await state("completed");
  };
  await submit();
  await button("Duplicate").click();
  assert.equal(await page.getByLabel("typed").inputValue(), big);
  await submit();
}

/** @param {Tools} t */
export async function the_command_for_a_duplicate_has_every_field({ api, visit, button, commands, shell, dialog }) {
  await api("PUT", "/v1/secrets/KEY", { value: "correct horse" });
  const submission = {
    type: "nobody",
    queue: "mail",
    payload: { a: "it's", b: 2 },
    priority: 0,
    requires: "env=prod,gpu<50",
    placement: "spread zone",
    resources: { gpu: 2 },
    concurrency: [
      { key: "db", limit: 5, units: 2, when_full: "drop" },
      { key: "disk", limit: 1 },
    ],
    rate: [{ key: "api", n: 100, per: "1m", burst: 10 }],
    retry: { backoff: "list", delays: ["1s", "1m"], no_jitter: true, on: ["timeout", "exit:75"] },
    unique: { by: ["/a", "/b"], on_conflict: "reject" },
    metadata: { env: "a=b c", team: "x" },
    tags: ["one", "two"],
    secrets: ["KEY"],
    correlation_id: "order-1",
    fairness_key: "acme",
    lease: "2m",
    on_failure: "nobody.failed",
    ordering_key: "order-1",
    max_attempts: 2,
    retention: "1h",
    timeout: "5m",
  };
  assert.deepEqual(
    templateFields.filter((field) => !(field in submission)),
    ["delay", "expires_in", "fairness_key_from", "ordering_key_from", "payload_bytes", "traceparent", "without"],
    "add new fields to the submission above",
  );
  for (const body of [submission, { type: "nobody", unique: true }]) {
    const job = await api("POST", "/v1/jobs", body);
    await api("POST", `/v1/jobs/${job.id}/cancel`);
    await visit(`jobs/${job.id}`);
    const { cli } = await commands(button("Show CLI commands").first(), "Duplicate");
    const copy = JSON.parse(await shell(cli + " --json"));
    assert.notEqual(copy.id, job.id);
    assert.deepEqual(submissionFromJob(copy), submissionFromJob(job), cli);
  }

  // The CLI has no flag for a binary payload.
  await visit(`jobs/${(await api("POST", "/v1/jobs", { type: "nobody", payload_bytes: "/wA=" })).id}`);
  await button("Show CLI commands").first().click();
  assert.match(await dialog.locator('h3:has-text("Duplicate") + .command').innerText(), /^curl .*payload_bytes/);
}

/** @param {Tools} t */
export async function only_possible_actions_are_offered({ page, api, visit, button, confirm, expectText }) {
  const offered = async (/** @type {string} */ path) => {
    await visit(path);
    return (await page.locator(".page-head .actions button").allInnerTexts()).filter(Boolean);
  };
  const paused = await api("POST", "/v1/jobs", { type: "nobody" });
  await api("POST", `/v1/jobs/${paused.id}/pause`);
  assert.deepEqual(await offered(`jobs/${paused.id}`), ["Resume", "Edit", "Cancel", "Duplicate"]);

  await api("PUT", "/v1/workflows/inner", { workflow: "inner", steps: [{ id: "work", job: "stuck" }] });
  await api("PUT", "/v1/workflows/outer", { workflow: "outer", steps: [{ id: "child", workflow: "inner" }] });
  const run = await api("POST", "/v1/workflows/outer/runs", {});
  const job = await until(async () => (await api("GET", "/v1/jobs?type=stuck")).jobs[0]);
  assert.deepEqual(await offered("workflows/outer"), ["Run", "Edit"]);
  await api("POST", `/v1/runs/${run.id}/terminate`);
  await button("Delete").waitFor();
  for (const path of [`jobs/${job.id}`, `runs/${job.run_step.run}`])
    await until(async () => (await api("GET", "/v1/" + path)).finished_at);
  assert.deepEqual(await offered(`jobs/${job.id}`), ["Duplicate", "Delete"]);
  assert.deepEqual(await offered(`runs/${job.run_step.run}`), []);
  await visit(`runs/${run.id}?step=child`);
  assert.equal(await button("Retry from this step").count(), 0);

  await visit("jobs");
  await page.getByLabel(`Select ${job.id}`, { exact: true }).check();
  const enabled = await page.locator(".bulk button:enabled:not(.plain)").allInnerTexts();
  assert.deepEqual(enabled, ["Delete"]);
  await page.getByLabel(`Select ${paused.id}`, { exact: true }).check();
  await button("Delete").click();
  await expectText("Delete 1 job");
  await confirm();
  await expectText("1 job deleted");
}
