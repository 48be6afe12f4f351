// Measures each page's load time, and how much of the node's CPU time the page uses while it is
// open.
//
// The cost of one tab is smaller than the noise in the background load. The script therefore
// records the requests that a page makes in the browser, and replays them enough times that their
// cost can be measured.

import { once } from "node:events";
import { get } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { openBrowser } from "../browser.js";
import { callApi } from "./cluster.js";
import { countEvents } from "./live.js";
import { cpuTime } from "./processes.js";
import { checkBound, percentile, row } from "./report.js";

/**
 * How long open tabs are observed, in milliseconds. It is long enough for an expensive search to
 * refresh.
 */
const observationTime = 31_000;

/**
 * The number of tabs observed concurrently. It is low enough that they do not slow each other down.
 */
const concurrentTabs = 10;

/**
 * Loads a page and returns the time in milliseconds until it has rendered with no loading
 * indicators left. A page that shows an error fails the measurement.
 * @param {import("playwright-core").Page} page
 * @param {string} url
 */
async function load(page, url) {
  await page.goto(url, { waitUntil: "commit" });
  return page.evaluate(async () => {
    const loading = () => document.querySelector("main")?.textContent?.includes("Loading…");
    while (!document.querySelector("main :is(h1, .failure)") || loading()) await new Promise(requestAnimationFrame);
    const failure = document.querySelector("main .failure");
    if (failure) throw new Error(`${location.hash}: ${failure.textContent}`);
    await new Promise((drawn) => setTimeout(drawn));
    return performance.now();
  });
}

/**
 * Returns the load time of each path. Each path is loaded three times with an empty cache, and the
 * median is used. All loads reuse the same open tab.
 * @param {import("playwright-core").Browser} browser
 * @param {string} url
 * @param {string[]} paths
 */
async function loadTimes(browser, url, paths) {
  const page = await browser.newPage();
  await load(page, url); // warm up, so that browser startup is not counted as page load time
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
  await page.close();
  return times;
}

/**
 * Measures only the load times.
 * @param {import("./cluster.js").Cluster} cluster
 * @param {string[]} paths
 */
export async function measureLoadTimes({ url }, paths) {
  const browser = await openBrowser();
  const times = await loadTimes(browser, url, paths);
  row("page", "load time, no cache");
  for (const [i, time] of times.entries()) row("/" + paths[i], checkBound(time, 1000, "ms"));
  await browser.close();
}

/**
 * Opens a tab. Returns the tab and a list of the URLs of its successful JSON GET requests. The list
 * keeps growing while the tab is open.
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

/**
 * Sends the requests sequentially and returns the total time in milliseconds.
 * @param {Iterable<string>} requests
 */
async function replay(requests) {
  const began = performance.now();
  for (const url of requests) await callApi(url);
  return performance.now() - began;
}

/**
 * Returns the fraction of a CPU core that the node uses during the next five seconds.
 * @param {number} pid
 */
async function usage(pid) {
  const before = cpuTime(pid);
  await sleep(5000); // one heartbeat interval
  return (cpuTime(pid) - before) / 5000;
}

/**
 * Returns the fraction of a CPU core that one tab's change stream costs the node.
 * @param {import("./cluster.js").Cluster} cluster
 */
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
 * Returns the fraction of a CPU core that an open tab's requests cost the node. The result includes
 * the node's background work during the replay.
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
  const rate = await countEvents(cluster.url);
  const stream = await streamCost(cluster);
  const interactive = await loadTimes(browser, cluster.url, paths);
  row("page", "all requests, p95", "load time, no cache", "node CPU per open tab");
  for (let at = 0; at < paths.length; at += concurrentTabs) {
    const tabs = [];
    for (const path of paths.slice(at, at + concurrentTabs)) {
      tabs.push({ path, ...(await open(browser, `${cluster.url}/#/${path}`)) });
    }
    await sleep(1000);
    // Collect the requests that make up each page's initial load. Some pages poll the event feed,
    // and by now have sent the same request several times with different "after" values. Count only
    // the first of those requests.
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
  console.log(
    `measured at ${rate()} events/s; the cost of each tab includes ${(stream * 100).toFixed(2)}% for its change stream`,
  );
  await browser.close();
}
