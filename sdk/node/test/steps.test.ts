import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import {
	Agent,
	Client,
	JobError,
	NoSignalError,
	StepError,
	StopError,
	type Handler,
	type Middleware,
	type RunningJob,
} from "@orrery-io/sdk";
import { runHandler } from "@orrery-io/sdk/testing";

import { run, startNode, until, type Node } from "./cluster.js";

describe("durable steps and twins", { concurrency: true, timeout: 120_000 }, () => {
	const handlers: Handler[] = [];
	let node: Node, client: Client, agent: Agent, running: Promise<void>;
	before(async () => {
		node = await startNode();
		client = new Client({ addrs: node.addr });
		agent = new Agent({ addrs: node.addr, slots: 16, logger: { info() {}, warn() {} } });
		agent.handle<number>("steps", (job) => handlers[job.payload]!(job));
		let twinCalls = 0;
		agent.handleTwin((desired) => (++twinCalls === 1 ? assert.fail("not ready") : desired));
		running = agent.run({ handleSignals: false });
	});
	after(() => (client.close(), agent.close(), running));

	const cli = (...args: string[]) => run(...args, "--addr", node.addr);
	const submit = async (handler: Handler) =>
		(await client.submit({ type: "steps", payload: handlers.push(handler) - 1 })).id;
	const suspended = (id: string) =>
		until("the job is suspended", async () => (await client.get(id)).attempts?.at(-1)?.outcome === "suspended");

	it("replays results and failures after a signal wakes the job", async () => {
		let calls = 0;
		const id = await submit(async (job) => {
			const date = await job.step("date", () => (calls++, new Date(0)));
			const kind = await job
				.step("card", () => (calls++, Promise.reject(new JobError("no", { kind: "declined", permanent: true }))))
				.catch((e: StepError) => e.kind);
			return [date, kind, await job.waitFor("packing", "packed").catch(() => "the suspension was ignored")];
		});
		await suspended(id);
		await cli("job", "signal", id, "packed", "--payload", "7");
		assert.deepEqual([await client.result(id), calls], [[new Date(0).toJSON(), "declined", 7], 2]);
	});

	it("lets another branch reach its step before a suspension", async () => {
		const id = await submit((job) =>
			Promise.all([
				(async () => {
					await job.sleep("long", "30d");
				})(),
				sleep(300).then(() => job.step("other", () => job.attempt)),
			]),
		);
		await suspended(id);
		await cli("job", "promote", id);
		assert.deepEqual(await client.result(id), [null, 1]);
	});

	it("keeps the winner of a race, and does not consume the cancelled loser's signal", async () => {
		const id = await submit(async (job) => {
			const losers = new AbortController();
			const winner = await Promise.race([
				job.waitFor("early", "go", { signal: losers.signal }),
				job.sleep("deadline", 10).then(() => "deadline"),
			]);
			losers.abort();
			return [winner, await job.waitFor("late", "go")];
		});
		await suspended(id);
		await cli("job", "signal", id, "go", "--payload", "1");
		assert.deepEqual(await client.result(id), ["deadline", 1]);
	});

	it("runs steps and sleeps in a call without recording them", async () => {
		const handler: Handler = async (job) => [await job.sleep("nap", 5), await job.step("one", () => 1)];
		await client.wait(await submit(handler));
		assert.deepEqual(await client.invoke("steps", handlers.indexOf(handler)), [null, 1]);
	});

	it("times out a step in a call", async () => {
		const handler: Handler = (job) =>
			job
				.step("hang", ({ signal }) => sleep(60_000, null, { signal }), { timeout: 5, maxAttempts: 1 })
				.catch((error: StepError) => error.kind);
		await client.wait(await submit(handler));
		assert.equal(await client.invoke("steps", handlers.indexOf(handler)), "timeout");
	});

	it("retries the twin handler, and combines its result with reported fields", async () => {
		const twin = async () =>
			(await (await fetch(`${node.addr}/v1/agents/${agent.id}/twin`)).json()) as {
				difference?: object;
				reported: { state: object };
			};
		await agent.report({ serial: "A", fan: { rpm: 1 } });
		for (const desired of [{ mode: "day", fan: { speed: 3 } }, { mode: "night" }]) {
			await cli("twin", "set", agent.id, "--replace", JSON.stringify(desired));
			await until("the twin has converged", async () => !(await twin()).difference);
		}
		await agent.report({ serial: null });
		assert.deepEqual((await twin()).reported.state, { mode: "night", fan: { rpm: 1 } });
		await assert.rejects(agent.report([]), /must be an object/);
	});
});

describe("runHandler", () => {
	it("returns everything that the handler reported", async () => {
		const handler = async (job: RunningJob<{ n: number }>) => {
			job.log("hello");
			job.progress(50);
			await job.checkpoint("saved");
			await job.send((await job.input().next()).value);
			await job.sleep("trial", "1d");
			return [job.payload.n, job.attempt, await job.waitFor("approval", "approved")];
		};
		assert.deepEqual(
			await runHandler(
				handler,
				{ n: 1 },
				{ job: { attempt: 2 }, input: ["part"], signals: [{ name: "approved", payload: 3 }] },
			),
			{
				outcome: "completed",
				result: [1, 4, 3],
				error: undefined,
				logs: [{ level: "info", text: "hello" }],
				progress: Array(3).fill({ percent: 50 }),
				output: ["part"],
				checkpoint: Buffer.from("saved"),
				steps: [
					{ number: 1, name: "trial", kind: "sleep" },
					{ number: 2, name: "approval", kind: "wait", signal: "approved", result: 3 },
				],
				children: [],
				undone: [],
				standing: [],
				unknown: [],
				sleeps: [{ name: "trial", duration: 86_400_000 }],
				continuations: [],
				replays: 2,
				elapsed: 86_400_000,
			},
		);
	});

	it("resumes a suspended run from its steps", async () => {
		let calls = 0;
		const handler: Handler = async (job) => {
			await job.step("count", () => ++calls);
			await assert.rejects(job.waitFor("check", "stop", { timeout: "1h" }), NoSignalError);
			return job.waitFor("wait", "go");
		};
		const { outcome, steps } = await runHandler(handler, null, { parse: (p) => p, middleware: [(_, next) => next()] });
		assert.equal(outcome, "suspended");
		assert.deepEqual(
			[(await runHandler(handler, null, { steps, signals: [{ name: "go", payload: 5 }] })).result, calls],
			[5, 1],
		);
	});

	it("uses the handler's outcome if middleware does not wait for next", async () => {
		const decline = () => Promise.reject(new Error("declined"));
		const careless: Middleware[] = [
			(_, next) => void next(),
			(_, next) => void next().then(Boolean, Boolean),
			(_, next) => (next(), sleep(20)),
		];
		for (const middleware of careless) {
			assert.equal(
				(await runHandler(() => sleep(5).then(decline), null, { middleware: [middleware] })).error?.message,
				"declined",
			);
			assert.equal((await runHandler(() => sleep(5, 7), null, { middleware: [middleware] })).result, 7);
		}
		assert.equal((await runHandler(decline, null, { middleware: [(_, next) => (next(), true)] })).outcome, "failed");
	});

	it("lets middleware handle the handler's error", async () => {
		const decline = () => sleep(5).then(() => Promise.reject(new Error("declined")));
		const deliberate: Middleware[] = [
			(_, next) => next().catch(() => {}),
			// oxlint-disable-next-line typescript/await-thenable -- the mistake under test
			(_, next) => Promise.race([next(), "fallback"]),
		];
		for (const middleware of deliberate) {
			assert.equal((await runHandler(decline, null, { middleware: [middleware] })).outcome, "completed");
		}
	});

	it("aborts the handler", async () => {
		const handler: Handler = ({ signal }) => sleep(60_000, null, { signal });
		assert.equal((await runHandler(handler, null, { signal: AbortSignal.timeout(1) })).outcome, "cancelled");
		assert.equal(
			(await runHandler(handler, null, { signal: AbortSignal.abort(new StopError("timeout")) })).outcome,
			"timed_out",
		);
	});

	it("fails the job for a misused step, even if the handler catches the error", async () => {
		const mistakes: [RegExp, (job: RunningJob) => Promise<unknown>][] = [
			[/used twice/, (job) => Promise.all([job.sleep("a", 1), job.sleep("a", 1)])],
			[/nested/, (job) => job.step("a", () => sleep(1).then(() => job.sleep("b", 1)))],
			[/step name/, (job) => job.step("", () => 1)],
			[/signal name/, (job) => job.waitFor("a", "a b")],
			[/invalid duration/, (job) => job.sleep("a", "3 days")],
			[/result was discarded/, (job) => job.step("a", () => 1n)],
			[
				/it is larger than the limit of 1048576 bytes; store it elsewhere/,
				(job) => job.step("a", () => "€".repeat(400_000)),
			],
			[/recorded as "sleep", but is now "wait" for the signal "go"/, (job) => job.waitFor("slept", "go")],
			[/signal "go", but is now "wait" for the signal "stop"/, (job) => job.waitFor("waited", "stop")],
			[/compute the value in a step/, (job) => job.map("mapped", "t", [1])],
			[/at least one branch/, (job) => job.race("a", [])],
			[/use child\(task, payload\), signal/, (job) => job.race("a", [Promise.resolve() as never])],
			[/use a positive duration/, (job) => job.step("a", () => 1, { timeout: -1 })],
			[/needs a function/, (job) => job.step("a", Promise.resolve() as never)],
			[/unknown option "retries"/, (job) => job.step("a", () => 1, { retries: 1 } as never)],
			[/continueAsNew is nested in step "a"/, (job) => job.step("a", () => job.continueAsNew())],
			[/null or empty/, (job) => job.continueAsNew(null)],
			[/child 1 is invalid/, (job) => job.map("a", "t", [1, 2n])],
			[/too large/, (job) => job.invoke("a", "t", "x".repeat(2 << 20))],
			[/t has no handler/, (job) => job.invoke("a", "t")],
		];
		const steps = [
			{ name: "slept", kind: "sleep" },
			{ name: "waited", kind: "wait", signal: "go" },
			{ name: "mapped", kind: "map", digest: "type=00" },
		] as const;
		for (const [message, mistake] of mistakes) {
			const { error } = await runHandler((job) => mistake(job).catch(() => {}), null, { steps });
			assert.match(error!.message, message);
			assert(error!.permanent);
		}
	});

	const skip = "bun" in process.versions && "Bun does not expose the origin of a signal";
	it("rejects AbortSignal.timeout as the only limit of a suspended wait", { skip }, async () => {
		const timeout = AbortSignal.timeout(120_000);
		for (const signal of [timeout, AbortSignal.any([timeout])]) {
			const { error } = await runHandler(async (job) => {
				await job.waitFor("own timeout", "go", { signal, timeout: "1h" }).catch(() => {});
				await Promise.all([
					job.waitFor("attempt", "stop", { signal: job.signal }),
					job.waitFor("approval", "go", { signal }),
				]);
			}, null);
			assert.match(error!.message, /"approval" uses AbortSignal.timeout/);
			assert(error!.permanent);
		}
	});
});
