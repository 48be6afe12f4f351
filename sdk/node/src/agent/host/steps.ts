import { AsyncLocalStorage } from "node:async_hooks";

import { checkOptions } from "../../check-options.js";
import { toMilliseconds } from "../../encode.js";
import type { Duration } from "../../scalars.js";
import { sleep } from "../../timers.js";
import { toJSON, TooLargeError } from "../../value.js";
import { checkName } from "../options.js";
import { describe, findCause, JobError, outcomeFromError, Snooze, StopError, toWireInteger, truncate, type Failure, type Outcome } from "../outcomes.js";
import type { Dispatch, Step, StepAck, StepOutcome } from "../protocol.js";
import { SuspensionTimer } from "./suspension.js";

/**
 * The recorded failure of a `tryStep`, or the recorded cancellation of a sleep or wait. It is the
 * same in every attempt, so it has no `cause`. If the handler throws it, the job is not retried.
 */
export class StepError extends JobError {
	override readonly name = "StepError";
	constructor(
		/** The name of the step. */
		readonly step: string,
		failure: Failure,
	) {
		super(`step "${step}" failed: ${failure.message}`, { kind: failure.kind, permanent: true, exitCode: failure.exit_code, httpStatus: failure.http_status });
	}
}

/** Thrown by `waitFor` if no signal arrived in time, or if the suspended job was promoted. */
export class NoSignalError extends JobError {
	override readonly name = "NoSignalError";
	constructor(signalName: string) {
		super(`the signal "${signalName}" was not received`, { kind: "no_signal", permanent: true });
	}
}

/** Options for `job.sleep`. */
export interface SleepOptions {
	/**
	 * Cancels the sleep or wait, for example after it has lost a race. It then throws a
	 * {@link StepError} of kind "step_cancelled" in every attempt. If it has just ended, it keeps its
	 * own outcome.
	 */
	signal?: AbortSignal;
}

/** Options for `job.waitFor`. */
export interface WaitOptions extends SleepOptions {
	/** The longest wait, in milliseconds or as a string such as "48h". With 0, only a stored signal is received. The default is no limit. */
	timeout?: Duration;
}

/** The parts of an execution that its steps use. */
interface StepContext {
	readonly signal: AbortSignal;
	abort(reason: unknown): void;
	checkStopped(): void;
	sendStep(step: Step): Promise<StepAck>;
}

const maxResultBytes = 256 << 10;
/** How often a pending wait is polled, in milliseconds. */
const pollInterval = 500;
const cancelled: Failure = { kind: "step_cancelled", message: "cancelled by the handler" };

/** The step whose function is running. */
const enclosingStep = new AsyncLocalStorage<{ steps: Steps; name: string; running: boolean }>();

/** Runs the durable steps, sleeps and waits of one attempt. In a call, nothing is recorded. */
export class Steps {
	readonly #recorded: Map<string, StepOutcome & { order: number }>;
	readonly #usedNames = new Set<string>();
	readonly #replays: { order: number; resume(): void }[] = [];
	readonly #suspension: SuspensionTimer;
	/** Settles when the corresponding step's function has returned and its outcome is recorded. */
	readonly #running: Promise<void>[] = [];
	/** Each function ends one wait's pause between polls. */
	readonly #wakers = new Set<() => void>();
	/** Once set, this is the attempt's outcome, whatever the handler returns. */
	#outcome: Outcome | undefined;
	#returned = false;

	constructor(
		private readonly dispatch: Dispatch | undefined,
		timeoutAt: number,
		private readonly context: StepContext,
	) {
		this.#recorded = new Map(dispatch?.steps?.map((step, order) => [step.name, { ...step, order }]));
		this.#suspension = new SuspensionTimer(dispatch?.waits ?? [], timeoutAt, (waits) => this.#endAttempt(new StopError("suspended"), { outcome: "snoozed", waits }));
		context.signal.addEventListener("abort", () => this.#wakers.forEach((wake) => wake()));
	}

	async run(name: string, fn: () => unknown, recordsFailure: boolean): Promise<unknown> {
		const { result, error } = await this.#once(name, () => {
			let done = () => {};
			this.#running.push(new Promise((resolve) => (done = resolve)));
			return this.#execute(name, fn, recordsFailure).finally(done);
		});
		if (error) {
			throw new StepError(name, error);
		}
		return result ?? null;
	}

	async sleep(name: string, duration: Duration, options: SleepOptions): Promise<void> {
		checkOptions(options, ["signal"]);
		const timeout_ms = this.#milliseconds(duration);
		const { error } = await this.#once(name, () => this.#poll(name, { timeout_ms }, options.signal));
		if (error?.kind === cancelled.kind) {
			throw new StepError(name, error);
		}
	}

	async waitFor(name: string, signalName: string, options: WaitOptions): Promise<unknown> {
		if (!this.dispatch) {
			throw new Error("a call cannot wait for signals; submit a job instead");
		}
		try {
			checkName("signal name", signalName);
			checkOptions(options, ["timeout", "signal"]);
		} catch (error) {
			this.#failJob(describe(error));
		}
		const { timeout, signal } = options;
		const timeout_ms = timeout === undefined ? undefined : Math.max(1, this.#milliseconds(timeout));
		const { result, error } = await this.#once(name, () => this.#poll(name, { signal: signalName, timeout_ms }, signal));
		if (error) {
			throw error.kind === cancelled.kind ? new StepError(name, error) : new NoSignalError(signalName);
		}
		return result ?? null;
	}

	/**
	 * Ends the pending waits and waits for the running steps, which Promise.all and Promise.race leave
	 * behind. Returns the outcome that overrides the handler's, if any.
	 */
	async finish(thrown: unknown): Promise<Outcome | undefined> {
		this.#returned = true;
		this.#suspension.stop();
		this.#wakers.forEach((wake) => wake());
		await Promise.all(this.#running);
		const branchFailed = this.#outcome?.waits && this.#suspension.concurrent && thrown !== undefined && !isCausedByAbort(thrown);
		return branchFailed ? undefined : this.#outcome;
	}

	/** Returns the outcome that is recorded under `name`, or else calls `produce`. */
	async #once(name: string, produce: () => Promise<StepOutcome>): Promise<StepOutcome> {
		this.#checkActive();
		this.#claim(name);
		this.#suspension.begin(name);
		try {
			const recorded = this.#recorded.get(name);
			return await (recorded ? this.#replay(recorded.order).then(() => recorded) : produce());
		} finally {
			this.#suspension.end(name);
		}
	}

	#checkActive(): void {
		this.context.checkStopped();
		this.context.signal.throwIfAborted();
		if (this.#returned) {
			throw new Error("cannot run a step, sleep or wait after the handler has returned");
		}
	}

	#claim(name: string): void {
		if (typeof name !== "string" || name === "" || Buffer.byteLength(name) > 200 || /\p{Surrogate}/u.test(name)) {
			this.#failJob(`the step name "${truncate(name, 100)}" must be a string of 1 to 200 bytes of valid UTF-8`);
		}
		const outer = enclosingStep.getStore();
		if (outer?.steps === this && outer.running) {
			this.#failJob(`"${name}" is nested in step "${outer.name}"; steps, sleeps and waits cannot be nested, so move it out of that step's function`);
		}
		if (this.#usedNames.has(name)) {
			this.#failJob(`the name "${name}" is used twice; give each step, sleep and wait its own name, and in a loop add an index`);
		}
		this.#usedNames.add(name);
	}

	/** Releases concurrent replays in their recorded order, so that a race between steps keeps its winner. */
	#replay(order: number): Promise<void> {
		setImmediate(() => this.#replays.sort((a, b) => b.order - a.order).pop()!.resume());
		return new Promise((resume) => this.#replays.push({ order, resume }));
	}

	async #execute(name: string, fn: () => unknown, recordsFailure: boolean): Promise<StepOutcome> {
		const scope = { steps: this, name, running: true };
		const step: Step = { name };
		try {
			step.result = this.#copyResult(name, await enclosingStep.run(scope, fn));
		} catch (error) {
			if (!recordsFailure) {
				throw error;
			}
			if (findCause(error, Snooze)) {
				this.#endAttempt(error); // a snooze is not recorded, so no fallback may run
			}
			this.context.signal.throwIfAborted();
			const { kind, message, exit_code, http_status } = outcomeFromError(error, undefined)!.error!;
			step.error = { kind, message, exit_code, http_status };
		} finally {
			scope.running = false;
		}
		if (this.dispatch) {
			await this.#send(step);
		}
		return step;
	}

	/** Returns the value as later attempts will receive it. */
	#copyResult(name: string, value: unknown): unknown {
		try {
			return JSON.parse(toJSON(value, maxResultBytes) ?? "null");
		} catch (error) {
			if (error instanceof TooLargeError) {
				this.#failJob(`the result of step "${name}" ${error.message}; store it elsewhere and return a reference`);
			}
			this.#failJob(`the result of step "${name}" cannot be recorded: ${describe(error)}`);
		}
	}

	/** Asks the cluster about a sleep or wait until it has ended. */
	async #poll(name: string, wait: NonNullable<Step["wait"]>, cancel: AbortSignal | undefined): Promise<StepOutcome> {
		if (!this.dispatch) {
			return this.#sleepLocally(wait.timeout_ms!, cancel);
		}
		for (;;) {
			this.#checkActive();
			const step = cancel?.aborted ? { name, error: cancelled } : { name, wait };
			const ack = await this.#send(step);
			if (!ack.pending) {
				return ack;
			}
			this.#suspension.markWaiting(name, ack.remaining_ms || Infinity, cancel);
			await this.#pause(ack.remaining_ms || Infinity, cancel);
		}
	}

	async #sleepLocally(ms: number, cancel: AbortSignal | undefined): Promise<StepOutcome> {
		const end = performance.now() + ms;
		while (performance.now() < end && !cancel?.aborted) {
			await this.#pause(end - performance.now(), cancel);
			this.#checkActive();
		}
		return cancel?.aborted ? { error: cancelled } : {};
	}

	/** Waits for up to one poll interval. It ends early if the wait is cancelled or the attempt is ending. */
	async #pause(ms: number, cancel: AbortSignal | undefined): Promise<void> {
		this.#checkActive();
		const interrupt = new AbortController();
		const wake = () => interrupt.abort();
		this.#wakers.add(wake);
		cancel?.addEventListener("abort", wake);
		await sleep(cancel?.aborted ? 0 : Math.min(ms, pollInterval), interrupt.signal).catch(() => {});
		cancel?.removeEventListener("abort", wake);
		this.#wakers.delete(wake);
	}

	async #send(step: Step): Promise<StepAck> {
		const ack = await this.context.sendStep(step);
		if (ack.reason) {
			this.#failJob(`step "${step.name}" was not recorded: ${ack.reason}`);
		}
		return ack;
	}

	#milliseconds(duration: Duration): number {
		if (typeof duration === "string" ? !/^(\d+(\.\d+)?(ms|[smhd]))+$/.test(duration) : !Number.isFinite(duration)) {
			this.#failJob(`invalid duration "${truncate(duration, 100)}": use a number of milliseconds or a string such as "90s", "1h30m" or "7d"`);
		}
		return toWireInteger(toMilliseconds(duration));
	}

	/** Fails the job permanently, even if the handler catches the error. */
	#failJob(message: string): never {
		const error = new JobError(message, { permanent: true });
		this.#endAttempt(error);
		throw error;
	}

	#endAttempt(reason: unknown, outcome = outcomeFromError(reason, undefined)): void {
		if (!this.context.signal.aborted) {
			this.#outcome = outcome;
			this.context.abort(reason);
		}
	}
}

function isCausedByAbort(error: unknown): boolean {
	try {
		return error instanceof AggregateError ? error.errors.every(isCausedByAbort) : findCause(error, StopError) !== undefined || (error as Error).name === "AbortError";
	} catch {
		return false; // the thrown value cannot be inspected
	}
}
