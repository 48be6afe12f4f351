// Tests of the charts, against a node that has restored the backup from scripts/lib/history-backup.go.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import { openTab } from "./browser.js";
import { startNodeFromBackup, until } from "./harness.js";

/** @typedef {import("./browser.js").Tab} Tab */

export const historyTests = [
  what_failed_around_three_and_since_when,
  whether_a_type_slowed_down_this_week,
  an_outage_is_a_gap_and_deleted_jobs_are_explained,
  the_range_is_zoomed_edited_and_kept_in_the_url,
  queue_and_schedule_charts_open_their_own_jobs,
  one_error_group_is_retried,
];

const [minute, hour] = [60_000, 3_600_000];

// The incident was six hours ago. The browser uses the time zone in which that was 03:00.
const incident = (Math.floor(Date.now() / hour) - 6) * hour;
const hoursWest = ((new Date(incident).getUTCHours() + 9) % 24) - 12;
const timeZone = `Etc/GMT${hoursWest < 0 ? "" : "+"}${hoursWest}`;

/** @type {string | undefined} */
let nodeUrl;

/**
 * The response that the charts display.
 * @type {import("playwright-core").Response | undefined}
 */
let latestHistory;

/**
 * Opens a tab for the node with history. The first call starts the node, and cluster.stop kills it.
 * @param {import("playwright-core").Browser} browser
 * @param {import("./harness.js").Cluster} cluster
 */
export async function openHistoryTab(browser, cluster) {
  if (!nodeUrl) {
    const [source, data] = [mkdtempSync(join(cluster.data, "source-")), mkdtempSync(join(cluster.data, "history-"))];
    const cwd = join(import.meta.dirname, "../../..");
    execFileSync("go", ["run", "scripts/lib/history-backup.go", source, new Date(incident).toISOString()], { cwd });
    nodeUrl = (await startNodeFromBackup(data, join(source, "backup.db"))).url;
  }
  const tab = await openTab(browser, nodeUrl, "default", timeZone);
  // The health report can change at any time, which would move a chart away from the pointer.
  await tab.page.addInitScript(() => {
    const sheet = new CSSStyleSheet();
    sheet.replaceSync(".health, .figures + .card { display: none }");
    document.adoptedStyleSheets = [sheet];
  });
  tab.page.on("response", (r) => r.url().includes("compare=true") && (latestHistory = r));
  return tab;
}

/**
 * Opens the start page. Returns a function that reports the clicks and key presses since then.
 * @param {Tab} t
 */
async function startCounting({ page, visit }) {
  await visit("");
  await page.evaluate("window.inputs = { click: 0, keydown: 0 }");
  await page.evaluate("for (const type in inputs) addEventListener(type, () => inputs[type]++, true)");
  return () => page.evaluate("inputs");
}

/**
 * Moves the pointer to a time in a chart, and returns the text that describes that step.
 * @param {Tab} t
 * @param {string} name
 * @param {number} at
 */
async function pointAt({ page }, name, at) {
  const chart = page.locator('.history:not([aria-busy="true"])').getByRole("slider", { name });
  await chart.scrollIntoViewIfNeeded();
  const range = await latestHistory?.json();
  const fraction = (at - Date.parse(range.since)) / (Date.parse(range.until) - Date.parse(range.since));
  const box = await chart.locator(".u-over").boundingBox();
  assert.ok(box);
  await page.mouse.move(box.x + fraction * box.width, box.y + box.height / 2, { steps: 2 });
  await page.evaluate(() => new Promise(requestAnimationFrame));
  return (await chart.getAttribute("aria-valuetext")) ?? "";
}

/** @param {Tab} t */
async function click({ page }) {
  await page.mouse.down();
  await page.mouse.up();
}

/**
 * Waits until a table has this many rows, and returns their text.
 * @param {Tab} t
 * @param {string} name
 * @param {number} count
 */
async function rows({ page }, name, count) {
  const all = page.getByRole("grid", { name }).locator(".rows .row");
  await until(async () => (await all.count()) === count);
  return (await all.allInnerTexts()).map((text) => text.replace(/\s+/g, " "));
}

/** @param {Tab} t */
async function what_failed_around_three_and_since_when(t) {
  const inputs = await startCounting(t);
  assert.match(await pointAt(t, "Failed jobs", incident + 15 * minute), /03:00.+03:30: failed 3,/);
  await click(t);
  await t.expectText(/The chart counted 3 jobs\.$/);
  await rows(t, "Dead-letter queue", 3);
  const [group = ""] = await rows(t, "Error groups", 1);
  // The error started before the period of the bar.
  assert.match(group, /^3 gateway refused .* certificate expired payment\.charge .*02:20:0\d/);
  await t.page.getByRole("img", { name: "10 jobs in the last 48 hours" }).waitFor();
  assert.deepEqual(await inputs(), { click: 1, keydown: 0 });
}

/** @param {Tab} t */
async function whether_a_type_slowed_down_this_week(t) {
  const { page, button } = t;
  const inputs = await startCounting(t);
  for (const name of ["Jobs", "Types"]) await page.getByRole("link", { name, exact: true }).click();
  await page.getByRole("heading", { name: "Types" }).waitFor();
  await button("7d").click();
  const change = (/** @type {string} */ name) => page.getByRole("row", { name }).getByRole("gridcell").nth(6);
  const aboutTriple = /^\+(1[5-9]|2[0-4])\d%$/;
  await change("invoice.render").getByText(aboutTriple).waitFor();
  assert.match(await change("email.send").innerText(), /^.\d%$/);
  await page.getByRole("link", { name: "invoice.render" }).click();
  await page.locator(".card", { hasText: "Run time" }).getByText(aboutTriple).waitFor();
  assert.match(await pointAt(t, "Run time", incident - 108 * hour), /p50 [12]\.\d s/);
  assert.match(await pointAt(t, "Run time", incident - 84 * hour), /p50 [4-7]\.\d s/);
  assert.deepEqual(await inputs(), { click: 4, keydown: 0 });
}

/** @param {Tab} t */
async function an_outage_is_a_gap_and_deleted_jobs_are_explained(t) {
  await t.visit("types/payment.charge?since=7d");
  assert.match(await pointAt(t, "Failed jobs", incident - 80 * hour), /failed 0,/);
  assert.match(await pointAt(t, "Failed jobs", incident - 54 * hour), /no data$/);
  const chart = t.page.getByRole("slider", { name: "Failed jobs" });
  const [gap, cursor] = await Promise.all(
    [".no-data", ".u-cursor-x"].map((s) => chart.locator(s).first().boundingBox()),
  );
  assert.ok(gap && cursor && Math.abs(gap.x + gap.width / 2 - cursor.x) < 4, "the hatching must cover the outage");
  await pointAt(t, "Completed jobs", incident - 80 * hour);
  await click(t);
  await t.expectText(/counted 18 jobs\. 18 of them have since been deleted.*retention/);
  await t.button("Failed").click();
  await t.page.getByText("The chart counted").waitFor({ state: "detached" });
}

/** @param {Tab} t */
async function the_range_is_zoomed_edited_and_kept_in_the_url(t) {
  const { page, button, dialog } = t;
  const failedJobs = (/** @type {string} */ count) =>
    page.locator(".card", { hasText: "Failed jobs" }).locator(`.total b:text-is("${count}")`).waitFor();
  await t.visit("queues/billing");
  await failedJobs("10");
  await pointAt(t, "Failed jobs", incident + 15 * minute);
  await page.mouse.down();
  await pointAt(t, "Failed jobs", incident + 165 * minute);
  await page.mouse.up();
  await failedJobs("6");
  await page.reload();
  await button(/03:00.+06:00/).click();
  const from = await dialog.getByLabel("From").inputValue();
  await dialog.getByLabel("From").fill(from.replace("03:00", "07:00"));
  assert.ok(await button("Apply", dialog).isDisabled());
  await t.confirm({ From: from.replace("03:00", "03:30") });
  await failedJobs("3");
  await button("Zoom out").click();
  await failedJobs("10");
}

/** @param {Tab} t */
async function queue_and_schedule_charts_open_their_own_jobs(t) {
  await t.visit("schedules/export");
  await pointAt(t, "Completed jobs", incident + 15 * minute);
  await click(t);
  assert.match((await rows(t, "Jobs", 1)).join(), /report\.export/);

  await t.visit("queues/billing");
  const chart = t.page.getByRole("slider", { name: "Completed jobs" });
  for (const key of ["End", "ArrowLeft", "ArrowLeft"]) await chart.press(key);
  const count = Number((await chart.getAttribute("aria-valuetext"))?.match(/\d+$/));
  await chart.press("Enter");
  assert.ok(count >= 3);
  for (const row of await rows(t, "Jobs", count)) assert.match(row, /billing/);
}

/** @param {Tab} t */
async function one_error_group_is_retried(t) {
  await t.visit("dead-letters");
  await rows(t, "Error groups", 2);
  await t.button("Retry group", t.page.getByRole("row", { name: "certificate expired" })).click();
  await t.confirm();
  await t.expectText("10 jobs retried");
  assert.match((await rows(t, "Error groups", 1)).join(), /550 mailbox/);
}
