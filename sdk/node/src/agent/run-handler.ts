import { checkOptions } from "../check-options.js";
import type { ChildTarget } from "../child.js";
import type { Progress, Submission } from "../types.js";
import { encodeData } from "../value.js";
import { Execution } from "./host/execution.js";
import { compose, type Handler, type Middleware, type Parser } from "./host/handlers.js";
import type { JobDetails, Level } from "./host/job.js";
import type { Reporter } from "./messages.js";
import { encodeResult, StopError, type Chunk, type Failure, type Outcome } from "./outcomes.js";
import type { Dispatch, InputChunk, Step, StepAck, StepChildren, StepOutcome } from "./protocol.js";

/** A step, sleep or wait that has ended, with its result or error. */
export interface RecordedStep extends StepOutcome {
	name: string;
	/** The outcomes of a map's children. */
	outcomes?: StepOutcome[];
}

/** A child that a handler has created, with its options. A job has `type` and `payload`, and a run has `workflow` and `input`. */
export interface RecordedChild extends Partial<Submission> {
	/** The name of the parent's step. */
	step: string;
	workflow?: string;
	input?: unknown;
	/** Undefined if the child is detached, or comes after the winner of a race. */
	run?: HandlerRun;
}

/** Options for {@link runHandler}. */
export interface RunHandlerOptions<Payload = unknown> {
	/** Overrides the job's fields, such as `attempt`, `metadata` or `lastCheckpoint`. */
	job?: Partial<Omit<JobDetails<Payload>, "payload">>;
	/** The steps of earlier attempts, such as the `steps` of an earlier run. They do not run again. */
	steps?: readonly RecordedStep[];
	/** The real or fake handlers of the job's descendants, as in `[[resize, resizeHandler], [workflow("review"), () => "approved"]]`. */
	children?: readonly (readonly [ChildTarget<any, any>, Handler<any>])[];
	/** The signals that the job and its descendants have received, oldest first. */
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
	/** The children that this attempt created, in order. */
	children: RecordedChild[];
	/** The sleeps that were skipped, with their durations in milliseconds. */
	sleeps: { name: string; duration: number }[];
}

/**
 * Runs one attempt of a handler on the current thread, without a node. The payload, result and steps
 * are converted to JSON as in a real job. A failure of the handler is returned, not thrown.
 *
 * Durable sleeps end immediately. A wait that finds no signal times out immediately, or suspends the
 * job if it has no timeout.
 *
 * The children of a step run one by one, for one attempt each, and the step never times out. A child
 * without a handler in `children` fails its parent, unless it is detached.
 */
export function runHandler<Payload, Result>(handler: Handler<Payload, Result>, payload?: Payload, options?: RunHandlerOptions<Payload>): Promise<HandlerRun<Awaited<Result>>>;
/** With `parse`, the payload is the producer's input, and the handler receives the output of `parse`. */
export function runHandler<Payload, Result>(
	handler: Handler<Payload, Result>,
	payload: unknown,
	options: RunHandlerOptions<Payload> & { parse: Parser<Payload> | undefined },
): Promise<HandlerRun<Awaited<Result>>>;
export async function runHandler<Payload, Result>(handler: Handler<Payload, Result>, payload?: unknown, options: RunHandlerOptions<Payload> = {}): Promise<HandlerRun<Awaited<Result>>> {
	checkOptions(options, ["job", "steps", "children", "signals", "input", "signal", "parse", "middleware"]);
	const tree = { signals: copy([...(options.signals ?? [])]), lastID: 1 };
	return (await runAttempt(handler as Handler, payload, options, tree)) as HandlerRun<Awaited<Result>>;
}

/** The state that a job shares with its descendants. */
interface Tree {
	signals: { name: string; payload?: unknown }[];
	lastID: number;
}

async function runAttempt(handler: Handler, payload: unknown, options: RunHandlerOptions, tree: Tree): Promise<HandlerRun> {
	const { signal, parse, middleware = [] } = options;
	const recorder = new Recorder(options, tree);
	const { data, bytes } = encodeValue(payload);
	const job = { job: "1", fence: "1", type: "test", queue: "default", attempt: 1, max_attempts: 5, created_at_ms: Date.now() };
	const dispatch: Dispatch = { ...job, payload: data, payload_bytes: bytes, steps: copy(recorder.run.steps) };
	const execution = new Execution({ dispatch }, recorder, { now: () => 0, poll() {} });
	const stop = () => execution.stop(signal!.reason instanceof StopError ? signal!.reason.reason : "cancelled");
	signal?.addEventListener("abort", stop);
	if (signal?.aborted) {
		stop();
	}
	const composed = compose(handler, parse, middleware);
	const end = await execution.run((running) => composed(Object.assign(running, options.job)));
	signal?.removeEventListener("abort", stop);
	const result = decodeValue({ data: end?.result && JSON.parse(end.result), bytes: end?.result_bytes });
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
	readonly #input: InputChunk[];
	/** The children of each step. */
	readonly #children = new Map<string, RecordedChild[]>();
	/** The child steps whose failures are not final yet. */
	readonly #failed = new Map<string, RecordedStep>();

	constructor(
		private readonly options: RunHandlerOptions,
		private readonly tree: Tree,
	) {
		const { steps = [], input = [] } = options;
		this.run = { logs: [], progress: [], output: [], steps: [...steps], children: [], sleeps: [] };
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

	async step({ name, handled = [], read, children, wait, result, error }: Step, poll: boolean): Promise<StepAck> {
		for (const failed of handled.flatMap((name) => this.#failed.get(name) ?? [])) {
			this.#failed.delete(failed.name);
			this.run.steps.push(failed);
		}
		if (read) {
			return { page: copy(this.#failed.get(name) ?? this.run.steps.findLast((step) => step.name === name)!) };
		}
		if (children) {
			return poll ? new Promise(() => {}) : this.#addChildren(name, children); // nothing resumes a suspended child
		}
		const ack: StepAck = wait ? await this.#endWait(name, wait) : { result, error };
		if (!ack.pending) {
			const waitKind = wait?.signal ? "wait" : "sleep";
			this.run.steps.push(copy({ name, kind: wait ? waitKind : "step", signal: wait?.signal, ...ack }));
		}
		return ack;
	}

	async #addChildren(name: string, { kind, count, digest, jobs = "[]" }: StepChildren): Promise<StepAck> {
		const page = (JSON.parse(jobs) as object[]).map((child): RecordedChild => ({ step: name, ...child }));
		this.run.children.push(...page);
		if (kind === "detach") {
			return this.#finishChildStep({ name, kind, result: ++this.tree.lastID });
		}
		const unknown = page.find((child) => !this.#handlerOf(child));
		if (unknown) {
			return { reason: `${unknown.type ?? unknown.workflow} has no handler; add one to the children option of runHandler` };
		}
		const children = this.#children.get(name) ?? [];
		children.push(...page);
		this.#children.set(name, children);
		const outcome = children.length === count && (await this.#runChildren(children, kind === "map"));
		return outcome ? this.#finishChildStep({ name, kind, digest, ...outcome }) : { pending: true, created: children.length };
	}

	#finishChildStep(step: RecordedStep): StepAck {
		if (step.error) {
			this.#failed.set(step.name, copy(step));
		} else {
			this.run.steps.push(copy(step));
		}
		return { outcome: step };
	}

	/** Returns the step's outcome, or undefined if that depends on a child that has not finished. */
	async #runChildren(children: RecordedChild[], isMap: boolean): Promise<Partial<RecordedStep> | undefined> {
		const outcomes: StepOutcome[] = [];
		for (const [index, child] of children.entries()) {
			const id = String(++this.tree.lastID);
			child.run = await this.#runChild(id, child);
			if (["suspended", "snoozed", "abandoned"].includes(child.run.outcome)) {
				continue;
			}
			const { data, bytes } = encodeValue(child.run.result);
			outcomes.push({ child: id, index, result: bytes ?? data, binary: bytes !== undefined, error: child.run.error });
			if (!isMap && !child.run.error) {
				return outcomes.at(-1);
			}
		}
		return outcomes.length < children.length ? undefined : { ...outcomes.find(({ error }) => error), outcomes };
	}

	#runChild(id: string, child: RecordedChild): Promise<HandlerRun> {
		const [target, handler] = this.#handlerOf(child)!;
		const { children, signal, middleware } = this.options;
		const { type = child.workflow, queue = "default", metadata = {}, tags = [] } = child;
		const job = { id, type, queue, metadata, tags, parent: this.options.job?.id ?? "1" };
		const { parse } = target as { parse?: Parser };
		return runAttempt(handler, child.payload ?? child.input, { job, children, signal, middleware, parse }, this.tree);
	}

	#handlerOf({ type, workflow }: RecordedChild) {
		return this.options.children?.find(([target]) => {
			const named: Partial<RecordedChild> = typeof target === "string" ? { type: target } : target;
			return named.type === type && named.workflow === workflow;
		});
	}

	async #endWait(name: string, { signal, timeout_ms }: NonNullable<Step["wait"]>): Promise<StepAck> {
		const i = this.tree.signals.findIndex((stored) => stored.name === signal);
		if (i >= 0) {
			return { result: this.tree.signals.splice(i, 1)[0]!.payload };
		}
		await new Promise(setImmediate); // a supplied signal wins a race against a deadline
		if (signal === undefined) {
			this.run.sleeps.push({ name, duration: timeout_ms! });
			return {};
		}
		return timeout_ms ? { error: { kind: "timeout", message: "no signal was received" } } : { pending: true };
	}
}
