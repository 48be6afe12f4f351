import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { cpSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { before, describe, it, type TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Agent, Client, type AgentOptions } from "@orrery-io/sdk";

import { kill, packageDir, run, start, startNode, until, type Node } from "./cluster.js";
import type { Payload } from "./isolation-handler.js";

const lease = 5000;
let lastID = 0;

const isAlive = (pid: number) =>
	/^\s*[^Z\s]/.test(spawnSync("ps", ["-o", "stat=", "-p", String(pid)], { encoding: "utf8" }).stdout);

async function startNodeWithShortLease(): Promise<Node> {
	const node = await startNode();
	await run("settings", "set", `lease=${lease}ms`, "cancel_grace=1s", "--addr", node.addr);
	return node;
}

/** Starts an agent process that serves its own queue. */
function startAgent(t: TestContext, node: Node, options: AgentOptions = {}) {
	const queue = `queue-${++lastID}`;
	const client = new Client({ addrs: node.addr });
	const settings = { addrs: node.addr, id: queue, queues: [queue], slots: 1, stopGrace: 100, ...options };
	const agent = start(process.execPath, [join(packageDir, "test/dist/isolation-agent.js"), JSON.stringify(settings)]);
	let stderr = "";
	agent.stderr!.on("data", (chunk) => (stderr += chunk));
	t.after(() => (client.close(), kill(agent)));
	async function submit(type: "function" | "module", action: Payload["action"], fields: object = {}) {
		const file = join(node.dir, `job-${++lastID}`);
		writeFileSync(file, "");
		// A busy machine can miss the short lease, so only the tests of leases use it.
		const { id } = await client.submit({
			type,
			queue,
			payload: { action, file },
			maxAttempts: 1,
			lease: "2m",
			...fields,
		});
		const runs = () =>
			readFileSync(file, "utf8")
				.split("\n")
				.slice(0, -1)
				.map((line) => line.split(" ").map(Number));
		return {
			id,
			runs,
			alive: () => runs().flat().filter(isAlive),
			started: () =>
				until("the handler has started", () => runs().length > 0).catch(async (error) =>
					assert.fail(`${error}\n${JSON.stringify(await client.get(id))}\n${stderr}`),
				),
			release: () => writeFileSync(`${file}.release`, ""),
			wait: () => client.wait(id),
		};
	}
	const finish = async (...args: Parameters<typeof submit>) => (await submit(...args)).wait();
	return { agent, client, submit, finish, stderr: () => stderr, exit: once(agent, "exit") };
}

describe("isolation", { concurrency: 4, timeout: 300_000 }, () => {
	let node: Node;
	before(async () => void (node = await startNodeWithShortLease()));

	it("keeps the lease of handlers that block for longer than the lease", async (t) => {
		const { submit } = startAgent(t, node, { slots: 2 });
		const jobs = [await submit("function", "block", { lease }), await submit("module", "block", { lease })];
		await Promise.all(jobs.map((job) => job.started()));
		await sleep(1.3 * lease);
		for (const job of jobs) {
			job.release();
			assert.deepEqual([(await job.wait()).state, job.runs().length], ["completed", 1]);
		}
	});

	it("holds a timed-out function handler's attempt, and skips a job that was cancelled meanwhile", async (t) => {
		const { submit, client } = startAgent(t, node, { slots: 2 });
		const blocked = await submit("function", "block", { timeout: 100, lease });
		await blocked.started();
		const skipped = await submit("function", "block");
		await until("the second job is dispatched", async () => (await client.get(skipped.id)).state !== "pending");
		await client.cancel(skipped.id);
		await sleep(1.3 * lease);
		assert.equal((await client.get(blocked.id)).state, "running");
		blocked.release();
		assert.equal((await blocked.wait()).state, "timed_out");
		assert.deepEqual([(await skipped.wait()).state, skipped.runs()], ["cancelled", []]);
	});

	it("ends its own process with exitOnStuckHandler if a function handler outlives its lease", async (t) => {
		const own = await startNodeWithShortLease();
		const { submit, exit, stderr } = startAgent(t, own, { exitOnStuckHandler: true });
		await (await submit("function", "blockAllThreads", { lease, maxAttempts: 10 })).started();
		await kill(own.child);
		assert.deepEqual(await exit, [null, "SIGKILL"]);
		await until("the reason is logged", () => stderr().includes("still running after its lease was lost"));
	});

	for (const signal of ["SIGSTOP", "SIGKILL"] as const) {
		it(`kills a spinning worker and its descendants after ${signal} of the agent`, async (t) => {
			const { submit, agent } = startAgent(t, node);
			const job = await submit("module", "spin", signal === "SIGSTOP" ? { lease } : {});
			await job.started();
			agent.kill(signal);
			if (signal === "SIGSTOP") {
				await job.wait();
			}
			await until("the processes are dead", () => job.alive().length === 0);
		});
	}

	it("reports a timeout or cancellation only after the worker and its descendants are dead", async (t) => {
		const { submit, client } = startAgent(t, node);
		const late = await submit("module", "spin", { timeout: 1000 });
		assert.deepEqual([(await late.wait()).state, late.alive()], ["timed_out", []]);
		for (const action of ["spin", "cooperate"] as const) {
			const job = await submit("module", action);
			await job.started();
			await client.cancel(job.id);
			assert.deepEqual([(await job.wait()).state, job.alive()], ["cancelled", []]);
		}
	});

	it("kills the leftover work of a handler that throws", async (t) => {
		const job = await startAgent(t, node).submit("module", "fail");
		assert.deepEqual([(await job.wait()).error?.message, job.alive()], ["failed", []]);
		assert.equal(new Set(job.runs().map(([pid]) => pid)).size, 2);
	});

	it("does not fail a job when another job's leftover promise is rejected", async (t) => {
		const { finish, stderr } = startAgent(t, node);
		await finish("module", "leavePromise");
		assert.equal((await finish("module", "rejectLeftover")).state, "completed");
		await until("the rejection is logged", () => stderr().includes("leftover"));
	});

	for (const timeout of [undefined, "1m"]) {
		it(`moves a job ${timeout ? "with" : "without"} a timeout from a worker that a leftover callback has blocked`, async (t) => {
			const { submit, finish } = startAgent(t, node);
			const earlier = await submit("module", "blockLater");
			await earlier.started();
			const { state, error } = await finish("module", "pid", { timeout });
			assert.deepEqual([state, error, earlier.alive()], ["completed", undefined, []]);
		});
	}

	it("moves a job from a worker that crashes before starting it", async (t) => {
		const { submit, client } = startAgent(t, node);
		const earlier = await submit("module", "throwLater");
		await earlier.started();
		const job = await submit("module", "pid");
		await until(
			"the job is assigned to the worker",
			async () => !["pending", "dispatched"].includes((await client.get(job.id)).state),
		);
		earlier.release();
		assert.equal((await job.wait()).state, "completed");
	});

	it("aborts the signal of a handler that never yields", async (t) => {
		const { finish } = startAgent(t, node);
		assert.equal((await finish("function", "poll", { timeout: 50 })).state, "timed_out");
	});

	it("fails only the attempt whose worker crashed", async (t) => {
		const { submit, finish, client } = startAgent(t, node, { slots: 2, workerExecArgv: ["--max-old-space-size=48"] });
		const bystander = await submit("module", "block");
		for (const [action, message] of [
			["exit", /code 3/],
			["kill", /SIGKILL/],
			["uncaught", /code 1: .*JSON/],
			["exhaust", /out of memory/],
		] as const) {
			const job = await submit("module", action);
			const { error } = await job.wait();
			assert.deepEqual([error?.kind, job.alive()], ["worker_crashed", []]);
			assert.match(error!.message, message);
			if (action === "exit") {
				assert.equal((await client.logs(job.id).next()).value.text, "last line");
			}
		}
		bystander.release();
		assert.equal((await bystander.wait()).state, "completed");
		const invalid = await finish("module", "unknown" as never, { retry: { except: ["bad_payload"] } });
		assert.equal(invalid.error?.kind, "bad_payload");
	});

	for (const [options, workers] of [
		[{ maxJobsPerWorker: 2 }, 2],
		[{ maxWorkerMemory: 1 << 20 }, 3],
	] as const) {
		it(`recycles workers with ${Object.keys(options).join()}`, async (t) => {
			const { finish } = startAgent(t, node, options);
			const jobs = await Promise.all([1, 2, 3].map(() => finish("module", "pid")));
			assert.equal(new Set(jobs.map((job) => job.result)).size, workers);
		});
	}

	it("drains when every process receives SIGTERM", async (t) => {
		const { submit, agent, exit } = startAgent(t, node);
		const job = await submit("module", "block");
		await job.started();
		[agent.pid!, ...job.alive()].forEach((pid) => process.kill(pid, "SIGTERM"));
		job.release();
		assert.deepEqual([await exit, (await job.wait()).state, job.alive()], [[0, null], "completed", []]);
	});

	it("kills the workers that outlast the drain timeout", async (t) => {
		const { submit, agent, exit } = startAgent(t, node, { drainTimeout: 50 });
		const job = await submit("module", "spin");
		await job.started();
		agent.kill("SIGINT");
		assert.deepEqual([await exit, job.alive()], [[0, null], []]);
	});

	function writeModule(name: string, source: string): string {
		writeFileSync(join(node.dir, name), source);
		return join(node.dir, name);
	}

	it("loads ES and CommonJS modules", async (t) => {
		const sources = {
			"es.mjs": "export default (job) => job.payload; export const parse = String;",
			"plain.cjs": "module.exports = (job) => job.payload; module.exports.parse = String;",
			"compiled.cjs": "Object.assign(exports, { __esModule: true, default: (job) => job.payload, parse: String });",
		};
		const [agent, client] = [new Agent({ addrs: node.addr }), new Client({ addrs: node.addr })];
		Object.entries(sources).forEach(([name, source]) => agent.handle(name, writeModule(name, source)));
		const running = agent.run({ handleSignals: false });
		t.after(() => (client.close(), agent.stop(), running));
		for (const type of Object.keys(sources)) {
			assert.equal((await client.submitAndWait({ type, payload: 1 })).result, "1");
		}
	});

	it("rejects an unusable module at startup", async () => {
		const agent = (path: string) => new Agent({ addrs: node.addr }).handle("t", path);
		await assert.rejects(agent("missing.js").run(), /cannot load the module .*missing\.js/);
		await assert.rejects(agent(writeModule("empty.mjs", "")).run(), /default export must be a function/);
		await assert.rejects(
			agent("any.js")
				.use((_, next) => next())
				.run(),
			/middleware function cannot wrap/,
		);
		assert.throws(() => new Agent().handle("t", "any.js", { parse: String }), /export parse/);
	});

	it("explains that bundling has removed an entry file", async () => {
		const copy = join(node.dir, "bundle");
		cpSync(join(packageDir, "dist"), copy, { recursive: true });
		symlinkSync(join(packageDir, "node_modules"), join(copy, "node_modules"));
		rmSync(join(copy, "agent/core"), { recursive: true });
		const bundled = (await import(join(copy, "agent/agent.js"))) as { Agent: typeof Agent };
		await assert.rejects(new bundled.Agent().run(), /mark the package as external/);
	});
});
