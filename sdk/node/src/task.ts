import { checkIsOptions, givenOptions, rejectOptions } from "./check-options.js";
import { checkNotRemoved, isTurnedOff, keepRemovals } from "./declared-options.js";
import { requestBody } from "./encode.js";
import { parseData } from "./json.js";
import { encodePayload, validate, type Schema, type Serialized } from "./payload.js";
import type { Submission } from "./types.js";

/** The options of one job, such as `queue`, `delay` and `maxAttempts`. */
export type JobOptions = Omit<Submission, "type" | "payload" | "payloadBytes" | "collect">;

/** The job options that can apply to every job of a task. */
export type TaskDefaults = Omit<
	JobOptions,
	"idempotencyKey" | "runAt" | "expiresAt" | "dependsOn" | "batch" | "traceparent"
>;

/** The options of {@link defineTask}. */
export type TaskOptions<Input> = Omit<TaskDefaults, "onFailure"> & {
	/**
	 * The task or job type that runs each time a job ends as failed, timed out or expired. It gets that job's
	 * payload, and the details in `job.failureOf`.
	 */
	onFailure?: string | { readonly type: string; readonly submission: (payload: Input) => unknown };
};

/**
 * A job type, with its default options and the types of its payload and result. A task contains no
 * handler code, so producers and agents can both import it. Create one with {@link defineTask}.
 *
 * @typeParam Payload - The payload that the handler receives.
 * @typeParam Result - The value that the handler returns.
 * @typeParam Input - The payload that the producer passes, before JSON encoding and schema transforms.
 */
export interface Task<Payload = unknown, Result = unknown, Input = Payload> {
	readonly type: string;
	readonly defaults: Readonly<TaskDefaults>;
	/** Validates and transforms a stored payload. It is undefined if the task has no schema. */
	readonly parse: ((payload: unknown) => Promise<Payload>) | undefined;
	/**
	 * Validates a payload and resolves with a submission for the outbox, a batch or a schedule. Each
	 * option replaces the task's default; objects and arrays are not merged. To turn off the task's
	 * deduplication, ordering key or delay, list it in `without`.
	 *
	 * @throws {@link PayloadError} if the payload cannot be encoded as JSON or does not match the schema.
	 */
	readonly submission: (payload: Input, options?: JobOptions) => Promise<Submission>;
	/** Declares the result type of a task whose payload type is inferred. Results are not validated. */
	returns<R>(): Task<Payload, R, Input>;
	/** Never set. It stops the compiler from widening the types to fit a mismatched handler. */
	readonly "~types"?: (types: [Payload, Result]) => [Payload, Result];
}

/**
 * Defines a task whose payload is validated by a Standard Schema, such as a Zod or Valibot schema.
 * The job stores the producer's input as JSON, and the handler receives the schema's output. Both
 * sides validate the JSON form, so use `z.coerce.date()` instead of `z.date()`. A field that the
 * schema would strip is an error, so an old agent leaves a job with a new field for a retry.
 */
export function defineTask<Input, Payload>(
	type: string,
	options: TaskOptions<NoInfer<Input>> & { schema: Schema<Input, Payload> },
): Task<Payload, unknown, Input>;
/** Defines a task whose payload is checked only at compile time. Use `void` for a task without a payload. */
export function defineTask<Payload = unknown, Result = unknown>(
	type: string,
	options?: TaskOptions<NoInfer<Payload>>,
): Task<Serialized<Payload>, Result, Payload>;
export function defineTask(type: string, options: TaskOptions<never> & { schema?: Schema } = {}): Task {
	return createTask(type, options, {}, (submission) => submission);
}

/** Implements `defineTask` and `App.task`. */
export function createTask(
	type: string,
	options: TaskOptions<never>,
	appDefaults: TaskDefaults,
	runHooks: (submission: Submission) => Submission,
): Task {
	const merged = withDefaults(options as JobOptions, appDefaults) as TaskOptions<never> & { schema?: Schema };
	const { schema, onFailure, ...rest } = merged;
	const handlerType = typeof onFailure === "object" ? onFailure?.type : onFailure;
	const defaults: TaskDefaults = handlerType === undefined ? rest : { ...rest, onFailure: handlerType };

	if (typeof type !== "string" || type === "") {
		throw new TypeError('the type of a task must be a non-empty string, such as "email.send"');
	}
	if (schema !== undefined && typeof schema?.["~standard"]?.validate !== "function") {
		throw new TypeError(`the schema of ${type} must implement Standard Schema, as Zod 3.24 and Valibot 1.0 do`);
	}
	requestBody("Submission", defaults); // reports an invalid option at its declaration

	const parse = schema && ((payload: unknown) => validate(type, schema, payload));
	const task: Task = {
		type,
		defaults,
		parse,
		async submission(input, overrides = {}) {
			const json = encodePayload(type, input);
			const decode = () => (json === undefined ? undefined : parseData(json));
			await parse?.(decode()); // validate a separate copy, because a transform may modify its input
			const jobOptions = withDefaults(overrides, defaults);
			checkNotRemoved(type, defaults, overrides);

			const submission = runHooks({ ...jobOptions, type, payload: decode() });
			// A hook can send the job to another task.
			keepRemovals(submission, submission.type === type ? defaults : {}, overrides);
			return submission;
		},
		returns: <R>() => task as Task<unknown, R>,
	};
	return task;
}

/** Rejects the mistakes that encoding the submission would not reveal. */
export function checkJobOptions(options: object): void {
	checkIsOptions(options, "queue");
	const overwritten = givenOptions(options as Partial<Submission>, ["type", "payload"]);
	rejectOptions(overwritten, "here, because the task sets the type and the payload is a separate argument");
}

/** Pairs of options that the API does not accept together. */
const alternatives = [
	["delay", "runAt"],
	["expiresIn", "expiresAt"],
	["fairnessKey", "fairnessKeyFrom"],
	["orderingKey", "orderingKeyFrom"],
];

function withDefaults(options: JobOptions, defaults: TaskDefaults): JobOptions {
	checkJobOptions(options);
	const explicit = Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined));
	const replaced = alternatives.filter((pair) => pair.some((name) => name in explicit)).flat();
	const isInherited = (name: string) => !replaced.includes(name) && !isTurnedOff(name, options);
	const inherited = Object.fromEntries(Object.entries(defaults).filter(([name]) => isInherited(name)));
	const merged: JobOptions = { ...inherited, ...explicit };
	if (defaults.resources && options.resources) {
		merged.resources = { ...defaults.resources, ...options.resources };
	}
	return merged;
}
