// Tests of the agent pages.

import assert from "node:assert/strict";
import { until } from "../harness.js";

/** @typedef {import("../pages.test.js").Tools} Tools */

/** @param {Tools} t */
export async function cordon_and_drain_one_agent({ page, api, visit, expectText, runAction, state }) {
  await visit("agents");
  await page.getByRole("link", { name: /^ant / }).click();
  await runAction("Cordon", { Reason: "new disks" });
  await state("cordoned");
  await runAction("Uncordon", {});
  await state("ready");
  await page.locator(".items").getByText("new disks").waitFor();
  await page.getByRole("button", { name: "Cordon", exact: true }).click();
  await page.getByLabel("Pinned jobs only").check();
  await page.getByRole("dialog").getByRole("button", { name: "Cordon", exact: true }).click();
  await expectText("· pinned jobs only");
  await runAction("Uncordon", {});
  await state("ready");
  await runAction("Set desired state", { Input: '{"fan": 3}' });
  await expectText("Difference");
  const job = await api("POST", "/v1/jobs", { type: "sleep", payload: { for: "1h" } });
  await until(async () => (await api("GET", `/v1/jobs/${job.id}`)).state === "running");
  await runAction("Drain", { Timeout: "1h" });
  await expectText("1 job remaining, deadline");
  await api("POST", `/v1/jobs/${job.id}/cancel`);
  await runAction("Remove", {});
  await expectText("There are no agents");
}

/** @param {Tools} t */
export async function see_the_address_system_and_jobs_of_an_agent({ page, api, visit, expectText, startAgent }) {
  await startAgent("bee");
  const mine = await api("POST", "/v1/jobs", { type: "echo", requires: "id=ant" });
  const other = await api("POST", "/v1/jobs", { type: "echo", requires: "id=bee" });
  for (const { id } of [mine, other])
    await until(async () => (await api("GET", `/v1/jobs/${id}`)).state === "completed");
  const linkTo = (/** @type {unknown} */ id) => page.getByRole("link", { name: String(id), exact: true });
  await visit("agents/ant");
  await expectText("127.0.0.1");
  await expectText(process.platform + "/");
  await linkTo(mine.id).waitFor();
  assert.equal(await linkTo(other.id).count(), 0);
}

/** @param {Tools} t */
export async function act_on_agents_by_selector({ page, api, visit, runAction, button, startAgent, commands, shell }) {
  await Promise.all(["bee", "cat"].map((id) => startAgent(id, "--group", "web")));
  await visit("agents?view=call");
  const selector = page.getByLabel("Agent selector");
  await selector.fill("group=web");
  await startAgent("dog").then(async (kill) => button("Call all 4").waitFor().then(kill));
  await selector.press("Enter"); // the typed selector must survive the live update caused by the new agent
  await button("Call all 2").waitFor();
  await page.getByLabel("Payload").fill('{"argv": ["echo", "present"]}');
  await button("Call all 2").click();
  await page.locator("pre", { hasText: "present" }).nth(1).waitFor();
  const { cli } = await commands(button("Show command"));
  assert.match(cli, /--timeout 24h .*"keep_background":true/);
  assert.match(await shell(cli), /present/);
  await page.getByLabel("Payload").fill('{"argv": ["sleep", "600"]}');
  await button("Call all 2").click();
  await button("Cancel call").click();
  await button("Call all 2").waitFor();

  await button("List").click();
  const both = (/** @type {string} */ hasText) => page.locator(".rows .state", { hasText }).nth(1).waitFor();
  await runAction("Cordon", {});
  await both("cordoned");
  assert.equal((await api("GET", "/v1/agents/ant")).state, "ready");
  await runAction("Uncordon", {});
  await both("ready");
  const { agents } = await api("GET", "/v1/agents?selector=group%3Dweb");
  await runAction("Restart", {});
  for (const { id, session } of agents)
    await until(() => api("GET", "/v1/agents/" + id).then((a) => a.state === "ready" && a.session !== session));
  await runAction("Shut down", {});
  await both("left");
}
