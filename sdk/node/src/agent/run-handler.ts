import { checkOptions } from "../check-options.js";
import type { Progress } from "../types.js";
import { encodeData } from "../value.js";
import { Execution } from "./host/execution.js";
import { compose, type Handler, type Middleware, type Parser } from "./host/handlers.js";
import type { JobDetails, Level } from "./host/job.js";
import type { Reporter } from "./messages.js";
import { encodeResult, StopError, type Chunk, type Failure, type Outcome } from "./outcomes.js";
import type { Dispatch, InputChunk, Step, StepAck, StepOutcome } from "./protocol.js";

/** A step, sleep or wait that has ended, with its result or error. */
export interface RecordedStep extends StepOutcome {
	name: string;
}

/** Options for {@link runHandler}. */
export interface RunHandlerOptions<Payload = unknown> {
	/** Overrides the job's fields, such as `attempt`, `metadata` or `lastCheckpoint`. */
	job?: Partial<Omit<JobDetails<Payload>, "payload">>;
	/** The steps of earlier attempts, such as the `steps` of an earlier run. They do not run again. */
	steps?: readonly RecordedStep[];
	/** The signals that the job has received, oldest first. */
	signals?: readonly { name: string; payload?: unknown }[];
	/** The parts that `job.input` yields. */
	input?: readonly unknown[];
	/** Cancels the job. To simulate another reason, abort with a StopError, such as `new StopError("timeout")`. */
	signal?: AbortSignal;
	parse?: Parser<Payload> | undefined;
	middleware?: readonly Middleware[];
}

/** Describes a finished {@link runHandler} call. */
export interface HandlerRun<Result = unknown> {
	/** "abandoned" means that an agent would report nothing, because of a lost lease or a shutdown. */
	outcome: Outcome["outcome"] | "suspended" | "abandoned";
	/** A JSON copy of the handler's result, or a Buffer for a binary result. */
	result?: Result;
	/** The error as the cluster would record it. */
	error?: Failure;
	logs: { level: Level; text: string }[];
	/** Every progress update, oldest first. */
	progress: Progress[];
	/** The parts that the handler passed to `job.send`. */
	output: unknown[];
	/** The last checkpoint that the handler saved. */
	checkpoint?: Buffer;
	/** All recorded steps, including those from the options. */
	steps: RecordedStep[];
	/** The sleeps that were skipped, with their durations in milliseconds. */
	sleeps: { name: string; duration: number }[];
}

/**
 * Runs one attempt of a handler on the current thread, without a node. The payload, result and steps
 * are converted to JSON as in a real job. A failure of the handler is returned, not thrown.
 *
 * Durable sleeps end immediately. A wait that finds no signal times out immediately, or suspends the
 * job if it has no timeout.
 */
export function runHandler<Payload, Result>(handler: Handler<Payload, Result>, payload?: Payload, options?: RunHandlerOptions<Payload>): Promise<HandlerRun<Awaited<Result>>>;
/** With `parse`, the payload is the producer's input, and the handler receives the output of `parse`. */
export function runHandler<Payload, Result>(
	handler: Handler<Payload, Result>,
	payload: unknown,
	options: RunHandlerOptions<Payload> & { parse: Parser<Payload> | undefined },
): Promise<HandlerRun<Awaited<Result>>>;
export async function runHandler<Payload, Result>(handler: Handler<Payload, Result>, payload?: unknown, options: RunHandlerOptions<Payload> = {}): Promise<HandlerRun<Awaited<Result>>> {
	checkOptions(options, ["job", "steps", "signals", "input", "signal", "parse", "middleware"]);
	const { signal, parse, middleware = [] } = options;
	const recorder = new Recorder(options);
	const { data, bytes } = encodeValue(payload);
	const job = { job: "1", fence: "1", type: "test", queue: "default", attempt: 1, max_attempts: 5, created_at_ms: Date.now() };
	const dispatch: Dispatch = { ...job, payload: data, payload_bytes: bytes, steps: copy(recorder.run.steps) };
	const execution = new Execution({ dispatch }, recorder, { now: () => 0, poll() {} });
	const stop = () => execution.stop(signal!.reason instanceof StopError ? signal!.reason.reason : "cancelled");
	signal?.addEventListener("abort", stop);
	if (signal?.aborted) {
		stop();
	}
	const composed = compose(handler as Handler, parse, middleware);
	const end = await execution.run((running) => composed(Object.assign(running, options.job)));
	signal?.removeEventListener("abort", stop);
	const result = decodeValue({ data: end?.result && JSON.parse(end.result), bytes: end?.result_bytes }) as Awaited<Result>;
	return { ...recorder.run, outcome: end?.waits ? "suspended" : (end?.outcome ?? "abandoned"), result, error: end?.error };
}

const copy = <T>(value: T): T => JSON.parse(encodeData(value)!) as T;

const decodeValue = ({ data, bytes }: InputChunk) => (bytes === undefined ? data : Buffer.from(bytes, "base64"));

function encodeValue(value: unknown): InputChunk {
	const { result, result_bytes: bytes } = encodeResult(value);
	return { data: result && JSON.parse(result), bytes };
}

/** Takes the place of the cluster. */
class Recorder implements Reporter {
	readonly run: Omit<HandlerRun, "outcome">;
	readonly #signals: { name: string; payload?: unknown }[];
	readonly #input: InputChunk[];

	constructor({ steps = [], signals = [], input = [] }: RunHandlerOptions) {
		this.run = { logs: [], progress: [], output: [], steps: [...steps], sleeps: [] };
		this.#signals = copy([...signals]);
		this.#input = input.map(encodeValue);
	}

	writeLogLine(level: string, text: string): void {
		this.run.logs.push({ level: level as Level, text });
	}

	async waitForLogSpace(): Promise<void> {}

	progress(progress: Progress): void {
		this.run.progress.push(copy(progress));
	}

	async checkpoint(base64: string): Promise<void> {
		this.run.checkpoint = Buffer.from(base64, "base64");
	}

	async send({ field }: Chunk): Promise<void> {
		this.run.output.push(decodeValue(JSON.parse(`{${field}}`)));
	}

	async readInput(): Promise<InputChunk | null> {
		return this.#input.shift() ?? null;
	}

	async step({ name, wait, ...outcome }: Step): Promise<StepAck> {
		const ack: StepAck = wait ? await this.#endWait(name, wait) : outcome;
		if (!ack.pending) {
			this.run.steps.push(copy({ name, ...ack }));
		}
		return ack;
	}

	async #endWait(name: string, { signal, timeout_ms }: NonNullable<Step["wait"]>): Promise<StepAck> {
		const i = this.#signals.findIndex((stored) => stored.name === signal);
		if (i >= 0) {
			return { result: this.#signals.splice(i, 1)[0]!.payload };
		}
		await new Promise(setImmediate); // a supplied signal wins a race against a deadline
		if (signal === undefined) {
			this.run.sleeps.push({ name, duration: timeout_ms! });
			return {};
		}
		return timeout_ms ? { error: { kind: "timeout", message: "no signal was received" } } : { pending: true };
	}
}
