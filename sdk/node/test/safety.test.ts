// Faults that would otherwise complete a job with a wrong result.
import assert from "node:assert/strict";
import { once } from "node:events";
import { it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Agent, defineTask, ItemsRejectedError, type Handler } from "@orrery-io/sdk";
import { runHandler } from "@orrery-io/sdk/testing";

import { startFixture } from "./durable-fixture.js";

const { addr, client, submit, suspended } = await startFixture({ slots: 8 });
const runsOnce = { timeout: 300, maxAttempts: 1 };

it("fails a job whose step was renamed, until it is retried with useRecorded", async () => {
	let name = "charge";
	let charges = 0;
	const id = await submit(async (job) => {
		await job.step(name, () => ++charges);
		await job.waitFor("packing", "packed");
	});
	await suspended(id);
	name = "payment";

	for (const resume of [() => client.signal(id, "packed"), () => client.retry(id)]) {
		await resume();
		const { error } = await client.wait(id);
		assert.deepEqual([error?.kind, error?.step, charges], ["diverged", "payment", 1]);
	}
	await client.retry(id, { useRecorded: true });
	assert.deepEqual([(await client.wait(id)).state, charges], ["completed", 2]);
});

it("fails a job whose step beside its wait was renamed, also at a plain retry", async () => {
	let name = "charge";
	let charges = 0;
	const id = await submit((job) => Promise.all([job.step(name, () => ++charges), job.waitFor("packing", "packed")]), {
		timeout: "6s", // shortens the time that other branches get to reach the recorded step
	});
	await suspended(id);
	name = "payment";

	for (const resume of [() => client.signal(id, "packed"), () => client.retry(id)]) {
		await resume();
		const { error } = await client.wait(id);
		assert.deepEqual([error?.kind, error?.step, charges], ["diverged", "payment", 1]);
	}
	name = "charge";
	await client.retry(id);
	assert.deepEqual([(await client.wait(id)).state, charges], ["completed", 1]);
});

it("notices a renamed step when a cancellation wakes the job", async () => {
	let charges = 0;
	const order: Handler = async (job) => {
		await job.allowCleanup();
		await job.step(`charge ${charges}`, () => ++charges);
		await job.waitFor("packing", "packed");
	};
	const run = await runHandler(order, null, { cancelAfter: "1m" });
	assert.deepEqual([run.outcome, charges], ["failed", 1]);
	assert.match(run.error!.message, /suspended after "charge 0"/);
});

it("lets a branch reach a new step after its wait, although it skips a recorded step", async () => {
	const unsent = new Set(["mail"]);
	const run = await runHandler(async (job) => {
		for (const name of unsent) {
			await job.step(name, () => unsent.delete(name));
		}
		await Promise.all([job.sleep("long", "2h"), job.sleep("short", "1h").then(() => job.step("report", () => 1))]);
	});
	assert.equal(run.outcome, "completed");
});

it("counts a return after a timeout as stopped only if a signal was read", async () => {
	const partial = ({ signal }: { signal: AbortSignal }) => once(signal, "abort").then(() => "partial");
	const unaware = () => sleep(600, "done");
	const cases: [Handler, string, number][] = [
		[partial, "timed_out", 0],
		[(job) => job.step("s", partial, { timeout: "1h" }), "timed_out", 0],
		[(job) => job.step("s", () => partial(job)), "timed_out", 0],
		[(job) => unaware().then(() => job.checkpoint("9").catch(() => "partial")), "timed_out", 0],
		[unaware, "completed", 0],
		[(job) => job.step("s", ({ signal }) => signal.aborted).then(unaware), "completed", 1],
		[(job) => job.step("s", partial, { timeout: 1 }), "failed", 1],
	];
	const jobs = await Promise.all(cases.map(async ([handler]) => client.wait(await submit(handler, runsOnce))));
	assert.deepEqual(
		jobs.map((job) => [job.state, job.steps?.done?.length ?? 0]),
		cases.map(([, state, steps]) => [state, steps]),
	);
});

it("passes a 64-bit integer through a payload, a step, a child, a signal and a result", async () => {
	const user = 1234567890123456789n;
	const id = await submit<{ user: bigint }>(
		async (job) => [
			await job.step("read", () => job.payload.user),
			await job.invoke("child", "echo", job.payload.user),
			await job.waitFor("wait", "user"),
		],
		{ payload: { user } },
	);
	await client.signal(id, "user", user);
	assert.deepEqual(await client.result(id), [user, user, user]);
});

it("reports whether an enqueue was deduplicated", async () => {
	const task = defineTask<number>("unhandled", { unique: true });
	const handles = [await client.enqueue(task, 1), await client.enqueue(task, 1)];
	handles.push(...(await Promise.all([client.enqueue(task, 1), client.enqueue(task, 2)])));
	handles.push(...(await client.enqueueMany(task, [{ payload: 2 }, { payload: 3 }])));
	assert.deepEqual(
		handles.map(({ deduplicated }) => deduplicated),
		[false, true, true, false, true, false],
	);
});

it("throws if a batch has a rejected job, with every job's outcome", async () => {
	const error: unknown = await client.submitBatch([{ type: "unhandled" }, { type: "" }]).catch((e: unknown) => e);
	assert.ok(error instanceof ItemsRejectedError);
	assert.match(error.message, /^1 of 2 items were rejected, and the others were stored; item 1: /);
	assert.equal((await client.get(error.items[0]!.id!)).type, "unhandled");
});

it("applies a task's options to a job from another route, and lets no job remove one", async (t) => {
	const task = defineTask("once", { maxAttempts: 1, timeout: "1m", tags: ["declared"] });
	const agent = new Agent({ addrs: addr, logger: { info() {}, warn() {} } });
	let runs = 0;
	agent.handle(task, () => Promise.reject(new Error(`run ${++runs}`)));
	const running = agent.run({ handleSignals: false });
	t.after(() => agent.close().then(() => running));

	const job = await client.submitAndWait({ type: "once", tags: ["own"] });
	assert.deepEqual([job.state, job.timeout, job.tags, runs], ["failed", "1m", ["own"], 1]);
	await assert.rejects(client.enqueue(task, null, { timeout: 0 }), /cannot remove the option timeout/);
});
