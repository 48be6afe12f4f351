// Tests of the rollout list and of the targets and actions on a rollout's run page.

import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { until } from "../harness.js";

/** @typedef {import("../pages.test.js").Tools} Tools */

/**
 * Returns the tile with the given name, such as "ant: succeeded".
 * @param {Tools["page"] | import("../browser.js").Locator} within
 * @param {string} name
 */
const tile = (within, name) => within.getByRole("radio", { name, exact: true });

// A command fails on an agent while the directory has a file named STAGE-AGENT.
const deploy = `workflow: deploy
input:
  dir: {type: string}
steps:
  - id: machines
    agents:
      match: id=*
      batch: [1, 100%]
      tolerate: 1
      tolerate_unreachable: 1
      between: [{id: ask, approval: {message: "Continue?", allow_self: true}}]
    job: exec
    with: {argv: [test, "!", -e, "\${{ input.dir }}/install-\${{ item }}"]}
    compensate:
      job: exec
      with: {argv: [test, "!", -e, "\${{ input.dir }}/restore-\${{ item }}"]}
`;

/** @param {Tools} t */
export async function targets_update_live_and_are_retried_and_rolled_back(t) {
  const { page, api, visit, button, runAction, state, startAgent, tabTo } = t;
  const dir = mkdtempSync(join(tmpdir(), "orrery-rollout-"));
  const kills = await Promise.all(["bee", "cat", "dog"].map((id) => startAgent(id)));
  try {
    for (const name of ["install-cat", "restore-bee"]) writeFileSync(join(dir, name), "");
    await api("POST", "/v1/agents/dog/shutdown");
    await until(async () => (await api("GET", "/v1/agents/dog")).status === "left");
    await api("PUT", "/v1/workflows/deploy", deploy);
    const run = await api("POST", "/v1/workflows/deploy/runs", { input: { dir } });
    const batch = (/** @type {string} */ name) => page.getByRole("group", { name, exact: true });
    const details = batch("Selected target");

    await visit(`runs/${run.id}`);
    await tile(batch("Batch 1"), "ant: succeeded").waitFor();
    await tile(batch("Batch 2"), "cat: pending").waitFor();
    await tile(batch("No batch"), "dog: unreachable").waitFor();
    await button("Approve").waitFor();
    // Approve through the API, so that only the change stream can update the page.
    const [waiting] = (await api("GET", `/v1/runs/${run.id}?graph=true`)).waiting;
    await api("POST", `/v1/runs/${waiting.run}/steps/${waiting.step}/approve`, {});
    await state("completed");
    await batch("Batch 2").getByText("1 succeeded, 1 failed").waitFor();
    for (const name of ["4 targets", "2 succeeded", "1 failed", "1 unreachable"])
      await button(name, batch("Filter targets")).waitFor();

    // The failed target is selected by default, and the arrow keys select the others.
    await details.getByText("exit status 1").waitFor();
    await tabTo(tile(page, "cat: failed"));
    await page.keyboard.press("ArrowLeft");
    await details.getByRole("link", { name: "bee" }).waitFor();
    await page.keyboard.press("ArrowLeft");
    await page.keyboard.press("ArrowLeft");
    await details.getByText("the agent has shut down").waitFor();
    await button("1 failed", batch("Filter targets")).press("Enter");
    await tile(page, "bee: succeeded").waitFor({ state: "detached" });
    await tile(page, "cat: failed").click();
    await details.getByRole("link", { name: /^job \d+$/ }).click();
    await state("failed");
    await page.goBack();

    rmSync(join(dir, "install-cat"));
    await runAction("Retry", {});
    await tile(page, "cat: succeeded").waitFor();
    await state("completed");

    await runAction("Roll back", { Reason: "too slow" });
    await tile(page, "bee: succeeded, not restored").waitFor();
    await details.getByRole("heading", { name: "Rollback error" }).waitFor();
    await state("failed");
    await page.getByRole("img", { name: "1 unreachable, 2 restored, 1 not restored" }).waitFor();
    await visit("rollouts");
    await page.getByRole("row", { name: "rollback incomplete 2 of 3 restored" }).getByRole("link").click();
    await state("failed");
    rmSync(join(dir, "restore-bee"));
    await runAction("Retry", {});
    await button("3 restored").waitFor();
    await state("cancelled");
    for (const label of ["Retry", "Roll back"]) assert.equal(await button(label).count(), 0, label);

    await visit(`runs/${run.id}?step=machines`);
    await page.locator(".targets header").getByText("rolled back").waitFor();
    await page.locator(".node", { hasText: "3 restored" }).waitFor();
    await page.getByText("Before the rollback").waitFor();
    assert.equal(await page.locator(".parts-bar .good").count(), 0, "no machine has the change");
    await visit("rollouts");
    await page.getByRole("row", { name: "rolled back 3 restored" }).waitFor();
  } finally {
    await Promise.all(kills.map((kill) => kill()));
    rmSync(dir, { recursive: true });
  }
}

/** @param {Tools} t */
export async function only_agents_steps_have_targets_and_only_rollouts_are_listed(t) {
  const { page, api, visit, button, runAction, state } = t;
  const each = { id: "each", foreach: [1], job: "echo" };
  const steps = [
    each,
    { id: "first", agents: "id=ant", job: "echo" },
    { id: "outer", foreach: [1], steps: [{ id: "nested", agents: "id=ant", job: "echo" }] },
    { id: "second", agents: "id=ant", steps: [{ id: "hold", wait: { signal: "never" } }] },
  ];
  await api("PUT", "/v1/workflows/plain", { workflow: "plain", steps: [each] });
  await api("PUT", "/v1/workflows/several", { workflow: "several", steps });
  const plain = await api("POST", "/v1/workflows/plain/runs", {});
  await api("POST", "/v1/workflows/several/runs", {});
  await api("POST", "/v1/rollouts", { match: "id=ant", command: ["echo", "installed"] });
  const requested = new Set();
  page.on("request", (r) => /\/targets\?/.test(r.url()) && requested.add(new URL(r.url()).searchParams.get("step")));

  await visit(`runs/${plain.id}`);
  await state("completed");
  await page.getByRole("navigation").getByRole("link", { name: "Rollouts" }).click();
  await page.getByRole("row", { name: /echo installed id=ant 1 of 1 succeeded/ }).waitFor();
  assert.equal(await page.getByRole("row", { name: "plain" }).count(), 0);

  await page.getByRole("row", { name: "several" }).getByRole("link").click();
  const card = (/** @type {string} */ step) => page.locator(".card", { hasText: "Targets of " + step });
  await tile(card("first"), "ant: succeeded").waitFor();
  await tile(card("second"), "ant: running").click();
  await card("second")
    .getByRole("link", { name: /^run \d+$/ })
    .waitFor();
  assert.equal(await button("Roll back").count(), 0, "the workflow has no compensations");
  await runAction("Pause", {});
  await runAction("Resume");
  await runAction("Cancel", {});
  await tile(card("second"), "ant: failed").waitFor();
  assert.deepEqual([...requested].sort(), ["first", "second"]);
}

/** @param {Tools} t */
export async function ten_thousand_targets_are_counts_and_pages({ page, api, visit, button, expectText }) {
  const run = await api("POST", "/v1/rollouts", { match: "id=ant", command: ["true"] });
  // Replace the response, because the test cannot start this many agents.
  const targets = Array.from({ length: 10_000 }, (_, i) => ({
    agent: "host-" + i,
    batch: 1 + Math.floor(i / 400),
    ...(i === 9000 ? { state: "unknown", error: { kind: "lost", message: "lease expired" } } : { state: "succeeded" }),
  }));
  await page.route(/\/targets\?/, (r) => r.fulfill({ json: { step: "rollout", targets } }));
  await visit(`runs/${run.id}`);
  await button("9,999 succeeded").waitFor();
  await expectText("lease expired");
  const tiles = page.locator(".target");
  assert.equal(await tiles.count(), 500);
  await page.locator(".target-batch", { hasText: "Batch 2" }).getByText("400 succeeded").waitFor();
  await button("Next").press("Enter");
  await expectText("501 to 1,000 of 10,000");
  await page.getByLabel("host-999: succeeded").waitFor();
  await button("1 unknown").click();
  await tiles.getByText("host-9000").waitFor();
  await button("10,000 targets").click();
  await page.getByLabel("Find an agent").fill("HOST-777");
  await tiles.getByText("host-7779").waitFor();
  assert.equal(await tiles.count(), 11);
}

/** @param {Tools} t */
export async function a_step_without_a_rollback_is_listed_as_still_deployed({ page, api, visit }) {
  const steps = [
    { id: "a", agents: "id=ant", job: "echo", compensate: { job: "echo" } },
    { id: "b", agents: "id=ant", job: "echo" },
    { id: "c", job: "fail", with: { message: "broken", permanent: true } },
  ];
  await api("PUT", "/v1/workflows/two", { workflow: "two", on_failure: "compensate", steps });
  await api("POST", "/v1/workflows/two/runs", {});
  await visit("rollouts");
  await page.getByRole("row", { name: "1 of 2 steps rolled back a: 1 restored; b: 1 of 1 succeeded" }).waitFor();
}
