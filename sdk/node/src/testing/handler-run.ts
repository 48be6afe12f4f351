import type { Handler, Middleware, Parser } from "../agent/host/handlers.js";
import type { JobDetails, Level } from "../agent/host/job.js";
import type { Failure, Outcome } from "../agent/outcomes.js";
import type { StepOutcome } from "../agent/protocol.js";
import type { ChildTarget } from "../child.js";
import type { Duration } from "../scalars.js";
import type { Progress, Retry, Submission } from "../types.js";

type CamelCase<Name> = Name extends `${infer First}_${infer Rest}` ? `${First}${Capitalize<CamelCase<Rest>>}` : Name;

type RecordedError = { [Name in keyof Failure as CamelCase<Name>]: Failure[Name] };

type RecordedOutcome = Omit<StepOutcome, "error"> & { error?: RecordedError };

/** A step, sleep or wait that has ended, with its result or error. */
export interface RecordedStep extends RecordedOutcome {
	name: string;
	/** The outcomes of a map's children. */
	outcomes?: RecordedOutcome[];
}

/** A child that a handler has created, with its options. A job has `type` and `payload`, and a run has `workflow` and `input`. */
export interface RecordedChild extends Partial<Submission> {
	/** The name of the parent's step. */
	step: string;
	workflow?: string;
	input?: unknown;
	/** Undefined if the child is detached. */
	run?: HandlerRun;
}

/** Options for `runHandler`. */
export interface RunHandlerOptions<Payload = unknown> {
	/** Overrides the job's fields, such as `attempt`, `metadata` or `lastCheckpoint`. */
	job?: Partial<Omit<JobDetails<Payload>, "payload">>;
	/** The steps of earlier attempts, such as the `steps` of an earlier run. They do not run again. */
	steps?: readonly RecordedStep[];
	/** Whether the handler's code counts as changed each time the job resumes. Together with `steps`, it tests a deployment. */
	codeChanged?: boolean;
	/** The real or fake handlers of the job's descendants, as in `[[resize, resizeHandler], [workflow("review"), () => "approved"]]`. */
	children?: readonly (readonly [ChildTarget<any, any>, Handler<any>])[];
	/** The handler to run next if the job fails or times out. Its run is in `failureHandler`. */
	onFailure?: Handler<NoInfer<Payload>>;
	/** The signals for the job and its descendants. `after` is the virtual time from the start until one arrives, and defaults to 0. */
	signals?: readonly { name: string; payload?: unknown; after?: Duration }[];
	/** The job's retry policy, which is the default for its steps. `job.maxAttempts` limits their attempts, and defaults to 5. */
	retry?: Retry;
	/** The ordering key of the job or its task. As on a node, it raises the default of `job.maxAttempts` to 20. */
	orderingKey?: string;
	/** Cancels the job after this much virtual time. */
	cancelAfter?: Duration;
	/** How many times the job may continue as new. The next call ends the run with the outcome "continued". Defaults to 10. */
	maxContinuations?: number;
	/** How many times the handler may be replayed. The next suspension ends the run with the outcome "suspended". Defaults to 1,000. */
	maxReplays?: number;
	/** The parts that `job.input` yields. */
	input?: readonly unknown[];
	/** Cancels the job. To simulate another reason, abort with a StopError, such as `new StopError("timeout")`. */
	signal?: AbortSignal;
	parse?: Parser<Payload> | undefined;
	middleware?: readonly Middleware[];
}

/** Describes a finished `runHandler` call. */
export interface HandlerRun<Result = unknown> {
	/**
	 * "suspended" means that the job is waiting for something that the test does not provide. "abandoned" means
	 * that an agent would report nothing, because of a lost lease or a shutdown.
	 */
	outcome: Outcome["outcome"] | "continued" | "abandoned";
	/** A JSON copy of the handler's result, or a Buffer for a binary result. */
	result?: Result;
	/** The warning of a completed job. If its result was discarded, reading `result` throws. */
	warning?: string;
	/** The error as the cluster would record it. */
	error?: RecordedError;
	/** The run of the `onFailure` handler, if it ran. */
	failureHandler?: HandlerRun;
	logs: { level: Level; text: string }[];
	/** Every progress update, oldest first. */
	progress: Progress[];
	/** The parts that the handler passed to `job.send`, without those that a later attempt replaced. */
	output: unknown[];
	/** The last checkpoint that the handler saved. */
	checkpoint?: Buffer;
	/** The recorded steps, including those from the options. Continuing as new clears them. */
	steps: RecordedStep[];
	/** The children that the job created, in order. The compensation of the step "charge" has the step "compensate: charge". */
	children: RecordedChild[];
	/** The steps whose compensations have completed, in the order in which they ran. */
	undone: string[];
	/** The steps of sagas whose work is done and was not undone, including a map with a completed child. */
	standing: string[];
	/** The steps of sagas that did not complete, but may have done their work. */
	unknown: string[];
	/** The sleeps that have ended, with their durations in milliseconds. */
	sleeps: { name: string; duration: number }[];
	/** The payloads with which the job has continued as new. */
	continuations: unknown[];
	/** How many times the handler ran again from the top. */
	replays: number;
	/** The virtual time that the job took, in milliseconds. */
	elapsed: number;
}
