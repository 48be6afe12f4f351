// Tests that reconfigure the cluster or kill its nodes.

import assert from "node:assert/strict";
import { makeExamples } from "./examples.js";
import { transferLeadership, until } from "./harness.js";

/** @typedef {import("./pages.test.js").Tools} Tools */

export const clusterTests = [
  an_old_alert_retries_only_its_own_incident,
  pages_and_actions_survive_node_failures,
  verify_back_up_drain_and_remove_a_node,
];

/** @param {Tools} t */
async function an_old_alert_retries_only_its_own_incident(t) {
  const { page, url, api, button, confirm, expectText } = t;
  const fail = () => api("POST", "/v1/jobs?wait=30s", { type: "fail", payload: { permanent: true } });
  const own = await fail();
  const condition = await until(async () =>
    (await api("GET", "/v1/health?namespace=" + t.namespace)).conditions.find(
      (/** @type {any} */ c) => c.kind === "dead_letters",
    ),
  );
  await api("PATCH", "/v1/settings", { health_window: "1s" }); // ends the incident
  try {
    await until(() => Date.now() > Date.parse(own.finished_at) + 2000);
    const later = [await fail(), await fail()];
    await page.goto(url + condition.page);
    await expectText("1 job failed with no attempts left");
    const listed = page.getByRole("grid", { name: "Dead-letter queue" }).getByRole("link");
    await until(async () => (await listed.allInnerTexts()).join() === String(own.id));
    await button("Retry").click();
    await confirm();
    await expectText("1 job retried");
    const attempts = async (/** @type {any} */ job) => (await api("GET", "/v1/jobs/" + job.id)).attempts.length;
    await until(async () => (await attempts(own)) === 2);
    assert.deepEqual(await Promise.all(later.map(attempts)), [1, 1]);
  } finally {
    await api("PATCH", "/v1/settings", { health_window: null });
  }
}

/**
 * Transfers leadership to a node other than the one that serves the page. Returns the node that
 * serves the page (own), the new leader (leader) and the remaining node (third).
 * @param {Tools} t
 */
async function roles({ cluster, url, api }) {
  const own = cluster.nodes.find((n) => n.url === url);
  const [leader, third] = cluster.nodes.filter((n) => n !== own);
  assert.ok(own && leader && third);
  await transferLeadership(api, leader.id);
  return { own, leader, third };
}

/** @param {Tools} t */
async function pages_and_actions_survive_node_failures(t) {
  const { page, api, visit, expectText, button, state } = t;
  const paths = await makeExamples(api, "some text");
  const { own, leader, third } = await roles(t);
  await visit("jobs/new?type=once");
  await api("PATCH", "/v1/settings", { health_grace: "1s" });
  await leader.kill();
  await button("Submit").click();
  await state("pending");
  for (const path of paths) await visit(path);
  assert.equal((await api("GET", "/v1/jobs?type=once")).jobs.length, 1);

  await visit("jobs");
  await third.kill();
  await expectText("no leader");
  await page.locator(".health.critical").getByText("cannot reach a leader").waitFor();
  await page.locator(".stale").waitFor();
  await own.kill();
  await page.locator(".health.unknown").getByText("Cannot reach the node").waitFor();
  await expectText(/^updated .* ago$/);
  assert.ok(
    await page.getByRole("row", { name: "once" }).isVisible(),
    "the job list must stay visible while the node is down",
  );
  const restarted = own.restart();
  await page.locator(".health.critical").getByText("cannot verify your session").waitFor();
  await Promise.all([restarted, leader.restart(), third.restart()]);
  await page.locator(".health.critical").waitFor({ state: "detached" });
  await api("POST", "/v1/jobs", { type: "afterwards" });
  await expectText("afterwards");
  await page.locator(".stale").waitFor({ state: "detached" });
  await expectText(/^live$/);
}

/** @param {Tools} t */
async function verify_back_up_drain_and_remove_a_node(t) {
  const { page, visit, expectText, runAction } = t;
  const { own, third } = await roles(t);
  const card = (/** @type {{id: string}} */ node) => page.locator(".card", { hasText: node.id });
  await visit("cluster");
  await runAction("Verify");
  await expectText("All nodes are consistent");
  const [file] = await Promise.all([page.waitForEvent("download"), runAction("Download backup")]);
  const path = await file.path();
  await t.shell(`orrery cluster recover --dry-run --data ${path}.data --from-backup ${path}`); // validates the file
  await runAction("Make leader", {}, card(own));
  await card(own).getByText("leader", { exact: true }).waitFor();
  await runAction("Drain", {}, card(third));
  await runAction("Stop draining", undefined, card(third));
  await expectText("accepts agents again");
  await runAction("Remove", {}, card(third));
  await expectText("2 nodes");
}
