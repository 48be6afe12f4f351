import type { Failure } from "../agent/outcomes.js";
import type { Dispatch, Step, StepAck, StepChildren, StepOutcome, StepPoll, StepWait } from "../agent/protocol.js";
import { cancellationOf } from "../agent/steps/errors.js";
import { isRecordedNull, recordedNull } from "../agent/steps/results.js";
import { parseResponse, stringifyData } from "../json.js";
import { camelCase } from "../names.js";
import type { Retry } from "../types.js";
import type { HandlerRun, RecordedChild, RecordedStep } from "./handler-run.js";
import { PendingStep, type ChildJob } from "./pending-step.js";
import { copy, renameErrors } from "./recorder.js";
import { backoffDelay, isRetryable } from "./retry-policy.js";
import { SagaLedger } from "./saga-ledger.js";
import { earliest, type Simulation } from "./simulation.js";

/** The backoff that is reported in place of the virtual one, in milliseconds. It is long enough to cause a suspension. */
const reportedBackoff = 3000;

/** The options that a node rejects for an awaited child. */
const detachedOptions = ["unique", "debounce", "collect", "idempotencyKey", "dependsOn", "batch"] as const;

const isCancellation = (step: RecordedStep) => cancellationOf(step) === "job_cancelled";

/** The parts of a simulated job that its steps use. */
export interface StoreOwner {
	readonly run: HandlerRun;
	readonly maxAttempts: number;
	readonly retry: Retry;
	/** Returns undefined if the test has no handler for the child. */
	startChild(child: RecordedChild, onFinished: (outcome: StepOutcome) => void): ChildJob | undefined;
}

/** Plays the leader's part in the step protocol for one job. */
export class StepStore {
	readonly history: RecordedStep[] = [];
	/** The history with the SDK's field names. */
	readonly reported: RecordedStep[] = [];
	/** When the job's cancellation was delivered. */
	cancelledAt: number | undefined;
	readonly sagas = new SagaLedger();
	readonly #children = new Map<string, ChildJob[]>();
	readonly #recorded = new Map<string, RecordedStep>();
	/** The `after` of each step's first message. */
	readonly #calledAfter = new Map<string, number>();
	readonly #pending = new Map<string, PendingStep>();
	readonly #retries = new Map<string, { attempts: number; failures: number; dueAt: number }>();
	#suspendedAfter = 0;

	constructor(
		private readonly simulation: Simulation,
		private readonly owner: StoreOwner,
		private readonly epoch: number,
		steps: readonly RecordedStep[] = [],
	) {
		steps.forEach((step) => this.#record(step));
	}

	/** Records that an attempt has ended, and which steps the job waits for. */
	suspend(waits: readonly string[]): void {
		const isPassive = waits.length > 0 && waits.every((name) => this.#pending.get(name)?.isWait);
		this.#suspendedAfter = isPassive ? this.history.length : 0;
	}

	/** Returns the fields of a dispatch for a job that was suspended with `waits`. */
	describe(waits: readonly string[]): Partial<Dispatch> {
		const { epoch } = this;
		const retries = [...this.#retries].map(([name, { attempts, dueAt }]) => ({
			name,
			attempts,
			epoch,
			remaining_ms: dueAt > this.simulation.now ? reportedBackoff : 0,
		}));
		const open = waits.filter((name) => !this.#recorded.has(name));
		const sagas = this.sagas.dispatch();
		return { steps: this.history, epoch, retries, waits: open, suspended_after: this.#suspendedAfter, ...sagas };
	}

	/** Returns when a step wakes a job that waits for it. */
	dueAt(name: string): number {
		if (this.#recorded.has(name)) {
			return 0;
		}
		return this.#retries.get(name)?.dueAt ?? this.#pending.get(name)?.nextEnd()?.at ?? Infinity;
	}

	/** Handles a message that has a name. */
	handle(step: Step): StepAck {
		const { name, read, wait, children, result, error } = step;
		const recorded = this.#recorded.get(name);
		if (recorded) {
			return read ? { page: { outcomes: recorded.outcomes } } : { outcome: recorded };
		}

		if (!this.#calledAfter.has(name)) {
			this.#calledAfter.set(name, step.after ?? 0);
		}

		if (wait) {
			return this.#register(name, wait);
		}
		if (children) {
			return this.#addChildren(step, children);
		}
		if (!this.#pending.has(name)) {
			this.sagas.effect(name).noteReport(step);
		}
		if (error?.kind === "step_cancelled") {
			return { outcome: this.#record({ name, error }) };
		}
		if (error) {
			return this.#fail(step, error);
		}

		const value = isRecordedNull(result) ? null : (result ?? undefined);
		return { outcome: this.#record({ name, kind: "step", result: value }) };
	}

	/** Ends the first of the polled steps that is due, or cancels all of them. */
	poll({ seen, waits, cancel }: StepPoll): void {
		if (seen < this.history.length) {
			return;
		}

		if (cancel) {
			this.cancelledAt ??= this.simulation.now;
			waits.forEach((name) =>
				this.#record({ name, error: { kind: "job_cancelled", message: "the job was cancelled" } }),
			);
			return;
		}

		const end = earliest(waits.flatMap((name) => this.#pending.get(name)?.nextEnd() ?? []));
		if (end && end.at <= this.simulation.now) {
			this.#record(end.take());
		}
	}

	/** Reports whether an error blames a step that received the job's cancellation. */
	isRethrownCancellation(error: Failure | undefined): boolean {
		return error?.kind !== "diverged" && this.history.some((step) => step.name === error?.step && isCancellation(step));
	}

	/** Reports whether an error blames a step that failed before the cancellation was delivered. */
	wasCompensating(error: Failure | undefined): boolean {
		const first = this.history.findIndex(isCancellation);
		return this.history.some((step, i) => i < first && step.name === error?.step && step.error);
	}

	/** Returns the name of the step that received the job's cancellation, if that step may have been the cleanup. */
	skippedCleanup(): string | undefined {
		const first = this.history.findIndex(isCancellation);
		if (first < 0 || (first === 0 && this.epoch === 0)) {
			return undefined;
		}

		const cancelled = this.history.filter(isCancellation);
		const functions = cancelled.filter(({ kind = "step" }) => kind === "step"); // a step that never started has no kind
		const followsFailure = Boolean(this.history[first - 1]?.error);
		const child = followsFailure ? cancelled.find(({ kind }) => kind === "invoke" || kind === "map") : undefined;
		return (functions.at(-1) ?? child)?.name;
	}

	/** Returns the last function or child step that failed after the cancellation. */
	failedCleanup(): StepOutcome | undefined {
		const first = this.history.findIndex(isCancellation);
		if (first < 0) {
			return undefined;
		}

		return this.history.slice(first + 1).findLast((step) => {
			const isWait = step.kind === "sleep" || step.kind === "wait";
			return step.error && !isWait && !isCancellation(step);
		});
	}

	hasOutcome(name: string): boolean {
		return this.#recorded.has(name);
	}

	childrenOf(name: string): ChildJob[] {
		return this.#children.get(name) ?? [];
	}

	/** Discards a pending step, and cancels its children. */
	stopWaiting(name: string): void {
		this.#pending.delete(name);
		this.#cancelChildren(name);
	}

	/** Starts the job that undoes a step. */
	startCompensation(undoneStep: string, body: unknown): ChildJob {
		const name = `compensate: ${undoneStep}`;
		const step = new PendingStep(this.simulation, { name, kind: "compensation" }, [], 1);
		const child: RecordedChild = { step: name, ...(parseResponse(stringifyData(body)) as object) };
		const job = this.owner.startChild(child, (outcome) => this.#endIfPending(step.finishChild(outcome)));
		if (!job) {
			throw new Error(`the compensation ${child.type} has no handler; add one to the children option of runHandler`);
		}

		this.owner.run.children.push(child);
		this.#pending.set(name, step);
		return job;
	}

	/** Cancels the unfinished children. */
	close(): void {
		const names = [...this.#pending.keys()];
		this.#pending.clear();
		names.forEach((name) => this.#cancelChildren(name));
	}

	#cancelChildren(name: string): void {
		const effect = this.sagas.effect(name);
		for (const child of this.childrenOf(name)) {
			// The job may end before the child does. Only a rollback waits for it, and learns its outcome.
			effect.mayHaveWorked ||= !child.hasEnded && !effect.saga;
			child.cancel();
		}
	}

	#finishChild(step: PendingStep, index: number, outcome: StepOutcome): void {
		const child = step.children[index]!;
		const effect = this.sagas.effect(step.identity.name);
		effect.hasCompletedChild ||= child.run.outcome === "completed";
		effect.mayHaveWorked ||= child.hasUnknownEffect;
		this.#endIfPending(step.finishChild({ ...outcome, index }));
	}

	/** The acknowledgment has no deadline, so that even a short sleep suspends the job. */
	#register(name: string, wait: StepWait): StepAck {
		if (!this.#pending.has(name)) {
			const identity: RecordedStep = { name, kind: wait.signal ? "wait" : "sleep", signal: wait.signal };
			this.#pending.set(name, new PendingStep(this.simulation, identity, [wait]));
			this.sagas.noteProgress();
		}
		return { pending: true };
	}

	#fail(step: Step, error: Failure): StepAck {
		const { name, attempt = 1, snooze_ms, max_attempts = this.owner.maxAttempts, retry = this.owner.retry } = step;
		const failures = (this.#retries.get(name)?.failures ?? 0) + (snooze_ms ? 0 : 1);
		const isFinal = !snooze_ms && (failures >= max_attempts || !isRetryable(error, retry));
		if (isFinal) {
			return { outcome: this.#record({ name, kind: "step", error }) };
		}

		const delay = snooze_ms ?? error.retry_after_ms ?? backoffDelay(failures, retry);
		this.#retries.set(name, { attempts: attempt, failures, dueAt: this.simulation.now + delay });
		return { pending: true, remaining_ms: reportedBackoff };
	}

	#addChildren({ name, digest }: Step, children: StepChildren): StepAck {
		const { kind, count, offset, jobs = "[]" } = children;
		const step = this.#pending.get(name) ?? this.#beginChildStep({ name, kind, digest }, children);
		const page: object[] = offset === step.children.length ? (parseResponse(jobs) as object[]) : [];

		for (const fields of page) {
			const child: RecordedChild = { step: name, ...fields };
			this.owner.run.children.push(child);
			if (kind === "detach") {
				return { outcome: this.#record({ name, child: this.simulation.newID() }) };
			}

			const option = detachedOptions.find((field) => child[field]);
			if (option) {
				return { reason: `${child.type} has the option ${option}, which only a detached job can have` };
			}

			const index = step.children.length;
			const job = this.owner.startChild(child, (outcome) => this.#finishChild(step, index, outcome));
			if (!job) {
				return {
					reason: `${child.type ?? child.workflow} has no handler; add one to the children option of runHandler`,
				};
			}
			step.children.push(job);
		}

		if (kind === "map" && count === 0) {
			return { outcome: this.#record({ name }) };
		}
		return { pending: true, created: step.children.length, digest: step.identity.digest };
	}

	#beginChildStep(identity: RecordedStep, { count, waits = [], timeout_ms }: StepChildren): PendingStep {
		const step = new PendingStep(this.simulation, identity, waits, count);
		this.#pending.set(identity.name, step);
		this.#children.set(identity.name, step.children);
		if (timeout_ms) {
			this.simulation.after(timeout_ms, () =>
				this.#endIfPending({ ...identity, error: { kind: "timeout", message: "the step timed out" } }),
			);
		}
		return step;
	}

	#endIfPending(outcome: RecordedStep | undefined): void {
		if (outcome && this.#pending.has(outcome.name)) {
			this.#record(outcome);
		}
	}

	#record(fields: RecordedStep): RecordedStep {
		const { name } = fields;
		const pending = this.#pending.get(name);
		const outcome = copy({ ...pending?.identity, ...fields, number: this.history.length + 1 });
		// Tests read and supply a function's null as it is. Only the agent sees its recorded form.
		const result = outcome.kind === "step" && outcome.result === null ? recordedNull : outcome.result;
		const stored = { after: this.#calledAfter.get(name) ?? this.history.length, ...outcome, result };

		this.history.push(stored);
		this.reported.push(renameErrors(outcome, camelCase));
		this.#recorded.set(name, stored);
		this.#pending.delete(name);
		this.#retries.delete(name);

		const effect = this.sagas.effect(name);
		effect.hasCompleted ||= !outcome.error && (outcome.kind === "step" || effect.hasCompletedChild);
		effect.hasFailed = Boolean(outcome.error);
		effect.mayBeLast = !outcome.error;
		if (pending) {
			this.#cancelChildren(name);
		}
		if (pending?.identity.kind === "sleep" && !outcome.error) {
			this.owner.run.sleeps.push({ name, duration: pending.waits[0]!.timeout_ms! });
		}
		return stored;
	}
}
