// The bulk form of an action gives the same warnings as the single one, and explains its rejections.

import assert from "node:assert/strict";
import { until } from "../harness.js";

/** @typedef {import("../pages.test.js").Tools} Tools */

/**
 * Presses a button, checks that its dialog has a warning, and closes the dialog.
 * @param {Tools} t
 * @param {string | RegExp} label
 * @param {string | RegExp} warning
 */
async function expectWarning({ page, button, dialog, enter }, label, warning) {
  await enter(button(label).first());
  await dialog.getByText(warning).waitFor();
  await page.keyboard.press("Escape");
  await dialog.waitFor({ state: "detached" });
}

/**
 * Checks an action's warning on a job's page, for the selected job, and for all jobs that match a filter.
 * @param {Tools} t
 * @param {{id: number, type: string}} job
 * @param {string} label
 * @param {string} warning
 */
async function expectJobWarning(t, { id, type }, label, warning) {
  await t.visit(`jobs/${id}`);
  await expectWarning(t, label, warning);
  await t.visit(`jobs?filter=type%3D${type}`);
  await t.page.getByLabel(`Select ${id}`, { exact: true }).check();
  await expectWarning(t, label, warning);
  await t.enter(t.button("Select all"));
  await expectWarning(t, new RegExp(`^${label} \\d`), warning);
}

/** @param {Tools} t */
export async function a_bulk_action_on_jobs_has_the_warnings_of_a_single_one(t) {
  const { api, visit, cluster, namespace } = t;
  const running = await api("POST", "/v1/jobs", { type: "sleep", payload: { for: "1h" } });
  await until(async () => (await api("GET", `/v1/jobs/${running.id}`)).state === "running");
  await expectJobWarning(t, running, "Cancel", "will be asked to stop");

  const stop = await cluster.startShopWorker(namespace);
  await api("POST", "/v1/jobs?wait=50s", { type: "order.ship", payload: { address: "nowhere" } });
  await stop();
  const child = (await api("GET", "/v1/jobs?state=failed")).jobs.find((/** @type {any} */ job) => job.parent);
  await expectJobWarning(t, child, "Delete", "can then no longer resume this child");
  await visit("dead-letters");
  await expectWarning(t, "Delete", "can then no longer resume this child");
}

/** @param {Tools} t */
export async function a_bulk_action_on_runs_and_agents_has_the_warnings_of_a_single_one(t) {
  const { api, visit, startAgent } = t;
  const broken = { workflow: "broken", steps: [{ job: "fail", with: { permanent: true } }] };
  await api("PUT", "/v1/workflows/broken", broken);
  const run = await api("POST", "/v1/workflows/broken/runs", {});
  await until(async () => (await api("GET", `/v1/runs/${run.id}`)).finished_at);
  await api("PUT", "/v1/workflows/broken", { ...broken, description: "fixed" });
  await visit(`runs/${run.id}`);
  await expectWarning(t, "Retry", "uses version 1 of broken");
  await visit("runs?filter=state%3Dfailed+workflow%3Dbroken");
  await expectWarning(t, "Retry recent runs", /retries the runs.*uses version 1 of broken/s);

  await startAgent("bee").then((kill) => kill());
  await until(async () => (await api("GET", "/v1/agents/bee")).status !== "ready");
  for (const path of ["agents/bee", "agents?select=id%3Dbee"]) {
    await visit(path);
    for (const label of ["Drain", "Restart", "Shut down"]) await expectWarning(t, label, /Not connected: .*bee/);
  }
}

/** @param {Tools} t */
export async function a_rejected_job_says_why(t) {
  const { page, api, visit, button, enter, confirm } = t;
  const ordered = { type: "unhandled", ordering_key: "k" };
  const front = await api("POST", "/v1/jobs", ordered);
  const { id } = await api("POST", "/v1/jobs", ordered);
  const result = page.locator(".toast.error", { hasText: `in line behind job ${front.id}` });

  await visit("jobs?filter=state%3Dscheduled");
  for (const select of [() => page.getByLabel(`Select ${id}`).check(), () => enter(button("Select all"))]) {
    await select();
    await enter(button(/^Edit/));
    await confirm({ Delay: "0s" });
    await confirm();
    assert.match(await result.innerText(), new RegExp(`^0 jobs updated.*job ${id}`, "is"));
    await result.getByLabel("Dismiss").click();
  }
  await enter(button("Select all"));
  assert.ok(await button("Retry 0").isDisabled());
}

/** @param {Tools} t */
export async function a_slow_search_is_refreshed_after_the_users_own_operation(t) {
  const { page, api, visit, button, confirm, dialog, expectText } = t;
  const failure = { type: "fail", payload: { message: "no such user", permanent: true } };
  await api("POST", "/v1/jobs/batch", Array(250).fill(failure));
  await until(async () => (await api("GET", "/v1/dead-letters")).total === 250);
  await api("POST", "/v1/queues/default/pause");
  // The page repeats a search of one second only every few minutes.
  await page.route(/\/v1\/(jobs|dead-letters)\?/, async (route) => {
    const { pathname, search } = new URL(route.request().url());
    const json = await api("GET", pathname + search);
    await route.fulfill({ json, headers: { "Server-Timing": "search;dur=1000" } }).catch(() => {});
  });

  await visit("dead-letters?filter=" + encodeURIComponent('text="no such user"'));
  await button("Retry group").click();
  await dialog.getByText("To match only errors, use error=").waitFor();
  await confirm();
  await expectText(/^0 jobs failed with no attempts left/);

  await visit("jobs?filter=state%3Dpending+text%3Duser");
  await button("Select all").click();
  await t.enter(button("Cancel 250"));
  await confirm();
  await expectText("No jobs match the filter.");
}
