// Builds a cluster with a large data set and a steady load of about 1,000 events per second.

import { once } from "node:events";
import { request } from "node:http";
import { text } from "node:stream/consumers";
import { makeExamples } from "../examples.js";
import { apiClient, binaryPath, planCluster, until } from "../harness.js";
import { launch } from "./processes.js";

/**
 * @typedef {{dir: string, url: string, pid: number, urls: string[]}} Cluster  url and pid belong to the node that
 *   serves the dashboard.
 */

/** @param {(string | number)[]} args */
const orrery = (...args) => launch(binaryPath, args);

/**
 * Starts count nodes. If there is more than one, a follower serves the dashboard.
 * @param {string} dir
 * @param {number} count
 * @returns {Promise<Cluster>}
 */
export async function startNodes(dir, count) {
  const nodes = planCluster(dir, count).map(({ url, args }) => ({
    url,
    pid: orrery(...args, "--backup-every", "off").pid,
  }));
  for (const { url } of nodes) await until(async () => (await fetch(url + "/readyz")).ok);
  for (const { url, pid } of nodes) {
    const { node, leader } = await apiClient(url)("GET", "/v1/cluster");
    if (count === 1 || node !== leader) return { dir, url, pid, urls: nodes.map((n) => n.url) };
  }
  throw new Error("found no follower to serve the dashboard");
}

/**
 * Sends an API request with node:http, which uses much less CPU than fetch.
 * @param {string} url
 * @param {string} [method]
 * @param {unknown} [body]
 */
export async function callApi(url, method = "GET", body) {
  const sent = request(url, { method, headers: { "Content-Type": "application/json", Accept: "application/json" } });
  const [response] = await once(sent.end(JSON.stringify(body)), "response");
  const responseText = await text(response);
  if (response.statusCode >= 300) throw new Error(`${method} ${url}: ${responseText}`);
}

/**
 * Fills the cluster with data and keeps it under load for the given number of minutes. Returns the
 * paths of all pages and of a few searches. 2% of the jobs are pending and 0.1% are dead-lettered.
 * Each schedule fires once a day.
 * @param {Cluster} cluster
 * @param {{jobs: number, schedules: number, agents: number}} sizes
 * @param {number} minutes
 */
export async function fill({ url, urls }, { jobs, schedules, agents }, minutes) {
  const began = Date.now();
  const done = (/** @type {string} */ stage) =>
    console.log(`${stage} after ${Math.round((Date.now() - began) / 1000)} s`);
  const addr = "--addr=" + urls.join(",");
  orrery("agent", "start", addr, "--id", "ant", "--exec", "--slots", 64);
  const examples = await makeExamples(apiClient(url), "some text");

  const [waiting, dead] = [Math.ceil(jobs / 50), Math.ceil(jobs / 1000)];
  const failing = { type: "fail", payload: { message: "no such customer", permanent: true } };
  for (let left = dead; left > 0; left -= 500) {
    await apiClient(url)("POST", "/v1/jobs/batch", Array(Math.min(left, 500)).fill(failing));
  }
  await orrery("bench", "e2e", addr, "--keep", "--slots", 500, "--jobs", jobs - waiting - dead).ended;
  await orrery("bench", "submit", addr, "--keep", "--batch", 500, "--connections", 4, "--jobs", waiting).ended;
  done(`${jobs} jobs`);

  let next = 0;
  const define = async () => {
    for (let i = next++; i < schedules; i = next++) {
      const daily = `${i % 60} ${Math.floor(i / 60) % 24} * * *`;
      await callApi(`${url}/v1/schedules/report-${i}`, "PUT", { expressions: [daily], template: { type: "echo" } });
    }
  };
  await Promise.all(Array.from({ length: 64 }, define));
  done(`${schedules} schedules`);

  const duration = `--duration=${minutes}m`;
  orrery("bench", "idle-agents", addr, duration, "--agents", agents);
  await until(async () => (await apiClient(url)("GET", "/v1/overview")).agents.ready > agents, minutes * 60_000);
  done(`${agents} agents`);
  // Each job emits three events (submitted, dispatched, completed), so 340 jobs/s is about 1,000
  // events/s.
  orrery("bench", "e2e", addr, duration, "--keep", "--agents", 1, "--rate", 340, "--batch", 34);

  const searches = ["state=pending", "state=failed", "retrying=true", "type=echo"].map((f) => "jobs?filter=" + f);
  return [...examples, ...searches, "agents?view=list"];
}
