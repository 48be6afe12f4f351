import { AsyncLocalStorage } from "node:async_hooks";

import { checkOptions } from "../../check-options.js";
import type { Child } from "../../child.js";
import { toMilliseconds } from "../../encode.js";
import type { Duration } from "../../scalars.js";
import { sleep } from "../../timers.js";
import { toJSON, TooLargeError } from "../../value.js";
import { checkName } from "../options.js";
import { describe, findCause, JobError, maxResultBytes, outcomeFromError, Snooze, StopError, toWireInteger, truncate, type Failure, type Outcome } from "../outcomes.js";
import { pollInterval, type ChildStepKind, type Dispatch, type Step, type StepAck, type StepChildren, type StepKind, type StepOutcome } from "../protocol.js";
import { ChildError, encodeChildren, pageAt, settle, unwrap, type ChildStepOptions, type MapOptions } from "./children.js";
import { History } from "./history.js";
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
	sendStep(step: Step, poll: boolean): Promise<StepAck>;
}

/** The fields in which a step must match its record. */
interface StepIdentity {
	name: string;
	kind: StepKind;
	signal?: string;
}

const describeKind = ({ kind, signal }: StepOutcome) => (signal ? `"${kind}" for the signal "${signal}"` : `"${kind}"`);

const cancelled: Failure = { kind: "step_cancelled", message: "cancelled by the handler" };

/** The step whose function is running. */
const enclosingStep = new AsyncLocalStorage<{ steps: Steps; name: string; running: boolean }>();

/** Runs the durable steps, sleeps, waits and child steps of one attempt. In a call, nothing is recorded. */
export class Steps {
	readonly #history = new History();
	readonly #usedNames = new Set<string>();
	/** The child steps whose failures the handler has received. The next step that begins makes them final. */
	readonly #failures = new Set<string>();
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
		this.#history.add(dispatch?.steps ?? []);
		this.#suspension = new SuspensionTimer(dispatch?.waits ?? [], timeoutAt, (waits) => this.#endAttempt(new StopError("suspended"), { outcome: "snoozed", waits }));
		context.signal.addEventListener("abort", () => this.#wakers.forEach((wake) => wake()));
	}

	/** Reads the finished steps that did not fit in the dispatch. */
	async readHistory(): Promise<void> {
		const { steps = [], more_steps = 0 } = this.dispatch!;
		this.#history.add(await this.#read("", steps.length, more_steps));
	}

	async run(name: string, fn: () => unknown, recordsFailure: boolean): Promise<unknown> {
		const { result, error } = await this.#once({ name, kind: "step" }, (step) => {
			let done = () => {};
			this.#running.push(new Promise((resolve) => (done = resolve)));
			return this.#execute(step, fn, recordsFailure).finally(done);
		});
		if (error) {
			throw new StepError(name, error);
		}
		return result ?? null;
	}

	async sleep(name: string, duration: Duration, options: SleepOptions): Promise<void> {
		checkOptions(options, ["signal"]);
		const timeout_ms = this.#milliseconds(duration);
		const { error } = await this.#once({ name, kind: "sleep" }, (step) => this.#poll(step, { timeout_ms }, options.signal));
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
		const timeout_ms = this.#timeout(timeout);
		const { result, error } = await this.#once({ name, kind: "wait", signal: signalName }, (step) => this.#poll(step, { signal: signalName, timeout_ms }, signal));
		if (error) {
			throw error.kind === cancelled.kind ? new StepError(name, error) : new NoSignalError(signalName);
		}
		return result ?? null;
	}

	/** Runs a child step that has a single result. */
	async runChildren(name: string, kind: Exclude<ChildStepKind, "map">, children: Child[], options: ChildStepOptions = {}): Promise<unknown> {
		checkOptions(options, ["timeout", "job"]);
		if (children.length === 0) {
			this.#failJob(`the race "${name}" needs at least one child`);
		}
		const outcome = await this.#once({ name, kind }, async (step) => {
			const { bodies } = await this.#encode(name, children, options);
			return this.#awaitChildren(step, { kind, timeout_ms: this.#timeout(options.timeout) }, bodies);
		});
		const result = unwrap(name, outcome);
		return kind === "detach" ? String(outcome.child ?? result) : result;
	}

	async map(name: string, children: Child[], options: MapOptions = {}): Promise<unknown[]> {
		checkOptions(options, ["timeout", "job", "settled"]);
		const run = async (step: Step, recorded?: StepOutcome) => {
			const { bodies, digest } = await this.#encode(name, children, options);
			const outcome = recorded ?? (await this.#awaitChildren(step, { kind: "map", digest, timeout_ms: this.#timeout(options.timeout) }, bodies));
			if (outcome.digest && outcome.digest !== digest) {
				this.#failJob(`the inputs of the map "${name}" differ from those of an earlier attempt; compute the inputs in a step`);
			}
			const throws = outcome.error && !(options.settled && outcome.child);
			return { ...outcome, result: throws ? undefined : await this.#read(name, 0, bodies.length) };
		};
		const outcome = await this.#once({ name, kind: "map" }, run, (recorded) => run({ name }, recorded));
		if (!outcome.result) {
			throw new ChildError(name, outcome);
		}
		return (outcome.result as StepOutcome[]).map((child) => (options.settled ? settle : unwrap)(name, child));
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

	/** Returns the step's record as completed by `load`, or else calls `produce` with the fields that all the step's messages share. */
	async #once(identity: StepIdentity, produce: (step: Step) => Promise<StepOutcome>, load = async (recorded: StepOutcome) => recorded): Promise<StepOutcome> {
		const { name } = identity;
		this.#checkActive();
		this.#claim(name);
		this.#suspension.begin(name);
		try {
			const recorded = this.#history.get(name);
			if (recorded) {
				this.#checkKind(identity, recorded);
				return await this.#history.replay(name, () => load(recorded));
			}
			const handled = this.#failures.size > 0 ? [...this.#failures] : undefined;
			if (handled) {
				await this.#letFailuresPropagate();
			}
			const outcome = await produce({ name, handled });
			handled?.forEach((failed) => this.#failures.delete(failed));
			if (outcome.error && ["invoke", "map", "race"].includes(identity.kind)) {
				this.#failures.add(name);
			}
			return outcome;
		} finally {
			this.#suspension.end(name);
		}
	}

	/** Rejects if an uncaught ChildError is about to end the handler, so that another branch does not make it final. */
	async #letFailuresPropagate(): Promise<void> {
		await new Promise(setImmediate); // RunningJob may yield once before it throws the error
		await new Promise(setImmediate);
		this.#checkActive();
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

	#checkKind(step: StepIdentity, recorded: StepOutcome): void {
		const [was, is] = [describeKind(recorded), describeKind(step)];
		if (recorded.kind && was !== is && recorded.error?.kind !== cancelled.kind) {
			this.#failJob(`step "${step.name}" was recorded as ${was}, but is now ${is}; give the step a new name, or pin jobs to the handler's version`);
		}
	}

	async #execute(step: Step, fn: () => unknown, recordsFailure: boolean): Promise<StepOutcome> {
		const { name } = step;
		const scope = { steps: this, name, running: true };
		const startedAt = performance.now();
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
			await this.#send({ ...step, run_ms: Math.round(performance.now() - startedAt) });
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
	async #poll(step: Step, wait: NonNullable<Step["wait"]>, cancel: AbortSignal | undefined): Promise<StepOutcome> {
		if (!this.dispatch) {
			return this.#sleepLocally(wait.timeout_ms!, cancel);
		}
		for (;;) {
			this.#checkActive();
			const ack = await this.#send(cancel?.aborted ? { ...step, error: cancelled } : { ...step, wait });
			if (!ack.pending) {
				return ack;
			}
			this.#suspension.markWaiting(step.name, ack.remaining_ms || Infinity, cancel);
			await this.#pause(ack.remaining_ms || Infinity, cancel);
		}
	}

	#encode(name: string, children: Child[], options: ChildStepOptions): ReturnType<typeof encodeChildren> {
		if (!this.dispatch) {
			throw new Error("a call cannot have children; submit a job instead");
		}
		return encodeChildren(children, options.job).catch((error) => this.#failJob(`step "${name}": ${describe(error)}`));
	}

	/** Creates a step's children page by page, and waits for the step's outcome. */
	async #awaitChildren(step: Step, fields: Omit<StepChildren, "count" | "offset">, bodies: string[]): Promise<StepOutcome> {
		const count = bodies.length;
		for (let offset = 0, waiting = false; ; ) {
			this.#checkActive();
			const page = { ...step, children: { ...fields, count, offset, jobs: pageAt(bodies, offset) } };
			const { outcome, created = 0 }: StepAck = await this.#whileActive(this.#send(page, waiting));
			this.#suspension.markBusy(step.name);
			if (outcome) {
				this.#checkKind({ name: step.name, kind: fields.kind }, outcome);
				return outcome;
			}
			waiting = created === count || created === offset; // a quota can block the remaining children
			offset = created;
			if (waiting) {
				this.#suspension.markWaiting(step.name, Infinity, undefined, true);
			}
		}
	}

	/** Settles like `request`, but rejects as soon as the attempt is ending. */
	async #whileActive(request: Promise<StepAck>): Promise<StepAck> {
		let wake = () => {};
		const ending = new Promise<void>((resolve) => this.#wakers.add((wake = resolve)));
		const ack = await Promise.race([request, ending]).finally(() => this.#wakers.delete(wake));
		this.#checkActive();
		return ack!;
	}

	/** Reads the outcomes of a map's children or, if `name` is empty, of the job's steps. */
	async #read(name: string, offset: number, count: number): Promise<StepOutcome[]> {
		const outcomes: StepOutcome[] = [];
		while (outcomes.length < count) {
			const { page } = await this.#send({ name, read: { offset: offset + outcomes.length } });
			if (!page?.outcomes?.length) {
				this.#endAttempt(new Snooze(1000, "a restore has removed some of the job's steps"));
				throw this.context.signal.reason;
			}
			page.outcomes.forEach((outcome) => outcomes.push(outcome));
		}
		return outcomes;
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

	async #send(step: Step, poll = false): Promise<StepAck> {
		const ack = await this.context.sendStep(step, poll);
		if (ack.reason) {
			this.#failJob(`step "${step.name}" was not recorded: ${ack.reason}`);
		}
		return ack;
	}

	#timeout(timeout: Duration | undefined): number | undefined {
		return timeout === undefined ? undefined : Math.max(1, this.#milliseconds(timeout));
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
