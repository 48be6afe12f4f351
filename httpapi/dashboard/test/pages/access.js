// What users with different roles see, and the pages of the Access area.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { isAllowed, rolePermissions } from "../../web/lib/roles.js";
import { until } from "../harness.js";

/** @typedef {import("../pages.test.js").Tools} Tools */

/**
 * Creates an identity with one role in the test's namespace, and returns its token.
 * @param {Tools} t
 * @param {string} name
 * @param {object} binding
 */
async function issueToken({ api, namespace }, name, binding) {
  await api("PUT", `/v1/identities/${name}`, { roles: [{ namespace, ...binding }] });
  return (await api("POST", "/v1/tokens", { identity: name })).token;
}

/** @param {Tools} t */
export async function an_administrator_a_submitter_and_a_viewer(t) {
  const { page, api, namespace, visit, button, confirm, dialog, runAction, expectText, state } = t;
  const menu = () => page.locator("nav.menu ul:not(.last) a").allInnerTexts();
  const actions = () => page.locator(".page-head .actions button:not(.plain)").allInnerTexts();
  const foreign = await api("POST", "/v1/jobs", { type: "report" });

  await visit("identities");
  await button("New identity").click();
  await confirm({ "Name *": "sam" });
  const sam = page.locator(".items > li", { has: page.getByText("sam", { exact: true }) });
  await button("Grant role", sam).click();
  await dialog.getByLabel("Role *").selectOption({ label: "submitter" });
  await confirm();
  await sam.getByText(`submitter in ${namespace}`).waitFor();
  await runAction("Revoke", {}, sam.locator("li", { hasText: "viewer" }));
  await sam.getByText("viewer").waitFor({ state: "detached" });
  await runAction("New token", { Description: "laptop" }, sam);
  const submitter = await dialog.locator("pre").innerText();
  await confirm();
  await sam.getByRole("link", { name: "Tokens and sessions" }).click();
  await expectText("laptop");
  assert.deepEqual(await page.locator(".items b").allInnerTexts(), ["sam"]);
  await visit("quotas");
  await runAction("Edit", { "Pending jobs": "2" });
  await expectText("1 of 2");

  /** @type {string[]} */
  const denied = [];
  await t.signIn(submitter);
  await visit("");
  page.on("response", (r) => r.status() === 403 && denied.push(r.url()));
  assert.equal(await page.getByLabel("Namespace").inputValue(), namespace);
  const links = await page
    .locator("nav.menu ul:not(.last) a")
    .evaluateAll((all) => all.map((a) => a.getAttribute("href")?.slice(2) ?? ""));
  assert.deepEqual(
    links.filter((p) => /cluster|settings|identities/.test(p)),
    [],
  );
  for (const path of [...links, "jobs/new?type=report"]) await visit(path);
  await button("Submit").click();
  await state("pending");
  await expectText("by sam");
  assert.deepEqual(await actions(), ["Pause", "Edit", "Cancel", "Duplicate"]);
  await visit(`jobs/${foreign.id}`);
  assert.deepEqual(await actions(), ["Duplicate"]);
  await visit("quotas");
  await expectText("2 of 2");
  assert.deepEqual(await actions(), []);
  assert.deepEqual(denied, []);

  await t.signIn(await issueToken(t, "vic", { role: "viewer", types: ["report"] }));
  await page.getByRole("row", { name: "report" }).first().waitFor();
  assert.deepEqual(await menu(), ["Jobs", "System"]);
  await api("PUT", "/v1/identities/vic", { roles: [{ namespace, role: "viewer" }] });
  await until(async () => (await menu()).includes("Queues"));
  await visit(`jobs/${foreign.id}`);
  assert.deepEqual(await actions(), []);
}

/** @param {Tools} t */
export async function the_role_table_matches_the_node(t) {
  const { url, namespace } = t;
  for (const role of Object.keys(rolePermissions)) {
    const binding = { role, namespace: role === "backup" ? "*" : namespace };
    const headers = { Authorization: "Bearer " + (await issueToken(t, "is-" + role, binding)) };
    const principal = { identity: "is-" + role, roles: [binding] };
    for (const permission of rolePermissions["admin"] ?? []) {
      const response = await fetch(`${url}/v1/auth/can-i?permission=${permission}&namespace=${namespace}`, { headers });
      const { allowed } = await response.json();
      assert.equal(isAllowed(principal, permission, namespace, {}), allowed, `${role}: ${permission}`);
    }
  }
}

/** @param {Tools} t */
export async function filter_and_export_the_audit_log({ page, api, namespace, visit, button, expectText }) {
  await api("POST", "/v1/queues/audited/pause");
  await api("POST", "/v1/queues/audited/resume");
  await visit("audit?filter=" + encodeURIComponent(`namespace=${namespace} action=pauseQueue`));
  await expectText("/v1/queues/audited");
  const [file] = await Promise.all([page.waitForEvent("download"), button("Export").click()]);
  assert.equal(JSON.parse(readFileSync(await file.path(), "utf8")).action, "pauseQueue");
}

/** @param {Tools} t */
export async function set_and_delete_a_secret({ page, visit, runAction, expectText }) {
  await visit("secrets");
  await runAction("New secret", { Name: "DB_PASSWORD", Value: "correct horse" });
  await expectText("DB_PASSWORD");
  await runAction("Replace", { Value: "battery staple" });
  assert.doesNotMatch(await page.content(), /horse|staple/);
  await runAction("Rotate key", {});
  await expectText("re-encrypted with key");
  await runAction("Delete", {});
  await expectText("No secrets yet");
}

/** @param {Tools} t */
export async function enroll_and_approve_an_agent({
  page,
  api,
  visit,
  runAction,
  button,
  confirm,
  dialog,
  expectText,
}) {
  await visit("enrollment");
  await button("New join token").click();
  await dialog.getByLabel("Require approval").check();
  await confirm({ Labels: "env=prod" });
  const join_token = /ORRERY_TOKEN=(\S+)/.exec(await dialog.locator("pre").innerText())?.[1];
  await confirm();
  await api("POST", "/v1/enrollments", { join_token, agent: "web-1", key_hash: "ab".repeat(32) });
  const row = page.locator(".items li", { hasText: "web-1" });
  await runAction("Approve", {}, row);
  await row.getByText("approved").waitFor();
  await expectText("env=prod");
  await runAction("Revoke", {}, row);
  await runAction("Delete", {}, row);
  await expectText("No agents have enrolled");
}
