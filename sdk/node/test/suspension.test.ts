// What happens around a handler that never settles.

import assert from "node:assert/strict";
import { it } from "node:test";
import { setImmediate, setTimeout as sleep } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

import { Agent, onError, type Handler, type Middleware, type StopError } from "@orrery-io/sdk";
import { runHandler } from "@orrery-io/sdk/testing";

import { until } from "./cluster.js";
import { startFixture } from "./durable-fixture.js";

const { addr, client, submit, suspended } = await startFixture({ slots: 1 }, [(_, next) => next()]);

it("frees the slot and the memory of suspended handlers", async (t) => {
	setFlagsFromString("--expose-gc");
	const collectGarbage = runInNewContext("gc") as () => void;
	const shutdown = new AbortController();
	const locals: WeakRef<object>[] = [];
	const startTimer = () => {
		const timer = setInterval(() => {}, 60_000);
		t.after(() => clearInterval(timer));
	};
	const handler: Handler = async (job) => {
		const local = { id: job.id };
		locals.push(new WeakRef(local), new WeakRef(job));
		// The timer's async context and the signal both outlive the attempt.
		await job.step("connect", startTimer);
		await job.waitFor("wait", "go", { signal: shutdown.signal });
		return local;
	};
	const ids = await Promise.all(Array.from({ length: 10 }, () => submit(handler)));
	await Promise.all(ids.map(suspended));
	assert.equal(locals.length, 20);
	await until("the handlers are collected", () => {
		collectGarbage();
		return locals.every((local) => !local.deref());
	});
	await client.signal(ids[0]!, "go");
	assert.deepEqual(await client.result(ids[0]!), { id: ids[0] });
});

it("suspends a sequential handler, or one that awaits only children, without the grace period for branches", async (t) => {
	// The test advances the handler's clock by less than that period, however slow the machine is.
	for (const wait of [
		(job) => job.waitFor("a", "go"),
		(job) => Promise.all([job.invoke("a", "stuck"), job.invoke("b", "stuck")]),
	] satisfies Handler[]) {
		let now = performance.now();
		const clock = t.mock.method(performance, "now", () => now);
		const id = await submit(wait);
		for (let tick = 0; (await client.get(id)).attempts?.at(-1)?.outcome !== "suspended"; tick++) {
			assert(tick < 30, "the job was not suspended");
			now += 60;
			await sleep(150 * tick); // a slow node gets a minute in total
		}
		clock.mock.restore();
	}
});

it("unwinds middleware and runs deferred functions, but not the handler's finally block", async () => {
	const events: string[] = [];
	const swallow: Middleware = async (_, next) => {
		await next().catch((error: StopError) => events.push(`middleware ${error.reason}`));
		return "ignored";
	};
	const handler: Handler = async (job) => {
		job.defer(() => events.push("first"));
		job.defer(() => job.step("late", () => events.push("step")));
		job.defer(() => setImmediate().then(() => events.push("last")));
		await job.waitFor("wait", "go").finally(() => events.push("finally"));
	};
	const run = await runHandler(handler, null, { middleware: [swallow] });
	assert.deepEqual([run.outcome, events], ["suspended", ["middleware suspended", "last", "first"]]);
	assert.match(run.logs[0]!.text, /nested in a deferred function/);
});

it("does not let middleware run a suspended handler again", async () => {
	let calls = 0;
	const run = await runHandler((job) => job.waitFor(`wait ${++calls}`, "go"), null, {
		middleware: [(_, next) => next().catch(next)],
	});
	assert.deepEqual([run.outcome, calls], ["suspended", 1]);
});

it("passes a step's error to the error hooks, but not its suspension", async () => {
	const errors: unknown[] = [];
	const failure = new Error("unavailable");
	onError((error) => errors.push(error));
	await suspended(
		await submit((job) => job.step("flaky", () => Promise.reject(failure), { retry: { initial: "5m" } })),
	);
	assert.deepEqual(errors, [failure]);
});

it("keeps a module handler's worker process after a suspension and a continuation", async (t) => {
	const agent = new Agent({ addrs: addr, slots: 1 }).handle(
		"module",
		new URL("suspending-handler.js", import.meta.url),
	);
	const running = agent.run({ handleSignals: false });
	t.after(() => (agent.close(), running));
	const { id } = await client.submit({ type: "module" });
	await suspended(id);
	await client.signal(id, "go");
	assert.equal(await client.result(id), 2);
});
