import assert from "node:assert/strict";
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Client } from "@orrery-io/sdk";

import { kill, packageDir, run, start, startCluster, startNode, until } from "./cluster.js";

let workers = 0;

/** Starts agents in separate processes that log their activity to a shared file. */
function workerPool(addrs: string, directory: string) {
	const file = join(directory, `events-${++workers}`);
	writeFileSync(file, "");
	return {
		worker: (id: string): ChildProcess =>
			start(process.execPath, [join(packageDir, "test/dist/worker.js"), addrs, id, file]),
		events: (): string[] => readFileSync(file, "utf8").split("\n").slice(0, -1),
	};
}

describe("fault tolerance", { concurrency: 2, timeout: 300_000 }, () => {
	it("resumes a killed agent's job from its checkpoint on another agent", async () => {
		const node = await startNode();
		const client = new Client({ addrs: node.addr });
		await run("settings", "set", "lease=2s", "--addr", node.addr);
		const { worker, events } = workerPool(node.addr, node.dir);
		const one = worker("one");
		const { id } = await client.submit({ type: "rows", payload: 200 });
		await until("the first agent has processed 10 rows", () => events().includes("one row 9"));
		await kill(one);
		worker("two");
		const job = await client.wait<number, number>(id);
		assert.equal(job.state, "completed");
		assert(job.result! >= 10, `resumed at row ${job.result}, want at least 10`);
		const rows = events().filter((line) => line.includes(" row "));
		assert(rows.length <= 201, `processed ${rows.length} rows, want at most 201`); // 200 rows, plus one that may be repeated because of the kill
		client.close();
	});

	it("never runs a job on two agents concurrently, even if one is suspended past its lease", async () => {
		const node = await startNode();
		const client = new Client({ addrs: node.addr });
		await run("settings", "set", "lease=2s", "--addr", node.addr);
		const { worker, events } = workerPool(node.addr, node.dir);
		const one = worker("one");
		const { id } = await client.submit({ type: "endless" });
		await until("the first agent is running the job", () => events().includes("one works"));
		one.kill("SIGSTOP");
		worker("two");
		await until("the second agent is running the job", () => events().includes("two works"));
		one.kill("SIGCONT");
		await until("the first agent has stopped its handler", () => events().some((line) => line.startsWith("one stops")));
		const all = events();
		assert(all.includes("one stops: lease_lost") || all.includes("one stops: dropped"), all.slice(-5).join("\n"));
		assert(!all.includes("one overlaps"), "both agents ran the job concurrently");
		await client.cancel(id);
		assert.equal((await client.wait(id)).state, "cancelled");
		client.close();
	});

	it("serves calls without a quorum", async () => {
		const [own, ...others] = await startCluster(3);
		const client = new Client({ addrs: own!.addr });
		workerPool(own!.addr, own!.dir).worker("stays");
		await client.wait((await client.submit({ type: "slow", payload: 0 })).id);
		await Promise.all(others.map((node) => kill(node.child)));
		await sleep(12_000); // wait more than two heartbeat intervals, so that the agent notices the missing acknowledgments
		assert.equal(await client.invoke("slow", 0, { agent: "stays" }), "stays");
		client.close();
	});

	it("finishes running jobs and returns queued jobs on SIGTERM", async () => {
		const node = await startNode();
		const client = new Client({ addrs: node.addr });
		const { worker, events } = workerPool(node.addr, node.dir);
		const one = worker("one");
		const jobs = await Promise.all(
			Array.from({ length: 4 }, () => client.submit({ type: "until", payload: "two begins" })),
		);
		await until("two jobs have started", () => events().filter((line) => line.includes("begins")).length === 2);
		const end = once(one, "exit");
		one.kill("SIGTERM");
		await until("the first agent is draining", async () =>
			(await run("agent", "ls", "--addr", node.addr)).includes("draining"),
		);
		worker("two");
		assert.deepEqual(await end, [0, null]);
		const results = await Promise.all(jobs.map((job) => client.result<string>(job.id)));
		assert.deepEqual(results.sort(), ["one", "one", "two", "two"]);
		client.close();
	});

	it("loses no jobs when a node is killed", async () => {
		const nodes = await startCluster(3);
		const addrs = nodes.map((node) => node.addr).join();
		const client = new Client({ addrs });
		const { worker, events } = workerPool(nodes[0]!.addr, nodes[0]!.dir); // the agents discover the other nodes
		worker("one");
		worker("two");
		await until("both agents are connected", () =>
			["one", "two"].every((id) => events().includes(`${id} is connected`)),
		);
		const ids: string[] = [];
		for (let i = 0; i < 60; i++) {
			ids.push(
				...(await Promise.all([1, 2].map(() => client.submit({ type: "slow", payload: 10 })))).map((job) => job.id),
			);
			if (i === 20) {
				await kill(nodes[0]!.child);
			}
		}
		const jobs = await Promise.all(ids.map((id) => client.wait(id)));
		assert.deepEqual([...new Set(jobs.map((job) => job.state))], ["completed"]);
		assert.equal(new Set(ids).size, 120);
		const ended = new Set(
			events()
				.filter((line) => line.includes(" ends "))
				.map((line) => line.split(" ")[2]),
		);
		assert.deepEqual(ended, new Set(ids));
		client.close();
	});
});
