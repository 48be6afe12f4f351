// Handlers as users write them. Most run both on a node and in runHandler, which must agree.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import {
	child,
	JobCancelledError,
	JobError,
	signal,
	Snooze,
	StepError,
	timer,
	type Handler,
	type RunningJob,
	type StepContext,
} from "@orrery-io/sdk";
import { runHandler } from "@orrery-io/sdk/testing";
import pLimit from "p-limit";
import pMap from "p-map";

import { until } from "./cluster.js";
import { startFixture } from "./durable-fixture.js";

const { client, submit, suspended, logs } = await startFixture({ slots: 64 });

/** A wait that suspends a sequential handler, unless the node responds slowly. */
const long = 1500;
const decline = () => Promise.reject(new JobError("no funds", { kind: "declined", permanent: true }));
const failOnce = ({ attempt }: StepContext) => (attempt > 1 ? attempt : Promise.reject(new Error("unavailable")));

/** A backoff that suspends a concurrent handler, unless the node responds slowly. */
const slowRetry = { retry: { initial: 5000, noJitter: true } };

/** What happens once the job is suspended. */
type Event = "cancel" | { name: string; payload?: unknown };
type Run = (
	handler: Handler<any>,
	event?: Event,
) => Promise<{
	outcome: string;
	result?: unknown;
	warning?: string;
	error?: { kind?: string; message: string; step?: string };
	lines: () => Promise<string[]>;
}>;

/** Reports whether a job on the node has yet to be sent its event. */
const eventIsPending = new WeakMap<RunningJob, () => boolean>();

const onNode: Run = async (handler, event) => {
	let pending = event !== undefined;
	const id = await submit((job) => {
		eventIsPending.set(job, () => pending);
		return handler(job);
	});
	if (event) {
		await suspended(id);
		await (event === "cancel" ? client.cancel(id) : client.signal(id, event.name, event.payload));
		pending = false;
	}
	const job = await client.wait(id);
	return { ...job, outcome: job.state, lines: () => logs(id) };
};

const simulated: Run = async (handler, event) => {
	const options = event === "cancel" ? { cancelAfter: "1s" } : { signals: event && [{ ...event, after: "1m" }] };
	const run = await runHandler(handler, undefined, {
		...options,
		children: [
			["echo", (job) => job.payload],
			["stuck", (job) => job.waitFor("forever", "none")],
		],
	});
	return { ...run, lines: async () => run.logs.map(({ text }) => text) };
};

function saga(effects: string[], ship: (job: RunningJob) => Promise<unknown>): Handler {
	return async (job) => {
		await job.allowCleanup();
		await job.step("charge", () => effects.push("charge"));
		try {
			return await ship(job);
		} catch (error) {
			await job.shield(async () => {
				await job.invoke("ask the bank", "echo");
				await job.step("refund", () =>
					effects.push(error instanceof JobCancelledError ? "refund cancelled order" : "refund"),
				);
			});
			throw error;
		} finally {
			await job.shield(() => job.step("audit", () => effects.push("audit")));
		}
	};
}

/** Runs a step that has its effect in a retry, and only after the test's event. */
function flaky(job: RunningJob, name: string, effects: string[]): Promise<void> {
	return job.step(
		name,
		async (step) => {
			await failOnce(step);
			if (eventIsPending.get(job)?.()) {
				throw new Snooze(slowRetry.retry.initial);
			}
			effects.push(name);
		},
		slowRetry,
	);
}

/** Sleeps until the job's first attempt is suspended. */
async function forceReplay(job: RunningJob): Promise<void> {
	for (let i = 1; job.attempt === 1; i++) {
		await job.sleep(`pause ${i}`, i * long);
	}
}

/** Sends two reminders, and then waits for a long time. `unsubscribed` races the signal against a delay. */
function reminders(unsubscribed: (job: RunningJob, day: number, delay: number) => Promise<unknown>): Handler {
	return async (job) => {
		let day = 0;
		while (day < 3 && !(await unsubscribed(job, day, day < 2 ? 10 : 3_600_000))) {
			await job.step(`remind ${day++}`, () => {});
		}
		return day;
	};
}

type Branch = () => Promise<unknown>;

const joins: Record<string, (branches: Branch[]) => Promise<unknown>> = {
	"Promise.all": (branches) => Promise.all(branches.map((branch) => branch())),
	"p-limit": (branches) => pLimit(2).map(branches, (branch) => branch()),
	"p-map": (branches) => pMap(branches, (branch) => branch(), { concurrency: 2 }),
	async "awaiting in turn"(branches) {
		const started = branches.map((branch) => branch());
		started.forEach((promise) => void promise.catch(() => {}));
		for (const promise of started) {
			await promise;
		}
	},
	callbacks: (branches) => new Promise((_, reject) => branches.forEach((branch) => void branch().catch(reject))),
};

for (const [where, run] of [
	["on a node", onNode],
	["in runHandler", simulated],
] as const) {
	describe(`durable handlers ${where}`, { concurrency: run === onNode, timeout: 90_000 }, () => {
		it("hides a transient failure and its suspension from catch and finally", async () => {
			const effects: string[] = [];
			await run(
				saga(effects, (job) => flaky(job, "ship", effects)),
				{ name: "unused" },
			);
			assert.deepEqual(effects, ["charge", "ship", "audit"]);
		});

		it("compensates once after a step's last attempt", async () => {
			const effects: string[] = [];
			const ship = () => assert.fail(`failure ${effects.push("ship") - 1}`);
			const { error } = await run(saga(effects, (job) => job.step("ship", ship, { maxAttempts: 2 })));
			assert.deepEqual(effects, ["charge", "ship", "ship", "refund", "audit"]);
			assert.deepEqual([error?.step, error?.message], ["ship", 'step "ship" failed: failure 2']);
		});

		it("compensates after a cancellation", async () => {
			const effects: string[] = [];
			const { outcome } = await run(
				saga(effects, (job) => Promise.all([job.sleep("packing", "1h"), job.invoke("label", "stuck")])),
				"cancel",
			);
			assert.deepEqual([outcome, effects], ["cancelled", ["charge", "refund cancelled order", "audit"]]);
		});

		it("delays a cancellation until the shielded steps have ended", async () => {
			const effects: string[] = [];
			const { outcome } = await run(async (job) => {
				await job.allowCleanup();
				await job.shield(async () => {
					await flaky(job, "drain", effects);
					await job.sleep("settle", long);
					await job.invoke("notify", "echo");
					await job.step("delete", () => effects.push("delete"));
				});
				await job.sleep("idle", "1h");
			}, "cancel");
			assert.deepEqual([outcome, effects], ["cancelled", ["drain", "delete"]]);
		});

		it("does not shield the steps of another branch", async () => {
			const effects: string[] = [];
			await run(async (job) => {
				await job.allowCleanup();
				await Promise.all([job.shield(() => flaky(job, "inside", effects)), flaky(job, "outside", effects)]);
			}, "cancel");
			assert.deepEqual(effects, ["inside"]);
		});

		it("cancels the step after a handled failure, and accepts an empty shield", async () => {
			const effects: string[] = [];
			const { outcome } = await run(async (job) => {
				await job.allowCleanup();
				await job.step("ship", decline).catch(() => {});
				await flaky(job, "resend", effects).finally(() => job.shield(async () => {}));
			}, "cancel");
			assert.deepEqual([outcome, effects], ["cancelled", []]);
		});

		it("fails if the cancellation interrupts an unshielded child after a failure", async () => {
			const effects: string[] = [];
			const { error } = await run(async (job) => {
				await job.allowCleanup();
				await job.step("ship", decline).catch(() => {});
				await job.invoke("refund", "stuck").catch(() => job.step("audit", () => effects.push("audit")));
			}, "cancel");
			assert.deepEqual([error?.kind, error?.step, effects], ["cleanup_skipped", "refund", ["audit"]]);
		});

		it("fails if the cancellation interrupts an unshielded cleanup", async () => {
			const { outcome, error } = await run(async (job) => {
				await job.allowCleanup();
				await job.step("work", () => {}).finally(() => flaky(job, "delete", []));
			}, "cancel");
			assert.deepEqual([outcome, error?.kind, error?.step], ["failed", "cleanup_skipped", "delete"]);
		});

		it("finishes the cleanup of a branch after another has ended the handler", async () => {
			const effects: string[] = [];
			const { outcome } = await run(async (job) => {
				await job.allowCleanup();
				const cleanUp = async () => {
					await job.step("stop", () => effects.push("stop"));
					await job.sleep("settle", long);
					await job.step("delete", () => effects.push("delete"));
				};
				await Promise.all([job.sleep("first", "1h"), job.sleep("second", "1h").finally(cleanUp)]);
			}, "cancel");
			assert.deepEqual([outcome, effects], ["cancelled", ["stop", "delete"]]);
		});

		for (const [style, join] of Object.entries(joins)) {
			for (const cancel of [false, true]) {
				it(`compensates a ${cancel ? "cancelled" : "failed"} saga that joins with ${style}`, async () => {
					const effects: string[] = [];
					const { outcome } = await run(
						async (job) => {
							await job.allowCleanup();
							const booked: string[] = [];
							const stay = async () => {
								await job.step("charge", () => sleep(30).then(() => effects.push("charge")));
								booked.push("charge");
								await flaky(job, "hotel", effects);
								booked.push("hotel");
							};
							try {
								await join([() => job.step("flight", decline), stay]);
							} catch (error) {
								const undo = (name: string) => job.step(`undo ${name}`, () => effects.push(`undo ${name}`));
								await job.shield(() => Promise.all([...booked.map(undo), job.invoke("notify", "echo")]));
								throw error;
							}
						},
						cancel ? "cancel" : { name: "unused" },
					);
					assert.deepEqual(
						[outcome, ...effects],
						cancel
							? ["cancelled", "charge", "undo charge"]
							: ["failed", "charge", "hotel", "undo charge", "undo hotel"],
					);
				});
			}
		}

		it("does not run the fallback of a withheld failure in a cancelled job", async () => {
			const effects: string[] = [];
			const { outcome } = await run(async (job) => {
				await job.allowCleanup();
				const fallback = (error: unknown) =>
					error instanceof StepError ? job.step("train", () => effects.push("train")) : Promise.reject(error);
				await Promise.all([job.step("flight", decline).catch(fallback), job.invoke("hotel", "stuck")]).finally(() =>
					job.shield(() => job.step("audit", () => {})),
				);
			}, "cancel");
			assert.deepEqual([outcome, effects], ["cancelled", []]);
		});

		it("withholds a failure in a replay until a slow branch has reached its unfinished step", async () => {
			const effects: string[] = [];
			await run(
				async (job) => {
					const hotel = async () => {
						if (job.attempt > 1) {
							await sleep(10);
						}
						await flaky(job, "hotel", effects);
					};
					await Promise.all([job.step("flight", decline), hotel()]).catch(() => effects.push("catch"));
				},
				{ name: "unused" },
			);
			assert.deepEqual(effects, ["hotel", "catch"]);
		});

		it("times out each attempt of a function, and compensates after it has ended", async () => {
			const effects: string[] = [];
			const hang = ({ signal }: StepContext) =>
				sleep(60_000, null, { signal }).finally(() => sleep(30).then(() => effects.push("stopped")));
			const { error } = await run(saga(effects, (job) => job.step("ship", hang, { timeout: 20, maxAttempts: 2 })));
			assert.deepEqual(effects, ["charge", "stopped", "stopped", "refund", "audit"]);
			assert.equal(error?.kind, "timeout");
			assert.match(error.message, /step "ship" exceeded its timeout of 20ms/);
		});

		it("counts a function that has read its signal and returns after its timeout as a failed attempt", async () => {
			const effects: string[] = [];
			const stopEarly = async ({ signal }: StepContext) => {
				effects.push("ship");
				await once(signal, "abort");
				return "some parcels";
			};
			const options = { timeout: 20, maxAttempts: 1 };
			const { error } = await run(saga(effects, (job) => job.step("ship", stopEarly, options)));
			assert.deepEqual([error?.kind, error?.step], ["timeout", "ship"]);
			assert.deepEqual(effects, ["charge", "ship", "refund", "audit"]);
			assert.match(error!.message, /step "ship" returned after its timeout/);
		});

		it("keeps a late permanent error, and the late result of a function that ignores its signal", async () => {
			const { result } = await run(async (job) => [
				await job.step("late", () => sleep(20, "shipped"), { timeout: 1 }),
				await job
					.step("final", ({ signal }) => once(signal, "abort").then(decline), { timeout: 1 })
					.catch((error: StepError) => error.kind),
			]);
			assert.deepEqual(result, ["shipped", "declined"]);
		});

		it("distinguishes undefined from null in every attempt", async () => {
			const results: unknown[] = [];
			await run(
				async (job) => {
					results.push(await job.step("void", (): unknown => undefined), await job.step("null", () => null));
					await job.waitFor("pause", "go");
				},
				{ name: "go" },
			);
			assert.deepEqual(results, [undefined, null, undefined, null]);
		});

		it("rejects Promise.all after the functions and children of all branches have ended", async () => {
			const effects: string[] = [];
			const { outcome } = await run(async (job) => {
				const booked: string[] = [];
				const drive = async () => {
					booked.push(await flaky(job, "car", effects).then(() => "car"));
					booked.push(await job.invoke<string>("fuel", "echo", "fuel"));
				};
				try {
					await Promise.all([job.step("flight", decline), drive(), job.waitFor("approval", "go")]);
				} catch {
					await Promise.all(booked.map((name) => job.step(`undo ${name}`, () => effects.push(`undo ${name}`))));
				}
			});
			assert.deepEqual([outcome, effects], ["completed", ["car", "undo car", "undo fuel"]]);
		});

		it("cancels the sibling for which a failure is waiting", async () => {
			const effects: string[] = [];
			const { outcome } = await run(
				saga(effects, (job) => Promise.all([flaky(job, "hotel", effects), job.step("flight", decline)])),
				"cancel",
			);
			assert.deepEqual([outcome, effects], ["cancelled", ["charge", "refund cancelled order", "audit"]]);
		});

		for (const continues of [false, true]) {
			it(`fails if a step fails after the handler has ${continues ? "continued as new" : "returned"}`, async () => {
				const { outcome, error } = await run(async (job) => {
					await Promise.race([
						job.step("mail", (step) => Promise.resolve(failOnce(step)).then(decline)),
						job.step("bill", () => {}),
					]);
					return continues ? job.continueAsNew() : "done";
				});
				assert.deepEqual([outcome, error?.kind, error?.step], ["failed", "declined", "mail"]);
			});
		}

		it("warns about a failure that was withheld when the handler returned", async () => {
			const { result, warning } = await run((job) =>
				Promise.any([job.step("first", decline), job.step("second", failOnce)]),
			);
			assert.equal(result, 2);
			assert.match(warning!, /step "first": no funds/);
		});

		it("fails the job if a withheld failure's fallback comes too late", async () => {
			const { outcome, error } = await run((job) =>
				Promise.any([job.step("ship", decline).catch(() => job.step("refund", () => {})), job.step("other", failOnce)]),
			);
			assert.deepEqual([outcome, error?.step], ["failed", "ship"]);
		});

		it("delivers a failure to a branch that another is waiting for", async () => {
			const { outcome } = await run(async (job) => {
				let done = false;
				const poll = async () => {
					for (let i = 0; !done; i++) {
						await job.step(`poll ${i}`, () => {});
					}
				};
				await Promise.all([poll(), job.step("work", decline).catch(() => (done = true))]);
			});
			assert.equal(outcome, "completed");
		});

		it("lets a timer win a race against Promise.all", async () => {
			const { outcome } = await run((job) =>
				Promise.race([Promise.all([flaky(job, "a", []), flaky(job, "b", [])]), job.sleep("deadline", 1)]),
			);
			assert.equal(outcome, "completed");
		});

		it("rejects a step in finally if continueAsNew is not awaited", async () => {
			const { error } = await run(async (job) => {
				try {
					// oxlint-disable-next-line typescript/return-await -- the mistake under test
					return job.continueAsNew(true);
				} finally {
					await job.step("unlock", () => {});
				}
			});
			assert.match(error!.message, /step "unlock" cannot run after continueAsNew/);
		});

		it("fails if the cleanup of a second branch fails", async () => {
			const { outcome, error } = await run(async (job) => {
				await job.allowCleanup();
				try {
					await Promise.all([
						job.sleep("first", "1h"),
						job.sleep("second", "1h").finally(() => job.step("delete", decline)),
					]);
				} finally {
					await job.shield(() => job.sleep("settle", long));
				}
			}, "cancel");
			assert.deepEqual([outcome, error?.kind, error?.step], ["failed", "declined", "delete"]);
		});

		it("runs finally when it continues as new, but rejects a step there", async () => {
			const effects: string[] = [];
			const { outcome, error } = await run(async (job) => {
				try {
					return await job.continueAsNew(true);
				} catch {
					return await job.step("refund", () => effects.push("refund"));
				} finally {
					await sleep(1).then(() => effects.push("close"));
					if (job.payload) {
						await job.step("unlock", () => effects.push("unlock"));
					}
				}
			});
			assert.deepEqual([outcome, error?.step, effects], ["failed", "unlock", ["close", "close"]]);
		});

		it("does not continue as new if the handler then throws", async () => {
			const { outcome, error } = await run((job) => job.payload ?? job.continueAsNew(true).finally(decline));
			assert.deepEqual([outcome, error?.kind], ["failed", "declined"]);
		});

		it("finishes a retrying step before it continues as new", async () => {
			const effects: string[] = [];
			const { result } = await run(async (job) => {
				if (job.payload) {
					return effects;
				}
				await Promise.race([flaky(job, "mail", effects), job.step("bill", () => {})]);
				return job.continueAsNew(true);
			});
			assert.deepEqual(result, ["mail"]);
		});

		it("follows a step's retry rules, and does not count a snooze", async () => {
			const { result } = await run(async (job) => [
				await job.step("snoozing", ({ attempt }) => (attempt > 1 ? attempt : Promise.reject(new Snooze(1))), {
					maxAttempts: 1,
				}),
				await job
					.step("excluded", failOnce, { retry: { except: ["Error: unav*"] } })
					.catch((error: StepError) => error.detail),
			]);
			assert.deepEqual(result, [2, "unavailable"]);
		});

		it("finishes a retrying sibling after the handler has thrown, but starts no new step", async () => {
			const effects: string[] = [];
			const branch = async (job: RunningJob) => {
				await job.step("flaky", async (step) => effects.push(`attempt ${await failOnce(step)}`), {
					retry: { initial: 3000 },
				});
				await job.step("next", () => effects.push("next"));
			};
			const { error } = await run((job) => Promise.race([job.step("card", () => {}).then(decline), branch(job)]));
			assert.deepEqual([error?.kind, effects], ["declined", ["attempt 2"]]);
		});

		it("names the step whose error the handler wraps or quotes", async () => {
			const wrappers = [
				(cause: StepError) => new Error("failed", { cause }),
				(cause: StepError) => new AggregateError([cause]),
				(cause: StepError) => new JobError(`sorry: ${cause.detail}`, { permanent: true }),
			];
			for (const wrap of wrappers) {
				const { error } = await run((job) => job.step("card", decline).catch((cause) => Promise.reject(wrap(cause))));
				assert.equal(error?.step, "card");
			}
		});

		it("keeps the winner of Promise.race in a replay that reaches it late", async () => {
			const winners: string[] = [];
			await run(
				async (job) => {
					const fast = () => sleep(20).then(() => job.step("fast", () => "fast"));
					const slow = () => until("the race is decided", () => winners.length > 0).then(() => "slow");
					winners.push(await Promise.race([job.step("slow", slow), fast()]));
					await job.waitFor("pause", "go");
				},
				{ name: "go" },
			);
			assert.deepEqual(winners, ["fast", "fast"]);
		});

		it("races signals, timers and children", async () => {
			const { result } = await run(
				async (job) => [
					await job.race("deadline", { ok: signal("approve"), late: timer(10) }),
					await job.race("approval", { late: timer("1h"), ok: signal("approve"), done: child("stuck") }),
					await job.race("child", [timer("1h"), child("echo", 7)]),
				],
				{ name: "approve", payload: "ann" },
			);
			assert.deepEqual(result, [
				{ key: "late", value: null },
				{ key: "ok", value: "ann" },
				{ key: 1, value: 7 },
			]);
		});

		const stop = { name: "stop", payload: true };
		const loops: Record<string, Handler> = {
			"job.race": reminders(
				async (job, day, delay) => (await job.race(`day ${day}`, [signal("stop"), timer(delay)])).value,
			),
			"one shared wait": (job) => {
				const stopped = job.waitFor("stop", "stop");
				return reminders((_, day, delay) => Promise.race([stopped, job.sleep(`day ${day}`, delay)]))(job);
			},
		};
		for (const [style, loop] of Object.entries(loops)) {
			it(`receives the signal in a reminder loop with ${style}`, async () =>
				assert.equal((await run(loop, stop)).result, 2));
		}

		it("fails if a wait competes with the loser of Promise.race", async () => {
			const { error } = await run(
				reminders((job, day, delay) =>
					Promise.race([job.waitFor(`stop ${day}`, "stop"), job.sleep(`day ${day}`, delay)]),
				),
			);
			assert.match(error!.message, /"stop 0" and "stop 1" compete for the signal "stop"; use job\.race/);
		});

		it("cancels steps of every kind with an AbortSignal", async () => {
			const { result } = await run(async (job) => {
				const losers = new AbortController();
				const options = { signal: losers.signal };
				const endless = job.step("running", ({ signal }) => sleep(60_000, null, { signal }), options);
				const steps = Promise.allSettled([
					endless,
					job.step("backoff", failOnce, { ...options, retry: { initial: "5m" } }),
					job.invoke("child", "stuck", null, options),
				]);
				await job.sleep("deadline", 100);
				losers.abort();
				return (await steps).map((step) => step.status === "rejected" && step.reason.kind);
			});
			assert.deepEqual(result, Array(3).fill("step_cancelled"));
		});

		it("reports the field of a child's input that has changed", async () => {
			const { error } = await run(async (job) => {
				await job.invoke("mail", "echo", { subject: "hi", to: job.attempt }).catch(() => {});
				await forceReplay(job);
			});
			assert.deepEqual([error?.kind, error?.step], ["diverged", "mail"]);
			assert.match(error!.message, /the field "to"/);
		});

		it("bills a subscription with one failure and one key in each month", async () => {
			const keys: string[] = [];
			const { result } = await run(async (job) => {
				const month = job.payload ?? 1;
				await job.step("bill", (step) => (keys.push(step.key), failOnce(step)));
				return month === 7 ? month : job.continueAsNew(month + 1);
			});
			assert.deepEqual([result, keys.length, new Set(keys).size], [7, 14, 7]);
		});

		it("logs each line once", async () => {
			const { lines } = await run(
				async (job) => {
					job.log("start");
					await job.step("first", () => job.log("inside"));
					job.log("between");
					await job.waitFor("pause", "go");
					job.log("awake");
					await job.invoke("child", "echo");
					job.log("end");
				},
				{ name: "go" },
			);
			await until("the last line is stored", async () => (await lines()).includes("end"));
			assert.deepEqual(await lines(), ["start", "inside", "between", "awake", "end"]);
		});
	});
}

it("resumes a branch of Promise.all in a plain retry, although its sibling has continued", async () => {
	const effects: string[] = [];
	const id = await submit(async (job) => {
		const drive = async () => {
			await job.step("car", failOnce);
			await job.step("fuel", () => effects.push("fuel"));
		};
		await Promise.all([job.step("flight", () => (effects.push("flight") > 1 ? undefined : decline())), drive()]);
	});
	assert.equal((await client.wait(id)).state, "failed");
	await client.retry(id);
	assert.deepEqual([(await client.wait(id)).state, effects], ["completed", ["flight", "fuel", "flight"]]);
});

describe("durable handlers and clients", { concurrency: true, timeout: 90_000 }, () => {
	it("gives concurrent races for one signal a payload each", async () => {
		const id = await submit((job) =>
			Promise.all(["a", "b"].map(async (name) => (await job.race(name, [signal("vote")])).value)),
		);
		await client.signal(id, "vote", 1);
		await client.signal(id, "vote", 2);
		// The node may register the races in either order.
		assert.deepEqual(new Set(await client.result<number[]>(id)), new Set([1, 2]));
	});

	it("derives a step's key as the other SDKs do", async () => {
		const id = await submit(async (job) => [await job.step("a", ({ key }) => key), job.createdAt.getTime()]);
		const [key, createdAt] = await client.result<[string, number]>(id);
		assert.equal(key, createHash("sha256").update(`${id}/${createdAt}/0/a`).digest("hex").slice(0, 32));
	});

	it("does not ship after it has refunded because of an error outside a step", async () => {
		const effects: string[] = [];
		let calls = 0;
		const { error } = await onNode(async (job) => {
			try {
				assert(++calls > 1);
				await job.step("ship", () => effects.push("ship"));
			} catch (error) {
				await job.step("refund", () => effects.push("refund"));
				throw error;
			}
		});
		assert.deepEqual([error?.kind, error?.step, effects], ["diverged", "refund", ["refund"]]);
	});

	it("lets a running function finish before the cleanup", async () => {
		const effects: string[] = [];
		const { outcome } = await onNode(
			saga(effects, async (job) => {
				await job.step("pack", () => client.cancel(job.id).then(() => effects.push("pack")));
				await job.step("ship", () => effects.push("ship"));
			}),
		);
		assert.deepEqual([outcome, effects], ["cancelled", ["charge", "pack", "refund cancelled order", "audit"]]);
	});

	it("skips the cleanup after a forced cancellation", async () => {
		const effects: string[] = [];
		const id = await submit(saga(effects, (job) => job.sleep("packing", "1h")));
		await suspended(id);
		await client.cancel(id, { force: true });
		assert.deepEqual([(await client.wait(id)).state, effects], ["cancelled", ["charge"]]);
	});

	it("hides a timeout from the handler, and records a function that succeeds anyway", async () => {
		const id = await submit(
			(job) => {
				const stubborn = job.step("stubborn", () => sleep(2500, job.attempt));
				const obedient = job.step("obedient", ({ signal, attempt }) =>
					sleep(job.attempt === 1 ? 60_000 : 0, attempt, { signal }),
				);
				return Promise.all([stubborn, obedient]).catch(() => "swallowed");
			},
			{ timeout: 2000 },
		);
		assert.deepEqual(await client.result(id), [1, 1]);
	});

	it("ends a stopped attempt whose function awaits another step", async () => {
		const id = await submit(
			(job) => {
				const wait = job.waitFor("wait", "go");
				return job.step("outer", () => wait);
			},
			{ timeout: 500, maxAttempts: 1 },
		);
		assert.equal((await client.wait(id)).state, "timed_out");
	});

	it("retries a compensated job from a step", async () => {
		const effects: string[] = [];
		const id = await submit(
			saga(effects, (job) => job.step("ship", () => (effects.includes("refund") ? "shipped" : decline()))),
		);
		await client.wait(id);
		await assert.rejects(client.retry(id), { code: "retry_needs_step" });
		await client.retry(id, { from: "charge" });
		assert.deepEqual([await client.result(id), effects], ["shipped", ["charge", "refund", "audit", "charge", "audit"]]);
	});

	for (const [option, expected] of [
		["from", [2, 2]],
		["only", [1, 2]],
	] as const) {
		it(`retries a failed map with the option "${option}"`, async () => {
			let round = 1;
			const id = await submit<string>(async (job) => {
				if (job.parent) {
					return job.payload === "bad" && round === 1 ? decline() : round;
				}
				try {
					return await job.map("all", "test", ["good", "bad"], { job: { metadata: job.metadata } });
				} catch (error) {
					await job.step("alert", () => {});
					throw error;
				}
			});
			await client.wait(id);
			round++;
			await client.retry(id, { [option]: "all" });
			assert.deepEqual(await client.result(id), expected);
		});
	}

	it("resumes a diverged job with the recorded input", async () => {
		const id = await submit(async (job) => {
			const results = await job.map("all", "echo", job.attempt === 1 ? [1, 2] : [3]);
			await forceReplay(job);
			return results;
		});
		assert.equal((await client.wait(id)).error?.kind, "diverged");
		await client.retry(id, { useRecorded: true });
		assert.deepEqual(await client.result(id), [1, 2]);
	});

	it("rejects a submission that is deduplicated into the calling job", async () => {
		for (const bulk of [false, true]) {
			const successor = { type: "test", payload: bulk, unique: {} };
			const id = await submit(({ metadata }) => {
				const duplicate = { ...successor, metadata };
				return bulk ? client.submitBatch([duplicate]) : client.submit(duplicate);
			}, successor);
			assert.match((await client.wait(id)).error!.message, /duplicate of itself.*continueAsNew/);
		}
	});

	it("gives children the parent's priority unless they set one", async () => {
		const id = await submit(
			(job) => {
				const { metadata } = job;
				return job.parent
					? job.priority
					: job.map("both", [child("test", null, { metadata }), child("test", null, { metadata, priority: 0 })]);
			},
			{ priority: 7 },
		);
		assert.deepEqual(await client.result(id), [7, 0]);
	});
});

it("bounds endless handlers in runHandler", async () => {
	const subscription: Handler<number> = (job) =>
		job.sleep("month", "30d").then(() => job.continueAsNew(job.payload + 1));
	const { outcome, continuations, elapsed } = await runHandler(subscription, 1, { maxContinuations: 1 });
	assert.deepEqual([outcome, continuations, elapsed], ["continued", [2, 3], 60 * 86_400_000]);

	const run = await runHandler(
		async (job) => {
			for (let i = 0; ; i++) {
				await job.sleep(`tick ${i}`, 1);
			}
		},
		null,
		{ maxReplays: 3 },
	);
	assert.deepEqual([run.outcome, run.sleeps.length], ["suspended", 3]);
});

it("keeps the winner of a Promise.race whose branch is slow to reach its step in a replay", async () => {
	const winners: string[] = [];
	const id = await submit(async (job) => {
		const fast = sleep(600).then(() => job.step("fast", () => "fast"));
		const slow = job.step("slow", () => sleep(1200, "slow"));
		winners.push(await Promise.race([fast, slow]));
		await slow;
		if (winners.length === 1) throw new Error("replay");
	});
	await client.wait(id);
	assert.deepEqual(winners, ["fast", "fast"]);
});
