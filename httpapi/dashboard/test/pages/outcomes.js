// What the dashboard reports is what has happened, and a figure is current or says that it is not.

import assert from "node:assert/strict";
import { makeExamples } from "../examples.js";
import { refreshPage } from "../forms.js";
import { until } from "../harness.js";

/** @typedef {import("../pages.test.js").Tools} Tools */

/** @param {Tools} t */
export async function every_page_says_when_it_cannot_refresh(t) {
  const { page, api, visit } = t;
  const paths = await makeExamples(api, "example");
  // These load their data once, and show no figures.
  const forms = /\/(new|edit)\b/;
  const ownData = /\/v1\/(?!changes|health|auth\/|namespaces$)/;
  for (const path of paths.filter((p) => !forms.test(p))) {
    await visit(path);
    await page.locator(".fresh:not(.old)").waitFor();
    await page.route(ownData, (route) => route.abort());
    await refreshPage(t);
    await page
      .locator('.fresh.old:has-text("updated"), main .failure')
      .first()
      .waitFor()
      .catch((cause) => Promise.reject(new Error(path, { cause })));
    await page.unroute(ownData);
    await refreshPage(t);
    await page.locator("main .failure").first().waitFor({ state: "detached" });
  }
}

/** @param {Tools} t */
export async function a_frozen_node_names_no_leader({ page, visit, expectText }) {
  await visit("cluster");
  const badge = page.locator(".state", { hasText: /^leader$/ });
  await badge.waitFor();
  await page.route("**/v1/cluster", () => {}); // accepts the request, and never responds
  await expectText("leader unknown");
  await expectText(/^updated .* ago$/);
  assert.equal(await badge.count(), 0);
}

/** @param {Tools} t */
export async function a_duplicate_is_not_reported_as_submitted({ api, visit, button, enter, expectText, page }) {
  const job = await api("POST", "/v1/jobs", { type: "unhandled", unique: { by: ["type"] } });
  await visit(`jobs/${job.id}`);
  await button("Duplicate").click();
  await expectText("would be deduplicated");
  await enter(button("Submit"));
  await expectText(`No job was created, because job ${job.id} already exists`);
  assert.equal(await page.locator(".toast.done").count(), 0);
}

/** @param {Tools} t */
export async function a_failed_sign_out_says_so({ page, context, visit, expectText }) {
  await visit("jobs");
  await page.route("**/dashboard/session", async (route) => {
    if (route.request().method() !== "DELETE") return route.fallback();
    await context.clearCookies(); // as the node does
    return route.fulfill({ status: 503, json: { code: "no_leader", detail: "the cluster has no leader" } });
  });
  await page.getByRole("button", { name: /^Sign out/ }).click();
  await expectText("could not end the session (the cluster has no leader)");
}

/** @param {Tools} t */
export async function a_paused_limit_shows_its_waiting_jobs({ page, api, visit, button, enter, expectText }) {
  await api("POST", "/v1/limits/pay/pause", {});
  await api("POST", "/v1/jobs/batch", Array(5).fill({ type: "echo", concurrency: [{ key: "pay", limit: 5 }] }));
  await visit("");
  await expectText("5 jobs cannot start because limit pay is paused");
  await visit("limits/pay");
  await page.locator(".facts div", { hasText: /^Waiting\s*5$/ }).waitFor();

  await enter(button("Resume"));
  await until(async () => (await api("GET", "/v1/stats")).counts.completed === 5);
  await expectText("No limit is declared for this key.");
  assert.equal(await page.locator(".failure").count(), 0);
}

/** @param {Tools} t */
export async function a_blocked_ordering_key_explains_itself(t) {
  const { page, api, visit, button, dialog, confirm, expectText } = t;
  const ordered = { type: "fail", ordering_key: "acme", payload: { message: "poison event" }, max_attempts: 9 };
  const front = await api("POST", "/v1/jobs", { ...ordered, retry: { backoff: "fixed", initial: "1h" } });
  await api("POST", "/v1/jobs", { ...ordered, delay: "1h" });
  const last = await api("POST", "/v1/jobs", ordered);
  await until(async () => (await api("GET", `/v1/jobs/${front.id}`)).failures);

  await visit("jobs");
  await page.getByRole("row", { name: "poison event" }).locator(".state", { hasText: "retrying" }).waitFor();
  await visit(`jobs/${front.id}`);
  await expectText("2 jobs with the ordering key acme cannot start");
  await t.state("retrying");
  await visit(`jobs/${last.id}`);
  await expectText(/has failed 1 of its 9 attempts.*poison event/);
  await button(`Cancel job ${front.id}`).click();
  await dialog.getByText(/failed 1 of its 9 attempts.*poison event/).waitFor();
  await button("Back", dialog).click();

  await t.enter(button("Edit"));
  await dialog.getByLabel("Delay").fill("0s");
  await t.enter(button("Save", dialog));
  await dialog.getByRole("alert").getByText("would have no effect").waitFor();
  await button("Cancel", dialog).click();

  await visit(`jobs/${front.id}`);
  await t.enter(button("Cancel"));
  await confirm({ Reason: "bad data" });
  await expectText("Reason for the cancellation: bad data");
  await visit("jobs?filter=error%3Dpoison");
  await page.getByRole("row", { name: "bad data" }).waitFor();
  await expectText(/^1 matching job$/);
}

/** @param {Tools} t */
export async function alert_me_leaves_other_alerts_alone({ api, visit, button, confirm, dialog, expectText, enter }) {
  await api("PUT", "/v1/channels/ops", { type: "webhook", url: "http://127.0.0.1:1/" });
  await api("PUT", "/v1/schedules/bk", { expressions: ["@yearly"], template: { type: "echo" } });
  const theirs = await api("PUT", "/v1/alerts/bk", { channel: "ops", schedule: "bk", events: ["job.completed"] });
  await visit("schedules/bk");
  await button("Alert me").click();
  await dialog.getByText("other alerts stay as they are: bk (to ops)").waitFor();
  await confirm();
  await expectText("Alert bk-2 saved");
  const mine = await api("GET", "/v1/alerts/bk-2");
  assert.deepEqual([mine.schedule, mine.events], ["bk", undefined]);
  assert.equal((await api("GET", "/v1/alerts/bk")).revision, theirs.revision);

  // An alert can change from conditions to events and back.
  await visit("alerts/bk-2");
  for (const events of ["job.failed", ""]) {
    await enter(button("Edit"));
    await confirm({ "Built-in events": events });
    assert.equal((await api("GET", "/v1/alerts/bk-2")).events?.join() ?? "", events);
  }
}

/** @param {Tools} t */
export async function a_slack_channel_needs_a_url({ api, visit, button, dialog, enter }) {
  await visit("channels");
  await button("New channel").first().click();
  await enter(button("Slack", dialog));
  await dialog.getByLabel("Name").fill("chat");
  await dialog.getByLabel("Webhook URL").fill("not a url");
  await enter(button("Save", dialog));
  await dialog.getByText("must start with https://").waitFor();
  assert.deepEqual((await api("GET", "/v1/secrets")).secrets, []);
}

/** @param {Tools} t */
export async function a_rollback_keeps_its_reason_and_names_an_offline_agent(t) {
  const { page, api, visit, button, confirm, expectText, startAgent } = t;
  const stop = await startAgent("bee");
  const { id } = await api("POST", "/v1/rollouts", { match: "id=bee", command: ["true"], rollback_command: ["true"] });
  await until(async () => (await api("GET", `/v1/runs/${id}`)).finished_at);
  await stop();

  await visit(`runs/${id}`);
  await button("Roll back").click();
  await confirm({ Reason: "memory leak" });
  await page.locator(".page-head").getByText("memory leak").waitFor();
  await expectText(/waiting for bee, which is offline. It gives up on that agent in about \d/);
  await page.getByRole("radio", { name: /^bee/ }).check({ force: true });
  await expectText("Rollback job");
  assert.doesNotMatch(await page.locator("main").innerText(), /use this page/);
}

/** @param {Tools} t */
export async function a_new_version_does_not_discard_the_run_form({
  api,
  visit,
  button,
  dialog,
  enter,
  confirm,
  state,
}) {
  const workflow = { workflow: "etl", input: { day: { type: "string" } }, steps: [{ log: "done" }] };
  await api("PUT", "/v1/workflows/etl", workflow);
  await visit("workflows/etl");
  await button("Run").click();
  await dialog.getByLabel("day").fill("mon");
  await api("PUT", "/v1/workflows/etl", { ...workflow, description: "second" });
  await enter(button("Run", dialog));
  await dialog.getByText("Version 2 was saved").waitFor();
  await confirm();
  await state("completed");
  assert.equal((await api("GET", "/v1/runs")).runs[0].version, 2);
}

/** @param {Tools} t */
export async function load_older_adds_older_events({ page, api, namespace, visit, button, enter }) {
  const submit = (/** @type {number} */ count) =>
    api("POST", "/v1/jobs/batch", Array(count).fill({ type: "unhandled" }));
  await submit(50);
  for (let i = 0; i < 210; i++) await submit(1); // the feed starts 200 log entries back
  const rowCount = async () => Number(await page.getByRole("grid").getAttribute("aria-rowcount")) - 1;

  await visit("events?filter=types%3Djob.*");
  const shown = await until(rowCount);
  const total = (await api("GET", `/v1/events?after=oldest&types=job.*&limit=5000&namespace=${namespace}`)).events
    .length;
  assert.ok(shown <= total);
  while (!(await button("No older events").count())) {
    await enter(button("Load older"));
    await page.locator("main button:text-is('Load older')[aria-disabled=true]").waitFor({ state: "detached" });
  }
  assert.equal(await rowCount(), total);
}

/** @param {Tools} t */
export async function one_job_can_be_left_out_of_all({ page, api, visit, button, expectText }) {
  await api("POST", "/v1/jobs/batch", Array(250).fill({ type: "unhandled" }));
  await visit("jobs?filter=type%3Dunhandled");
  await button("Select all").click();
  await page.getByRole("grid").getByRole("checkbox").first().uncheck();
  await expectText("249 jobs selected");
}

/** @param {Tools} t */
export async function an_old_run_does_not_link_to_a_recreated_workflow({ api, visit, expectText }) {
  const workflow = { workflow: "etl", steps: [{ log: "done" }] };
  await api("PUT", "/v1/workflows/etl", workflow);
  const { id } = await api("POST", "/v1/workflows/etl/runs", {});
  await until(async () => (await api("GET", `/v1/runs/${id}`)).finished_at);
  await api("DELETE", "/v1/workflows/etl");
  await api("PUT", "/v1/workflows/etl", workflow);
  await visit(`runs/${id}`);
  await expectText("etl, version 1 (deleted)");
}

/** @param {Tools} t */
export async function the_schedule_editor_points_out_what_prevents_a_save({ page, visit, button, enter, expectText }) {
  await visit("schedules/new");
  await page.getByRole("textbox", { name: /^Name/ }).fill("blank");
  await page.getByLabel(/^Cron/).fill("@yearly");
  await page.getByRole("textbox", { name: /^Command/ }).fill("  ");
  await enter(button("Save"));
  await expectText("Enter a command.");

  await page.getByText("More job options", { exact: true }).click();
  const metadata = page.getByLabel("metadata", { exact: true });
  await metadata.fill("{not JSON");
  await button("Workflow").click();
  assert.ok(await metadata.isVisible());
}
