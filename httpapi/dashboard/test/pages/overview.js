// Tests of the overview and events pages.

import assert from "node:assert/strict";
import { until } from "../harness.js";

/** @typedef {import("../pages.test.js").Tools} Tools */

/** @param {Tools} t */
export async function first_steps_and_what_needs_attention({ page, api, visit, expectText, runAction, state }) {
  await visit("");
  await page.getByRole("button", { name: "1h", pressed: true }).waitFor();
  for (const name of ["Completed jobs", "Jobs per second"]) await page.getByRole("slider", { name }).waitFor();
  assert.equal(await page.locator(".no-data").count(), 0, "the charts must start at the first data");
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
  await page.locator(".top-errors").getByText("out of paper").waitFor();
  const live = page.getByRole("slider", { name: "Jobs per second" });
  // Step back through the seconds since the page opened. Do that inside the page, because on a slow
  // machine the chart scrolls faster than the test can send keys.
  await until(() =>
    live.evaluate(async (chart) => {
      for (const key of ["End", ...Array(120).fill("ArrowLeft")]) {
        chart.dispatchEvent(new KeyboardEvent("keydown", { key }));
        await new Promise((resolve) => setTimeout(resolve));
        if (/failed [1-9]/.test(chart.getAttribute("aria-valuetext") ?? "")) return true;
      }
      return false;
    }),
  );

  const command = await api("POST", "/v1/jobs", { type: "system.ping" });
  await visit("jobs/" + command.id);
  await expectText("start an agent with --system");

  await visit("events?filter=types%3Dqueue.paused");
  await api("POST", "/v1/queues/default/pause", { reason: "for lunch" });
  await expectText("for lunch");
  assert.equal(await page.locator(".rows .row").count(), 1);
}

/** @param {Tools} t */
export async function problems_charts_and_errors_fit_the_first_screen({ page, api, visit }) {
  await api("POST", "/v1/jobs", { type: "fail", payload: { message: "out of ink", permanent: true } });
  await api("POST", "/v1/jobs", {
    type: "fail",
    payload: { message: "paper jam" },
    retry: { backoff: "list", delays: ["1h"], no_jitter: true },
  });
  const report = await api("GET", "/v1/health");
  const conditions = [..."abcdefghi"].map((id) => ({ id, severity: "warning", cause: "Long. ".repeat(50), fix: "" }));
  await page.route("**/v1/health*", (r) => r.fulfill({ json: { ...report, status: "warning", conditions } }));
  await visit("");
  await page.getByRole("button", { name: "Show all" }).waitFor();
  for (const hasText of ["Completed jobs", "Failed jobs", /paper jam.*1 retrying.*out of ink.*1 failed/]) {
    const box = await page.locator(".history .card, .top-errors").filter({ hasText }).boundingBox();
    assert.ok(box && box.y + box.height <= 800, String(hasText));
  }
  assert.equal(await page.locator(".health").count(), 0, "a warning has no banner");
  await page.locator(".figure.bad", { hasText: "Failed attempts" }).waitFor({ timeout: 19_000 });
}

/** @param {Tools} t */
export async function a_critical_problem_is_shown_once({ page, visit, expectText }) {
  const conditions = [{ id: "a", severity: "critical", cause: "The disk is full.", fix: "" }];
  await page.route("**/v1/health*", (r) => r.fulfill({ json: { status: "critical", conditions } }));
  await visit("");
  await expectText("Needs attention");
  assert.equal(await page.getByText("The disk is full.").filter({ visible: true }).count(), 1);
  await page.route("**/v1/stats*", (r) => r.abort());
  await page.reload();
  await page.locator("main:has(.failure) .health.critical").waitFor();
}

/** @param {Tools} t */
export async function navigation_closes_dialogs({ page, visit }) {
  await visit("");
  await page.keyboard.press("?");
  await page.getByRole("dialog").waitFor();
  await page.evaluate(() => (location.hash = "#/jobs"));
  await page.getByRole("dialog").waitFor({ state: "hidden" });
}
