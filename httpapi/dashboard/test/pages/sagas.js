// Tests the page of a job whose saga is undecided or rolling back.

import assert from "node:assert/strict";
import { token, until } from "../harness.js";

/** @typedef {import("../pages.test.js").Tools} Tools */

/**
 * Runs a job that stores the compensation of a step, and whose saga is then undecided. Returns the job's ID.
 * @param {Tools} t
 * @param {boolean} [isCancelled]  Whether the job is cancelled before it fails.
 * @returns {Promise<number>}
 */
async function createUndecidedJob({ api, url, namespace }, isCancelled = false) {
  const { id } = await api("POST", "/v1/jobs", { type: "order" });
  const socket = new WebSocket(url.replace("http", "ws") + "/v1/agents/connect", {
    // @ts-expect-error Unlike a browser, Node.js accepts an object with headers.
    protocols: ["orrery.v1.json"],
    headers: { Authorization: `Bearer ${token}`, "Orrery-Namespace": namespace },
  });
  const send = (/** @type {object} */ message) => socket.send(JSON.stringify([message]));
  socket.onopen = () => send({ hello: { protocol: 1, id: "shop", capabilities: [{ type: "order" }], slots: 1 } });
  /** @type {any[]} */
  const received = [];
  socket.onmessage = (frame) => received.push(...JSON.parse(frame.data));
  const attempt = { job: id, fence: (await until(() => received.find((m) => m.dispatch))).dispatch.fence };
  const record = (/** @type {number} */ seq, /** @type {object} */ event) => {
    send({ step: { ...attempt, seq, saga: { name: "order", ...event } } });
    return until(() => received.some((m) => m.step_ack?.seq === seq));
  };

  await record(1, { action: "compensate", step: "charge", job: { type: "refund" } });
  await record(2, { action: "begin", step: "ship", attempt: 1 }); // its outcome is never reported
  if (isCancelled) await api("POST", `/v1/jobs/${id}/cancel`, { reason: "changed my mind" });
  send({ result: { ...attempt, outcome: "failed", error: { kind: "error", message: "broken", permanent: true } } });
  await until(async () => (await api("GET", `/v1/jobs/${id}`)).state === "failed");
  socket.close();
  return id;
}

/** @param {Tools} t */
export async function an_undecided_saga_can_be_rolled_back(t) {
  const { page, visit, enter, confirm } = t;
  const id = await createUndecidedJob(t);
  await visit(`jobs/${id}`);
  const steps = page.getByRole("region", { name: "Saga" });
  await steps.getByText("Not undone: charge").waitFor();
  await steps.getByText("Unknown outcome: ship").waitFor();

  await enter(page.getByRole("button", { name: "Roll back" }));
  await t.dialog.getByText("so check them first: ship").waitFor();
  await confirm();
  await page.getByRole("heading", { level: 1, name: /rolling back/ }).waitFor();
  await page.getByRole("button", { name: "Force cancel" }).waitFor();
  // None of these would have an effect.
  assert.equal(await t.button(/^(Cancel|Pause|Edit|Run now)$/).count(), 0);
  await assert.rejects(t.api("PATCH", `/v1/jobs/${id}`, { delay: "1h" }), /is rolling back its saga/);
  await visit("jobs?filter=type%3Dorder");
  await page.getByRole("grid").locator(".state", { hasText: "rolling back" }).waitFor();
}

/** @param {Tools} t */
export async function a_cancelled_saga_continues_only_after_a_warning(t) {
  const { page, api, visit, button, dialog, enter, confirm } = t;
  const id = await createUndecidedJob(t, true);
  const refusal = page.locator(".toast.error", { hasText: "cancelled during its saga" });
  const expectRefusal = async () => {
    await refusal.getByLabel("Dismiss").click();
    assert.equal((await api("GET", `/v1/jobs/${id}`)).state, "failed");
  };

  await visit("jobs?filter=state%3Dfailed");
  await page.getByLabel(`Select ${id}`, { exact: true }).check();
  await enter(button("Retry"));
  await expectRefusal();
  await enter(button("Retry all"));
  await expectRefusal();

  await visit(`jobs/${id}`);
  await t.expectText("Reason for the cancellation: changed my mind");
  await enter(button("Retry"));
  await dialog.getByText("This job was cancelled. A retry continues its saga").waitFor();
  await confirm();
  await t.state("pending");
}

/** @param {Tools} t */
export async function a_bulk_retry_counts_only_the_sagas_that_it_continues(t) {
  const { visit, button, dialog, enter } = t;
  await createUndecidedJob(t, true);
  await createUndecidedJob(t);

  await visit("jobs?filter=state%3Dfailed");
  await enter(button("Retry all"));
  await dialog.getByText("This continues 1 undecided saga. Each step with an unknown outcome runs again").waitFor();
  await dialog.getByText("It skips 1 cancelled job").waitFor();
  await dialog.getByRole("button", { name: "Retry 1 job" }).waitFor();
}

/** @param {Tools} t */
export async function only_its_own_page_deletes_an_unfinished_saga(t) {
  const { page, api, visit, button, dialog, enter, confirm } = t;
  const id = await createUndecidedJob(t);
  const expectKept = async (/** @type {string} */ label) => {
    await enter(button(label));
    await dialog.getByText("A job with an unfinished saga is kept").waitFor();
    await confirm();
    await page.locator(".toast.error", { hasText: "unfinished saga" }).getByLabel("Dismiss").click();
    await api("GET", `/v1/jobs/${id}`);
  };

  await visit("dead-letters");
  await expectKept("Delete");
  await visit("jobs?filter=state%3Dfailed");
  await page.getByLabel(`Select ${id}`, { exact: true }).check();
  await expectKept("Delete");
  await enter(button("Select all"));
  await expectKept("Delete 1");

  await visit(`jobs/${id}`);
  await enter(button("Delete"));
  await dialog.getByText("these steps will never be undone: charge").waitFor();
  await confirm();
  await t.expectText(`Job ${id} deleted`);
}
