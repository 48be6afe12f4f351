// Visits every page on states that server/simulation produces. Each state is restored into a real
// node. The argument is the first seed.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { pages } from "../web/pages.js";
import { openBrowser, openTab } from "./browser.js";
import { apiClient, startNodeFromBackup, until } from "./harness.js";

/**
 * Returns one resource for each state. It adds any resource that has a field, or a step state, that
 * the others lack.
 * @param {any[]} rows
 */
function representatives(rows) {
  const seen = new Set();
  return rows.filter((row) => {
    const before = seen.size;
    for (const [prefix, part] of [
      ["", row],
      ...(Array.isArray(row.steps) ? row.steps.map((/** @type {any} */ s) => ["step.", s]) : []),
    ]) {
      seen.add(`${prefix}state=${part.state}`);
      for (const [field, value] of Object.entries(part)) if (value) seen.add(prefix + field);
    }
    return seen.size > before;
  });
}

/**
 * Returns all resources of a collection, such as "jobs". Runs include their child runs.
 * @param {import("./harness.js").Api} api
 * @param {string} collection
 * @returns {Promise<any[]>}
 */
async function listAll(api, collection, query = "") {
  const rows = [];
  for (let cursor = ""; ;) {
    const list = await api("GET", `/v1/${collection}?${query}${cursor}`);
    rows.push(...list[collection]);
    if (!list.next_cursor) break;
    cursor = "&cursor=" + list.next_cursor;
  }
  if (collection === "runs")
    for (const run of representatives(rows)) rows.push(...(await listAll(api, "runs", "parent=" + run.id)));
  return rows;
}

/**
 * Visits every page in a namespace. Returns the number of pages and the problems found.
 * @param {import("./browser.js").Tab} tab
 */
async function visitAll({ page, api, visit, errors, namespace }) {
  let [visited, pending] = [0, 0];
  const loadsData = (/** @type {import("playwright-core").Request} */ r) =>
    +/\/(explain|timeline|items|targets|next|twin)\b/.test(r.url());
  page.on("request", (r) => (pending += loadsData(r)));
  page.on("requestfinished", (r) => (pending -= loadsData(r)));
  page.on("requestfailed", (r) => (pending -= loadsData(r)));
  page.on("response", (r) => r.status() === 500 && errors.push(`${r.url()} returned 500`));
  /** @param {string} path */
  const check = async (path) => {
    await visit(path);
    await until(() => pending === 0);
    for (const node of await page.locator(".graph .node").elementHandles()) await node.dispatchEvent("click");
    await page.locator("main:not(:has(.loading))").waitFor();
    assert.deepEqual(await page.locator(".failure").allTextContents(), []);
    assert.equal(
      (await page.locator("main").innerText()).match(/.*(\bundefined\b|\bNaN\b|\[object |Invalid Date).*/)?.[0],
      undefined,
    );
    visited++;
  };
  for (const { path } of pages) {
    const [, collection, key] = path.match(/^([\w-]+)\/:(\w+)/) ?? [];
    const rows = collection ? representatives(await listAll(api, collection)) : [{}];
    for (const row of rows) {
      const name = encodeURIComponent(row[key ?? ""]);
      const target = path.replace(/:\w+/, name);
      await check(target).catch(async (err) => {
        // The node keeps running, so retention can delete a resource after it was listed.
        const deleted =
          collection &&
          (await api("GET", `/v1/${collection}/${name}`).then(
            () => false,
            (e) => /: 404 /.test(e.message),
          ));
        if (!deleted) errors.push(`${namespace}/${target}: ${err.message}`);
      });
    }
  }
  return { visited, errors };
}

const firstSeed = Number(process.argv[2] ?? 1);
for (let seed = firstSeed; seed < firstSeed + (process.env["ORRERY_TEST_LONG"] ? 4 : 1); seed++) {
  test(`every page renders the state of seed ${seed}`, async (t) => {
    const dir = mkdtempSync(join(tmpdir(), "orrery-dashboard-"));
    const backup = join(dir, "simulated.db");
    const command = [
      "test",
      "./server/simulation",
      "-run",
      "^TestExportState$",
      "-seed",
      String(seed),
      "-export",
      backup,
    ];
    execFileSync("go", command, { cwd: join(import.meta.dirname, "../../.."), stdio: "inherit" });
    const [node, browser] = await Promise.all([startNodeFromBackup(dir, backup), openBrowser()]);
    t.after(async () => {
      await Promise.all([browser.close(), node.kill()]);
      rmSync(dir, { recursive: true });
    });
    const api = apiClient(node.url);
    for (const collection of ["jobs", "runs"]) {
      const states = new Set((await listAll(api, collection)).map((row) => row.state));
      t.diagnostic(`${collection}: ${[...states]}`);
      assert.ok(states.size >= 3, `the ${collection} have too few states: ${[...states]}`);
    }
    const namespaces = await listAll(api, "namespaces");
    const results = await Promise.all(
      namespaces.map(async ({ name }) => visitAll(await openTab(browser, node.url, name))),
    );
    t.diagnostic(`${results.reduce((n, r) => n + r.visited, 0)} pages`);
    assert.deepEqual(
      results.flatMap((r) => r.errors),
      [],
    );
  });
}
