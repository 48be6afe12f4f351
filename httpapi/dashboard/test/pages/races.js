// Tests that an action does not affect what has changed since the user saw it.

import assert from "node:assert/strict";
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
export async function a_channel_replaces_no_secret_that_others_may_use({ page, api, visit, button, dialog, confirm }) {
  const url = "http://127.0.0.1:1/";
  const revisionOf = async (/** @type {string} */ name) => (await api("GET", "/v1/secrets/" + name)).revision;
  const secretOf = async (/** @type {string} */ name) => (await api("GET", "/v1/channels/" + name)).url_secret;
  const edit = async () => {
    await visit("operations");
    await visit("channels");
    await button("Edit", page.locator(".items li", { hasText: /^\s*ops/ })).click();
    await confirm({ "Webhook URL": url + "edited" });
    return secretOf("ops");
  };
  const foreign = await api("PUT", "/v1/secrets/CHANNEL_OPS_URL", { value: "used by a job" });
  await visit("channels");
  await button("New channel").click();
  await button("Slack", dialog).press("Space");
  await confirm({ Name: "ops", "Webhook URL": url });
  assert.equal(await secretOf("ops"), "CHANNEL_OPS_URL_2");
  assert.equal(await edit(), "CHANNEL_OPS_URL_2");

  await api("PUT", "/v1/channels/two", { type: "slack", url_secret: "CHANNEL_OPS_URL_2" });
  const shared = await revisionOf("CHANNEL_OPS_URL_2");
  assert.equal(await edit(), "CHANNEL_OPS_URL_3");
  assert.deepEqual(
    [await revisionOf("CHANNEL_OPS_URL"), await revisionOf("CHANNEL_OPS_URL_2")],
    [foreign.revision, shared],
  );
}
