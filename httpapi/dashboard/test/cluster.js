// What changes or breaks the cluster itself.

import assert from "node:assert/strict";
import { statSync } from "node:fs";
import { makeExamples } from "./examples.js";
import { until } from "./world.js";

/** @typedef {import("./pages.test.js").Tools} Tools */

export const inOrder = [pages_and_actions_outlive_the_leader_and_their_node, is_verified_backed_up_drained_and_shrunk];

/** Returns the node that serves the page, and the others, of which the first leads. @param {Tools} t */
async function roles({ cluster, url, api }) {
  const own = cluster.nodes.find((n) => n.url === url);
  const [leader, third] = cluster.nodes.filter((n) => n !== own);
  assert.ok(own && leader && third);
  await until(
    async () =>
      (await api("GET", "/v1/cluster")).leader === leader.id ||
      void (await api("POST", "/v1/cluster/transfer", { to: leader.id })),
  );
  return { own, leader, third };
}

/** @param {Tools} t */
async function pages_and_actions_outlive_the_leader_and_their_node(t) {
  const { page, api, go, see, button, state } = t;
  const paths = await makeExamples(api, "some text");
  const { own, leader, third } = await roles(t);
  await go("jobs/new?type=once");
  await leader.kill();
  await button("Submit").click();
  await state("pending");
  for (const path of paths) await go(path);
  assert.equal((await api("GET", "/v1/jobs?type=once")).jobs.length, 1);

  await go("jobs");
  await third.kill();
  await see("no leader");
  await own.kill();
  await see(/^as of .* ago$/);
  assert.ok(await page.getByRole("row", { name: "once" }).isVisible(), "what was shown stays");
  await Promise.all([own, leader, third].map((n) => n.restart()));
  await api("POST", "/v1/jobs", { type: "afterwards" });
  await see("afterwards");
  await see(/^live$/);
}

/** @param {Tools} t */
async function is_verified_backed_up_drained_and_shrunk(t) {
  const { page, go, see, act } = t;
  const { own, third } = await roles(t);
  const card = (/** @type {{id: string}} */ node) => page.locator(".card", { hasText: node.id });
  await go("cluster");
  await act("Verify");
  await see("All have the same rows");
  const [file] = await Promise.all([page.waitForEvent("download"), act("Download a backup")]);
  assert.ok(statSync(await file.path()).size > 10_000);
  await act("Make leader", {}, card(own));
  await card(own).getByText("leader", { exact: true }).waitFor();
  await act("Drain", {}, card(third));
  await act("Stop draining", undefined, card(third));
  await see("takes agents again");
  await act("Remove", {}, card(third));
  await see("2 nodes");
}
