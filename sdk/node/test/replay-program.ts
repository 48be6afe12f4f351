// Interprets the random programs of server/replaytest. See program_test.go there.
import { EventEmitter, once } from "node:events";
import { setTimeout as pause } from "node:timers/promises";
import {
	child,
	ChildError,
	JobCancelledError,
	JobError,
	NoSignalError,
	signal,
	Snooze,
	StepError,
	timer,
	type RunningJob,
	type StepContext,
} from "@orrery-io/sdk";

export const jobType = "replay.program";
const addr = process.env["ORRERY_ADDR"]!;

/** Emits "cancel" when a test helper must cancel the submitted job. */
export const world = new EventEmitter();

export interface Program {
	id: string;
	allow_cleanup?: boolean;
	body: Statement[];
	next?: Program;
}

/** A statement has only the fields that its `op` uses. */
interface Statement {
	op: string;
	name: string;
	ms: number;
	signal: string;
	count: number;
	max_attempts?: number;
	permanent?: boolean;
	on_error: "swallow" | "rethrow" | "reword";
	losers: "await" | "cancel";
	join: "plain" | "in_turn" | "as_completed" | "limited";
	timeout_ms?: number;
	undo?: Program;
	always?: boolean;
	no_effect?: boolean;
	child: Program;
	body: Statement[];
	then: Statement[];
	catch?: Statement[];
	finally?: Statement[];
}

interface Response {
	value: string;
	fault?: "error" | "permanent" | "snooze" | "late" | "hang";
	cancel?: boolean;
}

type Job = RunningJob<Program>;

/** The steps of each attempt whose functions are running. */
const running = new WeakMap<Job, Set<string>>();

export async function runProgram(job: Job): Promise<string> {
	running.set(job, new Set());
	if (job.payload.allow_cleanup) {
		await job.allowCleanup();
	}
	const trace = await runBlock(job, job.payload.body, "", []);
	return job.payload.next ? job.continueAsNew(job.payload.next) : trace.join(" ");
}

async function runBlock(job: Job, block: Statement[], suffix: string, trace: string[]): Promise<string[]> {
	for (const s of block) {
		switch (s.op) {
			case "throw":
				throw new JobError(s.name, { permanent: s.permanent });
			case "pause":
				await pause(s.ms);
				break;
			case "try":
				await runTry(job, s, suffix, trace);
				break;
			case "saga":
				await job.saga(s.name + suffix, () => runBlock(job, s.body, suffix, trace));
				break;
			case "loop":
				for (let i = 0; i < s.count; i++) {
					await runBlock(job, s.body, `${suffix}.${i}`, trace);
				}
				break;
			case "all": {
				const branches = s.body.map((b) => runBlock(job, [b], suffix, []));
				await Promise.allSettled(branches);
				trace.push(...(await Promise.all(branches)).flat());
				break;
			}
			case "gather":
				await runGather(job, s, suffix, trace);
				break;
			case "first":
				await runFirst(job, s, suffix, trace);
				break;
			default:
				trace.push((await runStep(job, s, suffix, trace.join(" "))) ?? "slept");
		}
	}
	return trace;
}

async function runGather(job: Job, s: Statement, suffix: string, trace: string[]): Promise<void> {
	let done = 0;
	const branches = s.body.map((b) => () => runBlock(job, [b], suffix, []).then((entries) => (done++, entries)));
	const traces = await join(s.join, branches).finally(() => trace.push(`done:${done}`));
	trace.push(...traces.flat());
}

/** Throws a branch's error without waiting for the other branches. */
async function join<T>(spelling: Statement["join"], branches: (() => Promise<T>)[]): Promise<T[]> {
	const promises = branches.map(spelling === "limited" ? limiter<T>(2) : (start) => start());
	if (spelling === "in_turn") {
		void Promise.allSettled(promises); // an unhandled rejection would end the process
		for (const promise of promises) {
			await promise;
		}
	} else if (spelling === "as_completed") {
		const pending = new Map(promises.map((promise, i) => [i, promise.then(() => i)]));
		while (pending.size > 0) {
			pending.delete(await Promise.race(pending.values()));
		}
	}
	return Promise.all(promises);
}

/** Like p-limit, watches each promise in order to start the next branch. */
function limiter<T>(free: number): (start: () => Promise<T>) => Promise<T> {
	const queue: (() => void)[] = [];
	const release = () => queue.shift()?.();
	return async (start) => {
		if (free-- <= 0) {
			await new Promise<void>((resolve) => queue.push(resolve));
		}
		const promise = start();
		promise.then(release, release);
		return promise;
	};
}

async function runTry(job: Job, s: Statement, suffix: string, trace: string[]): Promise<void> {
	try {
		await runBlock(job, s.body, suffix, trace);
	} catch (error) {
		trace.push(`caught:${describe(error as Error)}`);
		await runBlock(job, s.catch ?? [], suffix, trace);
		if (s.on_error !== "swallow") {
			throw s.on_error === "rethrow" ? error : new JobError(s.name, { permanent: true });
		}
	} finally {
		await job.shield(() => runBlock(job, s.finally ?? [], suffix, trace));
	}
}

async function runFirst(job: Job, s: Statement, suffix: string, trace: string[]): Promise<void> {
	const controller = new AbortController();
	const steps = s.body.map((b) => runStep(job, b, suffix, trace.join(" "), controller.signal));
	const winner = await Promise.race(steps);
	trace.push(winner ?? "slept");
	if (s.losers === "cancel") {
		controller.abort();
	}
	await runBlock(job, s.then, suffix, trace);
	if (s.losers === "await") {
		trace.push(...(await Promise.all(steps)).filter((value) => value !== winner));
	}
}

/** Returns the SDK's own promise, as a handler would pass it to Promise.race. A sleep has no value. */
function runStep(job: Job, s: Statement, suffix: string, seen: string, abort?: AbortSignal): Promise<string> {
	const name = s.name + suffix;
	const step = callStep(job, s, name, seen, abort);
	step.catch(async (error: unknown) => {
		const siblings = [...running.get(job)!];
		const isFailure = [StepError, ChildError, NoSignalError].some((type) => error instanceof type);
		if (isFailure && !abort?.aborted && siblings.length > 0) {
			await report(job, { step: `${name} failed during ${siblings.join()}` }); // no prediction has this effect
		}
	});
	return step;
}

function callStep(job: Job, s: Statement, name: string, seen: string, abort?: AbortSignal): Promise<string> {
	switch (s.op) {
		case "sleep":
			return job.sleep(name, s.ms, { signal: abort }) as Promise<never>;
		case "wait":
			return job.waitFor(name, s.signal, { timeout: s.ms, signal: abort });
		case "invoke":
			return job.invoke<string, Program, boolean>(name, jobType, childPayload(job, s, name), {
				job: { maxAttempts: s.max_attempts ?? 1, retry: { initial: "5ms" } },
				signal: abort,
				...effectOptions(job, s, name),
			});
		case "map": {
			const children = s.body.map((b) => childJob(childPayload(job, b, `${name}/${b.name}`)));
			return job.map(name, children, effectOptions(job, s, name)).then((results) => results.join("+"));
		}
		case "race":
			return job
				.race(name, Object.fromEntries(s.body.map((b) => [b.name, toBranch(job, b, name)])))
				.then(({ key, value }) => `${key}=${(value as string | null) ?? "slept"}`);
	}
	const perform = async (call: StepContext) => {
		running.get(job)!.add(name);
		const response = await report(job, { step: name, attempt: call.attempt, trace: seen, key: call.key });
		return endCall(s, call, response).finally(() => running.get(job)!.delete(name));
	};
	return job.step(name, perform, {
		maxAttempts: s.max_attempts,
		timeout: s.timeout_ms,
		retry: s.ms ? { initial: `${s.ms}ms` } : undefined,
		signal: abort,
		...effectOptions(job, s, name),
	});
}

async function endCall(s: Statement, call: StepContext, { value, fault, cancel }: Response): Promise<string> {
	if (cancel) {
		world.emit("cancel");
	}
	const hangs = fault === "hang" || (fault && s.timeout_ms);
	if (hangs && !call.signal.aborted) {
		await once(call.signal, "abort");
	}

	if (!fault || fault === "late") {
		return value;
	}
	throw fault === "snooze" ? new Snooze(1000) : new JobError("unavailable", { permanent: fault === "permanent" });
}

function effectOptions(job: Job, { undo, always, no_effect }: Statement, name: string) {
	const compensate = (result: string | string[] | undefined) =>
		childJob({ ...undo!, id: `${job.payload.id}/${name}!undo ${[result ?? ""].flat().join("+")}` });
	return { compensate: undo && compensate, always, noEffect: no_effect };
}

async function report(job: Job, effect: object): Promise<Response> {
	const body = JSON.stringify({ job: job.id, program: job.payload.id, ...effect });
	const response = await fetch(`${addr}/effects`, { method: "POST", body });
	return (await response.json()) as Response;
}

function toBranch(job: Job, s: Statement, name: string) {
	if (s.op === "invoke") {
		return childJob(childPayload(job, s, name));
	}
	return s.op === "sleep" ? timer(s.ms) : signal(s.signal);
}

function childJob(program: Program) {
	return child<string, Program>(jobType, program, { maxAttempts: 1 });
}

function childPayload(job: Job, s: Statement, name: string): Program {
	return { ...s.child, id: `${job.payload.id}/${name}` };
}

function describe(error: Error): string {
	if (error instanceof StepError && error.kind === "timeout") {
		return `${error.step}:timeout`;
	}
	if (error instanceof StepError || error instanceof ChildError) {
		return error.step;
	}
	if (error instanceof NoSignalError) {
		return "timeout";
	}
	return error instanceof JobCancelledError ? "cancelled" : error.message;
}
