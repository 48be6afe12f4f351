import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { it } from "node:test";
import { inspect, promisify } from "node:util";

import { Client, defineTask, type JobOptions } from "@orrery-io/sdk";
import { assertEnqueued, enqueuedJobs, runHandler, startTestNode } from "@orrery-io/sdk/testing";

import { binary, packageDir, until } from "./cluster.js";

it("asserts on the jobs of one namespace", async (t) => {
	const node = await startTestNode({ binary: binary() });
	t.after(node.stop);
	const client = new Client(await node.createNamespace());
	const task = defineTask<number>("count");
	const [first] = await client.enqueueMany(task, [{ payload: 1 }, { payload: 2 }, { payload: 2 }]);
	assert.deepEqual(
		(await enqueuedJobs(client, task)).map((job) => job.payload),
		[1, 2, 2],
	);
	assert.deepEqual(await enqueuedJobs(node.client, task), []);
	assert.equal((await assertEnqueued(client, task, 1)).id, first?.id);
	await assert.rejects(assertEnqueued(client, task, 2), /found 2/);
	await assert.rejects(assertEnqueued(client, task, 1, { queue: "mail" }), /found 0\n.*queue default/);
	await node.stop();
});

it("accepts a payload of another type than the output of parse", async () => {
	const double = (job: { payload: number }) => job.payload * 2;
	assert.equal((await runHandler(double, "21", { parse: Number })).result, 42);
	// @ts-expect-error Without parse, the payload must match the handler.
	await runHandler(double, "21");
});

it("explains why a node did not start", async () => {
	await assert.rejects(startTestNode({ binary: "/missing/orrery" }), /set ORRERY_BINARY/);
	await assert.rejects(startTestNode({ binary: binary(), args: ["--bad-flag"] }), /bad-flag/);
});

it("lets a process exit with an idle client and a running test node", async () => {
	const script = `require("@orrery-io/sdk/testing").startTestNode().then(async ({ client, addr }) => {
		const { id } = await client.submit({ type: "t" });
		await client.wait(id, { signal: AbortSignal.timeout(10) }).catch(() => {});
		for await (const part of client.watch(id)) break;
		await client.artifacts.upload(Buffer.alloc(1 << 20));
		const { digest } = await client.artifacts.upload(Buffer.alloc(1 << 20));
		for await (const chunk of client.artifacts.stream(digest)) break;
		await client.get(id);
		console.log(addr);
	})`;
	// The timeout is shorter than the lifetime of an idle connection.
	const options = { cwd: packageDir, env: { ...process.env, ORRERY_BINARY: binary() }, timeout: 55_000 };
	const { stdout } = await promisify(execFile)(process.execPath, ["-e", script], options);
	assert.match(stdout, /^http:/);
	await until("the node has stopped", () =>
		new Client({ addrs: stdout }).agents().then(
			() => false,
			() => true,
		),
	);
});

it("gives a handler its secrets without printing them", async () => {
	const run = await runHandler(
		(job) => [job.secrets.KEY, (inspect(job) + JSON.stringify(job)).includes("hunter2")],
		undefined,
		{ job: { secrets: { KEY: "hunter2" } } },
	);
	assert.deepEqual(run.result, ["hunter2", false]);
});

it("runs a failure handler after a failure", async () => {
	const encodeFailed = defineTask<{ video: number }>("encode.failed");
	const encode = defineTask<{ video: number }>("encode", { onFailure: encodeFailed });
	assert.equal((await encode.submission({ video: 7 })).onFailure, "encode.failed");
	// @ts-expect-error -- the handler has another payload
	defineTask<string>("other", { onFailure: encodeFailed });

	const run = await runHandler(() => Promise.reject(new Error("disk")), 7, {
		job: { correlationId: "video-7", priority: 7 },
		onFailure: (job) => [job.payload, job.failureOf, job.correlationId, job.priority, job.maxAttempts],
	});
	const failed = { id: "1", state: "failed", error: { kind: "error", message: "disk" } };
	assert.deepEqual(run.failureHandler?.result, [7, failed, "video-7", 7, 25]);
	assert.equal((await runHandler(() => 1, 7, { onFailure: () => 2 })).failureHandler, undefined);
});

it("gives a job with an ordering key 20 attempts by default", async () => {
	const handler: Parameters<typeof runHandler>[0] = (job) => job.maxAttempts;
	assert.equal((await runHandler(handler, null)).result, 5);
	assert.equal((await runHandler(handler, null, { orderingKey: "k" })).result, 20);
	assert.equal((await runHandler(handler, null, { orderingKey: "k", job: { maxAttempts: 3 } })).result, 3);
});

it("gives a child its parent's metadata, and rejects an option that only a detached job can have", async () => {
	const chunk = defineTask("chunk", { metadata: { part: "1" } });
	const invoke = (job: JobOptions) =>
		runHandler((parent) => parent.invoke("s", chunk, null, { job }), null, {
			job: { metadata: { tenant: "acme", part: "0" } },
			children: [[chunk, (child) => child.metadata]],
		});
	assert.deepEqual((await invoke({})).result, { tenant: "acme", part: "1" });
	assert.equal((await invoke({ orderingKey: "k" })).outcome, "completed");
	assert.match((await invoke({ unique: true })).error!.message, /unique, which only a detached job/);
});

it("enqueues and lists jobs by ordering key", async (t) => {
	const node = await startTestNode({ binary: binary() });
	t.after(node.stop);
	const task = defineTask<{ id: string }>("deliver", { orderingKeyFrom: "payload.id" });
	await node.client.enqueue(task, { id: "a" });
	await node.client.enqueue(task, { id: "b" });
	await node.client.enqueue(task, { id: "c" }, { orderingKey: "a" });
	const jobs = await enqueuedJobs(node.client, task, { orderingKey: "a" });
	assert.deepEqual(
		jobs.map((job) => job.payload?.id),
		["a", "c"],
	);
});
