// Tests of features that need an SDK handler: streamed output, and durable steps that wait for a
// signal.

import assert from "node:assert/strict";
import { once } from "node:events";
import WebSocket from "ws";
import { token } from "../harness.js";

/** @typedef {import("../pages.test.js").Tools} Tools */

/**
 * Connects a fake agent that handles jobs of type "order" (see docs/reference/agent-protocol.md).
 * Returns a function that disconnects it.
 * @param {Tools} t
 */
async function takeOrders({ url, namespace }) {
  const headers = { Authorization: "Bearer " + token, "Orrery-Namespace": namespace };
  const socket = new WebSocket(url + "/v1/agents/connect", "orrery.v1.json", { headers });
  const send = (/** @type {object[]} */ ...messages) => socket.send(JSON.stringify(messages));
  socket.on("message", (frame) => {
    for (const { dispatch, step_ack } of JSON.parse(String(frame))) {
      const { job, fence, steps = [] } = dispatch ?? step_ack ?? {};
      const attempt = { job, fence };
      if (dispatch) send({ ack: attempt });
      if (dispatch && steps.length === 0) {
        send({ step: { ...attempt, name: "charge", result: "ch_7" } });
      } else if (step_ack?.pending) {
        send({ result: { ...attempt, outcome: "snoozed", waits: ["approval"] } });
      } else if (step_ack?.name === "approval") {
        send({ chunk: { ...attempt, data: "<b>packed</b>" } });
        send({ result: { ...attempt, outcome: "completed", result: step_ack.result } });
      } else if (job) {
        send({ step: { ...attempt, name: "approval", wait: { signal: "approved", timeout_ms: 3_600_000 } } });
      }
    }
  });
  await once(socket, "open");
  send({ hello: { protocol: 1, id: "shop", capabilities: [{ type: "order" }], slots: 1 } });
  return () => socket.close();
}

/** @param {Tools} t */
export async function steps_a_signal_and_output(t) {
  const { page, api, visit, expectText, button, confirm, state } = t;
  const { id } = await api("POST", "/v1/jobs", { type: "order" });
  await visit(`jobs/${id}`);
  let leave = await takeOrders(t);
  await expectText("ch_7");
  await button("Send signal").click();
  leave(); // the fake agent sends no heartbeats, so disconnect it before it times out
  await confirm({ Input: '{"by": "ann"}' });
  leave = await takeOrders(t);
  await page.locator('pre[aria-label="Output"]').getByText("<b>packed</b>").waitFor();
  await state("completed");
  leave();
  assert.deepEqual((await api("GET", `/v1/jobs/${id}`)).result, { by: "ann" });
}
