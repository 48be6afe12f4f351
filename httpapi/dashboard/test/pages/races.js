// Tests that an action does not affect what has changed since the user saw it.

import assert from "node:assert/strict";
import { reject } from "../forms.js";
import { apiClient, token, until } from "../harness.js";

/** @typedef {import("../pages.test.js").Tools} Tools */

/** @param {Tools} t */
export async function a_replayed_request_is_not_reported_as_a_new_change({
  page,
  api,
  visit,
  button,
  confirm,
  enter,
  expectText,
}) {
  await api("POST", "/v1/jobs", { type: "unhandled", queue: "mail" });
  const pause = () => enter(button("Pause")).then(() => confirm());
  await page.route("**/mail/pause", async (route) => {
    await route.fetch({ headers: { ...route.request().headers(), Authorization: "Bearer " + token } });
    await route.abort();
  });
  await visit("queues/mail");
  await pause();
  await expectText("may have been saved");
  await page.unroute("**/mail/pause");

  await button("Resume").waitFor();
  await api("POST", "/v1/queues/mail/resume");
  await pause();
  await expectText("Nothing was changed now");
  await pause();
  await expectText("Queue mail paused");
  assert.ok((await api("GET", "/v1/queues/mail")).paused);
}

/** @param {Tools} t */
export async function a_bulk_action_affects_no_more_jobs_than_it_counted({
  api,
  visit,
  button,
  dialog,
  confirm,
  expectText,
}) {
  const fail = () => api("POST", "/v1/jobs?wait=30s", { type: "fail", payload: { permanent: true } });
  await fail();
  await visit("jobs?filter=state%3Dfailed");
  await button("Retry all").click();
  await button("Retry 1 job", dialog).waitFor();
  await fail();
  await confirm();
  await expectText(/^1 job retried/);

  await api("POST", "/v1/jobs", { type: "unhandled", queue: "junk" });
  const { id } = await api("POST", "/v1/jobs", { type: "unhandled" });
  await visit("jobs?filter=queue%3Djunk");
  await button("Select all").click();
  await button("Cancel 1").click();
  await button("Cancel 1 job", dialog).waitFor();
  await api("PATCH", `/v1/jobs/${id}`, { queue: "junk" });
  await confirm();
  await button("Cancel 2 jobs", dialog).waitFor();
}

/** @param {Tools} t */
export async function a_stale_page_does_not_revive_a_cancelled_job({ page, api, visit, button, expectText }) {
  const { id } = await api("POST", "/v1/jobs", { type: "fail", retry: { initial: "10m" } });
  const at = `/v1/jobs/${id}`;
  const json = await until(() => api("GET", at).then((job) => job.failures && job));
  await page.route("**" + at, (route) => route.fulfill({ json }));
  await visit(`jobs/${id}`);
  await api("POST", at + "/cancel");
  await button("Run now").click();
  await expectText("changed since the page loaded it");
  assert.equal((await api("GET", at)).state, "cancelled");
}

/** @param {Tools} t */
export async function undo_keeps_a_later_change({ page, api, visit, runAction, expectText }) {
  const { id } = await api("POST", "/v1/jobs", { type: "unhandled" });
  await visit(`jobs/${id}`);
  await runAction("Pause", {});
  const undo = page.getByRole("button", { name: "Undo" });
  await undo.waitFor();
  await api("POST", `/v1/jobs/${id}/resume`);
  await api("POST", `/v1/jobs/${id}/pause`, { reason: "incident" });
  await undo.click();
  await expectText("changed since the page loaded it");
  assert.equal((await api("GET", `/v1/jobs/${id}`)).paused.reason, "incident");
}

/** @param {Tools} t */
export async function a_confirmation_is_repeated_if_its_consequences_change({
  page,
  api,
  url,
  visit,
  button,
  dialog,
  confirm,
}) {
  await api("PUT", "/v1/namespaces/filling", {});
  await visit("settings");
  await button("Delete", page.locator("main li", { hasText: /^filling/ })).click();
  await dialog.waitFor();
  await apiClient(url, "filling")("PUT", "/v1/secrets/PROD_KEY", { value: "correct horse" });
  await confirm();
  await dialog.getByText("PROD_KEY").waitFor();
}

/** @param {Tools} t */
export async function only_a_saved_channel_changes_its_credential(t) {
  const { page, api, visit, button, dialog, enter, confirm, expectText } = t;
  const url = "http://127.0.0.1:1/";
  const secrets = async () => (await api("GET", "/v1/secrets")).secrets;
  const secretOfChannel = async () => (await api("GET", "/v1/channels/ops")).url_secret;
  await api("PUT", "/v1/secrets/CHANNEL_OPS_URL", { value: url + "first" });
  await api("PUT", "/v1/channels/ops", { type: "slack", url_secret: "CHANNEL_OPS_URL" });
  const before = await secrets();
  await visit("channels");
  await button("Edit").click();
  await dialog.getByLabel("Webhook URL").fill(url + "mine");

  await page.route("**/v1/channels/ops", reject, { times: 1 });
  await enter(button("Save", dialog));
  await expectText("rejected by the test");
  assert.deepEqual(await secrets(), before);

  const theirs = await api("PUT", "/v1/secrets/CHANNEL_OPS_URL_2", { value: url + "theirs" });
  await api("PUT", "/v1/channels/ops", { type: "slack", url_secret: theirs.name });
  await enter(button("Save", dialog));
  await expectText("changed while you were editing");
  assert.equal(await secretOfChannel(), theirs.name);

  await confirm();
  assert.equal(await secretOfChannel(), "CHANNEL_OPS_URL_3");
  await expectText("The channel no longer uses CHANNEL_OPS_URL");
  assert.deepEqual((await secrets()).slice(0, -1), [...before, theirs]);
}

/** @param {Tools} t */
export async function a_signal_or_vote_reaches_only_the_displayed_step({ page, api, visit, button, enter }) {
  const waits = { Send: { wait: { signal: "go" } }, Reject: { approval: { allow_self: true } } };
  for (const [label, wait] of Object.entries(waits)) {
    const steps = ["staging", "production"].map((id) => ({ id, ...wait }));
    await api("PUT", "/v1/workflows/stages", { workflow: "stages", steps });
    const at = `/v1/runs/${(await api("POST", "/v1/workflows/stages/runs", {})).id}`;
    await visit(at.replace("/v1/", ""));
    await page.route(/\/(signals\/go|reject)/, async (route) => {
      await api("POST", at + (label === "Send" ? "/signals/go" : "/steps/staging/approve"), {});
      await route.fallback();
    });
    await enter(button(label));

    // The error outlasts the form, which the refresh removes.
    await page
      .locator(".toast.error", { hasText: /no longer waiting|not waiting/ })
      .getByLabel("Dismiss")
      .click();
    assert.equal((await api("GET", at)).steps[1].state, "waiting");
    await page.unrouteAll();
  }
}

/** @param {Tools} t */
export async function a_signal_to_a_job_is_not_sent_after_its_wait({
  api,
  cluster,
  namespace,
  visit,
  button,
  dialog,
  enter,
  expectText,
}) {
  const stop = await cluster.startShopWorker(namespace);
  const { id } = await api("POST", "/v1/jobs", { type: "order.confirm", payload: {} });
  const { signal } = await until(() =>
    api("GET", `/v1/jobs/${id}`).then(({ steps }) => steps.suspended && steps.waits[0]),
  );
  await stop();
  await visit(`jobs/${id}`);
  await button("Send signal").click();
  await dialog.waitFor();
  await api("POST", `/v1/jobs/${id}/signals/${signal}`, {});
  await enter(button("Send", dialog));
  await expectText("no longer waiting");
  assert.equal((await api("GET", `/v1/jobs/${id}`)).steps.signals.length, 1);
}

/** @param {Tools} t */
export async function the_editor_is_read_only_during_a_save_and_links_to_a_newer_version(t) {
  const { page, api, visit, button, enter } = t;
  const workflow = { workflow: "w", steps: [{ log: "hello" }] };
  await api("PUT", "/v1/workflows/w", workflow);
  await visit("workflows/w/edit");
  const editor = page.getByLabel("Definition").and(page.locator("[contenteditable]"));
  await editor.press("Control+End");
  await page.keyboard.type(" ");
  await api("PUT", "/v1/workflows/w", { ...workflow, description: "theirs" });

  let isHeld = true;
  await page.route("**/v1/workflows/w", (route) => until(() => !isHeld).then(() => route.fallback()));
  await enter(button("Save"));
  await t.expectText("cannot be withdrawn");
  await editor.pressSequentially("late");
  isHeld = false;
  const link = page.getByRole("link", { name: "View version 2" });
  assert.match((await link.getAttribute("href")) ?? "", /version=2/);
  assert.doesNotMatch(await editor.innerText(), /late/);
}

/** @param {Tools} t */
export async function a_pending_job_shows_that_its_queue_has_no_agent({ api, visit, expectText }) {
  await api("POST", "/v1/jobs", { type: "echo", queue: "unserved" });
  await visit("jobs");
  await expectText("no agent serves the queue");
}
