// Tests that every action that a node can suggest becomes a button or a link that works.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import { until } from "../harness.js";

/** @typedef {import("../pages.test.js").Tools} Tools */

/** One action of each kind, from cli/advice_test.go. Their jobs, batches and runs have the ID 1. */
const actions = readFileSync(new URL("../actions_gen.ndjson", import.meta.url), "utf8")
  .trim()
  .split("\n");

/**
 * Creates the subjects of the actions, and returns their IDs by collection.
 * @param {Tools["api"]} api
 * @returns {Promise<Record<string, number>>}
 */
async function createSubjects(api) {
  for (const name of ["yearly", "often"])
    await api("PUT", "/v1/schedules/" + name, { expressions: ["@yearly"], template: { type: "ok" } });
  await api("PUT", "/v1/limits/a%2Fb", { concurrency: 1 });
  await api("PUT", "/v1/channels/ops", { type: "webhook", url: "http://127.0.0.1:1/" });
  await api("PUT", "/v1/alerts/oncall", { channel: "ops", events: ["run.failed"] });
  await api("PUT", "/v1/workflows/waits", { workflow: "waits", steps: [{ wait: { signal: "go" } }] });
  const run = await api("POST", "/v1/workflows/waits/runs", {});
  const job = await api("POST", "/v1/jobs", { type: "ok", delay: "1h" });
  const batch = await api("POST", "/v1/batches", { open: true });
  for (const path of [`runs/${run.id}`, "queues/default", "types/ok", "limits/a%2Fb"])
    await api("POST", `/v1/${path}/pause`);
  return { jobs: job.id, runs: run.id, batches: batch.id };
}

/**
 * Pushes a job to an endpoint that responds with a gateway timeout, and returns its ID once it is held.
 * @param {Tools["api"]} api
 * @param {Tools["startAgent"]} startAgent
 * @returns {Promise<number>}
 */
async function createHeldJob(api, startAgent) {
  const endpoint = createServer(async (request, response) => {
    if (JSON.parse(await text(request)).probe) response.end('{"ready":true}');
    else response.writeHead(504).end();
  }).unref();
  await once(endpoint.listen(0, "127.0.0.1"), "listening");
  const { port } = /** @type {import("node:net").AddressInfo} */ (endpoint.address());
  const kill = await startAgent("pusher", "--push", `pushed=http://127.0.0.1:${port}/`);
  const { id } = await api("POST", "/v1/jobs", { type: "pushed", timeout: "10m" });
  await until(async () => (await api("GET", `/v1/jobs/${id}`)).held_until);
  await kill();
  endpoint.close();
  return id;
}

/** @param {Tools} t */
export async function every_action_is_a_button_or_a_link({ page, api, visit, enter, dialog, confirm, startAgent }) {
  const heldJob = await createHeldJob(api, startAgent);
  const ids = await createSubjects(api);
  const { id } = await api("POST", "/v1/jobs", { type: "ok", delay: "1h" });
  let json = {};
  await page.route(`**/v1/jobs/${id}/explain`, (route) => route.fulfill({ json }));
  for (const line of actions) {
    const { kind, path } = JSON.parse(line);
    const subject = kind === "release_job" ? heldJob : ids[path.split("/")[2]];
    const action = JSON.parse(line.replace(/(?<=["/])1(?=["/])/g, String(subject)));
    if (kind === "resume_job") await api("POST", `/v1/jobs/${action.subject}/pause`);
    // The wording is arbitrary, because the dashboard must not depend on it.
    json = {
      state: "scheduled",
      reasons: [{ text: `(${kind})` }],
      suggestions: [{ text: "x", parts: [{ text: "x", action }] }],
    };
    await visit(`jobs/${id}`);
    const control = page
      .locator(".why", { hasText: `(${kind})` })
      .locator("a, button")
      .first();
    const href = await control.getAttribute("href");
    if (href) {
      await visit(href.slice("#/".length));
      assert.doesNotMatch(await page.locator("main h1").first().innerText(), /not found/i, kind);
      continue;
    }
    const response = page.waitForResponse(
      (r) => r.request().method() === action.method && r.url().endsWith(action.path),
    );
    await enter(control);
    let isAnswered = false;
    void response.then(
      () => (isAnswered = true),
      () => {},
    );
    await until(async () => isAnswered || (await dialog.isVisible())); // a dialog may load its text first
    if (!isAnswered) await confirm();
    assert.ok((await response).ok(), kind);
    await visit("operations");
  }
}

/** @param {Tools} t */
export async function an_error_links_to_its_action({ page, url }) {
  await page.goto(`${url}/#/schedules/missing`);
  await page.getByRole("alert").getByRole("link", { name: "View schedules" }).click();
  await page.getByRole("heading", { level: 1, name: "Schedules" }).waitFor();
}
