// Tests of the application shell: sign-in, permissions, namespaces and the change stream.

import assert from "node:assert/strict";
import { pages, sections } from "../../web/pages.js";
import { token, until } from "../harness.js";

/** @typedef {import("../pages.test.js").Tools} Tools */

/** @param {Tools} t */
export async function sign_in_sign_out_and_revocation({ page, context, url, cluster, expectText }) {
  const guest = "guest-" + token;
  cluster.setTokens(`ann: ${token}\nbob: ${guest}\n`);
  await context.clearCookies();
  await page.goto(url);
  const field = page.getByLabel("Token");
  const signIn = (/** @type {string} */ text) => field.fill(text).then(() => field.press("Enter"));
  await signIn("not the token at all");
  await page.getByRole("alert").waitFor();
  await signIn(token);
  await expectText("Sign out file:ann");
  const cookies = (await context.cookies()).map((c) => [c.name, c.httpOnly, c.secure, c.sameSite]);
  assert.deepEqual(cookies, [["__Host-orrery", true, true, "Strict"]]);
  assert.equal(await page.evaluate("document.cookie"), "");
  assert.ok(!String(await page.evaluate("JSON.stringify([localStorage, sessionStorage])")).includes(token));
  await page.getByText("Sign out file:ann").click();
  await field.waitFor();
  assert.deepEqual(await context.cookies(), []);

  await until(async () => (await fetch(url + "/v1/stats", { headers: { Authorization: "Bearer " + guest } })).ok);
  await page.goto(url + "/#/queues"); // this page does not poll, so only its change stream can detect that the token is revoked
  await signIn(guest);
  await expectText("No queues yet");
  cluster.setTokens(`ann: ${token}\n`);
  await field.waitFor();
}

/** @param {Tools} t */
export async function a_viewer_is_offered_no_actions({ page, url, api, visit, expectText }) {
  // Stub the roles, so that the page can keep the shared session. access.js signs in as a real viewer.
  const viewer = { identity: "vic", roles: [{ role: "viewer", namespace: "*" }] };
  await page.route("**/v1/auth/whoami*", (r) => r.fulfill({ json: viewer }));
  const job = await api("POST", "/v1/jobs", { type: "nobody" });
  for (const path of [
    "",
    "jobs",
    `jobs/${job.id}`,
    "queues/default",
    "schedules",
    "workflows",
    "limits",
    "agents/ant",
    "cluster",
    "settings",
  ]) {
    await visit(path);
    assert.deepEqual(await page.locator("main :is(.primary, .danger, .actions button)").allTextContents(), [], path);
  }
  await page.goto(url + "/#/jobs/new");
  await expectText("requires the submit permission");
}

/** @param {Tools} t */
export async function tabs_share_one_stream({ page, context, url, api, visit, expectText }) {
  let streams = 0;
  context.on("request", (r) => r.resourceType() === "eventsource" && streams++);
  await visit("jobs");
  await expectText(/^live$/);
  const second = await context.newPage();
  await second.goto(url + "/#/jobs");
  await second.getByText("No jobs yet").waitFor();
  await api("POST", "/v1/jobs", { type: "for.both" });
  await Promise.all([expectText("for.both"), second.getByRole("gridcell", { name: "for.both" }).waitFor()]);
  assert.equal(streams, 1);
  await page.close();
  await api("POST", "/v1/jobs", { type: "for.the.second" });
  await second.getByRole("gridcell", { name: "for.the.second" }).waitFor();
  assert.equal(streams, 2);
}

/** @param {Tools} t */
export async function namespaces_settings_and_theme({ page, api, visit, expectText, button, confirm, runAction }) {
  await api("POST", "/v1/jobs", { type: "mine" });
  await visit("settings");
  await page.getByLabel("Search settings").fill("cancel_grace");
  await page.getByLabel("cancel_grace").fill("41s");
  await runAction("Save");
  await button("Reset").waitFor();
  assert.match(JSON.stringify(await api("GET", "/v1/settings")), /"41s"/);
  await runAction("Reset", {});
  await button("Reset").waitFor({ state: "detached" });

  await button("New namespace").click();
  await confirm({ name: "fresh" });
  await visit("jobs");
  await expectText("mine");
  await page.getByLabel("Namespace").selectOption("fresh");
  await expectText("No jobs yet");
  await page.getByLabel("Namespace").selectOption("default");
  await visit("settings");
  const row = page.locator("main li", { hasText: /^fresh/ });
  await runAction("Delete", {}, row);
  await row.waitFor({ state: "detached" });

  await page.getByLabel("Toggle theme").click();
  await page.reload();
  await page.locator("html[data-theme=dark]").waitFor();
}

/** @param {Tools} t */
export async function editors_ask_before_discarding_changes({ page, namespace, visit, expectText }) {
  const queues = page.locator("nav.menu").getByRole("link", { name: "Queues" });
  const picker = page.locator(".namespace select");
  for (const [path, field] of Object.entries({
    "workflows/new": page.getByRole("textbox", { name: "Definition" }),
    "schedules/new": page.getByLabel("Name *"),
    "jobs/new": page.locator("#job-type"),
  })) {
    await visit(path);
    await queues.click(); // an unchanged form does not ask
    await expectText("No queues yet");
    await visit(path);
    await field.click();
    await page.keyboard.type("draft");
    const address = page.url();
    for (const leave of [
      () => queues.click(),
      () => page.evaluate("history.back()"),
      () => picker.selectOption("default"),
      () => page.getByText("Sign out").click(),
      () => page.evaluate("location.reload()"),
    ]) {
      await Promise.all([page.waitForEvent("dialog").then((d) => d.dismiss()), leave()]);
      await until(async () => (await page.evaluate("location.href")) === address);
      assert.match(await field.evaluate((/** @type {any} */ e) => e.value ?? e.textContent), /draft/);
      assert.equal(await picker.inputValue(), namespace);
    }
    await Promise.all([page.waitForEvent("dialog").then((d) => d.accept()), page.evaluate("history.back()")]);
    await expectText("No queues yet");
  }
}

/** @param {Tools} t */
export async function going_back_restores_the_scroll_position({ page, api, visit }) {
  await api("POST", "/v1/batches", { jobs: Array(400).fill({ type: "nobody" }) });
  const [main, table] = [page.locator("main"), page.getByRole("grid")];
  // Other tests must not add a namespace or a banner, which would move the content.
  const json = await api("GET", "/v1/namespaces");
  let delayed = false;
  await page.route("**/v1/namespaces", (r) => until(() => !delayed).then(() => r.fulfill({ json })));
  await page.route("**/v1/health*", (r) => r.fulfill({ json: { status: "ok", conditions: [] } }));
  await visit("settings");
  await until(() => main.evaluate((e) => (e.scrollTo(0, 300), e.scrollTop === 300)));
  await visit("jobs");
  await until(() => table.evaluate((e) => (e.scrollTo(0, 9000), e.scrollTop === 9000))); // on the third page
  await page.locator('[aria-rowindex="256"] a').first().click();
  await table.waitFor({ state: "detached" });
  await page.goBack();
  await until(() => table.evaluate((e) => e.scrollTop === 9000));
  delayed = true; // the top of the page loads last
  await page.goBack();
  await until(() => main.evaluate((e) => e.scrollTop === 300));
  delayed = false;
  await main.locator(".items").waitFor();
  await page.evaluate(() => new Promise(requestAnimationFrame));
  assert.equal(await main.evaluate((e) => e.scrollTop), 300);
  await visit("jobs"); // a new visit starts at the top
  assert.equal(await table.evaluate((e) => e.scrollTop), 0);
}

/** @param {Tools} t */
export async function every_address_has_the_namespace({ page, context, url, namespace, api, visit, expectText }) {
  await api("POST", "/v1/jobs", { type: "mine" });
  await visit("jobs");
  await expectText("mine");
  const address = page.url();
  assert.equal(address, `${url}/#/jobs?namespace=${namespace}`);
  assert.equal(await page.locator(`a[href^="#/"]:not([href*="namespace=${namespace}"])`).count(), 0);
  await page.getByLabel("Namespace").selectOption("default");
  await page.waitForURL(/namespace=default/);
  await expectText("No jobs yet");

  const second = await context.newPage();
  await second.goto(address); // the link takes precedence over the last selection
  await second.getByRole("gridcell", { name: "mine" }).waitFor();
  await page.goBack();
  await expectText("mine");
  assert.equal(await page.getByLabel("Namespace").inputValue(), namespace);

  // A link to an unknown namespace must not lock the user out.
  await second.goto(url + "/#/jobs?namespace=missing");
  await second.reload();
  await second.getByLabel("Namespace").selectOption(namespace);
  await second.getByRole("gridcell", { name: "mine" }).waitFor();
}

/** @param {Tools} t */
export async function suggested_commands_name_the_namespace({ page, api, visit }) {
  await api("PUT", "/v1/namespaces/vacant", {});
  for (const path of ["", "agents", "batches", "rollouts"]) {
    await visit(path + "?namespace=vacant");
    const command = await page.locator("main code", { hasText: "orrery " }).first().innerText();
    assert.match(command.replace(/ -- .*/, ""), / --namespace vacant/);
  }
}

/** @param {Tools} t */
export async function the_menu_leads_to_every_page({ page, visit }) {
  const topLevel = pages.map((p) => p.path).filter((path) => !path.includes("/"));
  assert.deepEqual(sections.flatMap((s) => s.paths).sort(), topLevel.sort());
  await visit("queues");
  await page.locator("nav.menu").getByRole("link", { name: "Agents" }).click();
  await page.getByLabel("Agent selector").waitFor();
}
