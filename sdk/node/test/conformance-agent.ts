// An agent for the conformance tests. To test it, run `orrery agent conformance -- node
// test/dist/conformance-agent.js`.
import { existsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

import { Agent, JobError, Snooze } from "orrery";

const agent = new Agent({
	addrs: process.env["ORRERY_ADDR"],
	id: process.env["ORRERY_AGENT_ID"],
	slots: Number(process.env["ORRERY_AGENT_SLOTS"] ?? 1),
	logger: { info: console.error, warn: console.error },
});

/** The payload fields of all conformance job types. */
interface Payload {
	kind?: string;
	message?: string;
	permanent?: boolean;
	ms?: number;
	until?: string;
	lines?: number;
	percent?: number;
	data?: string;
	parts?: number;
}

const handle = (type: string, handler: Parameters<typeof agent.handle<Payload | undefined>>[1]) =>
	agent.handle<Payload | undefined>(`conformance.${type}`, handler);

handle("echo", (job) => job.payload);
handle("fail", ({ payload: p }) => {
	throw new JobError(p?.message ?? "", { kind: p?.kind, permanent: p?.permanent });
});
handle("sleep", async ({ payload, signal }) => {
	await sleep(payload?.ms ?? 0, undefined, { signal });
	while (payload?.until && !existsSync(payload.until)) {
		await sleep(20, undefined, { signal });
	}
});
handle("log", (job) => {
	for (let i = 1; i <= (job.payload?.lines ?? 0); i++) {
		job.log(`line ${i}`);
	}
});
handle("progress", async (job) => {
	job.progress(job.payload?.percent ?? 0);
	await sleep(job.payload?.ms ?? 0, undefined, { signal: job.signal });
});
handle("checkpoint", async (job) => {
	if (job.payload?.data !== undefined) {
		await job.checkpoint(job.payload.data);
	}
	return job.lastCheckpoint?.toString() ?? null;
});
handle("snooze", ({ payload }) => {
	throw new Snooze(payload?.ms ?? 1000);
});
handle("send", async (job) => {
	for (let i = 1; i <= (job.payload?.parts ?? 0); i++) {
		await job.send(i);
	}
});
handle("sum", async (job) => {
	let sum = 0;
	for await (const n of job.input<number>()) {
		sum += n;
	}
	return sum;
});

/** Returns a value that throws the result of `thrown` whenever it is converted or inspected. */
const trap = (thrown: () => unknown): unknown => {
	const spring = (): never => {
		throw thrown();
	};
	return new Proxy({}, { get: (_, name) => (name === "then" ? undefined : spring()), getPrototypeOf: spring });
};

const hostileValues: Record<string, () => unknown> = {
	huge: () => "x".repeat(2_200_000),
	control_characters: () => "\x01".repeat(400_000),
	invalid_text: () => "a\ud800",
	deep: () => Array.from({ length: 20_000 }).reduce((inner) => [inner], null),
	cyclic: () => {
		const value = new Error("cyclic");
		return Object.assign(value, { cause: value });
	},
	nan: () => NaN,
	infinity: () => Infinity,
	huge_number: () => 1e30,
	negative_number: () => -1e30,
	fraction: () => 1.5,
	null: () => null,
	unsupported: () => 10n,
	throwing: () => trap(() => trap(() => null)),
	// JavaScript has no exceptions that exit or interrupt, so these names cover other values.
	exiting: () => Object.create(null) as unknown,
	interrupting: () => Buffer.from("not a string"),
	cancelling: () => trap(() => new DOMException("aborted", "AbortError")),
};

agent.handle<{ use: string; value: string }>("conformance.hostile", async (job) => {
	const value = hostileValues[job.payload.value]!() as never;
	switch (job.payload.use as string) {
		case "result":
			return value;
		case "error":
			throw Object.assign(new Error(), { message: value, stack: value });
		case "exception":
			throw value;
		case "error_fields":
			throw new JobError("failed", { kind: typeof value === "string" ? value : "error", exitCode: value, httpStatus: value });
		case "retry_delay":
			throw new JobError("failed", { retryAfter: value });
		case "snooze_delay":
			throw new Snooze(value);
		case "log_text":
			job.log(value);
			break;
		case "log_level":
			job.log("text", value);
			job.output(value).end("text");
			break;
		case "progress_percent":
			job.progress(value);
			break;
		case "progress_step":
			job.progressStep(value, value);
			break;
		case "progress_message":
			job.progress(1, value);
			break;
		case "checkpoint":
			await job.checkpoint(value);
			break;
		case "output":
			void job.send(value); // a rejection that the handler ignores must not end the process
			await job.send(value);
	}
	return sleep(10);
});

await agent.run();
