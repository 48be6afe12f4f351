import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { PassThrough } from "node:stream";
import { finished } from "node:stream/promises";
import { after, before, describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";

import { Agent, Client, hasEnded, JobError, Snooze, StopError, type AgentOptions, type LogLine } from "@orrery-io/sdk";

import { launchNode, startNode, until, type Node } from "./cluster.js";

const quiet = { info: () => {}, warn: () => {} };

describe("Agent", () => {
	let node: Node;
	let client: Client;
	before(async () => {
		node = await startNode();
		client = new Client({ addrs: node.addr });
	});
	after(() => client.close());

	/** Runs an agent for the duration of a test. */
	async function withAgent(
		setup: (agent: Agent) => void,
		test: (agent: Agent) => Promise<void>,
		options: AgentOptions = {},
	): Promise<void> {
		const connected: string[] = [];
		const hooks = { ...options.hooks, connected: (addr: string) => void connected.push(addr) };
		const agent = new Agent({ addrs: node.addr, slots: 4, logger: quiet, ...options, hooks });
		setup(agent);
		const running = agent.run({ handleSignals: false });
		try {
			await until("the agent is connected", () => connected.length > 0);
			await test(agent);
		} finally {
			void agent.stop();
			await running;
		}
	}

	const lines = async (id: string): Promise<LogLine[]> => {
		const all: LogLine[] = [];
		for await (const line of client.logs(id)) {
			all.push(line);
		}
		return all;
	};

	it("lets a handler or its step await stop", async () => {
		for (const type of ["stop-in-handler", "stop-in-step"]) {
			await withAgent(
				(agent) =>
					agent
						.handle("stop-in-handler", () => agent.stop())
						.handle("stop-in-step", (job) => job.step("stop", () => agent.stop())),
				async () => assert.equal((await client.submitAndWait({ type })).state, "completed"),
			);
		}
	});

	it("reports its system, and whether it generated its ID", async () => {
		for (const options of [{}, { id: "fixed" }]) {
			await withAgent(
				(agent) => agent.handle("noop", () => {}),
				async (agent) => {
					const response = await fetch(`${node.addr}/v1/agents/${agent.id}`);
					const row = (await response.json()) as { generated_id?: boolean; system: string };
					assert.equal(row.generated_id ?? false, !("id" in options));
					assert.equal(row.system, `${process.platform}/${process.arch}`);
				},
				options,
			);
		}
	});

	it("fails a handler that reads a BullMQ field", async () => {
		await withAgent(
			(agent) => agent.handle("bullmq", (job) => Reflect.get(job, job.payload as string)),
			async () => {
				for (const payload of ["data", "name", "attemptsMade"]) {
					const job = await client.submitAndWait({ type: "bullmq", payload, maxAttempts: 1 });
					assert.match(job.error?.message ?? "", /does not exist; use job\./);
				}
			},
		);
	});

	it("survives rejections from hooks, gauges, the logger, parse and middleware", async () => {
		const fail = () => Promise.reject(new Error("failed")) as never;
		await withAgent(
			(agent) =>
				agent
					.use((job, next) => (job.type === "unawaited" ? void next() : next()))
					.handle("unawaited", fail)
					.handle("async-parse", () => 1, { parse: fail }),
			async () => {
				assert.equal(
					(await client.wait((await client.submit({ type: "unawaited", maxAttempts: 1 })).id)).error?.message,
					"failed",
				);
				const invalid = await client.submitAndWait({ type: "async-parse", retry: { except: ["bad_payload"] } });
				assert.equal(invalid.error?.kind, "bad_payload");
			},
			{ gauges: fail, hooks: { recorded: fail, disconnected: fail }, logger: { info: fail, warn: fail } },
		);
	});

	it("keeps its process running after a handler's unhandled rejection", async () => {
		const program = `import { Agent } from "@orrery-io/sdk";
			const agent = new Agent({ addrs: process.argv[1] });
			agent.handle("careless", async () => {
				Promise.reject(new Error("not awaited"));
				await new Promise((resolve) => setTimeout(resolve, 10));
				void agent.stop();
			});
			await agent.run();`;
		await client.submit({ type: "careless" });
		const { stderr } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", program, node.addr]);
		assert.match(stderr, /unhandled promise rejection.*not awaited/);
	});

	it("reports the chunks that unawaited sends could not deliver", async () => {
		await withAgent(
			(agent) =>
				agent
					.handle("flood", (job) => {
						const chunk = "x".repeat(900_000);
						void Array.from({ length: 80 }, () => job.send(chunk));
					})
					.handle("burst", (job) => {
						void Array.from({ length: 3 }, () => job.send(Buffer.alloc(500_000)));
						return { late: Promise.reject(new Error("must not end the agent")) };
					})
					.handle("throws", (job) => {
						void Array.from({ length: 3 }, () => job.send(Buffer.alloc(500_000)));
						throw new JobError("failed", {
							permanent: true,
							cause: Promise.reject(new Error("must not end the agent")),
						});
					})
					.handle("invalid", async (job) => {
						void job.send("x".repeat(2 << 20));
						await sleep(1);
					}),
			async () => {
				const flood = await client.wait((await client.submit({ type: "flood", maxAttempts: 1 })).id);
				assert.match(flood.error?.message ?? "", /bytes are waiting to be sent/);
				const burst = await client.wait((await client.submit({ type: "burst" })).id);
				assert.equal(burst.resultDiscarded, true);
				assert.equal(burst.attempts?.[0]?.outputSize, 1_500_000);
				const thrown = await client.wait((await client.submit({ type: "throws" })).id);
				assert.equal(thrown.attempts?.[0]?.outputSize, 1_500_000);
				const invalid = await client.wait((await client.submit({ type: "invalid" })).id);
				assert.match((await lines(invalid.id))[0]?.text ?? "", /^a chunk was not sent: /);
			},
		);
	});

	it("logs every source of an output stream, and logs the stream's errors", async () => {
		await withAgent(
			(agent) =>
				agent.handle("pipes", async (job) => {
					const [first, second, shared] = [new PassThrough(), new PassThrough(), job.output("stdout")];
					first.pipe(shared);
					second.pipe(shared);
					await finished(first.end("first\n"));
					second.end("second\n");
					await finished(shared);
					job.output("stdout").end().write("late");
					await new Promise(setImmediate);
					job.output("stderr").destroy(new Error("broken"));
					await new Promise(setImmediate);
				}),
			async () => {
				const { id } = await client.submit({ type: "pipes" });
				await until("the job has completed", async () => (await client.get(id)).state === "completed");
				assert.deepEqual(
					(await lines(id)).map((line) => line.text),
					["first", "second", "the stdout log stream failed: write after end", "the stderr log stream failed: broken"],
				);
			},
		);
	});

	it("completes a job whose result has no JSON form", async () => {
		const values = [NaN, Infinity, () => 1, Symbol()];
		await withAgent(
			(agent) => agent.handle<number>("unencodable", async (job) => values[job.payload]),
			async () => {
				for (const payload of values.keys()) {
					const { id } = await client.submit({ type: "unencodable", payload });
					await until("the job has ended", async () => hasEnded((await client.get(id)).state));
					assert.equal((await client.get(id)).state, "completed");
					await assert.rejects(client.result(id), { code: "result_discarded" });
				}
			},
		);
	});

	it("streams job output and call input larger than the initial credit", async () => {
		const part = Buffer.alloc(100_000, 7);
		await withAgent(
			(agent) => {
				agent.handle("dump", async (job) => {
					await job.step("first", () => job.send(part));
					for (let i = 1; i < 7; i++) {
						await job.send(part);
					}
				});
				agent.handle("size", async (job) => {
					let size = 0;
					for await (const bytes of job.input<Buffer>()) {
						size += bytes.length;
					}
					return size;
				});
			},
			async () => {
				const got: Buffer[] = [];
				let outcome: string | undefined;
				const { id } = await client.submit({ type: "dump" });
				for await (const { dataBytes, end } of client.watch(id)) {
					got.push(dataBytes ?? Buffer.alloc(0));
					outcome = end?.state;
				}
				assert.equal(outcome, "completed");
				assert.equal((await client.get(id)).attempts?.[0]?.outputKept, part.length);
				assert(Buffer.concat(got).equals(Buffer.alloc(700_000, 7)));
				const response = await fetch(`${node.addr}/v1/agents/streamer/call/size?input=true`, {
					method: "POST",
					body: "x".repeat(2e6),
				});
				assert.equal(await response.json(), 2e6);
			},
			{ id: "streamer" },
		);
	});

	it("passes job details to the handler and reports its result, logs and progress", async () => {
		interface Mail {
			to: string;
		}
		const seen: string[] = [];
		await withAgent(
			(agent) =>
				agent
					.use(async (job, next) => {
						seen.push(`before ${job.type}`);
						return [await next(), "wrapped"];
					})
					.handle<Mail, string>("mail", async (job) => {
						job.log("to\n" + job.payload.to, "warn");
						job.progressStep(1, 4, "half");
						return `${job.type} ${job.queue} ${job.attempt}/${job.maxAttempts} ${job.metadata["k"]} ${job.tags.join()} ${job.timeout}`;
					})
					.handle<Buffer, number[]>("raw", ({ payload }) => [...payload].reverse()),
			async () => {
				const job = await client.submitAndWait<Mail, string[]>({
					type: "mail",
					payload: { to: "ada — ☃" },
					metadata: { k: "v" },
					tags: ["t"],
					timeout: "1m",
				});
				assert.deepEqual([job.state, job.result], ["completed", ["mail default 1/5 v t 60000", "wrapped"]]);
				assert.deepEqual([job.progress?.percent, job.progress?.message], [25, "half"]);
				assert.deepEqual(
					(await lines(job.id)).map((l) => `${l.seq} ${l.level} ${l.text}`),
					["1 warn to", "2 warn ada — ☃"],
				);
				assert.deepEqual(seen, ["before mail"]);
				const raw = await client.submit({ type: "raw", payloadBytes: new Uint8Array([1, 2, 255]) });
				assert.deepEqual((await client.wait(raw.id)).result, [[255, 2, 1], "wrapped"]);
			},
		);
	});

	it("matches retry rules against base classes", async () => {
		class TooLong extends RangeError {}
		await withAgent(
			(agent) => agent.handle("subclass", () => Promise.reject(new TooLong("too long"))),
			async () => {
				for (const [name, attempts] of Object.entries({ RangeError: 2, Error: 2, TypeError: 1 })) {
					const job = await client.submitAndWait({
						type: "subclass",
						maxAttempts: 2,
						retry: { initial: "10ms", on: [name] },
					});
					assert.equal(job.attempts?.length, attempts, name);
				}
			},
		);
	});

	it("reports the kind and details of each failure", async () => {
		await withAgent(
			(agent) =>
				agent
					.handle("fail", () => {
						throw new JobError("no such user", { kind: "smtp", permanent: true, exitCode: 3, httpStatus: 404 });
					})
					.handle("bug", () => (undefined as unknown as { x: number }).x)
					.handle("later", ({ snoozed }) => {
						if (snoozed < 1) {
							throw new Snooze(1000, "not there yet");
						}
						return snoozed;
					})
					.handle("large", () => "x".repeat(1 << 20))
					.handle("checked", (job) => job.payload, {
						parse: (p) => assert.equal(typeof p, "number") as unknown as number,
					}),
			async () => {
				const wait = (type: string) =>
					client.submitAndWait({ type, maxAttempts: 1, retry: { except: ["bad_payload"] } });
				const [fail, bug, later, large, checked] = await Promise.all(
					["fail", "bug", "later", "large", "checked"].map(wait),
				);
				assert.deepEqual(fail!.error, {
					kind: "smtp",
					baseKinds: ["JobError", "Error"],
					message: "no such user",
					exitCode: 3,
					httpStatus: 404,
					permanent: true,
				});
				assert.equal(bug!.error?.kind, "error");
				assert.match(bug!.error?.stack ?? "", /agent\.test/);
				assert.deepEqual(
					[later!.state, later!.result, later!.attempts?.[0]?.error?.message],
					["completed", 1, "not there yet"],
				);
				assert.match(large!.warning ?? "", /1048576/);
				assert.equal(checked!.error?.kind, "bad_payload");
			},
		);
	});

	it("aborts a cancelled or timed-out handler with the matching reason", async () => {
		const reasons: string[] = [];
		await withAgent(
			(agent) =>
				agent.handle("wait", async ({ signal }) => {
					try {
						await sleep(60_000, undefined, { signal });
					} catch (error) {
						reasons.push((signal.reason as StopError).reason);
						throw error;
					}
				}),
			async () => {
				const { id } = await client.submit({ type: "wait" });
				await until("the job is running", async () => (await client.get(id)).state === "running");
				await client.cancel(id, { reason: "enough" });
				assert.equal((await client.wait(id)).state, "cancelled");
				const late = await client.submitAndWait({ type: "wait", timeout: 50, maxAttempts: 1 });
				assert.deepEqual([late.state, late.error?.kind], ["timed_out", "timeout"]);
				assert.deepEqual(reasons, ["cancelled", "timeout"]);
			},
		);
	});

	it("runs each job once and never exceeds its slots", async () => {
		let [active, peak] = [0, 0];
		const runs = new Map<unknown, number>();
		await withAgent(
			(agent) =>
				agent.handle("many", async ({ payload }) => {
					peak = Math.max(peak, ++active);
					runs.set(payload, (runs.get(payload) ?? 0) + 1);
					await sleep(1);
					active--;
				}),
			async () => {
				const batch = await client.batches.create({
					jobs: Array.from({ length: 1000 }, (_, i) => ({ type: "many", payload: i })),
				});
				assert.equal((await client.batches.wait(batch.id)).state, "succeeded");
				assert.equal(runs.size, 1000);
				assert.deepEqual([...new Set(runs.values())], [1]);
				assert.equal(peak, 4);
			},
		);
	});

	it("serves calls with backpressure", async () => {
		let sent = 0;
		let sendError: unknown;
		await withAgent(
			(agent) =>
				agent
					.handle<string>("echo", (job) => {
						job.log(`called: ${job.isCall}`);
						return job.payload;
					})
					.handle("pour", async (job) => {
						try {
							for (; ; sent++) {
								await job.send("x".repeat(10_000));
							}
						} catch (error) {
							sendError = error;
							throw error;
						}
					})
					.handle("download", (job) => job.send(Buffer.from("abc")))
					.handle("parts", async (job) => {
						await job.send({ n: 1 });
						await job.send(Buffer.from("two"));
						return 3;
					}),
			async (agent) => {
				assert.equal(await client.invoke("echo", "ä", { agent: agent.id }), "ä");
				assert.deepEqual(await client.invoke("download"), Buffer.from("abc"));
				const parts = [];
				for await (const part of client.call("parts")) {
					parts.push(part.data ?? part.dataBytes?.toString() ?? part.reply?.result ?? part.end?.endReason);
				}
				assert.deepEqual(parts, [{ n: 1 }, "two", 3, "all_replied"]);
				await assert.rejects(client.invoke("none", null, { agent: agent.id, timeout: 1000 }));

				const stop = new AbortController();
				const stream = client.call("pour", null, { signal: stop.signal });
				await stream.next();
				await until("backpressure blocks the handler", async () => {
					const before = sent;
					await sleep(200);
					return sent === before;
				});
				assert(sent < 2000, `sent ${sent} unread chunks of 10 kB, want fewer than 2000`);
				await stream.return(undefined);
				await until("the handler is aborted", () => sendError !== undefined);
				assert.equal((sendError as StopError).reason, "cancelled");
			},
		);
	});

	it("can be stopped at any time, even while connecting", async () => {
		for (let wait = 0; wait < 20; wait++) {
			const agent = new Agent({ addrs: node.addr, logger: quiet });
			const running = agent.run({ handleSignals: false });
			await sleep(wait);
			void agent.stop();
			await running;
		}
	});

	it("rejects a rate-limited job that a blocked event loop has delayed", async () => {
		const rate = [{ key: "blocked-loop", n: 2, per: "1s", burst: 2 }];
		await client.submit({ type: "limited", payload: "block", rate });
		const second = await client.submit({ type: "limited", rate, maxAttempts: 1 });
		await withAgent(
			(agent) =>
				agent.handle("limited", (job) => {
					if (job.payload === "block") {
						Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1500);
					}
				}),
			async () => {
				const outcomes = (await client.wait(second.id)).attempts!.map((a) => a.outcome);
				assert.deepEqual([outcomes[0], outcomes.at(-1)], ["revoked", "completed"]);
			},
		);
	});

	it("passes the last checkpoint to the next attempt", async () => {
		let late: Promise<string> | undefined;
		await withAgent(
			(agent) =>
				agent.handle("steps", async (job) => {
					if (job.attempt === 1) {
						await Promise.all([job.checkpoint("one"), job.checkpoint("two")]);
						throw new JobError("crash", { retryAfter: 1 });
					}
					late = sleep(10)
						.then(() => job.checkpoint("late"))
						.then(String, String);
					return job.lastCheckpoint?.toString();
				}),
			async () => {
				const { result } = await client.submitAndWait({ type: "steps" });
				assert.equal(result, "two");
				assert.match(await late!, /has returned/); // a late checkpoint fails instead of being retried forever
			},
		);
	});

	it("delivers buffered logs and results after a node restart", async () => {
		const recorded: boolean[] = [];
		let release = () => {};
		const held = new Promise<void>((resolve) => (release = resolve));
		await withAgent(
			(agent) =>
				agent.handle("patient", async (job) => {
					for (let i = 0; i < 100; i++) {
						job.log(`line ${i}`);
					}
					await held;
					job.log("the end");
					return "done";
				}),
			async () => {
				const { id } = await client.submit({ type: "patient" });
				await until("the job is running", async () => (await client.get(id)).state === "running");
				const end = new Promise((resolve) => node.child.once("exit", resolve));
				node.child.kill("SIGKILL");
				await end;
				release();
				await sleep(50); // let the handler return while the node is down
				node = await launchNode(node);
				const job = await client.wait(id);
				assert(hasEnded(job.state));
				assert.deepEqual([job.state, job.result, job.attempts?.length], ["completed", "done", 1]);
				assert.equal((await lines(id)).length, 101);
				await until("the result is acknowledged", () => recorded.length > 0);
				assert.deepEqual(recorded, [true]);
			},
			{ hooks: { recorded: (_, accepted) => void recorded.push(accepted) } },
		);
	});
});
