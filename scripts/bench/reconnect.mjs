#!/usr/bin/env node
// Measures the CPU time that a new leader uses while simulated workers reconnect after a failover.
// It needs Linux, and an otherwise idle machine.
//
// Usage: reconnect.mjs [--workers 1000] [--tasks 200] [--rounds 3] [--format json|msgpack] [BASELINE] BINARY
//
// The workers of BINARY declare options for every task. Those of BASELINE, such as a release without
// declarations, declare none. The script alternates between the binaries, and prints the ratio of their means.

import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import fs from "node:fs";
import net from "node:net";
import os from "node:os";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";

const TIMEOUT_MS = 180_000;
// The leader counts declarations shortly after the last welcome, which is part of the cost.
const SETTLE_MS = 4000;

const { values: options, positionals: binaries } = parseArgs({
	allowPositionals: true,
	options: {
		workers: { type: "string", default: "1000" },
		tasks: { type: "string", default: "200" },
		rounds: { type: "string", default: "3" },
		format: { type: "string", default: "json" },
	},
});
const counts = [options.workers, options.tasks, options.rounds].map(Number);
const [workers = 0, tasks = 0, rounds = 0] = counts;
if (![1, 2].includes(binaries.length) || !["json", "msgpack"].includes(options.format) || !counts.every((n) => n >= 1)) {
	console.error("usage: reconnect.mjs [--workers N] [--tasks N] [--rounds N] [--format json|msgpack] [BASELINE] BINARY");
	process.exit(2);
}

const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("ORRERY_")));
const types = Array.from({ length: tasks }, (_, i) => `billing.tasks.process_item_${i}`);
const limited = { concurrency: [{ key_from: "payload.customer", limit: 1 }], unique: true };
const declarations = Object.fromEntries(
	types.map((type, i) => [type, { priority: i % 10, max_attempts: 3, timeout: "5m", retry: { initial: "10s" }, ...(i % 4 === 0 && limited) }]),
);

/** @typedef {{ url: string, process: import("node:child_process").ChildProcess }} ClusterNode */

/**
 * Encodes the few MessagePack types that a hello needs.
 * @param {unknown} value
 * @returns {Uint8Array<ArrayBuffer>}
 */
function msgpack(value) {
	/** @type {(code: number, n: number, parts: Uint8Array[]) => Uint8Array<ArrayBuffer>} */
	const encode = (code, n, parts) => {
		const header = Buffer.alloc(5, code);
		header.writeUInt32BE(n, 1);
		return Buffer.concat([header, ...parts]);
	};
	if (typeof value === "number") return encode(0xce, value, []);
	if (typeof value === "string") return Buffer.concat([Buffer.of(0xd9, value.length), Buffer.from(value)]);
	if (Buffer.isBuffer(value)) return encode(0xc6, value.length, [value]);
	if (Array.isArray(value)) return encode(0xdd, value.length, value.map(msgpack));
	const entries = Object.entries(/** @type {object} */ (value));
	return encode(0xdf, entries.length, entries.flat().map(msgpack));
}

/**
 * Polls until probe returns a truthy value. An exception counts as a falsy one.
 * @template T
 * @param {string} what
 * @param {() => Promise<T>} probe
 * @returns {Promise<NonNullable<T>>}
 */
async function waitFor(what, probe) {
	for (const deadline = Date.now() + TIMEOUT_MS; Date.now() < deadline; await sleep(200)) {
		const value = await probe().catch(() => undefined);
		if (value) return value;
	}
	throw new Error(`timed out waiting for ${what}`);
}

/**
 * @param {string} url
 * @param {RequestInit} [init]
 * @returns {Promise<any>}
 */
async function request(url, init) {
	const response = await fetch(url, init);
	if (!response.ok) throw new Error(`${url}: ${await response.text()}`);
	return response.json();
}

/** @param {ClusterNode[]} nodes */
function findLeader(nodes) {
	return waitFor("a leader with three voters", async () => {
		for (const node of nodes) {
			const cluster = await request(`${node.url}/v1/cluster`);
			if (cluster.state === "leader" && cluster.members.length === 3) return node;
		}
		return undefined;
	});
}

/**
 * Returns the CPU time of all of a node's threads, in milliseconds.
 * @param {ClusterNode} node
 */
function cpuTime(node) {
	const dir = `/proc/${node.process.pid}/task`;
	return fs.readdirSync(dir).reduce((sum, id) => sum + parseInt(fs.readFileSync(`${dir}/${id}/schedstat`, "utf8")) / 1e6, 0);
}

/** @param {number} count */
async function freeAddresses(count) {
	const servers = Array.from({ length: count }, () => net.createServer().listen(0, "127.0.0.1"));
	await Promise.all(servers.map((server) => once(server, "listening")));
	const addresses = servers.map((server) => `127.0.0.1:${/** @type {net.AddressInfo} */ (server.address()).port}`);
	await Promise.all(servers.map((server) => once(server.close(), "close")));
	return addresses;
}

/**
 * @param {string} binary
 * @param {string} dir
 * @returns {Promise<ClusterNode[]>}
 */
async function startCluster(binary, dir) {
	const key = path.join(dir, "key");
	execFileSync(binary, ["cluster", "key", "--out", key], { env, stdio: "pipe" });
	const addresses = await freeAddresses(6);
	const peers = addresses.splice(3);
	return addresses.map((address, i) => {
		const args = ["server", `--data=${dir}/${i}`, `--http=${address}`, `--cluster=${peers[i]}`, `--cluster-key-file=${key}`];
		args.push("--bootstrap-expect=3", `--join=${peers.join(",")}`);
		return { url: `http://${address}`, process: spawn(binary, args, { env, stdio: "ignore" }) };
	});
}

/** Fleet keeps simulated workers connected. They run no jobs. */
class Fleet {
	welcomed = 0;
	/**
	 * The nodes to connect to. Without any, the workers stop reconnecting.
	 * @type {ClusterNode[]}
	 */
	nodes = [];

	/**
	 * @param {number} i
	 * @param {boolean} declares
	 */
	add(i, declares) {
		const hello = { protocol: 1, id: `w${i}`, process: `p${i}`, slots: 4, capabilities: types.map((type) => ({ type })) };
		const frame =
			options.format === "json"
				? JSON.stringify([{ hello: { ...hello, ...(declares && { declarations }) } }])
				: msgpack([{ hello: { ...hello, ...(declares && { declarations: Buffer.from(JSON.stringify(declarations)) }) } }]);
		this.#connect(i, frame);
	}

	/**
	 * @param {number} i
	 * @param {string | Uint8Array<ArrayBuffer>} hello
	 */
	#connect(i, hello) {
		const node = this.nodes[i % this.nodes.length];
		if (!node) return;

		const socket = new WebSocket(`${node.url}/v1/agents/connect`, `orrery.v1.${options.format}`);
		let isWelcomed = false;
		socket.binaryType = "arraybuffer";
		socket.onopen = () => socket.send(hello);
		socket.onmessage = (event) => {
			if (isWelcomed || !Buffer.from(event.data).includes("welcome")) return;
			isWelcomed = true;
			this.welcomed++;
		};
		socket.onclose = () => {
			if (isWelcomed) this.welcomed--;
			setTimeout(() => this.#connect(i, hello), 1500 + Math.random() * 1500);
		};
	}

	async settle() {
		await waitFor("every worker's welcome", () => Promise.resolve(this.welcomed === workers));
		await sleep(SETTLE_MS);
	}
}

/**
 * Returns the CPU time of the new leader during one failover, in milliseconds.
 * @param {string} binary
 * @param {boolean} declares
 */
async function measure(binary, declares) {
	const dir = fs.mkdtempSync(path.join(os.tmpdir(), "orrery-reconnect-"));
	const nodes = await startCluster(binary, dir);
	const fleet = new Fleet();
	const stop = () => {
		fleet.nodes = [];
		for (const node of nodes) node.process.kill("SIGKILL");
		fs.rmSync(dir, { recursive: true, force: true, maxRetries: 5 });
	};
	process.once("exit", stop);

	// The workers send no heartbeats, so their leases must outlast the run.
	const { url } = await findLeader(nodes);
	const patch = { method: "PATCH", headers: { "content-type": "application/json" }, body: '{"lease":"5m"}' };
	await waitFor("the new lease", () => request(`${url}/v1/settings`, patch));
	const first = await findLeader(nodes);
	fleet.nodes = [first];
	for (let i = 0; i < workers; i++) {
		fleet.add(i, declares);
		if (i % 50 === 0) await sleep(100);
	}
	await fleet.settle();
	if (declares) await request(`${first.url}/v1/types/${types[0]}`); // fails unless the options are stored
	if ((await findLeader(nodes)) !== first) throw new Error("the leader changed before the failover");

	const survivors = nodes.filter((node) => node !== first);
	const before = new Map(survivors.map((node) => [node, cpuTime(node)]));
	fleet.nodes = survivors;
	first.process.kill("SIGKILL");
	await sleep(1000); // the workers notice, and none has reconnected yet
	await fleet.settle();
	const leader = await findLeader(survivors);
	const used = cpuTime(leader) - (before.get(leader) ?? 0);

	process.off("exit", stop);
	stop();
	return used;
}

for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

const runs = binaries.map((binary, i) => ({ binary, declares: i === binaries.length - 1, total: 0 }));
for (let round = 1; round <= rounds; round++) {
	for (const run of runs) {
		const used = await measure(path.resolve(run.binary), run.declares);
		run.total += used;
		console.log(`round ${round}: ${run.binary}: ${used.toFixed(0)} ms`);
	}
}
for (const run of runs) {
	const ratio = run.total / (runs[0]?.total ?? 0);
	console.log(`mean: ${run.binary}: ${(run.total / rounds).toFixed(0)} ms (${ratio.toFixed(2)}x)`);
}
process.exit(0);
