import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";

import {
	Agent,
	child,
	ChildError,
	defineTask,
	JobError,
	workflow,
	type Handler,
	type HandlerOf,
	type RunningJob,
} from "@orrery-io/sdk";
import { runHandler, startTestNode, type TestNode } from "@orrery-io/sdk/testing";
import { z } from "zod";

import { binary } from "./cluster.js";

const double = defineTask<number, number>("double", { queue: "math" });
const year = defineTask("year", { schema: z.coerce.date<Date>() }).returns<Uint8Array>();
const runDouble: HandlerOf<typeof double> = ({ payload }) => (
	assert(payload >= 0, new JobError("below zero", { kind: "negative", permanent: true })),
	payload * 2
);
const runYear: HandlerOf<typeof year> = ({ payload }) => Buffer.from(String(payload.getUTCFullYear()));
const where: Handler = (job) => [job.parent, job.queue];
const range = (length: number) => Array.from({ length }, (_, i) => i);
const caught = (error: unknown) => (error instanceof ChildError ? [error.kind, error.index] : Promise.reject(error));

/** Checks the results of every kind of child step. */
async function useEveryStep(job: RunningJob): Promise<string> {
	assert.equal(await job.invoke("one", double, 1), 2);
	assert.deepEqual(await job.invoke("options", "where", null, { job: { queue: "math" } }), [job.id, "math"]);
	assert.deepEqual(await Promise.all(range(3).map((i) => job.invoke(`all ${i}`, double, i))), [0, 2, 4]);
	assert.deepEqual(await job.map("none", double, []), []);
	assert.deepEqual(await job.map("mixed", [child(double, 2), child(year, new Date(0))]), [4, Buffer.from("1970")]);
	assert.deepEqual(
		(await job.map("settled", double, [1, -1], { settled: true })).map((c) => (c.ok ? c.value : c.error.kind)),
		[2, "negative"],
	);
	assert.deepEqual(await job.map("failed", double, [1, -1]).catch(caught), ["negative", 1]);
	assert.deepEqual(await job.race("race", [child(double, -1), child(double, 4)]), { key: 1, value: 8 });
	assert.deepEqual(
		await job.map("pages", double, range(501)),
		range(501).map((i) => 2 * i),
	);
	return job.detach("detached", double, 5);
}

describe("child jobs on one slot", { timeout: 120_000 }, () => {
	const handlers: Handler[] = [];
	let node: TestNode, agent: Agent, running: Promise<void>;
	before(async () => {
		node = await startTestNode({ binary: binary() });
		agent = new Agent({ addrs: node.addr, slots: 1 })
			.handle(double, runDouble)
			.handle(year, runYear)
			.handle("where", where);
		running = agent.handle<number>("parent", (job) => handlers[job.payload]!(job)).run({ handleSignals: false });
	});
	after(async () => (agent.close(), await running, node.stop()));

	const submit = async (handler: Handler) =>
		(await node.client.submit({ type: "parent", payload: handlers.push(handler) - 1, maxAttempts: 1 })).id;
	const result = async (handler: Handler) => node.client.result<string>(await submit(handler));

	it("runs every kind of child step", async () => {
		const detached = await node.client.wait(await result(useEveryStep));
		assert.deepEqual([detached.queue, detached.result], ["math", 10]);
	});

	it("throws a step's timeout even from a settled map", async () => {
		assert.deepEqual(
			await result((job) => job.map("late", "unhandled", [1], { settled: true, timeout: 10 }).catch(caught)),
			["timeout", null],
		);
	});

	it("rejects job options for a workflow", async () => {
		await assert.rejects(
			result((job) => job.invoke("late", workflow("review"), null, { job: { priority: 1 } })),
			/priority/,
		);
	});

	it("pins a workflow's version", async () => {
		for (const output of [1, 2]) {
			const source = `{workflow: stage, steps: [{delay: 1ms}], output: ${output}, allow_old_versions: true}`;
			await node.client.workflows.put("stage", source);
		}
		assert.equal(await result((job) => job.invoke("run", workflow("stage", { version: 1 }))), 1);
	});

	it("repeats only the unhandled failure when a dead parent is retried", async () => {
		const calls: string[] = [];
		const failOnce = (name: string) =>
			handlers.push(() => assert(calls.push(name) > 2, new JobError("down", { permanent: true }))) - 1;
		const [handled, fatal] = [failOnce("handled"), failOnce("fatal")];
		const id = await submit(async (job) => [
			await job.invoke("a", "parent", handled).catch(caught),
			await job.invoke("b", "parent", fatal),
		]);
		const { error } = await node.client.wait(id);
		assert.match(`${error?.kind} ${error?.message}`, /^child_failed step "b": child job \d+ failed: down$/);
		await node.client.retry(id);
		assert.deepEqual(
			[await node.client.result(id), calls],
			[
				[["error", 0], null],
				["handled", "fatal", "fatal"],
			],
		);
	});

	it("replays a long history after a suspension", async () => {
		let calls = 0;
		const suspensions = await result(async (job) => {
			for (const i of range(200)) {
				const text = String(i).padEnd(8 << 10);
				assert.equal(await job.step(`turn ${i}`, () => (calls++, text)), text);
				if (i % 100 === 99) {
					await job.invoke(`tool ${i}`, double, i);
				}
			}
			return job.attempt - 1;
		});
		assert.deepEqual([calls, suspensions], [200, 2]);
	});
});

describe("runHandler with children", () => {
	const children = [
		[double, runDouble],
		[year, runYear],
		["where", where],
		[workflow("review"), (job: RunningJob) => job.waitFor("vote", "vote")],
	] as const;

	it("runs every kind of child step, and replays it", async () => {
		const run = await runHandler(useEveryStep, null, { children });
		assert.ifError(run.error);
		assert.deepEqual(run.children.at(-1), { step: "detached", type: "double", payload: 5, queue: "math" });
		assert.equal((await runHandler(useEveryStep, null, { steps: run.steps })).result, run.result);
	});

	it("delivers signals to suspended children", async () => {
		const handler: Handler = (job) => Promise.all(["a", "b"].map((name) => job.invoke(name, workflow("review"))));
		assert.equal((await runHandler(handler, null, { children })).outcome, "suspended");
		assert.deepEqual(
			(await runHandler(handler, null, { children, signals: [1, 2].map((payload) => ({ name: "vote", payload })) }))
				.result,
			[1, 2],
		);
	});

	it("ignores options and the order of keys when it compares a map's inputs", async () => {
		const { steps } = await runHandler((job) => job.map("m", "where", [{ a: 1, b: 2 }]), null, { children });
		assert.ifError(
			(await runHandler((job) => job.map("m", "where", [{ b: 2, a: 1 }], { job: { priority: 1 } }), null, { steps }))
				.error,
		);
		assert.equal(
			(await runHandler((job) => job.map("m", "where", [{ a: 2, b: 1 }]), null, { steps })).outcome,
			"failed",
		);
	});
});

it("rejects pin without a version", () => {
	assert.throws(() => new Agent().handle(double, runDouble, { pin: true }), /requires a version/);
});
