// Tests the page of a job whose saga is undecided or rolling back.

import { token, until } from "../harness.js";

/** @typedef {import("../pages.test.js").Tools} Tools */

/**
 * Runs a job that stores the compensation of a step and then fails outside its block. Returns the job's ID.
 * @param {Tools} t
 * @returns {Promise<number>}
 */
async function createUndecidedJob({ api, url, namespace }) {
  const { id } = await api("POST", "/v1/jobs", { type: "order" });
  const socket = new WebSocket(url.replace("http", "ws") + "/v1/agents/connect", {
    // @ts-expect-error Unlike a browser, Node.js accepts an object with headers.
    protocols: ["orrery.v1.json"],
    headers: { Authorization: `Bearer ${token}`, "Orrery-Namespace": namespace },
  });
  const send = (/** @type {object} */ message) => socket.send(JSON.stringify([message]));
  socket.onopen = () => send({ hello: { protocol: 1, id: "shop", capabilities: [{ type: "order" }], slots: 1 } });
  socket.onmessage = (frame) => {
    for (const { dispatch, step_ack } of JSON.parse(frame.data)) {
      const attempt = { job: id, fence: (dispatch ?? step_ack)?.fence };
      const saga = { action: "compensate", name: "order", step: "charge", job: { type: "refund" } };
      const error = { kind: "error", message: "broken", permanent: true };
      if (dispatch) send({ step: { ...attempt, seq: 1, saga } });
      if (step_ack) send({ result: { ...attempt, outcome: "failed", error } });
    }
  };
  await until(async () => (await api("GET", `/v1/jobs/${id}`)).state === "failed");
  socket.close();
  return id;
}

/** @param {Tools} t */
export async function an_undecided_saga_can_be_rolled_back(t) {
  const { page, visit, enter, confirm } = t;
  await visit(`jobs/${await createUndecidedJob(t)}`);
  await page.getByRole("region", { name: "Rollback" }).getByText("Not undone: charge").waitFor();

  await enter(page.getByRole("button", { name: "Roll back" }));
  await confirm();
  await page.getByRole("heading", { level: 1, name: /rolling back/ }).waitFor();
  await page.getByRole("button", { name: "Force cancel" }).waitFor();
}
