// Tests the dashboard in a browser against a three-node cluster. Every function exported by a file
// in pages/ is a test with its own tab, namespace and agent (named "ant"). These tests run
// concurrently. The tests in watch.js and cluster.js change the cluster, so they run afterward, one
// at a time. The tests in history.js share a separate node.

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { after, describe, test } from "node:test";
import { openBrowser, openTab } from "./browser.js";
import { clusterTests } from "./cluster.js";
import { apiClient, startCluster } from "./harness.js";
import { historyTests, openHistoryTab } from "./history.js";
import { checkNumberFieldsInFirefox, firefoxPath } from "./numbers.js";
import { watchTests } from "./watch.js";

/**
 * @typedef {object} TestEnvironment
 * @property {import("./harness.js").Cluster} cluster
 * @property {(id: string, ...flags: string[]) => Promise<() => Promise<void>>} startAgent
 *   Starts an agent and returns a function that kills it.
 *
 * @typedef {import("./browser.js").Tab & TestEnvironment} Tools
 */

const files = await Promise.all(
  readdirSync(new URL("pages", import.meta.url)).map(async (file) => ({
    file,
    tests: await import("./pages/" + file),
  })),
);
const [cluster, browser] = await Promise.all([startCluster(), openBrowser()]);
let started = 0;

/** @param {(t: Tools) => Promise<void>} f */
async function run(f) {
  const namespace = "test-" + ++started;
  const url = cluster.nodes[started % 3]?.url ?? "";
  await apiClient(url)("PUT", "/v1/namespaces/" + namespace, {});
  /** @type {TestEnvironment["startAgent"]} */
  const startAgent = (id, ...flags) =>
    cluster.startAgent("--namespace", namespace, "--id", id, "--slots", "8", ...flags);
  const [tab, kill] = await Promise.all([openTab(browser, url, namespace), startAgent("ant")]);
  await runInTab({ ...tab, cluster, startAgent }, f).finally(kill);
}

/**
 * Runs a test and closes its tab. If the test fails, it prints what the page shows.
 * @template {import("./browser.js").Tab} T
 * @param {T} tab
 * @param {(t: T) => Promise<void>} f
 */
async function runInTab(tab, f) {
  try {
    await f(tab);
    assert.deepEqual(tab.errors, []);
  } catch (err) {
    const shown = await tab.page
      .locator("main, dialog, .toasts")
      .allInnerTexts()
      .catch(() => []);
    console.error(
      `${f.name} at ${tab.page.url()}:`,
      shown.map((t) => t.replace(/\s+/g, " ").slice(0, 700)),
      tab.errors,
    );
    throw err;
  } finally {
    await tab.context.close();
  }
}

describe("dashboard", () => {
  after(() => Promise.all([browser.close(), cluster.stop()]));
  describe("pages", { concurrency: 3 }, () => {
    for (const { file, tests } of files)
      for (const f of Object.values(tests))
        test(`${file.replace(".js", "")}: ${f.name.replaceAll("_", " ")}`, () => run(f));
  });
  const skip = !firefoxPath && "Firefox is not installed";
  test("firefox: number fields keep their digits", { skip }, () => run(checkNumberFieldsInFirefox));
  for (const f of historyTests)
    test("history: " + f.name.replaceAll("_", " "), async () => runInTab(await openHistoryTab(browser, cluster), f));
  for (const f of watchTests) test("watch: " + f.name.replaceAll("_", " "), () => run(f));
  for (const f of clusterTests) test("cluster: " + f.name.replaceAll("_", " "), () => run(f));
});
