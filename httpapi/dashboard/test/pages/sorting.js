// Tests of sortable columns.

import assert from "node:assert/strict";
import { until } from "../harness.js";

/** @param {import("../pages.test.js").Tools} t */
export async function a_list_is_sorted_completely_or_not_at_all({ page, api, visit, button, expectText }) {
  const submit = (/** @type {string} */ type, count = 1) => api("POST", "/v1/jobs/batch", Array(count).fill({ type }));
  const firstRowIs = (/** @type {string} */ type) =>
    until(async () => (await page.locator(".rows .row").first().innerText()).includes(type));
  // The list starts with the newest job, so these two are on its third page.
  await submit("aardvark");
  await submit("zebra");
  await submit("mole", 250);
  await visit("jobs");
  await button("Sort by Type").press("Enter");
  await firstRowIs("aardvark");
  await page.keyboard.press("Enter");
  await page.reload();
  await firstRowIs("zebra");
  assert.equal(await page.locator('[aria-sort="descending"]').innerText(), "Type");

  await submit("newt", 800);
  await expectText("This list is not sorted");
  await firstRowIs("newt");
  assert.equal(await page.locator("[aria-sort]").count(), 0);
  assert.equal(await button(/^Sort by/).count(), 0);
  await button("Dismiss").click();
  assert.doesNotMatch(page.url(), /sort=/);

  // The job counts show that the list is too long before its pages have loaded.
  await page.reload();
  await button(/^All 1,052/).waitFor();
  await firstRowIs("newt");
  assert.equal(await button(/^Sort by/).count(), 0);
  await visit("jobs?filter=type%3Dmole");
  await button("Sort by Type").waitFor();

  // The length of a filtered list is known only after an attempt to sort it.
  await visit("jobs?filter=type%3Dmole,newt");
  await button("Sort by Type").click();
  await expectText("This list is not sorted");
  assert.equal(await button(/^Sort by/).count(), 0);
}
