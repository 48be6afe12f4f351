// Tests of the overview and events pages.

import assert from "node:assert/strict";
import { until } from "../harness.js";

/** @typedef {import("../pages.test.js").Tools} Tools */

/** @param {Tools} t */
export async function first_steps_and_what_needs_attention({ page, api, visit, expectText, runAction, state }) {
  await visit("");
  await runAction("Submit a job");
  await state("completed");
  await visit("");
  await runAction("Create a schedule");
  await page.waitForURL(/schedule/);
  assert.equal((await api("GET", "/v1/schedules/first")).template.type, "echo");
  await visit("");
  await runAction("Simulate a timeout");
  await page.locator(".attempts").getByText("timed out").first().waitFor();

  await visit("");
  await api("POST", "/v1/jobs", { type: "video.encode" });
  await api("POST", "/v1/jobs", { type: "fail", payload: { message: "out of paper", permanent: true } });
  await expectText("1 job of type video.encode in queue default cannot start");
  await expectText("fail: out of paper");
  const live = page.getByRole("slider", { name: "Jobs per second" });
  // Step back through the seconds since the page opened.
  await until(async () => {
    const text = (await live.getAttribute("aria-valuetext")) ?? "";
    return /failed [1-9]/.test(text) || live.press(text.endsWith("no data") ? "End" : "ArrowLeft");
  });

  await visit("events?filter=types%3Dqueue.paused");
  await api("POST", "/v1/queues/default/pause", { reason: "for lunch" });
  await expectText("for lunch");
  assert.equal(await page.locator(".rows .row").count(), 1);
}

/** @param {Tools} t */
export async function four_problems_fit_and_tiles_catch_up({ page, api, visit }) {
  await visit("");
  await api("POST", "/v1/jobs", { type: "fail", payload: { permanent: true } });
  for (const type of ["a", "b", "c"]) await api("POST", "/v1/jobs", { type });
  await page.locator(".card .attention li").nth(3).waitFor();
  assert.ok(await page.locator(".card .attention").evaluate((e) => e.scrollHeight <= e.clientHeight));
  await page.locator(".figure.bad", { hasText: "Failed attempts" }).waitFor({ timeout: 19_000 });
}

/** @param {Tools} t */
export async function navigation_closes_dialogs({ page, visit }) {
  await visit("");
  await page.keyboard.press("?");
  await page.getByRole("dialog").waitFor();
  await page.evaluate(() => (location.hash = "#/jobs"));
  await page.getByRole("dialog").waitFor({ state: "hidden" });
}
