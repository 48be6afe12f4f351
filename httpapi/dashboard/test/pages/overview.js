// The overview and the events.

import assert from "node:assert/strict";

/** @typedef {import("../pages.test.js").Tools} Tools */

/** @param {Tools} t */
export async function first_steps_and_what_needs_attention({ page, api, go, see, act, state }) {
  await go("");
  await act("Submit a job");
  await state("completed");
  await go("");
  await act("Make a schedule");
  await page.waitForURL(/schedule/);
  assert.equal((await api("GET", "/v1/schedules/first")).template.type, "echo");
  await go("");
  await act("Kill an attempt");
  await page.locator(".attempts").getByText("timed out").first().waitFor();

  await go("");
  await api("POST", "/v1/jobs", { type: "video.encode" });
  await api("POST", "/v1/jobs", { type: "fail", payload: { message: "out of paper", permanent: true } });
  await see("1 job of type video.encode waits in default, and no agent takes them");
  await see("fail: out of paper");
  await page
    .getByLabel(/^Jobs per second/)
    .locator("rect.bad")
    .first()
    .waitFor();

  await go("events?filter=types%3Dqueue.paused");
  await api("POST", "/v1/queues/default/pause", { reason: "for lunch" });
  await see("for lunch");
  assert.equal(await page.locator(".rows .row").count(), 1);
}
