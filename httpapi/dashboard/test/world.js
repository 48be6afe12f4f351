// What the tests need: nodes of the real program with agents, and a browser.

import { execFileSync, spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { chromium } from "playwright-core";

const program = process.env["ORRERY_BINARY"] ?? "orrery";

/**
 * @typedef {object} Process
 * @property {string} url  Where it answers; "" for an agent.
 * @property {(signal?: NodeJS.Signals) => Promise<void>} stop
 */

/**
 * Starts the program, and waits until it has printed what is looked for.
 * @param {string[]} args
 * @param {RegExp} ready  Its first group is the address.
 * @returns {Promise<Process>}
 */
async function start(args, ready) {
  const child = spawn(program, args, { stdio: ["ignore", "pipe", "pipe"] });
  const ended = new Promise((done) => child.once("exit", done));
  const url = await new Promise((resolve, reject) => {
    let text = "";
    const read = (/** @type {Buffer} */ part) => {
      if (text === "found") return;
      text += part;
      const found = ready.exec(text);
      if (!found) return;
      text = "found";
      resolve(found[1] ?? "");
    };
    child.stdout.on("data", read);
    child.stderr.on("data", read);
    child.once("exit", () => reject(new Error(`${args[0]} has ended: ${text}`)));
  });
  const stop = async (/** @type {NodeJS.Signals} */ signal = "SIGTERM") => {
    child.kill(signal);
    await ended;
  };
  return { url, stop };
}

/** A port that is free. @returns {Promise<number>} */
export const freePort = () =>
  new Promise((resolve) => {
    const server = createServer().listen(0, "127.0.0.1", () => {
      const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
      server.close(() => resolve(port));
    });
  });

/** @typedef {{url: string, nodes: Process[], stop: () => Promise<void>}} World  url is that of the first node. */

/**
 * Runs one node with an agent, as a developer does.
 * @returns {Promise<World>}
 */
export async function startDev() {
  const data = mkdtempSync(join(tmpdir(), "orrery-dashboard-"));
  const node = await start(["dev", "--exec", "--http", "127.0.0.1:0", "--data", data], /(http:\/\/127\.0\.0\.1:\d+)/);
  const stop = async () => {
    await node.stop();
    rmSync(data, { recursive: true, force: true });
  };
  return { url: node.url, nodes: [node], stop };
}

/**
 * Runs three nodes and two agents.
 * @returns {Promise<World>}
 */
export async function startCluster() {
  const data = mkdtempSync(join(tmpdir(), "orrery-dashboard-"));
  const key = join(data, "key");
  execFileSync(program, ["cluster", "key", "--out", key]);
  const ports = [await freePort(), await freePort(), await freePort()];
  const others = ports.map((p) => `127.0.0.1:${p}`).join(",");
  const nodes = await Promise.all(
    ports.map((port, i) =>
      start(
        [
          ...["server", "--data", join(data, `n${i + 1}`), "--http", "127.0.0.1:0"],
          ...["--cluster", `127.0.0.1:${port}`, "--cluster-key-file", key, "--bootstrap-expect", "3", "--join", others],
        ],
        /(http:\/\/127\.0\.0\.1:\d+)/,
      ),
    ),
  );
  const addresses = nodes.map((n) => n.url).join(",");
  await until(async () => (await fetch(nodes[0]?.url + "/readyz")).ok);
  const agents = await Promise.all(
    ["ant", "bee"].map((id) =>
      start(["agent", "--addr", addresses, "--id", id, "--exec", "--slots", "2"], /connected/),
    ),
  );
  const stop = async () => {
    await Promise.all([...agents, ...nodes].map((p) => p.stop("SIGKILL")));
    rmSync(data, { recursive: true, force: true });
  };
  return { url: nodes[0]?.url ?? "", nodes, stop };
}

/**
 * Waits until something holds; the test's own time ends it when it never does.
 * @param {() => Promise<unknown>} f
 */
export async function until(f) {
  while (!(await f().catch(() => false))) await new Promise((go) => setTimeout(go, 100));
}

/**
 * Asks the API, again while there is no leader.
 * @param {string} url  Of the node.
 * @param {string} method
 * @param {string} path
 * @param {unknown} [body]
 * @returns {Promise<any>}
 */
export async function api(url, method, path, body) {
  const headers = { "Content-Type": "application/json", "Orrery-Request-Id": randomUUID() };
  for (;;) {
    const answer = await fetch(url + path, {
      method,
      ...(method !== "GET" && { headers }),
      ...(body !== undefined && { body: JSON.stringify(body) }),
    });
    const text = await answer.text();
    if (answer.ok) return text ? JSON.parse(text) : null;
    if (answer.status < 500) throw new Error(`${method} ${path}: ${answer.status} ${text}`);
    await new Promise((go) => setTimeout(go, 200));
  }
}

export const openBrowser = () =>
  chromium.launch({ executablePath: process.env["ORRERY_CHROMIUM"] ?? "chromium", args: ["--no-sandbox"] });

/**
 * Opens a page that notes everything that goes wrong in it.
 * @param {import("playwright-core").BrowserContext | import("playwright-core").Browser} browser
 * @param {string} url
 */
export async function openPage(browser, url) {
  const page = await browser.newPage();
  /** @type {string[]} */
  const errors = [];
  page.on("pageerror", (e) => errors.push(String(e.stack)));
  page.on("console", (m) => m.type() === "error" && errors.push(m.text()));
  page.setDefaultTimeout(30_000);
  await page.goto(url);
  return { page, errors };
}

/**
 * What of a page not everybody can use, by the rules of axe.
 * @param {import("playwright-core").Page} page
 * @returns {Promise<string[]>}
 */
export async function barriers(page) {
  const found = await page.evaluate("axe.run()").catch(async () => {
    // Through the browser's own protocol: the page's policy lets no other script in.
    const { readFile } = await import("node:fs/promises");
    await page.evaluate(await readFile(new URL("../node_modules/axe-core/axe.min.js", import.meta.url), "utf8"));
    return page.evaluate("axe.run()");
  });
  return /** @type {any} */ (found).violations.map(
    (/** @type {any} */ v) => `${v.id}: ${v.nodes.map((/** @type {any} */ n) => n.html).join(" ")}`,
  );
}
