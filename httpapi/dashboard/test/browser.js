// Opens a signed-in browser tab and provides the helpers that tests use to drive it.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { chromium } from "playwright-core";
import { apiClient, defaultTimeout, binaryPath, token, until } from "./harness.js";

/** @typedef {import("playwright-core").Locator} Locator */
/** @typedef {Awaited<ReturnType<typeof openTab>>} Tab */

export const openBrowser = () =>
  chromium.launch({
    executablePath: process.env["ORRERY_CHROMIUM"] ?? "chromium",
    args: ["--no-sandbox", "--disable-gpu"],
  });

/**
 * Opens a blank, signed-in tab in a new browser context. The errors field of the result collects
 * the tab's uncaught exceptions and console errors.
 * @param {import("playwright-core").Browser} browser
 * @param {string} url  The base URL of a node.
 * @param {string} namespace
 */
export async function openTab(browser, url, namespace, timezoneId = "Asia/Tokyo") {
  const context = await browser.newContext({
    viewport: { width: 1280, height: 800 },
    locale: "en-GB",
    timezoneId,
    reducedMotion: "reduce",
  });
  context.setDefaultTimeout(defaultTimeout);
  await context.addInitScript(`if (origin !== "null") localStorage["orrery.namespace"] ??= '"${namespace}"'`);
  const value = await until(async () => {
    const headers = { "Content-Type": "application/json" };
    const r = await fetch(url + "/dashboard/session", { method: "PUT", headers, body: JSON.stringify({ token }) });
    return r.headers.get("Set-Cookie")?.match(/=(\w+)/)?.[1];
  });
  await context.addCookies([
    { name: "__Host-orrery", value, domain: "127.0.0.1", path: "/", secure: true, httpOnly: true },
  ]);
  if (process.env["ORRERY_FROM_DISK"]) {
    const files = /^.*\/dashboard\/\w{12}\//;
    await context.route(files, (r) =>
      r.fulfill({ path: join(import.meta.dirname, "../web", r.request().url().replace(files, "")) }),
    );
  }
  const page = await context.newPage();
  /** @type {string[]} */
  const errors = [];
  page.on("pageerror", (e) => errors.push(String(e.stack)));
  // Collect console errors, including Content Security Policy violations, so that they fail the
  // test. Skip failed API requests, because the page displays those itself.
  page.on(
    "console",
    (m) => m.type() === "error" && !m.text().startsWith("Failed to load resource") && errors.push(m.text()),
  );

  const main = page.locator("main");
  const dialog = page.locator("dialog[open]").last();
  /** @param {string | RegExp} name */
  const button = (name, within = main) => within.getByRole("button", { name, exact: true });

  /**
   * Presses Enter on an element. The key before it shows the dashboard that this is not half of a double Enter.
   * @param {Locator} element
   */
  const enter = async (element) => {
    await until(() => element.evaluate((e) => !e.matches(":disabled, [aria-disabled=true]:not([title])")));
    await element.press("Shift");
    await element.press("Enter");
  };

  /**
   * Opens a page, such as "jobs/1", and waits until it has loaded without errors.
   * @param {string} path
   */
  const visit = async (path) => {
    await page.goto(`${url}/#/${path}`);
    await page.keyboard.press("Shift"); // the next click is not half of a double click
    await page.evaluate(() => new Promise(requestAnimationFrame));
    await page.locator("main:not(:has(.loading)) :is(h1, .failure)").first().waitFor();
    assert.deepEqual(await page.locator('.failure, h1:text("Permission required")').allTextContents(), [], path);
  };

  /**
   * Fills in the open dialog, submits it and waits for it to close.
   * @param {Record<string, string>} [fields]  The values to enter, keyed by field label.
   */
  const confirm = async (fields = {}) => {
    for (const [label, text] of Object.entries(fields)) await dialog.getByLabel(label).fill(text);
    const open = await dialog.elementHandle();
    await enter(dialog.locator("footer button").last());
    await until(() => open?.evaluate((e) => !e.isConnected));
  };

  /**
   * Opens an action's "CLI commands" dialog by pressing the `opener` button, and closes it again.
   * Returns the CLI and curl commands that the dialog shows under the given label.
   * @param {Locator} opener
   */
  const commands = async (opener, label = "") => {
    await enter(opener);
    const heading = page.locator(".commands h3", { hasText: label }).first();
    await heading.waitFor();
    const [cli = "", curl = ""] = await heading.locator("~ .command").allTextContents();
    await page.keyboard.press("Escape");
    await heading.waitFor({ state: "detached" });
    assert.match(cli, /(^|\| )orrery /, label);
    assert.match(curl, /^curl /, label);
    return { cli, curl };
  };

  /**
   * Runs a command line in a shell and returns its standard output.
   * @param {string} line
   */
  const shell = async (line) => {
    const env = { ...process.env, ORRERY_ADDR: url, ORRERY_TOKEN: token };
    const args = ["-c", `orrery() { command "$0" "$@"; }; ${line}`, binaryPath];
    return (await promisify(execFile)("sh", args, { env, maxBuffer: 64 << 20 })).stdout;
  };

  /**
   * Performs the action with the given label, using the keyboard. Before that, it checks the
   * action's "CLI commands" dialog, which must show a curl command and a valid orrery subcommand.
   * @param {string} label
   * @param {Record<string, string>} [fields]  The values to enter in the action's dialog. Omit it if the action has no
   *   dialog.
   */
  const runAction = async (label, fields, within = main) => {
    const it = button(label, within);
    const { cli } = await commands(it.locator('~ [aria-label="Show CLI commands"]'), label);
    assert.doesNotMatch(await shell(cli + " --help"), /^ +(.+) \[flags\]\n +\1 \[command\]/m, cli); // only a group
    await enter(it);
    if (fields) await confirm(fields);
  };

  return {
    ...{ page, context, url, namespace, errors, dialog, button, visit, enter, confirm, commands, shell, runAction },
    api: apiClient(url, namespace),
    /**
     * Switches the tab to another token and the default namespace, and opens the start page in a new document.
     * @param {string} token
     */
    signIn: async (token) => {
      await page.goto(url + "/healthz");
      await page.evaluate(() => (localStorage["orrery.namespace"] = '"default"'));
      await context.clearCookies();
      await page.goto(url);
      await page.getByLabel("Token").fill(token);
      await page.keyboard.press("Enter");
      await page.locator("nav.menu").waitFor();
    },
    /**
     * Waits until the text is visible.
     * @param {string | RegExp} text
     */
    expectText: (text) => page.getByText(text).filter({ visible: true }).first().waitFor(),
    /**
     * Waits until the page header shows the given state.
     * @param {string} word
     */
    state: (word) => page.locator(".page-head .state", { hasText: word }).waitFor(),
    /**
     * Presses Tab until the element has focus.
     * @param {Locator} to
     */
    tabTo: (to) => until(async () => (await to.evaluate((e) => e.matches(":focus"))) || page.keyboard.press("Tab")),
  };
}
