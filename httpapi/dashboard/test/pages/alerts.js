// Tests of channels and alerts.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { until } from "../harness.js";

/** @typedef {import("../pages.test.js").Tools} Tools */

/** @param {Tools} t */
export async function create_test_and_repair_a_channel({
  page,
  api,
  visit,
  runAction,
  button,
  dialog,
  confirm,
  expectText,
}) {
  const receiver = createServer((req, res) => res.writeHead(req.url === "/right-token" ? 200 : 404).end("no_service"));
  await once(receiver.listen(0, "127.0.0.1").unref(), "listening");
  const url = `http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (receiver.address()).port}`;
  await visit("channels");
  await runAction("New channel");
  await button("Slack", dialog).click();
  await confirm({ Name: "ops", "Webhook URL": url + "/wrong-token" });
  await runAction("Send test");
  await expectText("404 Not Found: no_service");
  await runAction("Edit", { "Webhook URL": url + "/right-token" });
  await page.getByText("no_service").waitFor({ state: "detached" });

  // A rejected address does not replace the working one.
  await runAction("Edit");
  await dialog.getByLabel("Webhook URL").fill("http://10.0.0.1/x");
  await button("Save", dialog).click();
  await dialog.getByText("--notify-allow 10.0.0.1:80").waitFor();
  await button("Cancel", dialog).click();
  await button("Send test").click();
  await expectText("delivered");
  await expectText("No alert uses this channel.");
  await api("PUT", "/v1/alerts/oncall", { channel: "ops" });
  await page.getByText("No alert uses this channel.").waitFor({ state: "detached" });
  await api("DELETE", "/v1/alerts/oncall");
  assert.doesNotMatch(await page.content(), /(wrong|right)-token/);

  await button("New channel").click();
  await button("Email", dialog).click();
  const email = { "Mail server": "127.0.0.1:1", Sender: "a@example.com", Recipients: "b@example.com\n" };
  for (const [label, text] of Object.entries({ Name: "ops", ...email })) await dialog.getByLabel(label).fill(text);
  await button("Save", dialog).click();
  await dialog.getByText("already exists").waitFor();
  await confirm({ Name: "team", User: "orrery", "New password": "correct horse" });
  const team = page.locator(".items li", { hasText: "b@example.com" });
  await runAction("Delete", {}, team);
  await team.waitFor({ state: "detached" });
  await button("New channel").click();
  await button("PagerDuty", dialog).click();
  await confirm({ Name: "pager", "Integration key": "k".repeat(32) });
  await expectText("Key in secret CHANNEL_PAGER_ROUTING_KEY");
  receiver.close();
}

/** @param {Tools} t */
export async function alert_me_about_a_schedule({ page, api, visit, runAction, button, dialog, confirm, expectText }) {
  const template = { type: "fail", payload: { message: "no tape", permanent: true } };
  await api("PUT", "/v1/schedules/backup", { expressions: ["0 0 29 2 *"], template });
  await visit("schedules/backup");
  await runAction("Alert me");
  await button("Webhook", dialog).click();
  await dialog.getByLabel("Generate a signing key").check();
  await confirm({ Name: "ops", "Webhook URL": "http://127.0.0.1:1/" });
  await dialog.getByText("whsec_").waitFor();
  await confirm();
  await confirm({ "No success for": "1500d" });

  await visit("alerts/backup");
  await runAction("Edit", { "Group wait": "1s" });
  assert.match((await api("GET", "/v1/alerts/backup")).no_success_for, /^36000h/);
  await api("POST", "/v1/schedules/backup/run");
  await until(async () => (await api("GET", "/v1/alerts/backup")).last_delivery?.error);
  await visit("alerts");
  await expectText("connection refused");
  await runAction("New alert", { "Alert name": "failures", "Built-in events": "job.failed\n" });
  await expectText("Sends job.failed to ops");
  await page.locator(".items").getByRole("link", { name: "backup" }).click();
  await expectText("Unresolved problems");
  await expectText("undelivered");
  await runAction("Mute", { Duration: "2h" });
  await expectText("Muted from");
  await runAction("Unmute");
  await page.getByText("Muted from").waitFor({ state: "detached" });
  await runAction("Delete", {});
  await page.getByRole("heading", { name: "Alerts", level: 1 }).waitFor();
}
