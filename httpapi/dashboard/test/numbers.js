// Checks number fields. It runs in Chromium and in Firefox, whose controls and JSON support differ.

import assert from "node:assert/strict";
import puppeteer from "puppeteer-core";
import { defaultTimeout, token, until } from "./harness.js";

/** @typedef {import("./pages.test.js").Tools} Tools */

/** The path of Firefox, or "" if it is not installed. */
export const firefoxPath = process.env["ORRERY_FIREFOX"] ?? "";

/**
 * @typedef {object} Page  The methods that the pages of Playwright and Puppeteer share.
 * @property {(url: string) => Promise<unknown>} goto
 * @property {(script: string) => Promise<any>} evaluate
 * @property {(selector: string) => Promise<unknown>} click
 * @property {{type: (text: string) => Promise<void>, press: (key: any) => Promise<void>}} keyboard
 */

/**
 * @param {Tools} t
 * @param {Page} page
 * @param {() => Promise<void>} turnWheel
 */
export async function checkNumberFields({ url, api, shell, namespace }, page, turnWheel) {
  const properties = { id: { type: "integer" }, big: { type: "integer" }, ratio: { type: "number", maximum: 9 } };
  await api("PUT", "/v1/types/charge", { schema: { type: "object", properties } });
  const field = (/** @type {string} */ name) =>
    `[...document.querySelectorAll("label")].find((label) => label.textContent === "${name}").control`;
  /** Replaces the text of a field, with the pointer over it. */
  const type = async (/** @type {string} */ name, /** @type {string} */ text) => {
    await page.click(`[id="${await until(() => page.evaluate(field(name) + ".id"))}"]`);
    await page.evaluate(`${field(name)}.focus(), ${field(name)}.select()`);
    await page.keyboard.type(text);
  };
  await page.goto(`${url}/#/jobs/new?type=charge&namespace=${namespace}`);

  /** @type {[string, string, string][]} */
  const mistakes = [
    ["id", "12x", "Enter a whole number."],
    ["id", "1.5", "Enter a whole number."],
    ["id", "1.00000000000000000001", "Enter a whole number."],
    ["ratio", "1,5", "Enter a number, such as 2.5."],
    ["ratio", "10", "Enter at most 9."],
  ];
  for (const [name, text, problem] of mistakes) {
    await type(name, text);
    assert.equal(await page.evaluate(field(name) + ".value"), text);
    assert.equal(await page.evaluate(field(name) + ".validationMessage"), problem);
  }

  const typed = { id: "1000", big: "9007199254740993123", ratio: "0.10" };
  for (const [name, text] of Object.entries(typed)) {
    await type(name, text);
    await turnWheel();
    await page.keyboard.press("ArrowDown");
    assert.equal(await page.evaluate(field(name) + ".value"), text);
  }
  await page.keyboard.press("Enter");
  await until(async () => (await page.evaluate('document.querySelector(".payload").textContent')).includes(typed.big));

  const [job] = (await api("GET", "/v1/jobs")).jobs;
  const stored = (await shell(`orrery job show ${job.id} --json --namespace ${namespace}`)).replace(/\s/g, "");
  for (const [name, text] of Object.entries(typed)) assert.match(stored, new RegExp(`"${name}":${text}[,}]`));

  await page.goto(`${url}/#/jobs/new?from=${job.id}&namespace=${namespace}`);
  assert.equal(await until(() => page.evaluate(field("big") + ".value")), typed.big);
}

/**
 * Puppeteer drives Firefox, because Playwright needs commands that its extended support release lacks.
 * @param {Tools} t
 */
export async function checkNumberFieldsInFirefox(t) {
  const firefox = await puppeteer.launch({ browser: "firefox", executablePath: firefoxPath, timeout: 120_000 });
  try {
    const page = await firefox.newPage();
    page.setDefaultTimeout(defaultTimeout);
    await page.goto(t.url);
    await page.locator("#token").fill(token);
    await page.keyboard.press("Enter");
    await page.waitForSelector("nav.menu");
    await checkNumberFields(t, page, () => page.mouse.wheel({ deltaY: 120 }));
  } finally {
    await firefox.close();
  }
}
