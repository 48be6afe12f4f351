import assert from "node:assert/strict";
import { it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import type { Handler } from "@orrery-io/sdk";

import { until } from "./cluster.js";
import { startFixture } from "./durable-fixture.js";

const warnings: string[] = [];
const logger = { info() {}, warn: (text: string) => void warnings.push(text) };
const { client, submit } = await startFixture({ slots: 10, logger });

const overrunsOf = (id: string) =>
	warnings
		.filter((text) => text.includes("still running 5s") && text.includes(`job ${id} (test)`))
		.map((text) => text.split(";")[0]!.replace(`job ${id} (test)`, "JOB"));

it("warns once about a handler or step that outlasts its timeout or cancellation", async () => {
	const overrun = () => sleep(7500);
	const cancelStep: Handler = (job) => job.step("a", overrun, { signal: AbortSignal.timeout(200) });
	const timeout = { timeout: "1s", maxAttempts: 1 };
	const cancelled = await submit(overrun);
	const expected: [id: string, warning?: string][] = [
		[cancelled, "a handler is still running 5s after its cancellation: JOB"],
		[await submit(overrun, timeout), "a handler is still running 5s after its timeout: JOB"],
		[
			await submit((job) => job.step("a", overrun), timeout),
			'a step is still running 5s after its timeout: step "a" of JOB',
		],
		[
			await submit((job) => job.step("a", overrun, { timeout: 100 })),
			'a step is still running 5s after its timeout: step "a" of JOB',
		],
		[
			await submit((job) => job.step("a", overrun, { timeout: 100 }), timeout),
			'a step is still running 5s after its timeout: step "a" of JOB',
		],
		[await submit(cancelStep), 'a step is still running 5s after its cancellation: step "a" of JOB'],
		[await submit((job) => sleep(60_000, null, { signal: job.signal }), timeout)],
		[await submit((job) => job.step("a", () => sleep(300), { timeout: 100 }).then(overrun))],
	];
	await until("the job is running", async () => (await client.get(cancelled)).state === "running");
	await client.cancel(cancelled);

	await Promise.all(expected.map(([id]) => client.wait(id)));
	for (const [id, warning] of expected) {
		assert.deepEqual(overrunsOf(id), warning ? [warning] : []);
	}
});

it("names a step that blocks the event loop", async () => {
	const block = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 6500);
	const id = await submit((job) => job.step("block", block, { timeout: 100 }));
	await until("the agent has warned", () => overrunsOf(id).length > 0);
	assert.deepEqual(overrunsOf(id), ['a step is still running 5s after its timeout: step "block" of JOB']);
});
