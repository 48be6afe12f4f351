// Tests of the health banner. cluster.js tests it while nodes are down.

/** @param {import("../pages.test.js").Tools} t */
export async function the_banner_leads_to_a_problem_and_clears({ page, api, visit, expectText }) {
  const banner = page.locator(".health");
  const job = await api("POST", "/v1/jobs", { type: "fail", payload: { message: "out of ink", permanent: true } });
  await visit("queues");
  await banner.getByText("Warning").click();
  await banner.getByText(/^orrery dead redrive --type fail --queue default --namespace test-/).waitFor();
  await banner.getByRole("link", { name: "1 job of type fail in queue default failed permanently" }).click();
  await expectText("out of ink");
  await api("DELETE", "/v1/jobs/" + job.id);
  await banner.waitFor({ state: "detached" });
  await visit("");
  await expectText("No problems found");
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
