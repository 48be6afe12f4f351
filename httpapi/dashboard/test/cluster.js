// Tests that reconfigure the cluster or kill its nodes.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { makeExamples } from "./examples.js";
import { transferLeadership, until } from "./harness.js";

/** @typedef {import("./pages.test.js").Tools} Tools */

export const clusterTests = [
  an_old_alert_retries_only_its_own_incident,
  pages_and_actions_survive_node_failures,
  a_bulk_retry_survives_a_failover,
  a_live_log_survives_a_failover,
  a_save_without_a_quorum_has_an_unknown_outcome,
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
async function a_bulk_retry_survives_a_failover(t) {
  const { page, api, visit, button, confirm, expectText } = t;
  const count = 300;
  await api("POST", "/v1/jobs/batch", Array(count).fill({ type: "fail", payload: { permanent: true } }));
  await until(async () => (await api("GET", "/v1/dead-letters")).total === count);
  await api("POST", "/v1/queues/default/pause");
  const { leader } = await roles(t);

  // Slow the operation down, so that the leader dies in the middle of it.
  await page.route("**/v1/operations", (r) =>
    r.continue({ postData: { ...r.request().postDataJSON(), per_second: 50 } }),
  );
  await visit("jobs?filter=state%3Dfailed");
  await button("Retry all").click();
  await confirm();
  await expectText(/^[1-9]\d* of 300 jobs retried/);
  await leader.kill();
  try {
    await expectText(/^300 jobs retried/);
    assert.deepEqual((await api("GET", "/v1/stats")).counts, { pending: count });
    assert.equal((await api("GET", "/v1/operations")).operations.length, 1);
  } finally {
    await leader.restart();
  }
}

/** @param {Tools} t */
async function a_live_log_survives_a_failover(t) {
  const { page, api, visit, cluster } = t;
  const { leader } = await roles(t);
  const gate = join(cluster.data, "log-gate");
  const script = `i=0; until [ -e ${gate} ]; do i=$((i+1)); echo $i; sleep 0.1; done; echo last`;
  const job = await api("POST", "/v1/jobs", { type: "exec", payload: { argv: ["sh", "-c", script] } });
  const lines = () => page.locator(".log .line > span").allInnerTexts();
  await visit(`jobs/${job.id}`);
  await until(async () => (await lines()).length > 5);
  await leader.kill();
  try {
    await api("POST", "/v1/jobs", { type: "echo" }); // waits for the next leader
    writeFileSync(gate, "");
    await until(async () => (await lines()).at(-1) === "last");
    const numbers = (await lines()).slice(0, -1);
    assert.deepEqual(
      numbers,
      Array.from(numbers, (_, i) => String(i + 1)),
      "each line must appear once",
    );
  } finally {
    await leader.restart();
  }
}

/** @param {Tools} t */
async function a_save_without_a_quorum_has_an_unknown_outcome(t) {
  const { page, api, visit, button, dialog } = t;
  const { own, leader, third } = await roles(t);
  await transferLeadership(api, own.id);
  await visit("limits");
  await button("New limit").first().click();
  await dialog.getByLabel("key").fill("db");
  await dialog.getByLabel("concurrency").fill("3");
  // The leader usually accepts the write, because it has not yet noticed that its followers are dead.
  const killFollowers = async (/** @type {import("playwright-core").Route} */ route) => {
    await Promise.all([leader.kill(), third.kill()]);
    await route.continue();
  };
  await page.route("**/v1/limits/db", killFollowers, { times: 1 });
  await button("Save", dialog).click();
  const message = await dialog.getByRole("alert").innerText();

  await Promise.all([leader.restart(), third.restart()]);
  await api("POST", "/v1/jobs", { type: "echo" }); // waits for the next leader
  const wasSaved = (await api("GET", "/v1/limits")).limits.length > 0;
  if (wasSaved) assert.match(message, /may have been saved/);
  await button("Save", dialog).click();
  await t.expectText("Limit db saved");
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
