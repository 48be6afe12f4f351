import type { Duration } from "../scalars.js";
import { toMilliseconds } from "../encode.js";

/** A failure with details: a handler throws it to say more than a message. */
export class JobError extends Error {
	override readonly name: string = "JobError";
	/** Groups failures, such as "smtp" or "exit". */
	readonly kind: string;
	/** The job is not tried again. */
	readonly permanent: boolean;
	/** The next attempt comes after so long, instead of what the job's policy says. */
	readonly retryAfter: Duration | undefined;
	/** That of a process. */
	readonly exitCode: number | undefined;

	constructor(
		message: string,
		options: { kind?: string; permanent?: boolean; retryAfter?: Duration; exitCode?: number; cause?: unknown } = {},
	) {
		super(message, options.cause === undefined ? undefined : { cause: options.cause });
		this.kind = options.kind ?? "error";
		this.permanent = options.permanent ?? false;
		this.retryAfter = options.retryAfter;
		this.exitCode = options.exitCode;
	}
}

/**
 * A handler throws it to put its job off: there is nothing to do yet, or no way to do it. That is no
 * failure. The next attempt comes after `wait`, a second at least.
 */
export class Snooze extends Error {
	override readonly name = "Snooze";
	constructor(
		readonly wait: Duration,
		reason = "put off",
	) {
		super(reason);
	}
}

/**
 * Why an attempt was told to stop: "cancelled" by somebody, "timeout", "lease_lost" (no contact with the
 * cluster for so long that another agent may get the job), "dropped" (the job was given away or ended) or
 * "stopped" (the agent ends). After "lease_lost" and "dropped" there is no time left to end in good order.
 */
export type StopReason = "cancelled" | "timeout" | "lease_lost" | "dropped" | "stopped";

const stopMessages: Record<StopReason, string> = {
	cancelled: "the job was cancelled",
	timeout: "the attempt took longer than its timeout",
	lease_lost: "the agent lost contact with the cluster for longer than its lease",
	dropped: "the job no longer belongs to this agent",
	stopped: "the agent is stopping",
};

/** The reason of a handler's signal. */
export class StopError extends Error {
	override readonly name = "StopError";
	constructor(
		readonly why: StopReason,
		detail = "",
	) {
		super(detail === "" ? stopMessages[why] : `${stopMessages[why]}: ${detail}`);
	}
}

/** What is said of a failure, in the names of the protocol. */
interface Failure {
	kind: string;
	message: string;
	stack?: string;
	exit_code?: number;
	permanent?: boolean;
	retry_after_ms?: number;
}

/** How an attempt, or the answer to a call, ended. `result` is JSON as text. */
export interface Outcome {
	outcome: "completed" | "failed" | "timed_out" | "cancelled" | "snoozed";
	result?: string;
	result_bytes?: string;
	error?: Failure;
	snooze_ms?: number;
}

const maxErrorKindBytes = 100;
export const maxErrorMessageBytes = 8 << 10;
const maxStackBytes = 32 << 10;
/** Bounds a payload and a result, in bytes, and how deep JSON is nested. */
export const maxResultBytes = 1 << 20;
const maxDepth = 64;

/** Returns how an attempt ended whose handler has returned `value`. */
export function outcomeFromValue(value: unknown): Outcome {
	try {
		return { outcome: "completed", ...encodeResult(value) };
	} catch (error) {
		return { outcome: "failed", error: toWireFailure(error) };
	}
}

/** Encodes what a handler gives: raw bytes as they are, anything else as JSON. */
export function encodeResult(value: unknown): { result?: string; result_bytes?: string } {
	if (value instanceof Uint8Array) {
		checkResultSize(value.byteLength);
		return { result_bytes: Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString("base64") };
	}
	let text: string | undefined;
	try {
		text = JSON.stringify(value) as string | undefined;
	} catch (cause) {
		throw new JobError(`the result cannot be encoded: ${(cause as Error).message}`, { kind: "bad_result", permanent: true, cause });
	}
	if (text === undefined || text === "null") {
		return {};
	}
	checkResultSize(Buffer.byteLength(text));
	if (jsonDepth(text) > maxDepth) {
		throw new JobError(`the result is nested more than ${maxDepth} levels deep`, { kind: "bad_result", permanent: true });
	}
	return { result: text };
}

function checkResultSize(bytes: number): void {
	if (bytes > maxResultBytes) {
		throw new JobError(`the result is ${bytes} bytes; the limit is ${maxResultBytes}`, { kind: "result_too_large", permanent: true });
	}
}

/** How deep JSON is nested. */
function jsonDepth(text: string): number {
	let [now, most] = [0, 0];
	for (const [one] of text.length > 2 * maxDepth ? text.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{}]/g) : []) {
		if (one === "[" || one === "{") {
			most = Math.max(most, ++now);
		} else if (one === "]" || one === "}") {
			now--;
		}
	}
	return most;
}

/**
 * Returns how an attempt ended whose handler has thrown `error` after it was told to stop for `cause`, if it
 * was; undefined when there is nothing to tell. An attempt that was lost, dropped, or cut short by the end
 * of the agent vanishes from the next heartbeat, and the cluster gives the job to another agent.
 */
export function outcomeFromError(error: unknown, cause: StopError | undefined): Outcome | undefined {
	const said = toWireFailure(error);
	switch (cause?.why) {
		case "timeout": {
			const own = error === cause || said.message.includes(cause.message) || (error as Error | undefined)?.name === "AbortError";
			const message = own ? cause.message : truncate(`${cause.message}: ${said.message}`, maxErrorMessageBytes);
			return { outcome: "timed_out", error: { ...said, kind: "timeout", message } };
		}
		case "cancelled":
			return { outcome: "cancelled", error: { kind: "cancelled", message: truncate(cause.message, maxErrorMessageBytes) } };
		case undefined:
			break;
		default:
			return undefined;
	}
	const snooze = findCause(error, Snooze);
	if (snooze && !said.permanent) {
		const { message } = said;
		return { outcome: "snoozed", snooze_ms: Math.ceil(toMilliseconds(snooze.wait)), error: { kind: "snoozed", message } };
	}
	return { outcome: "failed", error: said };
}

/** What is said of something that a handler has thrown. */
function toWireFailure(error: unknown): Failure {
	const details = findCause(error, JobError);
	const said: Failure = {
		kind: truncate(details?.kind.trim() || "error", maxErrorKindBytes),
		message: truncate(error instanceof Error ? error.message || error.name : String(error), maxErrorMessageBytes),
	};
	if (error instanceof Error && error.stack && !details) {
		said.stack = truncate(error.stack, maxStackBytes);
	}
	if (details?.permanent) {
		said.permanent = true;
	}
	if (details?.exitCode !== undefined) {
		said.exit_code = details.exitCode;
	}
	if (details?.retryAfter !== undefined) {
		// Never zero, which would mean the job's own policy.
		said.retry_after_ms = Math.max(1, Math.ceil(toMilliseconds(details.retryAfter)));
	}
	return said;
}

/** Finds an error of a class among one and its causes. */
function findCause<T extends Error>(error: unknown, kind: abstract new (...args: never[]) => T): T | undefined {
	for (let e = error, n = 0; e instanceof Error && n < 10; e = e.cause, n++) {
		if (e instanceof kind) {
			return e;
		}
	}
	return undefined;
}

/** Bounds text to so many bytes of UTF-8, and says what was cut. */
export function truncate(text: string, bytes: number): string {
	const size = Buffer.byteLength(text);
	if (size <= bytes) {
		return text;
	}
	const said = `… (${size} bytes in all)`;
	return utf8Prefix(Buffer.from(text), Math.max(0, bytes - Buffer.byteLength(said))) + said;
}

/** The first `bytes` bytes of UTF-8 as text, without a part of a character at the end. */
export function utf8Prefix(text: Buffer, bytes: number): string {
	let end = bytes;
	while (end > 0 && end < text.length && (text[end]! & 0xc0) === 0x80) {
		end--;
	}
	return text.toString("utf8", 0, end);
}
