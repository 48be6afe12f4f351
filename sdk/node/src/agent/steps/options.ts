import type { Child, RaceBranch, SignalBranch } from "../../child.js";
import type { StoredResult } from "../../client/job-handle.js";
import { isDuration, toMilliseconds } from "../../encode.js";
import type { Duration } from "../../scalars.js";
import { fromTemporalDuration } from "../../temporal.js";
import type { JobOptions } from "../../task.js";
import type { Retry } from "../../types.js";
import { toWireInteger, truncate } from "../outcomes.js";
import type { ChildError } from "./errors.js";

/** The option that steps of every kind share. */
export interface Cancellable {
	/**
	 * Cancels the step and its children. The step then throws a `StepError` of kind "step_cancelled", also
	 * in every replay. If it has just ended, or its function succeeds anyway, it keeps that outcome.
	 * If `AbortSignal.timeout` is the only time limit of a wait or child step, the job fails permanently instead of being suspended.
	 * Only Node.js detects that mistake.
	 */
	signal?: AbortSignal;
}

/** Options for `job.step`. */
export interface StepOptions extends Cancellable {
	/** How many times the function may fail. Defaults to the job's `maxAttempts`. */
	maxAttempts?: number;
	/** The backoff between the function's attempts. Defaults to the job's `retry`. */
	retry?: Retry;
	/**
	 * Limits each attempt of the function, in milliseconds or as a string such as "30s". When it passes, the
	 * function's `signal` is aborted, and the step waits for the function to end. An error then counts as a failed
	 * attempt of the kind "timeout", unless it is permanent. So does a result if the function has read its `signal`,
	 * because the work may be incomplete. The default is no limit.
	 */
	timeout?: Duration;
}

/** The argument of a step's function. */
export interface StepContext {
	/**
	 * An idempotency key of 32 hex digits to pass to other services. It is the same in every attempt of
	 * this step, and changes after `continueAsNew` or a retry from this or an earlier step.
	 */
	readonly key: string;
	/** The step's attempt number, starting at 1. */
	readonly attempt: number;
	/** Aborted if the handler must stop or has cancelled this step, or if the step's `timeout` has passed. */
	readonly signal: AbortSignal;
}

export type StepFunction<T = unknown> = (step: StepContext) => T | PromiseLike<T>;

/** Options for `job.waitFor`. */
export interface WaitOptions extends Cancellable {
	/** The longest wait, in milliseconds or as a string such as "48h". With 0, only a stored signal is received. The default is no limit. */
	timeout?: Duration;
}

/** Options for `job.race`. */
export interface RaceOptions extends Cancellable {
	/** Options for every child job, such as `priority` or the `timeout` of one attempt. They override the task's defaults. A workflow rejects them. */
	job?: JobOptions;
}

/** Options for `job.invoke`. */
export interface ChildStepOptions extends RaceOptions {
	/**
	 * Limits the whole step, including queueing and retries, in milliseconds or as a string such as "1h".
	 * When it passes, the children are cancelled. The default is no limit.
	 */
	timeout?: Duration;
}

/** Options for `job.map`. */
export interface MapOptions<IsSettled extends boolean = boolean> extends ChildStepOptions {
	/** If true, a child's failure is returned instead of thrown. Defaults to false. */
	settled?: IsSettled;
}

/** Options for `job.allowCleanup`. */
export interface CleanupOptions {
	/** How long the job may continue after it is cancelled, in milliseconds or as a string such as "10m". Defaults to one hour. */
	timeout?: Duration;
}

/** The outcome of one child of a map with the `settled` option. */
export type Settled<Result> = { ok: true; value: Result } | { ok: false; error: ChildError };

/** The value that a parent receives from the child `C`. */
export type ChildResult<C, IsSettled extends boolean = false> =
	C extends Child<infer R> ? (IsSettled extends true ? Settled<StoredResult<R>> : StoredResult<R>) : never;

/** The branches of `job.race`, by name or by position. */
export type RaceBranches = Readonly<Record<string, RaceBranch>> | readonly RaceBranch[];

type BranchValue<B> = B extends Child ? ChildResult<B> : B extends SignalBranch<infer Payload> ? Payload : null;

/** The branch that won a race. `value` is a child's result, a signal's payload, or null for a timer. Checking a named `key` narrows it. */
export type Winner<Branches> = Branches extends readonly (infer B)[]
	? { key: number; value: BranchValue<B> }
	: {
			[Key in keyof Branches]-?: { key: Key extends number ? `${Key}` : Key; value: BranchValue<Branches[Key]> };
		}[keyof Branches];

/** Converts a duration to whole milliseconds, or throws TypeError. */
export function parseDuration(duration: Duration): number {
	if (typeof duration === "string" ? !isDuration(duration) : !Number.isFinite(fromTemporalDuration(duration))) {
		throw new TypeError(
			`invalid duration "${truncate(duration, 100)}": use a number of milliseconds or a string such as "90s", "1h30m" or "7d"`,
		);
	}
	return toWireInteger(toMilliseconds(duration));
}

/** Like `parseDuration`, but never returns 0, which means no limit in the protocol. */
export const parseTimeout = (timeout: Duration | undefined): number | undefined =>
	timeout === undefined ? undefined : Math.max(1, parseDuration(timeout));
