// How long each page takes, and what it costs the node while it is open.
//
// One tab costs less than the load varies by. So the browser shows which requests a page makes, and these are made
// again, often enough to be measured.

import { once } from "node:events";
import { get } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { openBrowser } from "../browser.js";
import { callApi } from "./cluster.js";
import { countEvents } from "./live.js";
import { cpuTime } from "./processes.js";
import { checkBound, percentile, row } from "./report.js";

/** For how many milliseconds open tabs are watched: long enough for a costly search to be repeated. */
const observationTime = 31_000;

/** How many tabs are watched at once: so few that none of them is slowed down. */
const concurrentTabs = 10;

/**
 * Loads a page, and returns after how many milliseconds it was drawn with nothing left to load.
 * @param {import("playwright-core").Page} page
 * @param {string} url
 */
async function load(page, url) {
  await page.goto(url, { waitUntil: "commit" });
  return page.evaluate(async () => {
    const loading = () => document.querySelector("main")?.textContent?.includes("Loading …");
    while (!document.querySelector("main h1") || loading()) await new Promise(requestAnimationFrame);
    await new Promise((drawn) => setTimeout(drawn));
    return performance.now();
  });
}

/**
 * Returns the time to load each page with an empty cache, in a window that is open already: the median of three.
 * @param {import("playwright-core").Page} page
 * @param {string} url
 * @param {string[]} paths
 */
async function loadTimes(page, url, paths) {
  const tab = await page.context().newCDPSession(page);
  const times = [];
  for (const path of paths) {
    const tries = [];
    while (tries.length < 3) {
      await page.goto("about:blank");
      await tab.send("Network.clearBrowserCache");
      tries.push(await load(page, `${url}/#/${path}`));
    }
    times.push(percentile(tries, 50));
  }
  return times;
}

/**
 * Opens a tab. Returns it with the list of its requests, which goes on growing.
 * @param {import("playwright-core").Browser} browser
 * @param {string} url
 */
async function open(browser, url) {
  const page = await browser.newPage();
  /** @type {string[]} */
  const requests = [];
  page.on("response", (r) => {
    if (r.status() >= 500) throw new Error(`${r.url()}: ${r.status()}`);
    const json = r.headers()["content-type"]?.startsWith("application/json");
    if (r.ok() && json && r.request().method() === "GET") requests.push(r.url());
  });
  await load(page, url);
  return { page, requests };
}

/** Returns the milliseconds that requests take, one after the other. @param {Iterable<string>} requests */
async function replay(requests) {
  const began = performance.now();
  for (const url of requests) await callApi(url);
  return performance.now() - began;
}

/** Returns the share of a core that the node uses in the next seconds. @param {number} pid */
async function usage(pid) {
  const before = cpuTime(pid);
  await sleep(5000); // a round of heartbeats
  return (cpuTime(pid) - before) / 5000;
}

/** Returns the share of a core that a tab's stream of changes costs. @param {import("./cluster.js").Cluster} cluster */
async function streamCost({ url, pid }) {
  const without = await usage(pid);
  const headers = { Accept: "text/event-stream" };
  const streams = Array.from({ length: 100 }, () => get(url + "/v1/changes", { headers }, (r) => r.resume()));
  await Promise.all(streams.map((s) => once(s, "response")));
  const cost = ((await usage(pid)) - without) / streams.length;
  for (const s of streams) s.destroy();
  return Math.max(0, cost);
}

/**
 * Returns the share of a core for the requests of an open tab, with whatever else the node does while it answers.
 * @param {number} pid
 * @param {string[]} requests
 */
async function requestCost(pid, requests) {
  const rounds = 3;
  const before = cpuTime(pid);
  for (let i = 0; i < rounds; i++) await replay(requests);
  return (cpuTime(pid) - before) / rounds / observationTime;
}

/**
 * @param {import("./cluster.js").Cluster} cluster
 * @param {string[]} paths
 */
export async function measurePages(cluster, paths) {
  const browser = await openBrowser();
  const first = await browser.newPage();
  await load(first, cluster.url); // the browser's own start is not a page's
  await first.goto("about:blank");
  const rate = await countEvents(cluster.url);
  const stream = await streamCost(cluster);
  const interactive = await loadTimes(first, cluster.url, paths);
  await first.close();
  row("page", "all its requests, p95", "interactive, no cache", "open tab, of a core");
  for (let at = 0; at < paths.length; at += concurrentTabs) {
    const tabs = [];
    for (const path of paths.slice(at, at + concurrentTabs)) {
      tabs.push({ path, ...(await open(browser, `${cluster.url}/#/${path}`)) });
    }
    await sleep(1000);
    // A page that follows the feed has asked several times by now, each time from further on.
    const loads = tabs.map(
      (t) =>
        new Map(
          t.requests
            .splice(0)
            .reverse()
            .map((url) => [url.replace(/after=[^&]*/, ""), url]),
        ),
    );
    await sleep(observationTime);
    await Promise.all(tabs.map((t) => t.page.close()));
    for (const [i, { path, requests }] of tabs.entries()) {
      const times = [];
      while (times.length < 20) times.push(await replay(loads[i]?.values() ?? []));
      const cost = stream + (await requestCost(cluster.pid, requests));
      row(
        "/" + path,
        checkBound(percentile(times, 95), 200, "ms"),
        checkBound(interactive[at + i] ?? NaN, 1000, "ms"),
        checkBound(cost * 100, 1, "%"),
      );
    }
  }
  console.log(`at ${rate()} events/s; of each tab's cost, ${(stream * 100).toFixed(2)} % is its stream of changes`);
  await browser.close();
}
