import { inspect, types } from "node:util";

import { checkOptions, givenOptions, warnAboutOptions } from "../check-options.js";
import { isDuration, toMilliseconds } from "../encode.js";
import { shareIdentity } from "../identity.js";
import { catchRejection, toText } from "../promises.js";
import type { Duration } from "../scalars.js";
import { isTemporalDuration } from "../temporal.js";
import { toJSON, TooLargeError } from "../value.js";
import { encoding } from "./placeholder.js";

/** Throw a JobError from a handler to fail the attempt and control how the job is retried. */
export class JobError extends Error {
	override readonly name: string = "JobError";
	/**
	 * A short name that groups similar failures, such as "smtp" or "exit". Defaults to "error".
	 */
	readonly kind: string;
	/** If true, the job is not retried. Defaults to false. */
	readonly permanent: boolean;
	/**
	 * The delay before the next attempt, in milliseconds or as a string. It overrides the backoff
	 * of the job's retry policy.
	 */
	readonly retryAfter: Duration | undefined;
	/** The exit code of the subprocess that failed, if any. */
	readonly exitCode: number | undefined;
	/** The status code of the HTTP response that caused the error, if any. */
	readonly httpStatus: number | undefined;

	constructor(
		message: string,
		options: {
			kind?: string;
			permanent?: boolean;
			retryAfter?: Duration;
			exitCode?: number;
			httpStatus?: number;
			cause?: unknown;
		} = {},
	) {
		super(toText(message ?? ""), options.cause === undefined ? undefined : { cause: options.cause });
		checkOptions(options, ["kind", "permanent", "retryAfter", "exitCode", "httpStatus", "cause"]);
		checkDelay("retryAfter", options.retryAfter);
		if (options.permanent) {
			// Only warn, because an exception would replace this permanent error with one that is retried.
			warnAboutOptions(givenOptions(options, ["retryAfter"]), "on a permanent error, which is never retried");
		}

		this.kind = options.kind ?? "error";
		this.permanent = options.permanent ?? false;
		this.retryAfter = options.retryAfter;
		this.exitCode = options.exitCode;
		this.httpStatus = options.httpStatus;
	}
}

/** The node never sees a delay's text, so it cannot reject a string that `toMilliseconds` would read as 0. */
function checkDelay(name: string, delay: Duration | undefined): void {
	if (typeof delay === "string" && !isDuration(delay)) {
		throw new TypeError(`${name} is "${truncate(delay, 100)}"; use a number of milliseconds or a string such as "90s"`);
	}
	if (isTemporalDuration(delay)) {
		toMilliseconds(delay); // throws for months and years
	}
}

/** Thrown only before the handler is called, so a retry repeats no work. */
export class PayloadRejected extends JobError {}

/** The base kind that reports a {@link PayloadRejected} to the cluster. */
export const notStartedKind = "handler_not_started";

/**
 * Throw a Snooze from a handler to run the job again later, without counting a failure. `wait` is
 * the delay in milliseconds, or a string such as "1m". The cluster waits at least one second.
 */
export class Snooze extends Error {
	override readonly name = "Snooze";
	constructor(
		readonly wait: Duration,
		reason = "snoozed",
	) {
		super(toText(reason));
		checkDelay("the wait of a Snooze", wait);
	}
}

/**
 * The reason why a handler was aborted.
 *
 * - "cancelled": the job or call was cancelled.
 * - "timeout": the attempt exceeded its timeout.
 * - "lease_lost": the agent lost contact with the cluster for longer than its lease.
 * - "dropped": the cluster reassigned or finished the job.
 * - "stopped": the agent is shutting down.
 * - "suspended": the job continues in a later attempt, because it is waiting for a step or has called `continueAsNew`.
 *
 * After "lease_lost" or "dropped", stop immediately, because another agent may be running the job.
 */
export type StopReason = "cancelled" | "timeout" | "lease_lost" | "dropped" | "stopped" | "suspended";

const stopMessages: Record<StopReason, string> = {
	cancelled: "the job was cancelled",
	timeout: "the attempt took longer than its timeout",
	lease_lost: "the agent lost contact with the cluster for longer than its lease",
	dropped: "the job no longer belongs to this agent",
	stopped: "the agent is stopping",
	suspended: "the job is suspended and continues in a later attempt",
};

/** The value of `job.signal.reason` after a handler is aborted. */
export class StopError extends Error {
	override readonly name = "StopError";
	constructor(
		readonly reason: StopReason,
		detail = "",
	) {
		super(detail === "" ? stopMessages[reason] : `${stopMessages[reason]}: ${detail}`);
	}
}

shareIdentity({ JobError, Snooze, StopError });

/** An error in the protocol's format. */
export interface Failure {
	kind: string;
	base_kinds?: string[];
	message: string;
	stack?: string;
	exit_code?: number;
	http_status?: number;
	permanent?: boolean;
	retry_after_ms?: number;
	/** The step that caused the error. */
	step?: string;
}

/** The outcome of an attempt or call. `result` is already encoded as JSON. */
export interface Outcome {
	outcome: "completed" | "failed" | "timed_out" | "cancelled" | "snoozed" | "suspended" | "replay";
	result?: string;
	result_bytes?: string;
	/** The handler succeeded, but its return value is unusable. `warning` gives the reason. */
	result_discarded?: boolean;
	warning?: string;
	error?: Failure;
	snooze_ms?: number;
	/** The steps that can wake a suspended job. */
	waits?: string[];
	/**
	 * With `waits`, makes the cluster dispatch a cancelled job instead of cancelling those steps. Otherwise,
	 * reports that the handler shields its cleanup, so a cancelled step was not part of it.
	 */
	shielded?: boolean;
	/** The number of an outcome. No step has reacted to a failure from that outcome on. */
	unhandled?: number;
}

/** Reports whether a handler failed or timed out. */
export const isFailure = (outcome: Outcome | undefined): outcome is Outcome & { error: Failure } =>
	outcome?.outcome === "failed" || outcome?.outcome === "timed_out";

const maxErrorKindBytes = 100;
export const maxWarningBytes = 512;
export const maxErrorMessageBytes = 8 << 10;
const maxStackBytes = 32 << 10;
/** The limits on how much of an error's cause chain and class hierarchy is examined. */
const maxCauses = 10;
const maxClassNames = 15;
/** The maximum size of a result. */
export const maxResultBytes = 1 << 20;

/** Returns the outcome of a handler that returned `value`. A value that cannot be encoded is discarded. */
export function outcomeFromValue(value: unknown): Outcome {
	try {
		const mistake = describeUnfinished(value);
		if (mistake) {
			const error = new JobError(`the handler returned ${mistake}`, { kind: "bad_result", permanent: true });
			return outcomeFromError(error, undefined)!;
		}
		return { outcome: "completed", ...encoding(() => encodeResult(value)) };
	} catch (error) {
		return { outcome: "completed", result_discarded: true, warning: truncate(describe(error), maxWarningBytes) };
	}
}

/** Describes a return value which shows that the handler has not done its work. */
export function describeUnfinished(value: unknown): string | undefined {
	if (types.isProxy(value)) {
		return undefined; // `instanceof` throws for a placeholder
	}
	if (value instanceof Snooze || value instanceof Error) {
		return `a ${value.name} (${describe(value)}); throw it instead`;
	}
	if (types.isGeneratorObject(value)) {
		return "a generator, whose code has not run; iterate over it";
	}
	// Object.values skips the holes of a huge sparse array.
	return Array.isArray(value) && Object.values(value).some(types.isPromise)
		? "an array that contains a Promise; await it with Promise.all"
		: undefined;
}

/** Returns the outcome for a caller that needs the result, to which a discarded one is a failure. */
export const outcomeForReader = (outcome: Outcome): Outcome =>
	outcome.result_discarded
		? { outcome: "failed", error: { kind: "result_discarded", message: outcome.warning!, permanent: true } }
		: outcome;

/**
 * Encodes a Uint8Array as base64 and other values as JSON. Throws a permanent JobError if a node
 * would reject the value.
 */
export function encodeResult(value: unknown): { result?: string; result_bytes?: string } {
	if (types.isUint8Array(value)) {
		checkResultSize(value.byteLength);
		return { result_bytes: Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString("base64") };
	}

	let text: string | undefined;
	try {
		text = toJSON(value, maxResultBytes);
	} catch (cause) {
		if (cause instanceof TooLargeError) {
			throw new JobError(`the result ${cause.message}`, { kind: "result_too_large", permanent: true });
		}
		throw new JobError(`the result cannot be encoded as JSON: ${describe(cause)}`, {
			kind: "bad_result",
			permanent: true,
			cause,
		});
	}
	return text === undefined || text === "null" ? {} : { result: text };
}

/** A piece of streamed output. `field` is a member of a chunk message, and `size` is the size of its value in bytes. */
export interface Chunk {
	field: string;
	size: number;
	json: boolean;
}

/**
 * Encodes a value as the "data" or "bytes" member of a chunk message. Returns undefined for null,
 * undefined and empty bytes.
 */
export function encodeChunk(part: unknown): Chunk | undefined {
	const { result, result_bytes: bytes } = encodeResult(part);
	if (result !== undefined) {
		return { field: `"data":${result}`, size: Buffer.byteLength(result), json: true };
	}
	return bytes ? { field: `"bytes":"${bytes}"`, size: Buffer.byteLength(bytes, "base64"), json: false } : undefined;
}

function checkResultSize(bytes: number): void {
	if (bytes > maxResultBytes) {
		throw new JobError(`the result is ${bytes} bytes; the limit is ${maxResultBytes}`, {
			kind: "result_too_large",
			permanent: true,
		});
	}
}

/**
 * Returns the outcome of a handler that threw `error`. If the handler had been aborted, `cause` is
 * the abort reason.
 *
 * Returns undefined if the handler was aborted because the lease was lost, the attempt was revoked,
 * or the agent is shutting down. The agent then sends no result and omits the attempt from its next
 * heartbeat, which causes the cluster to dispatch the job again.
 */
export function outcomeFromError(error: unknown, cause: StopError | undefined): Outcome | undefined {
	try {
		return convertError(error, cause);
	} catch (defect) {
		const replacement = new JobError(`${describe(error)} (reading the thrown value failed: ${describe(defect)})`);
		return convertError(replacement, cause);
	}
}

/** Implements `outcomeFromError`. It throws if a getter of `error` throws or a field has the wrong type. */
function convertError(error: unknown, cause: StopError | undefined): Outcome | undefined {
	const failure = toWireFailure(error);
	switch (cause?.reason) {
		case "timeout": {
			const causedByAbort =
				error === cause ||
				failure.message.includes(cause.message) ||
				(error as Error | undefined)?.name === "AbortError";
			const message = causedByAbort
				? cause.message
				: truncate(`${cause.message}: ${failure.message}`, maxErrorMessageBytes);
			delete failure.base_kinds;
			return { outcome: "timed_out", error: { ...failure, kind: "timeout", message } };
		}
		case "cancelled":
			return {
				outcome: "cancelled",
				error: { kind: "cancelled", message: truncate(cause.message, maxErrorMessageBytes) },
			};
		case undefined:
			break;
		default:
			return undefined; // the agent reports no result after any other kind of stop
	}

	const snooze = findCause(error, Snooze);
	if (snooze && !failure.permanent) {
		const { message } = failure;
		return {
			outcome: "snoozed",
			snooze_ms: toWireInteger(toMilliseconds(snooze.wait)),
			error: { kind: "snoozed", message },
		};
	}
	return { outcome: "failed", error: failure };
}

/** Rounds `n` up to a non-negative integer that a node can decode. NaN becomes 0. */
export const toWireInteger = (n: number): number =>
	Math.min(Math.max(Math.ceil(Number(n)) || 0, 0), Number.MAX_SAFE_INTEGER);

/** Returns the message of any thrown value. It never throws. */
export function describe(error: unknown): string {
	try {
		const message = error instanceof Error ? error.message || error.name : describeNonError(error);
		return truncate(message, maxErrorMessageBytes);
	} catch {
		return `a thrown ${typeof error} that cannot be converted to a string`;
	}
}

/** Like `toText`, but describes a plain object by its `message` or, if it has none, as JSON. */
function describeNonError(value: unknown): string {
	const text = toText(value);
	if (text !== "[object Object]") {
		return text;
	}
	const { message } = value as { message?: unknown };
	try {
		return typeof message === "string" && message ? message : (toJSON(value, maxErrorMessageBytes) ?? text);
	} catch {
		return inspect(value, { depth: 0 });
	}
}

/** Joins the stacks of an error and its causes. The cause of an AggregateError defaults to its first error. */
function stackWithCauses(error: unknown): string {
	const stacks = new Map<Error, string>();
	let current = error;
	while (current instanceof Error && !stacks.has(current) && stacks.size < maxCauses) {
		// The first read of `stack` may convert the name and message to strings.
		const isSafeToRead = typeof current.name === "string" && typeof current.message === "string";
		if (!isSafeToRead || !current.stack) {
			break;
		}
		stacks.set(current, truncate(current.stack, maxStackBytes));
		current = current.cause ?? (current instanceof AggregateError ? current.errors[0] : undefined);
	}

	const parts = [...stacks.values()];
	const endsInOtherValue = stacks.size > 0 && current !== undefined && !(current instanceof Error);
	if (endsInOtherValue) {
		parts.push(describe(current));
	}
	return truncate(parts.join("\nCaused by: "), maxStackBytes);
}

/** Returns the names of an error's class and base classes. Retry rules match them. */
function classNames(error: unknown): string[] {
	if (!(error instanceof Error)) {
		return [];
	}

	const names: string[] = [];
	let prototype: unknown = Object.getPrototypeOf(error);
	while (prototype instanceof Error && names.length < maxClassNames) {
		names.push(truncate(toText(prototype.constructor.name), maxErrorKindBytes));
		prototype = Object.getPrototypeOf(prototype);
	}
	return [...names, "Error"];
}

/** Converts a thrown value to the protocol's error object. */
function toWireFailure(error: unknown): Failure {
	const details = findCause(error, JobError);
	const failure: Failure = {
		kind: truncate(toText(details?.kind ?? "").trim() || "error", maxErrorKindBytes),
		message: describe(error),
	};

	const classes = details instanceof PayloadRejected ? [notStartedKind] : classNames(error);
	if (classes.length > 0) {
		failure.base_kinds = classes;
	}

	const isDeliberate = error instanceof StopError || (error instanceof JobError && error.cause === undefined);
	const stack = isDeliberate ? "" : stackWithCauses(error);
	if (stack) {
		failure.stack = stack;
	}

	if (!details) {
		return failure;
	}

	const { permanent, exitCode, httpStatus, retryAfter } = details;
	if (permanent) {
		failure.permanent = true;
	}
	if (Number.isSafeInteger(exitCode)) {
		failure.exit_code = exitCode!;
	}
	if (Number.isSafeInteger(httpStatus)) {
		failure.http_status = httpStatus!;
	}
	if (retryAfter !== undefined) {
		// Send at least 1 ms. If the delay were zero, the cluster would use the job's retry policy
		// instead.
		failure.retry_after_ms = Math.max(1, toWireInteger(toMilliseconds(retryAfter)));
	}
	return failure;
}

/**
 * Returns the first instance of `kind` in an error's cause chain, starting with the error itself.
 */
export function findCause<T extends Error>(error: unknown, kind: abstract new (...args: never[]) => T): T | undefined {
	let current = error;
	for (let depth = 0; depth < maxCauses && current instanceof Error; depth++) {
		catchRejection(current.cause);
		if (current instanceof kind) {
			return current;
		}
		current = current.cause;
	}
	return undefined;
}

/**
 * Shortens text to at most `bytes` bytes of UTF-8. If the text is shortened, the result ends with a
 * note that gives the original size.
 */
export function truncate(value: unknown, bytes: number): string {
	const text = toText(value);
	const size = Buffer.byteLength(text);
	if (size <= bytes) {
		return text;
	}

	const suffix = `… (${size} bytes total)`;
	const room = Math.max(0, bytes - Buffer.byteLength(suffix));
	return utf8Prefix(Buffer.from(text.slice(0, bytes)), room) + suffix;
}

/** Decodes at most `bytes` bytes of UTF-8 without splitting a character. */
export function utf8Prefix(text: Buffer, bytes: number): string {
	let end = bytes;
	// Step back over continuation bytes, which have the form 10xxxxxx.
	while (end > 0 && end < text.length && (text[end]! & 0xc0) === 0x80) {
		end--;
	}
	return text.toString("utf8", 0, end);
}
