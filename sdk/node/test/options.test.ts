import assert from "node:assert/strict";
import { it } from "node:test";
import { setImmediate } from "node:timers/promises";

import { Agent, App, child, Client, defineTask, JobError, Snooze, timer, workflow, type Handler } from "@orrery-io/sdk";
import { watch } from "@orrery-io/sdk/browser";
import { runHandler } from "@orrery-io/sdk/testing";

import { until } from "./cluster.js";
import { startFixture } from "./durable-fixture.js";

const { addr, client, submit } = await startFixture({});
const task = defineTask("t");

/** Passes a value as a JavaScript caller would, without a type check. */
const untyped = (value: unknown) => value as never;

/** Returns the process warnings about options that `action` causes. */
async function warningsOf(action: () => unknown): Promise<string[]> {
	const warnings: string[] = [];
	const collect = ({ message }: Error) => warnings.push(message);
	process.on("warning", collect);
	await action();
	await setImmediate();
	process.off("warning", collect);
	return warnings.filter((text) => text.includes("no effect"));
}

it("rejects an option that would have no effect, and names it", async () => {
	const schedule = (options: unknown) => new App().schedule("s", "@daily", task, null, untyped(options));
	const cases: [error: RegExp, action: () => unknown][] = [
		[/"type" has no effect/, () => defineTask("t", untyped({ type: "other" }))],
		[/"payload" has no effect/, () => new App().task("t", untyped({ payload: 1 }))],
		[
			/must be an object/,
			() =>
				defineTask(
					"t",
					untyped(() => {}),
				),
		],
		[
			/must be an object/,
			() =>
				new App().task(
					"t",
					untyped(() => {}),
				),
		],
		[/must be an object/, () => client.enqueue(task, 1, untyped(5000))],
		[/"payload" has no effect/, () => client.enqueue(task, 1, untyped({ payload: 2 }))],
		[/"type" has no effect/, () => client.enqueueMany(task, [untyped({ payload: 1, type: "other" })])],
		[/onFailure takes a job type.*handler\.type/, () => client.enqueue(task, 1, { onFailure: untyped(task) })],
		[/onFailure takes a job type/, () => client.submit({ type: "t", onFailure: untyped(() => {}) })],
		[/"template"/, () => schedule({ template: { queue: "q" } })],
		[/"expressions"/, () => schedule({ expressions: "@hourly" })],
		[/"tz": use "timezone"/, () => schedule({ tz: "UTC" })],
		[/"attempts": use "maxAttempts"/, () => schedule({ job: { attempts: 2 } })],
		[/"selector", "target" have no effect/, () => client.invoke("t", 1, { agent: "a", selector: "b=c", target: 2 })],
		[/"sentinel" has no effect/, () => client.call("t", 1, { fireAndForget: true, sentinel: 1 }).next()],
		[/"ifAbsent"/, () => client.submitBatch([{ type: "t" }], untyped({ ifAbsent: true }))],
		[/"ifAbsent"/, () => client.schedules.patch("s", {}, untyped({ ifAbsent: true }))],
		[/"ifRevision"/, () => client.runs.cancel(1, untyped({ ifRevision: 1 }))],
		[/"ifRevision"/, () => client.twins.delete("a", untyped({ ifRevision: 1 }))],
		[/"retrying" has no effect/, () => client.list(untyped({ retrying: false })).next()],
		[/"limit" has no effect/, () => client.deadLetters.summary(untyped({ limit: 1 }))],
		[/"queue"/, () => client.deadLetters.purge({ ids: [] }, untyped({ queue: "q" }))],
		[/"max": use "n"/, () => client.queues.setLimit("q", { rate: untyped({ max: 1, duration: 1000 }) })],
		[/"failed"/, () => new Agent({ hooks: untyped({ failed() {} }) })],
		[/logger must have/, () => new Agent({ logger: untyped(console.log) })],
		[/slots is 0/, () => new Agent({ slots: 0 })],
		[/slots is NaN/, () => new Agent({ slots: NaN })],
		[/queues is \[\]/, () => new Agent({ queues: [] })],
		[/"retryable"/, () => new JobError("no", untyped({ retryable: false }))],
		[/retryAfter is "120"/, () => new JobError("no", { retryAfter: "120" })],
		[/Snooze is "5 minutes"/, () => new Snooze("5 minutes")],
		[/"onProgress"/, () => watch(untyped({ addrs: addr, token: "t", onProgress() {} })).next()],
	];
	for (const [error, action] of cases) {
		await assert.rejects(async () => action(), error, String(action));
	}
});

it("fails a job that passes a child an option that would have no effect", async () => {
	const cases: [error: RegExp, handler: Handler][] = [
		[/"payload"/, (job) => job.invoke("a", "echo", 1, { job: untyped({ payload: 2 }) })],
		[/continueAsNew takes only a payload/, (job) => job.payload === 1 || job.continueAsNew(1, untyped({ queue: "z" }))],
		[/"queue"/, (job) => job.map("a", [untyped({ ...child("echo", 1), queue: "z" })])],
		[/"queue"/, (job) => job.race("a", [untyped({ ...child("echo", 1), queue: "z" }), timer(1)])],
		[/"timeout"/, (job) => job.race("a", [untyped({ signal: "x", timeout: "1s" }), timer(1)])],
		[/"timer"/, (job) => job.race("a", [{ signal: "x", timer: "1s" }, timer(1)])],
		[/"key"/, (job) => job.race("a", [untyped({ timer: 1, key: "k" })])],
		[/"input"/, (job) => job.detach("a", workflow("w"), {}, untyped({ input: {} }))],
		[/"priority"/, (job) => job.invoke("a", workflow("w"), {}, { job: { priority: 9 } })],
	];
	for (const [error, handler] of cases) {
		assert.match((await client.wait(await submit(handler))).error?.message ?? "", error);
	}
});

it("checks the options of steps in a call", async () => {
	const agent = new Agent({ addrs: addr, logger: { info() {}, warn() {} } })
		.handle<never>("step", (job) => job.step("a", () => 1, job.payload))
		.handle<never>("sleep", (job) => job.sleep("a", 1, job.payload))
		.handle<never>("cleanup", (job) => job.allowCleanup(job.payload));
	const running = agent.run({ handleSignals: false });
	try {
		await until("the agent is ready", () => agent.ready);
		for (const type of ["step", "sleep", "cleanup"]) {
			await assert.rejects(client.invoke(type, { attempts: 2 }), /unknown option "attempts"/);
		}

		const warnings = await warningsOf(async () => {
			await client.invoke("step", { maxAttempts: 2 });
			await client.invoke("step", { maxAttempts: 2 });
			await client.invoke("cleanup", { timeout: "1m" });
		});
		assert.match(warnings.join("\n"), /^.*"maxAttempts" has no effect on a step in a call.*\n.*"timeout".*$/);
	} finally {
		await Promise.all([agent.close(), running]);
	}
});

it("warns about agent options that its handlers or token do not use", async () => {
	const warnings: string[] = [];
	const logger = { info() {}, warn: (text: string) => void warnings.push(text) };
	const options = { id: "unused", keyFile: "never-written", maxWorkerMemory: 1 << 30, exitOnStuckHandler: true };
	const agent = new Agent({ addrs: addr, logger, ...options });
	const running = agent.run({ handleSignals: false });
	await until("the agent is ready", () => agent.ready);
	await Promise.all([agent.stop(), running]);

	const named = warnings.flatMap((text) => /"(\w+)" has no effect/.exec(text)?.[1] ?? []);
	assert.deepEqual(named, ["maxWorkerMemory", "exitOnStuckHandler", "keyFile"]);
});

it("warns about TLS options without HTTPS", async () => {
	assert.deepEqual(await warningsOf(() => new Client({ addrs: "https://127.0.0.1:1", tls: {} })), []);
	assert.match(String(await warningsOf(() => new Client({ addrs: addr, tls: {} }))), /"tls"/);
});

it("warns about child options in a race without children", async () => {
	const handler: Handler = (job) => job.race("a", [timer(1)], { job: { timeout: "1m" } });
	assert.match(String(await warningsOf(() => runHandler(handler))), /"job" has no effect on a race/);
});

it("warns about fields that the node accepts but does not use", async () => {
	const retry = { backoff: "fixed", initial: "1s", multiplier: 3 } as const;
	assert.match(String(await warningsOf(() => defineTask("t", { retry }))), /option "multiplier" has .* fixed backoff/);
});

it("warns about the delay of a permanent error, and about an unknown log level", async () => {
	assert.match(String(await warningsOf(() => new JobError("no", { permanent: true, retryAfter: 1 }))), /"retryAfter"/);

	const handler: Handler = (job) => job.log("text", untyped("warning"));
	assert.match(String(await warningsOf(() => runHandler(handler))), /"level"/);
});
