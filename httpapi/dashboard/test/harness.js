// Nodes and agents of the real program, on loopback.

import { execFileSync, spawn } from "node:child_process";
import { randomInt, randomUUID } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";

export const binaryPath = process.env["ORRERY_BINARY"] ?? "orrery";
export const token = randomUUID();

/** How long anything is waited for before a test fails, in milliseconds. */
export const defaultTimeout = 60_000;

/** @typedef {(method: string, path: string, body?: unknown) => Promise<any>} Api */
/** @typedef {Awaited<ReturnType<typeof startCluster>>} Cluster */

/** @type {Set<import("node:child_process").ChildProcess>} */
const children = new Set();
process.on("exit", () => children.forEach((c) => c.kill("SIGKILL")));
process.on("SIGTERM", () => process.exit(1));

/**
 * Starts the program, waits until it has printed something, and returns what kills it.
 * @param {string[]} args
 * @param {string} ready
 */
async function start(args, ready) {
  const child = spawn(binaryPath, args, { cwd: import.meta.dirname, stdio: ["ignore", "pipe", "pipe"] });
  children.add(child);
  const ended = new Promise((done) => child.once("exit", done));
  await new Promise((resolve, reject) => {
    let text = "";
    const read = (/** @type {Buffer} */ part) =>
      text.includes(ready) || ((text += part).includes(ready) && resolve(null));
    child.stdout.on("data", read);
    child.stderr.on("data", read);
    child.once("exit", () => reject(new Error(`${args[0]} has ended: ${text}`)));
  });
  return async () => {
    child.kill("SIGKILL");
    await ended;
  };
}

// Below the ports that the system gives out by itself, so that a killed node finds its own again.
let port = randomInt(21_000, 21_900);

/** @returns {Promise<number>} */
export const freePort = () =>
  new Promise((resolve) => {
    const mine = port++;
    const server = createServer().once("error", () => resolve(freePort()));
    server.listen(mine, "127.0.0.1", () => server.close(() => resolve(mine)));
  });

const freeAddress = async () => `127.0.0.1:${await freePort()}`;

/** Runs three nodes that want a token. */
export async function startCluster() {
  const data = mkdtempSync(join(tmpdir(), "orrery-dashboard-"));
  const [key, tokenFile] = [join(data, "key"), join(data, "tokens")];
  execFileSync(binaryPath, ["cluster", "key", "--out", key], { stdio: "ignore" });
  writeFileSync(tokenFile, `ann: ${token}\n`, { mode: 0o600 });
  const peers = await Promise.all([1, 2, 3].map(freeAddress));
  const nodes = await Promise.all(
    peers.map(async (peer, i) => {
      const http = await freeAddress();
      const url = "http://" + http;
      const args = ["server", "--data", join(data, `n${i}`), "--http", http, "--token-file", tokenFile];
      args.push("--cluster", peer, "--cluster-key-file", key, "--bootstrap-expect", "3", "--join", peers.join(","));
      let kill = await start(args, url);
      await until(async () => (await fetch(url + "/readyz")).ok);
      const id = String((await apiClient(url)("GET", "/v1/cluster")).node);
      return { id, url, kill: () => kill(), restart: async () => void (kill = await start(args, url)) };
    }),
  );
  const addresses = nodes.map((n) => n.url).join(",");
  return {
    nodes,
    tokenFile,
    /** Returns what kills the agent. @param {string[]} args */
    startAgent: (...args) =>
      start(["agent", "--addr", addresses, "--token-file", tokenFile, "--exec", ...args], "connected"),
    stop: async () => {
      children.forEach((c) => c.kill("SIGKILL"));
      await Promise.all(nodes.map((n) => n.kill()));
      rmSync(data, { recursive: true, force: true });
    },
  };
}

/**
 * Waits until f returns something that is true, and returns that.
 * @param {() => any} f
 */
export async function until(f, within = defaultTimeout) {
  const error = new Error(`it never came true: ${f}`);
  for (const end = Date.now() + within; Date.now() < end; await delay(50)) {
    try {
      const result = await f();
      if (result) return result;
    } catch (err) {
      error.cause = err;
    }
  }
  throw error;
}

/**
 * Returns what asks the API of a node, again while there is no leader. A string is sent as YAML.
 * @param {string} url
 * @returns {Api}
 */
export const apiClient =
  (url, namespace = "default") =>
  async (method, path, body) => {
    const yaml = typeof body === "string";
    const headers = {
      Authorization: "Bearer " + token,
      "Orrery-Namespace": namespace,
      ...(method !== "GET" && {
        "Content-Type": yaml ? "application/yaml" : "application/json",
        "Orrery-Request-Id": randomUUID(),
      }),
    };
    const answer = await until(async () => {
      const a = await fetch(url + path, { method, headers, body: yaml ? body : JSON.stringify(body) });
      if (a.status >= 500) throw new Error(await a.text());
      return a;
    });
    const text = await answer.text();
    if (!answer.ok) throw new Error(`${method} ${path}: ${answer.status} ${text}`);
    return text ? JSON.parse(text) : null;
  };
