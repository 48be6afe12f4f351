// Tests watch tokens from a page on another origin. The page follows each job twice: with a plain
// EventSource, and with the browser entry point of the Node.js SDK.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer, get } from "node:http";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { text as readText } from "node:stream/consumers";
import { apiClient, transferLeadership, until } from "./harness.js";

/** @typedef {import("./pages.test.js").Tools} Tools */

export const watchTests = [
  a_token_opens_one_job_until_it_is_revoked,
  a_pushed_job_is_live_across_renewals_and_a_retry,
  text_is_never_lost_silently_or_repeated,
];

// Each view shows a gap as "?", and marks a restart and the end with "|".
const pageSource = `<!doctype html><pre id="plain"></pre><pre id="sdk"></pre><script type="module">
  import { watch } from "/browser.js";
  const query = new URLSearchParams(location.search), token = query.get("token");
  const marker = (type, e) => ({ missing: "?", restart: "|", end: "|" + e.state })[type] ?? "";

  const source = new EventSource(query.get("balancer") + "/v1/watch?token=" + token);
  source.addEventListener("output", (e) => plain.append(atob(JSON.parse(e.data).data_bytes)));
  for (const type of ["missing", "restart", "end"])
    source.addEventListener(type, (e) => plain.append(marker(type, JSON.parse(e.data))));
  source.onerror = () => source.readyState === EventSource.CLOSED && plain.append("|closed");

  try {
    for await (const e of watch({ addrs: query.get("addrs").split(","), token }))
      sdk.append(e.type === "output" ? new TextDecoder().decode(e.data) : marker(e.type, e));
  } catch (error) {
    if (error.name !== "WatchTokenError") throw error;
  }
  sdk.append("|closed");
</script>`;

// This page gets its tokens from its backend, as in docs/guides/browser.md.
const renewingPageSource = `<!doctype html><progress id="bar" max="100"></progress><pre id="text"></pre><script type="module">
  import { watch } from "/browser.js";
  const addrs = new URLSearchParams(location.search).get("addrs").split(",");
  for await (const e of watch({ addrs, token: () => fetch("/watch-token", { method: "POST" }) })) {
    if (e.type === "progress") bar.value = e.percent;
    text.append({ output: e.data, missing: "?", restart: "|", end: "|" + e.result }[e.type] ?? "");
  }
</script>`;

/** A stand-in for a language model. It prints "0 1 2 " and so on until the file $0 contains an exit status. */
const model = `i=0; until [ -s "$0" ]; do printf "$i "; i=$((i+1)); sleep 0.02; done
  printf "$i."; status=$(cat "$0"); rm "$0"; exit $status`;

/**
 * Serves HTTP on a new origin until the tab closes, and returns the origin.
 * @param {Tools} t
 * @param {import("node:http").RequestListener} handler
 */
async function serve({ context }, handler) {
  const server = createServer(handler).listen(0, "127.0.0.1");
  context.on("close", () => server.close());
  await once(server, "listening");
  return "http://localhost:" + /** @type {import("node:net").AddressInfo} */ (server.address()).port;
}

/**
 * Returns a load balancer that forwards each request to the first node that responds.
 * @param {string[]} urls
 * @returns {import("node:http").RequestListener}
 */
const balance =
  ([url, ...others]) =>
  (request, response) => {
    if (!url) return void response.destroy();
    get(url + request.url, { headers: request.headers }, (upstream) =>
      pipeline(upstream, response.writeHead(upstream.statusCode ?? 502, upstream.headers), () => {}),
    ).on("error", () => response.headersSent || balance(others)(request, response));
  };

/** @param {Tools} t */
function compileSdk(t) {
  const flags = ["--ignoreConfig", "--target", "es2022", "--outDir", t.cluster.data];
  execFileSync("node_modules/.bin/tsc", [...flags, "../../sdk/node/src/browser.mts"], { stdio: "inherit" });
  return readFileSync(join(t.cluster.data, "browser.mjs"));
}

/**
 * Opens the page, which connects to the nodes in the given order. The SDK first meets a broken proxy.
 * @param {Tools} t
 * @param {string} token
 * @param {string[]} urls
 */
async function openPage(t, token, urls) {
  const script = compileSdk(t);
  const origin = await serve(t, ({ url }, response) => {
    if (url === "/browser.js") response.setHeader("Content-Type", "text/javascript").end(script);
    else if (url?.startsWith("/?")) response.end(pageSource);
    else response.writeHead(502).end();
  });
  const balancer = await serve(t, balance(urls));
  await t.page.goto(`${origin}/?${new URLSearchParams({ token, balancer, addrs: [origin, ...urls].join() })}`);
  const views = () => t.page.locator("pre").allTextContents();
  return {
    /** Waits until both views have received more text, and returns them. */
    grown: async () => {
      const length = Math.max(...(await views()).map((text) => text.length)) + 100;
      await until(async () => (await views()).every((text) => text.length > length));
      return views();
    },
    /** Waits until both streams have closed, and returns the views. */
    closed: async () => {
      await until(async () => (await views()).every((text) => text.endsWith("|closed")));
      return views();
    },
  };
}

/**
 * Submits a job that runs the model. Returns its ID, and a function that ends its current attempt.
 * @param {Tools} t
 */
async function startModel({ api, cluster, namespace }) {
  const file = join(cluster.data, namespace + ".exit");
  const payload = { argv: ["sh", "-c", model, file], raw: true };
  const { id } = await api("POST", "/v1/jobs", { type: "exec", payload, max_attempts: 2, lease: "2m" });
  return { id, exit: (/** @type {number} */ status) => writeFileSync(file, String(status)) };
}

/**
 * Checks that the numbers in the text count up from 0, and skip ahead only at a reported gap.
 * @param {string} text
 */
function assertConsecutive(text) {
  let next = 0;
  for (const [, gap, number] of text.matchAll(/(\?*)(\d+)/g)) {
    assert.ok(gap ? Number(number) >= next : Number(number) === next, `${number} in place of ${next}: ${text}`);
    next = Number(number) + 1;
  }
}

/** @param {Tools} t */
async function a_token_opens_one_job_until_it_is_revoked(t) {
  const { id, exit } = await startModel(t);
  await t.visit("jobs/" + id);
  await t.button("Watch token").click();
  await t.dialog.getByLabel("Include output").check();
  await t.confirm();
  const token = await t.dialog.locator("pre").innerText();
  const [revoke = ""] = (await t.dialog.innerText()).match(/orrery token revoke[^"]+/) ?? [];

  const other = await t.api("POST", "/v1/jobs?wait=30s", { type: "echo" });
  const paths = [id, other.id].flatMap((job) => [`jobs/${job}`, `jobs/${job}/stream`, `jobs/${job}/logs`]);
  for (const path of [...paths, "jobs", "events", "auth/whoami"]) {
    const url = `${t.url}/v1/${path}?namespace=${t.namespace}`;
    assert.equal((await fetch(`${url}&token=${token}`)).status, 401, path);
    assert.equal((await fetch(url, { headers: { Authorization: "Bearer " + token } })).status, 401, path);
  }
  assert.equal((await fetch(`${t.url}/v1/watch?token=${token}&job=${other.id}`)).status, 400);

  const otherNodes = t.cluster.nodes.map((n) => n.url).filter((url) => url !== t.url);
  const page = await openPage(t, token, otherNodes);
  await page.grown();
  await t.shell(revoke);
  for (const text of await page.closed()) assert.match(text, /^0 [\d ]+\|closed$/);
  assert.equal((await t.api("GET", "/v1/jobs/" + id)).state, "running");
  exit(0);
}

/**
 * Submits a job that is pushed to a web application, and opens the application's page. The test
 * writes the response to each attempt.
 * @param {Tools} t
 * @param {string} apiToken
 */
async function startApplication(t, apiToken) {
  const script = compileSdk(t);
  const { id } = await t.api("POST", "/v1/jobs", { type: "report", max_attempts: 2 });
  const app = {
    id,
    apiToken,
    ttl: "2s",
    issued: 0,
    attempts: /** @type {import("node:http").ServerResponse[]} */ ([]),
  };
  const origin = await serve(t, async (request, response) => {
    if (request.url === "/browser.js") response.setHeader("Content-Type", "text/javascript").end(script);
    else if (request.method === "GET") response.end(renewingPageSource);
    else if (request.url === "/watch-token") {
      const created = await fetch(`${t.url}/v1/watch-tokens?namespace=${t.namespace}`, {
        method: "POST",
        headers: { Authorization: "Bearer " + app.apiToken, "Content-Type": "application/json" },
        body: JSON.stringify({ job: id, ttl: app.ttl, output: true, result: true }),
      });
      app.issued++;
      response.writeHead(created.ok ? 200 : 500).end(await created.text());
    } else if (JSON.parse(await readText(request)).probe) response.end('{"ready":true}');
    else app.attempts.push(response);
  });
  t.context.on("close", await t.startAgent("pusher", "--push", `report=${origin}/jobs`));
  await t.page.goto(`${origin}/?addrs=${t.cluster.nodes.map((n) => n.url).join()}`);
  return app;
}

/** @param {Tools} t */
async function a_pushed_job_is_live_across_renewals_and_a_retry(t) {
  const identity = t.namespace + "-shop";
  await t.api("PUT", "/v1/identities/" + identity, { roles: [{ role: "submitter", namespace: t.namespace }] });
  const first = await t.api("POST", "/v1/tokens", { identity });
  const app = await startApplication(t, first.token);
  let attempt = await until(() => app.attempts[0]);
  let expected = "";
  const send = (/** @type {object} */ message) => attempt.write(JSON.stringify(message) + "\n");
  const shown = () => t.page.locator("pre").textContent();
  /** Writes output until the backend has issued that many tokens, and then checks the page. */
  const streamUntil = async (/** @type {number} */ tokens, /** @type {number} */ percent) => {
    await until(() => {
      const part = expected.length + " ";
      expected += part;
      send({ part });
      return app.issued >= tokens;
    });
    send({ log: "reached " + percent });
    send({ progress: percent });
    await t.page.locator(`progress[value="${percent}"]`).waitFor();
    await until(async () => ((await shown()) ?? "").length >= expected.length);
    assert.equal(await shown(), expected);
  };
  await streamUntil(3, 25);

  attempt.end('{"error":"try again"}\n');
  attempt = await until(() => app.attempts[1]);
  expected += "|";
  app.ttl = "1h";
  await streamUntil(app.issued + 1, 50);

  // Only the revocation of the API token can end a watch token that lasts an hour.
  const { issued } = app;
  app.apiToken = (await t.api("POST", "/v1/tokens", { identity })).token;
  await t.api("DELETE", "/v1/tokens/" + first.id);
  await streamUntil(issued + 1, 75);

  attempt.end('{"result":"done"}\n');
  await until(async () => (await shown()) === expected + "|done");
  const logs = await Promise.all([1, 2].map((n) => t.api("GET", `/v1/jobs/${app.id}/logs?attempt=${n}`)));
  assert.deepEqual(JSON.stringify(logs).match(/(?<=reached )\d+/g), ["25", "50", "75"]);
}

/** @param {Tools} t */
async function text_is_never_lost_silently_or_repeated(t) {
  const agent = await t.api("GET", "/v1/agents/ant");
  const agentNode = t.cluster.nodes.find((n) => n.id === agent.node);
  const [pageNode, survivor] = t.cluster.nodes.filter((n) => n !== agentNode);
  assert.ok(agentNode && pageNode && survivor);
  const api = apiClient(survivor.url, t.namespace);
  const { id, exit } = await startModel(t);
  const { token } = await api("POST", "/v1/watch-tokens", { job: id, output: true });
  const page = await openPage(t, token, [pageNode.url, survivor.url]);

  /** Kills a node while it is the leader. Returns the views once the cluster and the text have recovered. */
  const failOver = async (/** @type {typeof survivor} */ node) => {
    await transferLeadership(api, node.id);
    await page.grown();
    await node.kill();
    await api("GET", `/v1/jobs/${id}?consistency=linearizable`);
    return page.grown().finally(node.restart);
  };
  // The agent resends its recent output, so not even the failure of its own node leaves a gap.
  for (const node of [pageNode, agentNode]) for (const text of await failOver(node)) assert.match(text, /^[\d ]+$/);

  exit(1);
  await until(async () => (await api("GET", "/v1/jobs/" + id)).failures);
  await page.grown();
  exit(0);
  for (const text of await page.closed()) {
    assert.match(text, /^0 [\d .]+\|0 [\d ]+\.\|completed\|closed$/);
    text.split("|").forEach(assertConsecutive);
  }
}
