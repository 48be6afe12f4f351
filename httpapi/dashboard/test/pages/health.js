// Tests of the paths from a health condition to its fix. cluster.js tests the banner while nodes are down.

import assert from "node:assert/strict";
import { until } from "../harness.js";

/** @param {import("../pages.test.js").Tools} t */
export async function an_alert_leads_to_the_error_and_a_retry_in_three_clicks(t) {
  const { page, url, api, button, dialog, expectText } = t;
  const retry = { backoff: "list", delays: ["1h"], no_jitter: true };
  for (const { kind, message, permanent } of [
    { kind: "failure_rate", message: "paper jam", permanent: false },
    { kind: "dead_letters", message: "out of ink", permanent: true },
  ]) {
    await api("POST", "/v1/jobs/batch", Array(30).fill({ type: "fail", payload: { message, permanent }, retry }));
    await until(async () => !(await api("GET", "/v1/jobs?state=pending,dispatched,running")).jobs.length);
    const condition = await until(async () =>
      (await api("GET", "/v1/health")).conditions.find((/** @type {any} */ c) => c.kind === kind && c.error),
    );
    await page.goto(url + condition.page); // the first click
    await page.locator(".why").getByText(message).waitFor();
    await button(/^Retry( now)?$/).click();
    await button(/^Retry/, dialog).click();
    await expectText("30 jobs retried");
    await page.goto("about:blank");
  }
}

/** @param {import("../pages.test.js").Tools} t */
export async function problems_are_fixed_from_the_overview({ page, api, visit, button, confirm, expectText }) {
  await api("POST", "/v1/jobs?wait=30s", { type: "fail", payload: { permanent: true } });
  await api("POST", "/v1/queues/default/pause");
  await visit("");
  await button("Retry").click();
  await confirm();
  await expectText("1 job retried");
  const paused = page.locator(".attention li", { hasText: "orrery queue resume" });
  await paused.waitFor();
  assert.doesNotMatch(await paused.innerText(), /orrery/);
  await paused.locator("summary").click();
  await expectText("orrery queue resume");
  await button("Resume").click();
  await confirm();
  await paused.waitFor({ state: "detached" });
}

/** @param {import("../pages.test.js").Tools} t */
export async function the_cluster_page_shows_versions_and_an_upgrade({ page, api, visit, expectText }) {
  const cluster = await api("GET", "/v1/cluster");
  const upgrade = { summary: "Upgrade to v9.0.0: 1 of 3 nodes upgraded." };
  await page.route(/\/v1\/cluster(\?|$)/, (route) => route.fulfill({ json: { ...cluster, upgrade } }));
  await visit("cluster");
  await expectText(upgrade.summary);
  await expectText(cluster.version);
  await expectText("Cluster version");
}
