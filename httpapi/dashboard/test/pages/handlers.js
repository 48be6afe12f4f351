// Tests of features that need an SDK handler: streamed output, durable steps and child jobs.

import assert from "node:assert/strict";
import { once } from "node:events";
import WebSocket from "ws";
import { token, until } from "../harness.js";

/** @typedef {import("../pages.test.js").Tools} Tools */

/**
 * Connects a fake agent (see docs/reference/agent-protocol.md) that passes each dispatch and step
 * acknowledgment to handle. Returns a function that disconnects it.
 * @param {Tools} t
 * @param {string} type
 * @param {(message: any, reply: (kind: string, fields: object) => void) => void} handle
 * @param {object} [options] the options that its task declares
 */
async function connectAgent({ url, namespace }, type, handle, options = {}) {
  const headers = { Authorization: "Bearer " + token, "Orrery-Namespace": namespace };
  const socket = new WebSocket(url + "/v1/agents/connect", "orrery.v1.json", { headers });
  const send = (/** @type {object} */ message) => socket.send(JSON.stringify([message]));
  socket.on("message", (frame) => {
    for (const message of JSON.parse(String(frame))) {
      const { job, fence } = message.dispatch ?? message.step_ack ?? {};
      if (message.dispatch) send({ ack: { job, fence } });
      if (job) handle(message, (kind, fields) => send({ [kind]: { job, fence, ...fields } }));
    }
  });
  await once(socket, "open");
  send({ hello: { protocol: 1, id: "shop", capabilities: [{ type }], declarations: { [type]: options }, slots: 1 } });
  return () => socket.close();
}

/** @param {Tools} t */
const takeOrders = (t) =>
  connectAgent(t, "order", ({ dispatch, step_ack }, reply) => {
    const approval = dispatch?.steps?.[1] ?? step_ack?.page?.outcomes?.[0];
    if (dispatch && !dispatch.steps) {
      reply("chunk", { data: "paid" });
      reply("step", { name: "charge", result: "ch_7", output_size: 7 });
      reply("chunk", { data: "draft", offset: 7 });
    } else if (approval) {
      reply("chunk", { data: "<b>packed</b>" });
      reply("result", { outcome: "completed", result: approval.result });
    } else if (step_ack?.pending) {
      reply("step", { name: "", seq: 1, poll: { seen: 1, waits: ["approval"] } });
    } else if (step_ack?.page) {
      reply("result", { outcome: "suspended", waits: ["approval"] });
    } else {
      reply("step", { name: "approval", wait: { signal: "approved", timeout_ms: 3_600_000 } });
    }
  });

/**
 * Handles jobs of type "group", whose payload is a list of children.
 * @param {Tools} t
 */
const takeGroups = (t) =>
  connectAgent(t, "group", ({ dispatch, step_ack }, reply) => {
    const jobs = dispatch?.payload;
    const error = step_ack?.outcome?.error && { kind: "child_failed", message: "a child failed", step: "all" };
    if (jobs) reply("step", { name: "all", children: { kind: "map", count: jobs.length, jobs } });
    else if (step_ack.pending) reply("result", { outcome: "suspended", waits: ["all"] });
    else reply("result", { outcome: error ? "failed" : "completed", error });
  });

/** @param {Tools} t */
export async function the_tree_leads_to_the_failed_child(t) {
  const { page, api, visit, expectText, button } = t;
  const group = (/** @type {object[]} */ ...payload) => ({ type: "group", payload, max_attempts: 1 });
  const broken = { type: "fail", payload: { message: "<b>bad frame</b>", permanent: true } };
  await api("PUT", "/v1/workflows/review", { workflow: "review", steps: [{ id: "check", job: "echo" }] });
  const leave = await takeGroups(t);
  const echoes = Array(20).fill({ type: "echo" });
  const { id } = await api("POST", "/v1/jobs?wait=50s", group(...echoes, group({ workflow: "review" }), group(broken)));
  leave();
  await visit(`jobs/${id}`);
  const links = page.locator(".timeline a", { hasText: /#|check/ });
  await expectText("17 more children");
  assert.match((await links.allInnerTexts()).join(), /^group #\d+,fail #\d+(,echo #\d+){4}$/);
  assert.deepEqual(await page.locator(".timeline .wrong").allInnerTexts(), ["<b>bad frame</b>"]);

  await button("Show more").click();
  await button(/details of group/)
    .nth(1)
    .click();
  await button(/details of review/).click();
  await links.getByText("check").waitFor();

  await links.getByText("check").click();
  await page.locator(".pane h2", { hasText: "check" }).waitFor();

  await links.getByText("fail #").click();
  await page.locator(".pane").getByRole("link", { name: "fail #" }).click();
  await page.locator(".page-head").getByText("root:").waitFor();
  assert.equal(await button("Retry").count(), 0);
  await page.locator(".page-head a").last().click();
  await button("Retry").waitFor();
}

/** @param {Tools} t */
export async function steps_a_signal_and_output(t) {
  const { page, api, visit, button, confirm, state } = t;
  const { id } = await api("POST", "/v1/jobs", { type: "order" });
  await visit(`jobs/${id}`);
  let leave = await takeOrders(t);
  await page.getByRole("link", { name: "charge" }).click();
  await page.locator(".pane .json").getByText("ch_7").waitFor();
  await button("Send signal").click();
  leave(); // the fake agent sends no heartbeats, so disconnect it before it times out
  await confirm({ Input: '{"by": "ann"}' });
  leave = await takeOrders(t);
  await page.locator('pre[aria-label="Output"]').getByText("<b>packed</b>").waitFor();
  assert.match(await page.locator('pre[aria-label="Output"]').innerText(), /^"paid"\n"<b>packed/);
  await state("completed");
  leave();
  assert.deepEqual((await api("GET", `/v1/jobs/${id}`)).result, { by: "ann" });
}

/** @param {Tools} t */
export async function a_finished_job_shows_its_output_as_text(t) {
  const { page, api, visit } = t;
  const markup = "<img src=x onerror=alert(1)>";
  const leave = await connectAgent(t, "export", ({ dispatch }, reply) => {
    if (dispatch.checkpoint) {
      reply("chunk", { data: markup });
      reply("result", { outcome: "completed", output_size: markup.length + 3 });
    } else {
      reply("chunk", { data: { row: 1 } });
      reply("checkpoint", { seq: 1, data: btoa("1"), output_size: 10 });
      reply("chunk", { data: "draft", offset: 10 });
      reply("result", { outcome: "failed", error: { message: "reset" }, output_size: 18 });
    }
  });
  const { id } = await api("POST", "/v1/jobs?wait=50s", { type: "export", retry: { initial: "10ms" } });
  leave();

  await visit(`jobs/${id}`);
  const output = page.locator('pre[aria-label="Output"]');
  await output.getByText(markup).waitFor();
  assert.equal(await output.textContent(), `{"row":1}\n"${markup}"\n`);
  assert.equal(await output.locator("img").count(), 0);
}

/** @param {Tools} t */
export async function an_attempt_without_an_output_size_shows_its_output(t) {
  const { page, api, visit } = t;
  // An attempt that outlasts its grace period has no output size either.
  const leave = await connectAgent(t, "stuck", (_, reply) => {
    reply("chunk", { data: "last words" });
    reply("result", { outcome: "timed_out" });
  });
  const { id, attempts } = await api("POST", "/v1/jobs?wait=50s", { type: "stuck", max_attempts: 1 });
  leave();
  assert.equal(attempts[0].outcome, "timed_out");

  await visit(`jobs/${id}`);
  await page.locator('pre[aria-label="Output"]').getByText("last words").waitFor();
}

/**
 * Handles jobs of type "saga". The first shipment fails and is refunded. A later one waits in a race.
 * @param {Tools} t
 */
function takeSagas(t) {
  const error = { kind: "error", message: "no truck", permanent: true, step: "ship" };
  const race = { kind: "race", count: 0, waits: [{ signal: "delivered" }, { timeout_ms: 3_600_000 }] };
  let isRetry = false;
  return connectAgent(t, "saga", ({ dispatch, step_ack }, reply) => {
    if (dispatch) {
      isRetry = !!dispatch.epoch;
      return reply("step", { name: "", seq: 1, cleanup_ms: 3_600_000 });
    }
    switch (step_ack.name) {
      case "charge":
        return reply("step", {
          after: 1,
          ...(isRetry ? { name: "delivery", children: race } : { name: "ship", attempt: 1, error }),
        });
      case "ship":
        return reply("step", { name: "refund", after: 2, result: "re_7" });
      case "refund":
        return reply("result", { outcome: "failed", error });
      case "delivery":
        return reply("result", { outcome: "suspended", waits: ["delivery"] });
      default:
        return reply("step", { name: "charge", result: "ch_7" });
    }
  });
}

/** @param {Tools} t */
export async function retry_from_a_step_and_force_a_cancellation(t) {
  const { page, api, visit, button, confirm, state, expectText } = t;
  const { id } = await api("POST", "/v1/jobs", { type: "saga" });
  await api("POST", `/v1/jobs/${id}/signals/approved`, {});
  await visit(`jobs/${id}`);
  let leave = await takeSagas(t);
  await button("Retry from step").waitFor();
  leave();
  assert.equal(await button(/^Retry$/).count(), 0);
  await button("Retry from step").click();
  const dialog = page.locator("dialog");
  await dialog.getByText("dropped: approved").waitFor();
  assert.match((await dialog.locator("li").allInnerTexts()).join(), /^ship\s+failed,refund\s+completed$/i);
  await dialog.getByRole("combobox").selectOption("charge");
  await dialog.locator("li").getByText("charge").waitFor();
  await dialog.getByRole("button", { name: "Retry" }).click();

  leave = await takeSagas(t);
  await state("suspended");
  leave();
  await button("Send delivered").waitFor();
  assert.equal(await page.locator(".attempts li").count(), 1);
  await api("POST", `/v1/jobs/${id}/cancel`, {});
  await expectText("may clean up until");
  await button("Force cancel").click();
  await confirm();
  await state("cancelled");
}

/** @param {Tools} t */
export async function a_run_shows_what_its_handler_waits_for(t) {
  const { page, api, visit } = t;
  await api("PUT", "/v1/workflows/shop", { workflow: "shop", steps: [{ id: "buy", job: "order" }] });
  const leave = await takeOrders(t);
  const { id } = await api("POST", "/v1/workflows/shop/runs", {});
  await until(async () => (await api("GET", `/v1/runs/${id}`)).steps[0]?.steps?.suspended);
  leave();
  await visit(`runs/${id}`);
  await page.locator(".inner-steps").getByText("waiting for signal approved").waitFor();
}

/** @param {Tools} t */
export async function the_type_page_and_the_preview_show_declared_options(t) {
  const { page, api, visit, expectText } = t;
  await api("PUT", "/v1/types/letter", { defaults: { timeout: "1m" } });
  const leave = await connectAgent(t, "letter", () => {}, { queue: "intl", timeout: "1h" });
  await until(async () => (await api("GET", "/v1/types/letter")).effective_options[0].queues);

  await visit("types/letter");
  await expectText("Options of jobs submitted to default");
  await page.getByText("intl declared by the task").waitFor();
  await page.getByText("1m default of the job type").first().waitFor();

  await visit("jobs/new?type=letter");
  const preview = page.getByLabel("Dry run result");
  await preview.getByText("The job would have to wait.").waitFor();
  await preview.getByText("intl declared by the task").waitFor();
  leave();
}

/** @param {Tools} t */
export async function a_task_is_listed_and_suggested_before_its_first_job(t) {
  const { page, api, visit } = t;
  const leave = await connectAgent(t, "letter", () => {}, { queue: "intl" });
  await until(async () => (await api("GET", "/v1/types")).types.length);

  await visit("types");
  await page.getByRole("link", { name: "letter", exact: true }).waitFor();
  await visit("jobs/new?type=let");
  await page.locator('option[value="letter"]').waitFor({ state: "attached" });
  leave();
}

/** @param {Tools} t */
export async function a_saved_schedule_still_inherits_the_options_of_its_task(t) {
  const { page, api, visit, expectText } = t;
  const leave = await connectAgent(t, "letter", () => {}, { queue: "intl", unique: true, delay: "1h" });
  await until(async () => (await api("GET", "/v1/types")).types.length);
  const before = await api("PUT", "/v1/schedules/letters", { expressions: "@yearly", template: { type: "letter" } });

  await visit("schedules/letters/edit");
  await page.getByLabel("Description").fill("yearly");
  await page.getByRole("button", { name: "Save" }).click();
  await expectText("Schedule letters saved");
  const after = await api("GET", "/v1/schedules/letters");
  assert.deepEqual(
    [after.template.queue, after.template, after.inherited],
    ["intl", before.template, before.inherited],
  );
  leave();
}
