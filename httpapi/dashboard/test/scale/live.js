// Measures the memory growth of tabs that stay open.
//
// Each tab has its own browser, so that it stays in the foreground. The debugger is detached
// between samples, because a tab keeps every network response in memory while a debugger is
// attached.

import { once } from "node:events";
import { get } from "node:http";
import { mkdtempSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { chromium } from "playwright-core";
import { until } from "../harness.js";
import { footprint, launch } from "./processes.js";
import { checkBound, row } from "./report.js";

/**
 * The number of memory samples taken from each tab. Growth is measured from the first sample, by
 * which time the pages have already filled with data.
 */
const samples = 6;

/**
 * Opens a page in a new browser and returns the browser's debugging URL.
 * @param {string} url
 * @param {string} dir
 */
async function openTab(url, dir) {
  const profile = mkdtempSync(join(dir, "browser-"));
  launch(process.env["ORRERY_CHROMIUM"] ?? "chromium", [
    ...["--headless", "--no-sandbox", "--disable-gpu", "--window-size=1280,800", "--no-first-run"],
    ...["--disable-background-networking", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"],
    ...["--remote-debugging-port=0", `--user-data-dir=${profile}`, url],
  ]);
  // Chromium writes the port that it chose to the first line of this file.
  const port = await until(() => readFileSync(join(profile, "DevToolsActivePort"), "utf8").split("\n")[0]);
  return `http://127.0.0.1:${port}`;
}

/**
 * Measures a tab. Returns the memory footprint in MB, the JavaScript heap size in MB, the number of
 * DOM nodes and the number of event listeners.
 *
 * If `collect` is true, the garbage collector runs after the footprint is measured and before the
 * other three values are.
 * @param {string} address
 * @param {boolean} collect
 */
async function sample(address, collect) {
  const browser = await chromium.connectOverCDP(address, { timeout: 300_000 });
  const { processInfo } = await (await browser.newBrowserCDPSession()).send("SystemInfo.getProcessInfo");
  const memory = Math.max(...processInfo.filter((p) => p.type === "renderer").map((p) => footprint(p.id)));
  const page = browser.contexts()[0]?.pages()[0];
  if (!page) throw new Error("the browser has no open tab");
  const tab = await page.context().newCDPSession(page);
  // Wait until the tab is visible and shows the "live" indicator, because a hidden tab does not
  // refresh. Do not use a Playwright locator, which would leave its scripts and listeners in the
  // page.
  const expression = String.raw`!document.hidden && /\blive\b/.test(document.body.innerText)`;
  await until(async () => (await tab.send("Runtime.evaluate", { expression })).result.value);
  if (collect) await tab.send("HeapProfiler.collectGarbage");
  const { usedSize } = await tab.send("Runtime.getHeapUsage");
  const { nodes, jsEventListeners } = await tab.send("Memory.getDOMCounters");
  await browser.close(); // disconnects the debugger and leaves the browser running
  return { memory, heap: usedSize / 1e6, nodes, listeners: jsEventListeners };
}

/**
 * Starts counting the cluster's events. Returns a function that reports the average number of
 * events per second so far.
 * @param {string} url
 */
export async function countEvents(url) {
  const [input] = await once(get(url + "/v1/changes", { headers: { Accept: "application/x-ndjson" } }), "response");
  const began = Date.now();
  let events = 0;
  createInterface({ input }).on("line", (line) => {
    for (const n of Object.values(JSON.parse(line || "{}").events ?? {})) events += n;
  });
  return () => Math.round((events / (Date.now() - began)) * 1000);
}

/**
 * @param {import("./cluster.js").Cluster} cluster
 * @param {string[]} paths
 * @param {number} minutes
 */
export async function measureLive({ url, dir, pid }, paths, minutes) {
  /** @type {{path: string, address: string, taken: Awaited<ReturnType<typeof sample>>[]}[]} */
  const tabs = [];
  for (const path of paths) tabs.push({ path, address: await openTab(`${url}/#/${path}`, dir), taken: [] });
  const rate = await countEvents(url);
  const began = Date.now();
  for (let n = 1; n <= samples; n++) {
    const minute = (minutes * n) / samples;
    await sleep(Math.max(0, began + minute * 60_000 - Date.now()));
    for (const tab of tabs) tab.taken.push(await sample(tab.address, n === 1 || n === samples));
    const sizes = tabs.map(({ path, taken }) => `/${path} ${taken.at(-1)?.memory.toFixed(0)} MB`).join(", ");
    console.log(`minute ${minute.toFixed(1)}, ${rate()} events/s: ${sizes}; node ${footprint(pid).toFixed(0)} MB`);
  }
  row("page", "peak memory", "growth: JS heap", "DOM nodes", "listeners");
  for (const { path, taken } of tabs) {
    const grown = (/** @type {"heap" | "nodes" | "listeners"} */ of) =>
      Number(taken.at(-1)?.[of]) - Number(taken[0]?.[of]);
    row(
      "/" + path,
      checkBound(Math.max(...taken.map((s) => s.memory)), 150, "MB"),
      checkBound(grown("heap"), 2, "MB"),
      checkBound(grown("nodes"), 1000, ""), // allow some growth, because the charts gain bars during the first hour
      checkBound(grown("listeners"), 100, ""),
    );
  }
}
