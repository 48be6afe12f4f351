import assert from "node:assert/strict";
import { after, it } from "node:test";

import { Agent, App, defineTask, JobEndedError, PayloadError } from "@orrery-io/sdk";
import { enqueuedJobs, startTestNode } from "@orrery-io/sdk/testing";
import * as v from "valibot";
import { z } from "zod";

import { binary, until } from "./cluster.js";

const schema = z.object({
	at: z.coerce.date<Date | string>(),
	n: z.number().transform(async (n) => n * 2),
	unit: z.string().default("kg"),
});
const weigh = defineTask("weigh", { schema, queue: "scales" }).returns<string>();
const length = defineTask("length", {
	schema: v.object({
		text: v.pipe(
			v.string(),
			v.transform((s) => s.length),
		),
	}),
}).returns<number>();
const ping = defineTask("ping", { schema: z.void() }).returns<void>();
const nullable = defineTask("nullable", { schema: z.null() });
const approval = defineTask<void>("approval");
const unhandled = defineTask("unhandled", { queue: "slow", priority: 7, delay: "1h" });
const reportFailed = defineTask<number, unknown>("report.failed");
const report = defineTask<number>("report", { onFailure: reportFailed, maxAttempts: 1 });

const { client, addr } = await startTestNode({ binary: binary() });
const agent = new Agent({ addrs: addr })
	.handle(weigh, ({ payload }) => `${payload.n} ${payload.unit} in ${payload.at.getUTCFullYear()}`)
	.handle(length, ({ payload }) => payload.text)
	.handle(report, () => Promise.reject(new Error("disk")))
	.handle(reportFailed, ({ payload, failureOf }) => [payload, failureOf])
	.handle(ping, () => {})
	.handle(nullable, () => true)
	.handle(approval, (job) => job.waitFor("approval", "approved"));
void agent.run();
after(() => agent.close());

it("stores the input and gives the handler the schema's output", async () => {
	const job = await client.enqueue(weigh, { at: new Date(0), n: 2 });
	assert.equal(await client.job(weigh, job.id).result(), "4 kg in 1970");
	assert.deepEqual((await job.get()).payload, { at: "1970-01-01T00:00:00.000Z", n: 2 });
	assert.equal(await (await client.enqueue(length, { text: "abc" })).result(), 3);
});

it("runs a task's failure handler", async () => {
	const job = await client.enqueue(report, 7, { correlationId: "report-7" });
	await until("the handler exists", async () => (await job.get()).failureHandler !== undefined);
	const result = await client.job(reportFailed, (await job.get()).failureHandler!).result();
	assert.deepEqual(result, [7, { id: job.id, state: "failed", error: { kind: "error", message: "disk" } }]);
	assert.equal((await client.find("report-7"))?.id, job.id);
});

it("accepts schemas for a missing payload and for null", async () => {
	assert.equal(await (await client.enqueue(ping)).result(), null);
	assert.equal(await (await client.enqueue(nullable, null)).result(), true);
});

it("validates payloads in the producer and in the agent", async () => {
	await assert.rejects(client.enqueue(length, { text: 1 as never }), /PayloadError: .* length: text: /);
	const job = await client.submitAndWait({ type: "weigh", payload: { n: "two" }, retry: { except: ["bad_payload"] } });
	assert.deepEqual([job.error?.kind, job.error?.permanent], ["bad_payload", undefined]);
});

it("rejects values that do not survive JSON", async () => {
	await assert.rejects(defineTask("t", { schema: z.date() }).submission(new Date()), PayloadError);
	const cycle: unknown[] = [];
	cycle.push(cycle);
	for (const value of [
		new Map(),
		new Set(),
		1n,
		NaN,
		new Date(NaN),
		new Error(),
		new Uint8Array(1),
		Promise.resolve(),
		() => {},
		cycle,
	]) {
		await assert.rejects(unhandled.submission({ value }), PayloadError);
	}
});

it("overrides defaults, including a delay with runAt", async () => {
	const handle = await client.enqueue(unhandled, 1, { queue: undefined, priority: 0, runAt: new Date("2090-01-01") });
	const job = await handle.get();
	assert.deepEqual([job.queue, job.priority, job.runAt], ["slow", 0, "2090-01-01T00:00:00.000Z"]);
	await handle.cancel();
	await assert.rejects(handle.result(), JobEndedError);
});

it("signals a job, and does not cancel it through another task's handle", async () => {
	const job = await client.enqueue(approval);
	await assert.rejects(client.job(ping, job.id).cancel(), { kind: "not_found", code: "wrong_job_type" });
	await job.signal("approved", "Ada");
	assert.equal(await job.result(), "Ada");
	assert.equal((await job.get()).steps?.done?.length, 1);
});

it("enqueues many jobs atomically", async () => {
	const item = (text: string, priority = 4) => ({ payload: { text }, priority, tags: ["bulk"] });
	await assert.rejects(client.enqueueMany(length, [item("a"), item("b", 99)]), { kind: "invalid" });
	assert.deepEqual(await enqueuedJobs(client, length, { tag: "bulk" }), []);
	const jobs = await client.enqueueMany(length, [item("a"), item("bb")]);
	assert.deepEqual(await Promise.all(jobs.map((job) => job.result())), [1, 2]);
});

it("builds submissions for batches and schedules", async () => {
	const template = await length.submission({ text: "four" }, { timeout: 60_000 });
	const batch = await client.batches.create({ jobs: [template] });
	assert.equal((await client.batches.wait(batch.id)).state, "succeeded");
	await client.schedules.put("yearly", { expressions: "@yearly", template });
	assert.equal(await client.job(length, (await client.schedules.run("yearly")).id).result(), 4);
});

it("applies an app's defaults and enqueue hooks", async () => {
	const app = new App({ taskDefaults: { queue: "app", priority: 1, maxAttempts: 2, tags: ["app"] } });
	const task = app.task("hooked", { schema: z.number(), priority: 2, maxAttempts: 3 }).returns<void>();
	app.onEnqueue((job) => (job.tags as string[]).push(`n${String(job.payload)}`));
	await client.enqueue(task, 1);
	const job = await (await client.enqueue(task, 2, { maxAttempts: 4 })).get();
	assert.deepEqual([job.queue, job.priority, job.maxAttempts, job.tags], ["app", 2, 4, ["app", "n2"]]);
	await assert.rejects(task.submission("one" as never), PayloadError);
	app.onEnqueue(async () => {});
	await assert.rejects(client.enqueue(task, 3), /use a synchronous function/);
});

it("stores an app's schedules, and deletes those that it no longer declares", async () => {
	const apply = async (names: string[], payload = 1) => {
		const app = new App({ taskDefaults: { timeout: 60_000 } });
		app.onEnqueue(() => assert.fail("a hook ran"));
		const task = app.task("report", { schema: z.number().positive() });
		names.forEach((name) =>
			app.schedule(name, "@yearly", task, payload, { timezone: "Asia/Tokyo", job: { priority: 9 } }),
		);
		return (await app.applySchedules(client, "shop")).map(({ action, name }) => `${action} ${name}`).sort();
	};
	assert.deepEqual(await apply(["a", "b"]), ["create a", "create b"]);
	const files = [{ path: "limits.yaml", content: "{kind: limit, name: smtp, concurrency: 5}" }];
	await client.request("POST", "/v1/apply", { body: { files, set: "shop", prune: true } });
	await assert.rejects(new App().applySchedules(client, undefined as never), /app name is missing/);
	await client.schedules.pause("a");
	assert.deepEqual(await apply(["a"], 2), ["delete b", "update a"]);
	assert.deepEqual(await apply(["a"], 2), []);
	const { state, timezone, template } = await client.schedules.get("a");
	assert.deepEqual([state, timezone, template?.priority], ["paused", "Asia/Tokyo", 9]);
	await assert.rejects(apply(["a"], -1), PayloadError);
	await assert.rejects(apply(["a", "a"]), /already declared/);
	await assert.rejects(apply([]), /declares no schedules/);
});
