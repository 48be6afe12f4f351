// Runs real orrery nodes and agents on the loopback interface.

import { execFile, execFileSync, spawn } from "node:child_process";
import { createHash, randomUUID } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { promisify } from "node:util";

export const binaryPath = process.env["ORRERY_BINARY"] ?? "orrery";
export const token = randomUUID();

/** How long a test waits for a condition before it fails, in milliseconds. */
export const defaultTimeout = 60_000;

/** @typedef {(method: string, path: string, body?: unknown) => Promise<any>} Api */
/** @typedef {Awaited<ReturnType<typeof startCluster>>} Cluster */

/** @type {Set<import("node:child_process").ChildProcess>} */
const children = new Set();
process.on("exit", () => children.forEach((c) => c.kill("SIGKILL")));
process.on("SIGTERM", () => process.exit(1));

/**
 * Starts a program and waits until its output contains the ready string. Returns a function
 * that kills the process.
 * @param {string[]} args
 * @param {string} ready
 */
async function start(args, ready, env = process.env, program = binaryPath) {
  const child = spawn(program, args, { cwd: import.meta.dirname, env, stdio: ["ignore", "pipe", "pipe"] });
  children.add(child);
  const ended = new Promise((done) => child.once("exit", done));
  await new Promise((resolve, reject) => {
    let text = "";
    const read = (/** @type {Buffer} */ part) =>
      text.includes(ready) || ((text += part).includes(ready) && resolve(null));
    child.stdout.on("data", read);
    child.stderr.on("data", read);
    child.once("exit", () => reject(new Error(`${program} ${args[0] ?? ""} exited before it was ready: ${text}`)));
  });
  return async () => {
    child.kill("SIGKILL");
    await ended;
  };
}

/**
 * Prepares a cluster in dir without starting it. Returns each node's URL and command-line arguments.
 * @param {string} dir
 * @param {number} size
 */
export function planCluster(dir, size) {
  const command = ["run", "scripts/lib/cluster-plan.go", binaryPath, dir, String(size)];
  const plan = execFileSync("go", command, { cwd: join(import.meta.dirname, "../../.."), encoding: "utf8" });
  const lines = plan.trimEnd().split("\n");
  return lines.map((line) => line.split("\t")).map(([url = "", ...args]) => ({ url, args }));
}

/**
 * Opens a port for an identity provider, and returns the flags that make a node use it. The test of
 * single sign-on handles the port's requests.
 * @param {string} dir
 * @param {string} url  The node that receives the callback.
 */
async function planSso(dir, url) {
  const server = createServer().listen(0, "127.0.0.1").unref();
  await once(server, "listening");
  const issuer = "http://localhost:" + /** @type {import("node:net").AddressInfo} */ (server.address()).port;
  const [clientSecret, secretFile, redirectUrl] = [randomUUID(), join(dir, "client-secret"), url + "/sso/callback"];
  writeFileSync(secretFile, clientSecret, { mode: 0o600 });
  const flags = ["--oidc-issuer", issuer, "--oidc-client-id", "orrery"];
  flags.push("--oidc-client-secret-file", secretFile, "--oidc-redirect-url", redirectUrl);
  return { server, issuer, clientSecret, redirectUrl, flags };
}

/** Starts a three-node cluster that requires token authentication. */
export async function startCluster() {
  const data = mkdtempSync(join(tmpdir(), "orrery-dashboard-"));
  const tokenFile = join(data, "tokens");
  writeFileSync(tokenFile, `ann: ${token}\n`, { mode: 0o600 });
  const keyFile = join(data, "secrets.key");
  writeFileSync(keyFile, execFileSync(binaryPath, ["secret", "keygen"]), { mode: 0o600 });
  const plan = planCluster(data, 3);
  const sso = await planSso(data, plan[0]?.url ?? "");
  const nodes = await Promise.all(
    plan.map(async ({ url, args }) => {
      args.push("--token-file", tokenFile, "--secrets-key-file", keyFile, "--notify-allow", "127.0.0.1", ...sso.flags);
      let kill = await start(args, url);
      await until(async () => (await fetch(url + "/readyz")).ok);
      const id = String((await apiClient(url)("GET", "/v1/cluster")).node);
      return { id, url, kill: () => kill(), restart: async () => void (kill = await start(args, url)) };
    }),
  );
  const addresses = nodes.map((n) => n.url).join(",");
  /** @type {Promise<unknown> | undefined} */
  let shopWorkerBuild;
  return {
    nodes,
    data,
    sso,
    /**
     * Replaces the token file atomically, because concurrent tests start agents that read it.
     * @param {string} text
     */
    setTokens: (text) => {
      writeFileSync(tokenFile + ".new", text, { mode: 0o600 });
      renameSync(tokenFile + ".new", tokenFile);
    },
    /**
     * Starts an agent and returns a function that kills it.
     * @param {string[]} args
     */
    startAgent: (...args) =>
      start(["agent", "start", "--addr", addresses, "--token-file", tokenFile, "--exec", ...args], "connected", {
        ...process.env,
        XDG_CACHE_HOME: data, // agents cache artifacts there
      }),
    /**
     * Builds and starts shop-worker.go, and returns a function that kills it.
     * @param {string} namespace
     */
    startShopWorker: async (namespace) => {
      const program = join(data, "shop-worker");
      const build = ["build", "-trimpath", "-o", program, "shop-worker.go"];
      shopWorkerBuild ??= promisify(execFile)("go", build, { cwd: import.meta.dirname });
      await shopWorkerBuild;
      const env = { ...process.env, ORRERY_ADDR: addresses, ORRERY_NAMESPACE: namespace, ORRERY_TOKEN: token };
      return start([], "connected", env, program);
    },
    stop: async () => {
      sso.server.closeAllConnections();
      children.forEach((c) => c.kill("SIGKILL"));
      await Promise.all(nodes.map((n) => n.kill()));
      rmSync(data, { recursive: true, force: true });
    },
  };
}

/**
 * Starts a single node whose data comes from a backup.
 * @param {string} dir
 * @param {string} backup
 */
export async function startNodeFromBackup(dir, backup) {
  const tokenFile = join(dir, "tokens");
  writeFileSync(tokenFile, `ann: ${token}\n`, { mode: 0o600 });
  const { url = "", args = [] } = planCluster(dir, 1)[0] ?? {};
  const kill = await start([...args, "--token-file", tokenFile], url);
  await until(async () => (await fetch(url + "/readyz")).ok);
  await apiClient(url)("POST", "/v1/cluster/restore?confirm=true&paused=false", readFileSync(backup));
  return { url, kill };
}

/**
 * Polls f until it returns a truthy value, and returns that value. Exceptions from f are ignored
 * until the timeout.
 * @param {() => any} f
 */
export async function until(f, within = defaultTimeout) {
  const error = new Error(`timed out waiting for condition: ${f}`);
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
 * Returns a function that sends API requests to a node. It retries network errors and 5xx
 * responses, which occur during leader elections. A string body is sent as YAML, and a Buffer as
 * binary data.
 * @param {string} url
 * @returns {Api}
 */
export const apiClient =
  (url, namespace = "default") =>
  async (method, path, body) => {
    const rawType = typeof body === "string" ? "application/yaml" : Buffer.isBuffer(body) && "application/octet-stream";
    const headers = {
      Authorization: "Bearer " + token,
      "Orrery-Namespace": namespace,
      ...(method !== "GET" && {
        "Content-Type": rawType || "application/json",
        "Orrery-Request-Id": randomUUID(),
      }),
    };
    const response = await until(async () => {
      const a = await fetch(url + path, {
        method,
        headers,
        body: rawType ? /** @type {any} */ (body) : JSON.stringify(body),
      });
      if (a.status >= 500) throw new Error(await a.text());
      return a;
    });
    const text = await response.text();
    if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${text}`);
    return text ? JSON.parse(text) : null;
  };

/**
 * Makes a node the leader.
 * @param {Api} api
 * @param {string} to  The node's ID.
 */
export const transferLeadership = (api, to) =>
  until(
    async () =>
      (await api("GET", "/v1/cluster")).leader === to || void (await api("POST", "/v1/cluster/transfer", { to })),
  );

/**
 * Uploads an artifact and returns its digest.
 * @param {Api} api
 * @param {string} name
 * @param {string} content
 */
export async function uploadArtifact(api, name, content) {
  const digest = "sha256:" + createHash("sha256").update(content).digest("hex");
  await api("PUT", `/v1/artifacts/${digest}?name=${encodeURIComponent(name)}`, Buffer.from(content));
  return digest;
}
