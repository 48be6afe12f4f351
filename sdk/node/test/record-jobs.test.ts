import assert from "node:assert/strict";
import { AsyncResource } from "node:async_hooks";
import { it } from "node:test";
import { setImmediate } from "node:timers/promises";

import { Client, defineTask, outbox } from "@orrery-io/sdk";
import { recordJobs, runHandler } from "@orrery-io/sdk/testing";

import { collect } from "./client-fixtures.js";

const client = new Client({ addrs: "127.0.0.1:1" });
const task = defineTask("t");
const enqueueFromServer = AsyncResource.bind(() => client.enqueue(task));

it("gets and cancels jobs, and rejects other requests until it is stopped", async () => {
	const jobs = recordJobs();
	const [first, second] = await client.enqueueMany(task, [{ payload: 1 }, { payload: 2, delay: 5 }]);
	await first!.cancel();
	assert.equal((await second!.get()).state, "scheduled");
	await assert.rejects(second!.result(), /cannot wait for a result/);
	await assert.rejects(collect(client.watch(1)), /use startTestNode/);
	await assert.rejects(client.get(3), { kind: "not_found" });
	await assert.rejects(client.enqueue(task, 3, { attempts: 1 } as never), /maxAttempts/);
	assert.deepEqual(jobs.enqueued(task), [{ type: "t", payload: 2, delay: 5 }]);
	assert.deepEqual(jobs.enqueued("other"), []);
	jobs.stop();
	await assert.rejects(client.get(1), { code: "unreachable" });
});

it("records a job from another async context only if one test is recording", async () => {
	assert.deepEqual((await recordJobs(enqueueFromServer)).enqueued(), [{ type: "t" }]);
	await recordJobs(() => assert.rejects(recordJobs(enqueueFromServer), /several tests/));
});

it("records an enqueue that outlives the function", async () => {
	let late = Promise.resolve({});
	const jobs = await recordJobs(() => {
		late = setImmediate().then(() => client.enqueue(task));
	});
	await late;
	assert.equal(jobs.enqueued().length, 1);
});

it("keeps a recorded job's handle away from a cluster after the recorder has stopped", async () => {
	const jobs = recordJobs();
	const handle = await client.enqueue(task);
	jobs.stop();
	await handle.cancel();
	assert.deepEqual(jobs.enqueued(), []);
});

it("records a job for the outbox instead of inserting it", async () => {
	const connection = { query: () => assert.fail("the job was inserted") };
	const jobs = await recordJobs(() => outbox.enqueue(connection, { type: "t", payload: 1 }));
	assert.deepEqual(jobs.enqueued(), [{ type: "t", payload: 1 }]);
});

it("rejects the requests of a handler under runHandler, unless they are recorded", async () => {
	const run = () => runHandler((job) => job.step("s", () => client.enqueue(task).then(() => {}), { maxAttempts: 1 }));
	assert.match((await run()).error!.message, /under runHandler cannot send POST \/v1\/jobs/);
	assert.equal((await recordJobs(run)).enqueued().length, 1);
});
