import assert from "node:assert/strict";
import { pipeline } from "node:stream/promises";
import { it } from "node:test";

import type { AttemptOwner } from "../dist/agent/core/attempt.js";
import type { Runner } from "../dist/agent/core/invocation.js";
import type { RunningJob as Job } from "../dist/agent/host/job.js";
import type { Dispatch } from "../dist/agent/protocol.js";

// Import these modules by path, because the package does not export them.
const importInternal = (name: string) =>
	import(new URL(`../../dist/agent/${name}.js`, import.meta.url).href) as Promise<unknown>;
const { Attempt } = (await importInternal("core/attempt")) as typeof import("../dist/agent/core/attempt.js");
const { CallRegistry } = (await importInternal("core/calls")) as typeof import("../dist/agent/core/calls.js");
const { Execution } = (await importInternal("host/execution")) as typeof import("../dist/agent/host/execution.js");

/** Runs one handler on this thread, so that its requests can settle without any I/O. */
function directRunner(handler: (job: Job) => unknown): Runner {
	let execution: InstanceType<typeof Execution>;
	return {
		canKill: false,
		start(invocation) {
			execution = new Execution(invocation.assignment!, invocation.reporter, { now: () => 0, poll() {} });
			void execution.run(handler).then((outcome) => invocation.finish(outcome));
		},
		renew() {},
		stepAck() {},
		stop: (_, reason) => execution.stop(reason),
	};
}

/** Starts a job whose messages are acknowledged immediately, so that no operation waits for I/O. */
async function startJob(state: string): Promise<Job> {
	const owner: AttemptOwner = {
		events: console,
		logUsage: { bytes: 0 },
		connected: state !== "disconnected",
		send(message) {
			const { checkpoint } = JSON.parse(message);
			queueMicrotask(() => (checkpoint ? attempt.handleCheckpointAck(checkpoint) : attempt.output.addCredit(100)));
		},
		queueLogs: () => {
			if (owner.connected) {
				attempt.logBuffer.takeLines(Infinity);
			}
		},
	};
	const attempt = new Attempt({ job: "1", fence: "1" } as Dispatch, "t", 0, 0, owner);
	const job = await new Promise<Job>((started) => {
		const handler = (job: Job) => (started(job), state === "returned" || new Promise(() => {}));
		attempt.invocation.start(directRunner(handler), { dispatch: attempt.dispatch }, () => {});
	});
	if (state === "cancelled") {
		attempt.invocation.stop("cancelled");
	}
	await new Promise(setImmediate);
	return job;
}

async function startCall(state: string, fire_and_forget: boolean): Promise<Job> {
	const job = await new Promise<Job>((started) => {
		const handler = (job: Job) => {
			if (state === "cancelled") {
				calls.handleCancelCall({ call: 1, reason: "" });
			} else if (state === "disconnected") {
				calls.handleDisconnect();
			}
			started(job);
			return state === "returned" || new Promise(() => {});
		};
		const calls = new CallRegistry(
			new Map([["t", directRunner(handler)]]),
			() => false,
			() => {},
			() => {},
			assert.fail,
		);
		calls.start({ call: 1, type: "t", credit: 2 ** 40, fire_and_forget });
	});
	await new Promise(setImmediate);
	return job;
}

const kinds: Record<string, (state: string) => Promise<Job>> = {
	job: startJob,
	call: (state) => startCall(state, false),
	"fire-and-forget call": (state) => startCall(state, true),
};

const tooLarge = new Uint8Array(1 << 20);

const operations: Record<string, (job: Job) => Promise<unknown>> = {
	send: (job) => job.send(1),
	"send nothing": (job) => job.send(null),
	"send an invalid value": (job) => job.send(NaN),
	checkpoint: (job) => job.checkpoint("state"),
	"checkpoint too large": (job) => job.checkpoint(tooLarge),
	input: (job) => job.input().next(),
	"output write": (job) => new Promise((done) => job.output("stdout").write("line\n", done)),
	"output pipeline": (job) =>
		pipeline(async function* () {
			yield "line\n";
		}, job.output("stdout")),
};

for (const [name, operation] of Object.entries(operations)) {
	for (const [kind, start] of Object.entries(kinds)) {
		it(`a loop of "${name}" in a ${kind} lets timers run and stops with the handler`, async () => {
			for (const state of ["connected", "disconnected", "cancelled", "returned"]) {
				const job = await start(state);
				let [fired, rejected] = [false, false];
				setTimeout(() => (fired = true));
				for (let n = 0; !fired; n++) {
					assert.ok(n < 20_000, `the timer did not fire in state ${state}`);
					rejected = await operation(job).then(
						() => false,
						() => true,
					);
				}
				if (state === "connected" || state === "cancelled") {
					const invalid = name === "send an invalid value" || name === "checkpoint too large";
					assert.equal(rejected, invalid || (state === "cancelled" && !name.startsWith("output")), state);
				}
			}
		});
	}
}

it("logs the text that is queued in an output stream when the handler returns", async () => {
	const sent: string[] = [];
	await new Promise<void>((finished) => {
		const handler = (job: Job) => {
			const output = job.output("stdout");
			["a\n", "b\n", "c\n", "d"].forEach((text) => output.write(text));
		};
		const send = (message: string) => void sent.push(JSON.parse(message).chunk?.line.text ?? "reply");
		new CallRegistry(new Map([["t", directRunner(handler)]]), () => false, send, finished, assert.fail).start({
			call: 1,
			type: "t",
			credit: 1000,
		});
	});
	assert.deepEqual(sent, ["a", "b", "c", "d", "reply"]);
});

it("limits the log lines and chunks that wait for a caller", async () => {
	let sent = 0;
	const { job, calls } = await new Promise<{ job: Job; calls: InstanceType<typeof CallRegistry> }>((started) => {
		const handler = (job: Job) => new Promise(() => started({ job, calls }));
		const calls = new CallRegistry(
			new Map([["t", directRunner(handler)]]),
			() => false,
			(message) => void (sent += message.length),
			() => {},
			assert.fail,
		);
		calls.start({ call: 1, type: "t", credit: 0 });
	});
	for (let i = 0; i < 200; i++) {
		job.log("x".repeat(30_000));
	}
	calls.handleCredit({ call: 1, bytes: 2 << 20 });
	assert.ok(sent > 1 << 20 && sent < 1.1 * (1 << 20), `${sent} bytes were sent`);
	await assert.rejects(Array.from({ length: 60 }, () => job.send(tooLarge)).at(-1)!, /waiting to be sent/);
});

it("limits the chunks and checkpoints that a job does not await", async () => {
	const job = await startJob("connected");
	await assert.rejects(Array.from({ length: 60 }, () => job.send(tooLarge)).at(-1)!, /waiting to be sent/);
	await assert.rejects(
		Array.from({ length: 260 }, () => job.checkpoint(tooLarge.subarray(0, 256 << 10))).at(-1)!,
		/waiting to be sent/,
	);
});
