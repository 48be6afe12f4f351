import assert from "node:assert/strict";
import { it } from "node:test";
import { setImmediate } from "node:timers/promises";

import { Agent, Client, outbox, type RunningJob } from "orrery";
import { runHandler } from "orrery/testing";

const charge = (job: RunningJob) => job.step("charge", () => Promise.reject(new Error("declined")));

it("fails the attempt if an unawaited step fails before or after the handler returns", async () => {
	for (const rest of [() => {}, () => setImmediate()]) {
		assert.equal((await runHandler((job) => (void charge(job), rest()))).error?.message, "declined");
	}
});

it("completes the attempt if a failed step is caught or loses a race", async () => {
	const catchLater = async (job: RunningJob) => {
		const step = charge(job);
		await setImmediate();
		try {
			await step;
		} catch {}
	};
	for (const handler of [catchLater, (job: RunningJob) => void charge(job).catch(() => {}), (job: RunningJob) => Promise.race([charge(job), undefined])]) {
		assert.equal((await runHandler(handler)).outcome, "completed");
	}
});

it("rejects values that JSON would discard", async () => {
	assert.throws(() => outbox.encode({ type: "t", run_at: new Date(NaN) }), /run_at is Invalid Date/);
	assert.throws(() => outbox.encode({ type: "t", max_attempts: NaN }), /max_attempts is NaN/);
	assert.equal((await runHandler((job) => job.step("ids", () => new Set([1])))).outcome, "failed");
	assert.equal((await runHandler(async function* () {})).outcome, "failed");
});

it("rejects unknown and mistyped options", async () => {
	assert.throws(() => new Client("http://node" as never), /must be an object/);
	assert.throws(() => new Client({ timeout: "5s" as never }), /milliseconds/);
	assert.throws(() => new Agent({ drainTimeout: "5m" as never }), /milliseconds/);
	assert.throws(() => new Agent({ concurrency: 1 } as never), /unknown option "concurrency"/);
	await assert.rejects(outbox.enqueue({ query: async () => {} }, { type: "t" }, { delay: 1 } as never), /unknown option/);
	assert.match((await runHandler((job) => job.waitFor("a", "b", "1h" as never))).error!.message, /must be an object/);
});
