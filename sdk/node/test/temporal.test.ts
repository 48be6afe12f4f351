import assert from "node:assert/strict";
import { it } from "node:test";

import { Client, defineTask, JobError, outbox, Snooze, timer, type Handler } from "@orrery-io/sdk";
import { runHandler } from "@orrery-io/sdk/testing";

import { until } from "./cluster.js";
import { startFixture } from "./durable-fixture.js";

const duration = (text: string) => Temporal.Duration.from(text);
const hour = duration("PT1H");
const moment = duration("PT0.01S");
const zoned = Temporal.ZonedDateTime.from("2100-01-02T04:00:00+01:00[Europe/Paris]");
const times = [zoned, zoned.toInstant()];

const { addr, client, submit } = await startFixture({ drainTimeout: hour, stopGrace: duration("PT2S") });

it("converts a duration to milliseconds", () => {
	const delayOf = (text: string): unknown => JSON.parse(outbox.encode({ type: "t", delay: duration(text) })).delay;
	assert.deepEqual(["PT0S", "PT0.000001S", "PT1H30M", "P1W1D"].map(delayOf), [
		"0ms",
		"1ms",
		"5400000ms",
		"691200000ms",
	]);
	assert.throws(() => delayOf("-PT1S"), /invalid duration -PT1S: .*non-negative/);
});

it("rejects a duration or time that is ambiguous", async () => {
	const month = duration("P1M");
	await assert.rejects(client.submit({ type: "t", delay: month }), /P1M: months and years vary/);
	assert.throws(() => new Snooze(month), /P1M: months and years vary/);
	await assert.rejects(client.submit({ type: "t", runAt: zoned.toPlainDateTime() as never }), /has no time zone/);
});

it("accepts durations in a submission and a task", async () => {
	const options = { delay: hour, timeout: hour, retry: { initial: hour, max: hour } };
	const handle = await client.enqueue(defineTask("unhandled", options));
	for (const job of [await client.submit({ type: "unhandled", ...options }), await client.get(handle.id)]) {
		assert.deepEqual([job.state, job.timeout, job.retry?.initial], ["scheduled", "1h", "1h"]);
	}
});

it("accepts durations in queue settings and schedules", async () => {
	await client.queues.setLimit("q", { rate: { n: 1, per: hour } });
	assert.equal((await client.queues.setRetention("q", hour)).retention?.completed, "1h");
	assert.equal((await client.queues.setRetention("q", { completed: duration("PT2H") })).retention?.completed, "2h");

	await client.schedules.put("daily", { expressions: ["@daily"], template: { type: "unhandled" } });
	assert.equal((await client.schedules.patch("daily", { jitter: hour })).jitter, "1h");
});

it("accepts durations as a client's and a call's timeouts", async (t) => {
	const other = new Client({ addrs: addr, timeout: hour, enqueueTimeout: hour });
	t.after(() => other.close());
	await other.result((await other.submit({ type: "echo" })).id);
	assert.equal(await other.invoke("echo", 1, { timeout: duration("PT1M") }), 1);
});

it("accepts durations in steps", async () => {
	const handler: Handler = async (job) => {
		await job.sleep("sleep", moment);
		await job.step("step", () => 1, { timeout: hour, retry: { initial: moment } });
		return (await job.race("race", { early: timer(moment), late: timer(hour) })).key;
	};
	assert.equal(await client.result(await submit(handler)), "early");

	const run = await runHandler(handler, null, { cancelAfter: hour, retry: { initial: hour } });
	assert.deepEqual([run.result, run.sleeps[0]], ["early", { name: "sleep", duration: 10 }]);
});

it("accepts a duration as the delay of a snooze or retry", async () => {
	for (const error of [new Snooze(hour), new JobError("busy", { retryAfter: hour })]) {
		const id = await submit(() => Promise.reject(error));
		await until("the job is scheduled", async () => (await client.get(id)).state === "scheduled");
		const minutes = (Date.parse((await client.get(id)).readyAt!) - Date.now()) / 60_000;
		assert.ok(minutes > 50 && minutes < 70, `the job runs in ${minutes} minutes`);
	}
});

it("accepts times in submissions and filters", async () => {
	for (const time of times) {
		const job = await client.submit({ type: "unhandled", runAt: time });
		assert.equal(Date.parse(job.runAt!), zoned.epochMilliseconds);

		assert.equal((await client.list({ createdBefore: time }).next()).done, false);
		assert.equal((await client.list({ createdAfter: time }).next()).done, true);
		const { matched } = await client.deadLetters.purge({ filter: { createdAfter: time } }, { dryRun: true });
		assert.equal(matched, 0);
	}
});
