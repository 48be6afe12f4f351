import assert from "node:assert/strict";
import { homedir } from "node:os";
import { it } from "node:test";
import { setImmediate, setTimeout } from "node:timers/promises";

import { Agent, Client, defineTask, JobError, outbox, Snooze, type RunningJob } from "@orrery-io/sdk";
import { runHandler, startTestNode } from "@orrery-io/sdk/testing";

import { binary } from "./cluster.js";

const charge = (job: RunningJob) => job.step("charge", () => Promise.reject(new Error("declined")));

it("fails the attempt if an unawaited step fails before or after the handler returns", async () => {
	for (const rest of [() => {}, () => setImmediate()]) {
		assert.equal(
			(await runHandler((job) => (void charge(job), rest()))).error?.message,
			'step "charge" failed: declined',
		);
	}
});

it("completes the attempt if a failed step is caught later", async () => {
	const catchLater = async (job: RunningJob) => {
		const step = charge(job);
		await setImmediate();
		try {
			await step;
		} catch {}
	};
	assert.equal((await runHandler(catchLater)).outcome, "completed");
});

it("rejects values that JSON would discard", async () => {
	assert.throws(() => outbox.encode({ type: "t", runAt: new Date(NaN) }), /runAt is Invalid Date/);
	assert.throws(() => outbox.encode({ type: "t", maxAttempts: NaN }), /maxAttempts is NaN/);
	assert.equal((await runHandler((job) => job.step("ids", () => new Set([1])).then(String))).outcome, "failed");
	assert.equal((await runHandler(async function* () {})).outcome, "failed");
});

it("rejects unknown and mistyped options", async () => {
	assert.throws(() => new Client("http://node" as never), /must be an object/);
	assert.throws(() => new Client({ timeout: "5s" as never }), /milliseconds/);
	assert.throws(() => new Agent({ drainTimeout: "5m" as never }), /milliseconds/);
	assert.throws(() => new Agent({ concurrency: 1 } as never), /unknown option "concurrency"/);
	await assert.rejects(
		outbox.enqueue({ query: async () => {} }, { type: "t" }, { delay: 1 } as never),
		/unknown option/,
	);
	assert.match((await runHandler((job) => job.waitFor("a", "b", "1h" as never))).error!.message, /must be an object/);
});

it("describes a thrown plain object", async () => {
	const message = async (thrown: object) => (await runHandler(() => Promise.reject(thrown))).error?.message;
	assert.equal(await message({ code: 42 }), '{"code":42}');
	assert.equal(await message({ message: "declined", request: { token: "secret" } }), "declined");
});

it("rejects bare payloads in enqueueMany", async () => {
	const client = new Client({ addrs: "http://127.0.0.1:1", timeout: 100 });
	await assert.rejects(client.enqueueMany(defineTask("t"), [1, 2] as never), /\{ payload/);
});

it("rejects a schema in place of a parse function", () => {
	assert.throws(() => new Agent().handle("t", () => {}, { parse: {} as never }), /must be a function/);
});

it("does not complete a job whose handler returns a Snooze or JobError", async () => {
	for (const value of [new Snooze("1m"), new JobError("declined")]) {
		assert.match((await runHandler(() => value)).error!.message, /throw it instead/);
	}
});

it("lets running jobs finish if drainTimeout exceeds the range of a timer", { timeout: 120_000 }, async (t) => {
	const node = await startTestNode({ binary: binary() });
	t.after(() => node.stop());
	const agent = new Agent({ addrs: node.addr, drainTimeout: Infinity });
	agent.handle("t", async (job) => {
		void agent.stop();
		await setTimeout(500);
		return job.signal.aborted;
	});
	const client = new Client({ addrs: node.addr });
	const { id } = await client.submit({ type: "t" });
	await agent.run({ handleSignals: false });
	assert.equal(await client.result(id), false);
});

it("rejects module handlers on Windows", async (t) => {
	const agent = new Agent();
	agent.handle("resize", new URL("./isolation-handler.js", import.meta.url));
	const { platform } = process;
	t.after(() => void Object.defineProperty(process, "platform", { value: platform }));
	Object.defineProperty(process, "platform", { value: "win32" });
	await assert.rejects(agent.run({ signal: AbortSignal.timeout(1000) }), /resize needs Linux or macOS/);
});

it("rejects a key file outside the user's profile on Windows", (t) => {
	const { platform } = process;
	t.after(() => void Object.defineProperty(process, "platform", { value: platform }));
	Object.defineProperty(process, "platform", { value: "win32" });
	assert.doesNotThrow(() => new Agent({ id: "a", keyFile: `${homedir()}/agent.key` }));
	assert.throws(() => new Agent({ id: "a", keyFile: `${homedir()}/../agent.key` }), /other users could read/);
});
