// The handlers of conformance-agent.ts. The default export serves all job types.
import { types } from "node:util";
import { appendFileSync, existsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

import {
	child,
	ChildError,
	JobError,
	NoSignalError,
	Snooze,
	StepError,
	workflow,
	type Handler,
	type RunningJob,
} from "@orrery-io/sdk";

export const handlers = new Map<string, Handler<never>>();

export default (job: RunningJob<never>) => handlers.get(job.type)!(job);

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

const handle = <P = Payload | undefined>(type: string, handler: Handler<P>) =>
	handlers.set(`conformance.${type}`, handler);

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
interface StreamAction {
	send?: unknown;
	step?: string;
	signal?: string;
	checkpoint?: string;
	ms?: number;
}
handle<{ actions: StreamAction[] }>("stream", async (job) => {
	for (const { send, step, signal, checkpoint, ms } of job.payload.actions) {
		if (step) {
			await job.step(step, () => job.send(send));
		} else if (signal) {
			await job.waitFor(signal, signal);
		} else if (checkpoint) {
			await job.checkpoint(checkpoint);
		} else {
			await (ms ? sleep(ms) : job.send(send));
		}
	}
});
handle("sum", async (job) => {
	let sum = 0;
	for await (const n of job.input<number>()) {
		sum += n;
	}
	return sum;
});
handle("declared", () => null);
handle("units", (job) => job.resources["gpu"]?.join() ?? "none");
handle<{ step?: boolean } | undefined>("partial", (job) => {
	const work = ({ signal }: { signal: AbortSignal }) => sleep(60_000, "done", { signal }).catch(() => "partial");
	return job.payload?.step ? job.step("import", work) : work(job);
});
handle("middleware", () => "handler");
handle<{ activity: string; until: string }>("block", ({ payload }) => {
	while (!existsSync(payload.until)) {
		appendFileSync(payload.activity, ".");
		Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20);
	}
});
handle<{ steps: Step[] }>("steps", async (job) => {
	const outcomes = [];
	for (const step of job.payload.steps) {
		outcomes.push(
			await (runChildStep(job, step)?.catch((error) =>
				step.catch && error instanceof ChildError ? "failed" : Promise.reject(error),
			) ?? runStep(job, step)),
		);
	}
	return outcomes;
});
handlers.set("conformance.pinned", handlers.get("conformance.steps")!);

type ChildSpec =
	{ type: string; payload?: unknown; queue?: string; max_attempts?: number } | { workflow: string; input?: unknown };

interface Step {
	name: string;
	signal?: string;
	ms?: number;
	fail?: string;
	value?: unknown;
	abort?: string;
	invoke?: ChildSpec;
	map?: ChildSpec[];
	race?: ChildSpec[];
	detach?: ChildSpec;
	repeat?: number;
	settled?: boolean;
	timeout_ms?: number;
	catch?: boolean;
}

const toChild = (c: ChildSpec) =>
	"workflow" in c
		? child(workflow(c.workflow), c.input)
		: child(c.type, c.payload, { queue: c.queue, maxAttempts: c.max_attempts });

/** Returns undefined if the step has no children. */
function runChildStep(
	job: RunningJob,
	{ name, invoke, map, race, detach, repeat = 1, settled, timeout_ms }: Step,
): Promise<unknown> | undefined {
	const timeout = timeout_ms || undefined;
	if (map) {
		const children = Array.from({ length: repeat }, () => map.map(toChild)).flat();
		return settled
			? job.map(name, children, { timeout, settled }).then((all) => all.map((c) => (c.ok ? c.value : "failed")))
			: job.map(name, children, { timeout });
	}
	if (invoke ?? detach) {
		const { target, payload, options } = toChild(invoke ?? detach!);
		return invoke
			? job.invoke(name, target, payload, { timeout, job: options })
			: job.detach(name, target, payload, options).then(() => "detached");
	}
	return race && job.race(name, race.map(toChild)).then(({ value }) => value);
}

function runStep(job: RunningJob, { name, signal, ms, fail, value, abort }: Step): Promise<unknown> {
	if (abort) {
		throw new JobError(abort, { permanent: true });
	}
	if (signal) {
		return job
			.waitFor(name, signal, { timeout: ms })
			.catch((error) => (error instanceof NoSignalError ? "no signal" : Promise.reject(error)));
	}
	if (ms) {
		return job.sleep(name, ms);
	}
	if (fail) {
		return job
			.step(name, () => Promise.reject(new Error(fail)))
			.catch((error) => (error instanceof StepError ? "failed" : Promise.reject(error)));
	}
	return job.step(name, () => value);
}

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

handle<{ use: string; value: string }>("hostile", async (job) => {
	const value = hostileValues[job.payload.value]!() as never;
	switch (job.payload.use) {
		case "result":
			return types.isNativeError(value) ? { value } : value; // a returned Error is a mistake that fails the job
		case "error":
			throw Object.assign(new Error(), { message: value, stack: value });
		case "exception":
			throw value;
		case "error_fields":
			throw new JobError("failed", {
				kind: typeof value === "string" ? value : "error",
				exitCode: value,
				httpStatus: value,
			});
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
