// Runs the saga cases that all SDKs share. server/replaytest/saga_cases_test.go describes their programs.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import {
	Agent,
	child,
	JobError,
	StopError,
	type Handler,
	type RunningJob,
	type SagaOptions,
	type StepContext,
} from "@orrery-io/sdk";
import { runHandler } from "@orrery-io/sdk/testing";

import { packageDir, until } from "./cluster.js";
import { startFixture } from "./durable-fixture.js";

interface Statement {
	step?: string;
	invoke?: string;
	map?: string;
	sleep?: string;
	saga?: string;
	pause?: number;
	raise?: "always" | "once";
	allow_cleanup?: boolean;
	try?: Statement[];
	catch?: Statement[];
	parallel?: Statement[][];
	body?: Statement[];
	ms?: number;
	effect?: string;
	does?: "fail" | "fail_once" | "lose_response" | "hang";
	undo?: "works" | "fails" | "throws" | "delayed" | "refused";
	always?: boolean;
	no_effect?: boolean;
}

interface Program {
	program: Statement[];
	resumed_program?: Statement[];
	result?: string;
}

interface Case extends Program {
	name: string;
	cancel_after?: number;
	code_changed?: boolean;
	state: string;
	error?: string;
	effects: string[];
}

const cases = JSON.parse(readFileSync(join(packageDir, "../../testdata/saga-cases.json"), "utf8")) as Case[];
const { addr, client, submit } = await startFixture({ slots: 64 });

const declined = () => new JobError("declined", { kind: "declined", permanent: true });

/** Runs a program, and appends what it does to `effects`. Its children and compensations have the same handler. */
class Interpreter {
	constructor(
		private readonly job: RunningJob<Program>,
		private readonly effects: string[],
	) {}

	async run(statements: Statement[] = []): Promise<void> {
		for (const statement of statements) {
			await this.#execute(statement);
		}
	}

	async #execute(s: Statement): Promise<unknown> {
		const { job } = this;
		if (s.step) {
			const hasOneAttempt = s.does === "hang" || s.does === "lose_response";
			const limits = { timeout: s.does === "hang" ? 50 : undefined, maxAttempts: hasOneAttempt ? 1 : undefined };
			return job.step(s.step, (call) => this.#perform(s, call), { ...limits, ...this.#options(s.step, s) });
		}
		if (s.invoke) {
			return job.invoke(s.invoke, "test", { program: s.body, result: s.invoke }, this.#options(s.invoke, s));
		}
		if (s.map) {
			const payload = { program: s.body, result: s.map };
			return job.map(s.map, "test", [payload, payload], this.#options(s.map, s));
		}
		if (s.sleep) {
			return job.sleep(s.sleep, s.ms!);
		}
		if (s.saga) {
			return job.saga(s.saga, () => this.run(s.body));
		}
		if (s.try) {
			return this.run(s.try).catch(() => job.shield(() => this.run(s.catch)));
		}
		if (s.parallel) {
			return Promise.all(s.parallel.map((branch) => this.run(branch)));
		}
		if (s.raise === "always" || (s.raise && job.attempt === 1)) {
			throw s.raise === "always" ? declined() : new Error("unavailable");
		}
		return s.allow_cleanup ? job.allowCleanup() : sleep(s.pause ?? 0);
	}

	async #perform(s: Statement, { attempt, signal }: StepContext): Promise<string> {
		await sleep(s.does === "hang" ? 60_000 : (s.ms ?? 0), null, { signal });
		if (s.does === "fail" || (s.does === "fail_once" && attempt === 1)) {
			throw s.does === "fail" ? declined() : new Error("unavailable");
		}
		this.effects.push(s.effect ?? s.step!);
		if (s.does === "lose_response") {
			throw new Error("connection reset");
		}
		return s.step!;
	}

	#options(name: string, { undo, always, no_effect }: Statement): SagaOptions<unknown> {
		const compensate = (result: unknown) => {
			assert.notEqual(undo, "throws");
			const subject = [(result as string | string[] | undefined) ?? `${name} without a result`].flat().join("+");
			const program = [{ step: `undo ${subject}`, does: undo === "fails" ? "fail" : undefined }];
			const options = undo === "delayed" ? { delay: "24h", unique: true as const } : {};
			return child(
				"test",
				{ program },
				{ metadata: this.job.metadata, priority: undo === "refused" ? 99 : 0, ...options },
			);
		};
		return { compensate: undo && compensate, always, noEffect: no_effect };
	}
}

function interpret(effects: string[]): Handler<Program> {
	return async (job) => {
		const { program, resumed_program = program, result } = job.payload;
		await new Interpreter(job, effects).run(job.attempt > 1 ? resumed_program : program);
		return result;
	};
}

function check(expected: Case, state: string, error: { kind?: string } | undefined, effects: string[]): void {
	const kind = state === "failed" ? error?.kind : undefined;
	assert.deepEqual([state, kind, effects], [expected.state, expected.error, expected.effects]);
}

describe("sagas in runHandler", () => {
	for (const expected of cases) {
		it(expected.name, async () => {
			const effects: string[] = [];
			const handler = interpret(effects);
			const { outcome, error } = await runHandler(handler, expected, {
				children: [["test", handler]],
				codeChanged: expected.code_changed,
				cancelAfter: expected.cancel_after && "1h",
			});
			check(expected, outcome, error, effects);
		});
	}

	const order: Handler = (job) =>
		job.saga("order", async () => {
			await job.step("charge", () => "payment 1", { compensate: (payment) => child("refund", payment.toUpperCase()) });
			void job.step("ship", () => Promise.reject(declined()));
		});

	it("lists the compensations, also after a missing await", async () => {
		const { undone, children } = await runHandler(order, null, { children: [["refund", (job) => job.payload]] });
		assert.deepEqual(
			[undone, children[0]?.step, children[0]?.run?.result],
			[["charge"], "compensate: charge", "PAYMENT 1"],
		);
	});

	it("leaves a timeout after an irreversible step undecided, because the block may have ended", async () => {
		const timeout = new AbortController();
		const handler: Handler = (job) =>
			job.saga("order", async () => {
				await job.step("charge", () => "payment 1", { compensate: () => child("refund", null) });
				await job.step("ship", () => {});
				timeout.abort(new StopError("timeout"));
				job.signal.throwIfAborted();
			});
		const { error, standing } = await runHandler(handler, null, { signal: timeout.signal });
		assert.deepEqual([error?.kind, standing], ["saga_undecided", ["charge", "ship"]]);
	});

	it("does not roll back after a child whose block finished before it continued as new", async () => {
		const ship: Handler = async (job) => {
			if (job.payload) {
				throw declined();
			}
			await job.saga("parcel", () => job.step("carrier", () => {}));
			return job.continueAsNew("notify");
		};
		const handler: Handler = (job) => job.saga("order", () => job.invoke("ship", "ship", null));
		const { error, unknown } = await runHandler(handler, null, { children: [["ship", ship]] });
		assert.deepEqual([error?.kind, unknown], ["saga_undecided", ["ship"]]);
	});

	it("does not let the compensation of a settled map hide an unknown child", async () => {
		const handler: Handler = (job) =>
			job.saga("order", async () => {
				await job.map("ship", [child("ship", null)], { settled: true, compensate: () => child("refund", null) });
				throw declined();
			});
		const ship: Handler = () => Promise.reject(new Error("read timeout"));
		const { error, unknown } = await runHandler(handler, null, { children: [["ship", ship]] });
		assert.deepEqual([error?.kind, unknown], ["saga_undecided", ["ship"]]);
	});

	it("rejects if a compensation has no handler", () =>
		assert.rejects(runHandler(order), /the compensation refund has no handler/));

	it("runs the failure handler only after a complete rollback", async () => {
		const run = (refund: Handler) => runHandler(order, null, { children: [["refund", refund]], onFailure: () => {} });
		assert.equal((await run(() => {})).failureHandler?.outcome, "completed");
		assert.equal((await run(() => Promise.reject(declined()))).failureHandler, undefined);
	});

	it("rolls back before the job continues as new", async () => {
		const handler: Handler = (job) => Promise.resolve(order(job)).catch(() => job.continueAsNew());
		const run = await runHandler(handler, null, { children: [["refund", () => {}]], maxContinuations: 1 });
		assert.deepEqual([run.outcome, run.undone], ["continued", ["charge", "charge"]]);
	});
});

describe("sagas on a node", { concurrency: 8, timeout: 300_000 }, () => {
	for (const expected of cases.filter(({ resumed_program }) => !resumed_program)) {
		it(expected.name, async () => {
			const effects: string[] = [];
			const id = await submit(interpret(effects), { payload: expected });
			if (expected.cancel_after) {
				const isWaiting = async () =>
					effects.length === expected.cancel_after && (await client.get(id)).state === "scheduled";
				await until("the job is suspended", isWaiting);
				await client.cancel(id);
			}
			const { state, error } = await client.wait(id);
			check(expected, state, error, effects);
		});
	}

	const charge: Statement = { step: "charge", undo: "works" };

	it("continues the block of a job that is retried", async () => {
		const effects: string[] = [];
		const program: Statement[] = [{ saga: "order", body: [charge, { raise: "once" }, { step: "ship" }] }];
		const { state } = await client.wait(await submit(interpret(effects), { payload: { program } }));
		assert.deepEqual([state, effects], ["completed", ["charge", "ship"]]);
	});

	it("rolls back an undecided saga on request", async () => {
		const effects: string[] = [];
		const program: Statement[] = [{ saga: "order", body: [charge, { step: "ship", does: "hang" }] }];
		const id = await submit(interpret(effects), { payload: { program } });
		assert.equal((await client.wait(id)).error?.kind, "saga_undecided");

		await client.rollback(id);
		await client.wait(id);
		assert.deepEqual(effects, ["charge", "undo charge"]);
	});

	it("does not repeat a step whose compensation is refused", async () => {
		const effects: string[] = [];
		const program: Statement[] = [
			{ saga: "order", body: [charge, { step: "reserve", undo: "refused" }, { step: "ship" }] },
		];
		const id = await submit(interpret(effects), { payload: { program } });
		await client.wait(id);
		await client.retry(id);
		assert.deepEqual([(await client.wait(id)).error?.kind, effects], ["saga_undecided", ["charge", "reserve"]]);
	});

	for (const isLast of [false, true]) {
		it(`lets the block's ${isLast ? "last" : "first"} step finish after a cancellation`, async () => {
			const effects: string[] = [];
			const handler: Handler<Program> = async (job) => {
				const undo = child("test", { program: [{ step: "undo charge" }] }, { metadata: job.metadata });
				if (job.payload) {
					return interpret(effects)(job);
				}
				await job.saga("order", async () => {
					const cancelAndCharge = () => client.cancel(job.id).then(() => effects.push("charge"));
					await job.step("charge", cancelAndCharge, { compensate: () => undo });
					await (isLast || job.step("ship", () => effects.push("ship")));
				});
				return job.step("mail", () => effects.push("mail"));
			};
			const { state } = await client.wait(await submit(handler));
			assert.deepEqual([state, effects], ["cancelled", ["charge", "undo charge"]]);
		});
	}

	it("does not run a renamed step after a deployment", async () => {
		let charges = 0;
		const versions: Handler[] = [
			(job) => job.step("charge", () => ++charges).then(() => job.step("ship", () => Promise.reject(declined()))),
			(job) => job.step("pay", () => ++charges).then(() => job.step("ship", () => {})),
		];
		const { id } = await client.submit({ type: "deployed" });
		const kinds = [];
		for (const handler of versions) {
			const agent = new Agent({ addrs: addr, logger: { info() {}, warn() {} } }).handle("deployed", handler);
			const running = agent.run({ handleSignals: false });
			if (kinds.length > 0) {
				await client.retry(id);
			}
			kinds.push((await client.wait(id)).error?.kind);
			await Promise.all([agent.stop(), running]);
		}
		assert.deepEqual([kinds, charges], [["declined", "diverged"], 1]);
	});
});
