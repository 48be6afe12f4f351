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
  await visit("jobs?filter=type%3Dmole");
  await button("Sort by Type").waitFor(); // the job counts show that the list is short enough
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

  for (const filter of ["", "type%3Dmole,newt"]) {
    await visit("jobs?filter=" + filter);
    await page.reload();
    await firstRowIs("newt");
    assert.equal(await button(/^Sort by/).count(), 0);
  }
  await visit("jobs?filter=type%3Dzebra");
  await button("Sort by Type").waitFor();

  // An order in the URL applies to a list of unknown length that turns out to be short enough.
  await visit("jobs?filter=type%3Dmole,aardvark&sort=type");
  await firstRowIs("aardvark");
}
