import { createHash } from "node:crypto";

import type { Child } from "../../child.js";
import type { StoredResult } from "../../client/job-handle.js";
import { submissionBody } from "../../encode.js";
import type { Duration, ID } from "../../scalars.js";
import { defineTask, type JobOptions } from "../../task.js";
import { withTraceparent } from "../../tracing.js";
import { encodeData } from "../../value.js";
import { describe, JobError } from "../outcomes.js";
import type { StepOutcome } from "../protocol.js";

/** Options for `job.invoke`, `job.map` and `job.race`. */
export interface ChildStepOptions {
	/**
	 * Limits the whole step, including queueing and retries, in milliseconds or as a string such as "1h".
	 * When it passes, the children are cancelled. The default is no limit.
	 */
	timeout?: Duration;
	/** Options for every child job, such as `priority` or the `timeout` of one attempt. They override the task's defaults. A workflow rejects them. */
	job?: JobOptions;
}

/** Options for `job.map`. */
export interface MapOptions<IsSettled extends boolean = boolean> extends ChildStepOptions {
	/** If true, a child's failure is returned instead of thrown. Defaults to false. */
	settled?: IsSettled;
}

/** The outcome of one child of a map with the `settled` option. */
export type Settled<Result> = { ok: true; value: Result } | { ok: false; error: ChildError };

/** The value that a parent receives from the child `C`. */
export type ChildResult<C, IsSettled extends boolean = false> = C extends Child<infer R> ? (IsSettled extends true ? Settled<StoredResult<R>> : StoredResult<R>) : never;

/**
 * Thrown if a child has failed after all its attempts, or if its step has timed out. If the handler does
 * not catch it, the job fails permanently with the error kind "child_failed".
 */
export class ChildError extends Error {
	override readonly name = "ChildError";
	/** The error kind of the child, or "timeout" if the step timed out. */
	readonly kind: string;
	/** The ID of the job or run, and its position in the step. Both are undefined if the step timed out. */
	readonly child: ID | undefined;
	readonly index: number | undefined;

	constructor(
		/** The name of the step. */
		readonly step: string,
		{ error, child, index = 0 }: StepOutcome,
	) {
		// The cause determines how the parent fails.
		const cause = new JobError(error!.message, { kind: "child_failed", permanent: true });
		super(`step "${step}": ${child ? `child job ${child} failed: ` : ""}${cause.message}`, { cause });
		this.kind = error!.kind;
		this.child = child ? String(child) : undefined;
		this.index = child ? index : undefined;
	}
}

/** Returns a child's result, or throws its error. */
export function unwrap(step: string, outcome: StepOutcome): unknown {
	if (outcome.error) {
		throw new ChildError(step, outcome);
	}
	return outcome.binary ? Buffer.from((outcome.result ?? "") as string, "base64") : (outcome.result ?? null);
}

export function settle(step: string, outcome: StepOutcome): Settled<unknown> {
	return outcome.error ? { ok: false, error: new ChildError(step, outcome) } : { ok: true, value: unwrap(step, outcome) };
}

const maxPageChildren = 500;
const maxPageBytes = 512 << 10;
const maxPayloadBytes = 1 << 20;
/** Keeps a message with one child below the size limit of a frame. */
const maxChildBytes = maxPayloadBytes + maxPageBytes;

/** Returns each child as JSON, and a hash of their types and payloads. Rejects if a child is invalid. */
export async function encodeChildren(children: Iterable<Child>, shared: JobOptions | undefined): Promise<{ bodies: string[]; digest: string }> {
	const bodies: string[] = [];
	const hash = createHash("sha256");
	for (const child of children) {
		try {
			const { body, type, payload } = await encodeChild(child, shared);
			if (Buffer.byteLength(body) > maxChildBytes) {
				throw new RangeError(`it is too large; a payload can have ${maxPayloadBytes} bytes`);
			}
			hash.update(JSON.stringify([type, payload], sortKeys));
			bodies.push(body);
		} catch (cause) {
			throw new TypeError(`child ${bodies.length} is invalid: ${describe(cause)}`);
		}
		if (bodies.length % maxPageChildren === 0) {
			await new Promise(setImmediate); // let other handlers run
		}
	}
	return { bodies, digest: hash.digest("hex") };
}

async function encodeChild({ target, payload, options }: Child, shared: JobOptions | undefined): Promise<{ body: string; type: string; payload: unknown }> {
	const task = typeof target === "string" ? defineTask(target) : target;
	if (!task) {
		throw new TypeError("it has no task; in a list of children, use child(task, payload)");
	}
	if ("workflow" in task) {
		return { body: encodeData(withTraceparent({ ...shared, ...options, workflow: task.workflow, input: payload }))!, type: `workflow ${task.workflow}`, payload };
	}
	const submission = await task.submission(payload, { ...shared, ...options });
	return { body: submissionBody(withTraceparent(submission)), type: task.type, payload: submission.payload };
}

function sortKeys(_key: string, value: unknown): unknown {
	const isObject = typeof value === "object" && value !== null && !Array.isArray(value);
	return isObject ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))) : value;
}

/** Returns the JSON array of the children from `offset` on that fit in one message, or undefined if none remain. */
export function pageAt(bodies: readonly string[], offset: number): string | undefined {
	const page: string[] = [];
	let bytes = 1;
	for (const body of bodies.slice(offset, offset + maxPageChildren)) {
		bytes += Buffer.byteLength(body) + 1;
		if (bytes > maxPageBytes && page.length > 0) {
			break;
		}
		page.push(body);
	}
	return page.length > 0 ? `[${page.join()}]` : undefined;
}
