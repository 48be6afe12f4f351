import { isDeepStrictEqual } from "node:util";

import { Execution, type Environment } from "../agent/host/execution.js";
import { compose, type Handler, type Parser } from "../agent/host/handlers.js";
import { outcomeForReader, outcomeFromError, StopError, type Outcome, type StopReason } from "../agent/outcomes.js";
import {
	pollInterval,
	type Dispatch,
	type InputChunk,
	type Step,
	type StepAck,
	type StepOutcome,
	type StepPoll,
	type StepSaga,
} from "../agent/protocol.js";
import { numbered } from "../agent/resources.js";
import { parseData } from "../json.js";
import { camelCase, snakeCase } from "../names.js";
import type { Retry } from "../types.js";
import type { HandlerRun, RecordedChild, RunHandlerOptions } from "./handler-run.js";
import type { ChildJob } from "./pending-step.js";
import { copy, decodeValue, encodeValue, Recorder, renameErrors, renameFields } from "./recorder.js";
import { rollBack } from "./rollback.js";
import type { Process, Simulation } from "./simulation.js";
import { isConclusive } from "./step-effect.js";
import { StepStore, type StoreOwner } from "./step-store.js";

/** Grace periods pass in real time, so they are short. */
const environment: Environment = {
	now: () => 0,
	poll() {},
	builds: new Map([["test", "current"]]),
	gracePeriods: { sequential: 0, concurrent: 25, replay: 1000 },
};

/** Dispatches a job until it finishes, as a cluster would. */
export class SimulatedJob implements Process, StoreOwner, ChildJob {
	readonly run: HandlerRun = {
		outcome: "suspended",
		logs: [],
		progress: [],
		output: [],
		steps: [],
		children: [],
		undone: [],
		standing: [],
		unknown: [],
		sleeps: [],
		continuations: [],
		replays: 0,
		elapsed: 0,
	};
	readonly maxAttempts: number;
	readonly retry: Retry;
	readonly #id: string;
	readonly #createdAt: number;
	readonly #startedAt: number;
	#payload: InputChunk;
	#store: StepStore;
	#finished = false;
	#attempts = 0;
	/** The recorder of the latest attempt. */
	#recorder: Recorder | undefined;
	/** The running attempt, with its latest poll. */
	#current: { execution: Execution; poll?: StepPoll } | undefined;
	/** The steps of the last suspension. */
	#waits: string[] = [];
	/** Whether the last suspension left the delivery of a cancellation to the handler. */
	#shielded = false;
	#wokenByCancellation = false;
	#continuation: Step["continue"];
	#cleanupTimeout: number | undefined;
	/** When the job was asked to clean up. */
	#cancelRequestedAt: number | undefined;
	/** Whether the job was cancelled in a saga, without asking to clean up. */
	#cancelledInSaga = false;
	/** The rollback in progress, the child that it waits for, and the job's outcome afterward. */
	#rollback: { steps: ReturnType<typeof rollBack>; child?: ChildJob; outcome: Outcome | undefined } | undefined;
	#endedByRollback = false;
	/** Whether its steps were unsettled when it continued as new. */
	#continuedUnsettled = false;
	#stopReason: StopReason | undefined;

	constructor(
		private readonly simulation: Simulation,
		private readonly handler: Handler,
		payload: unknown,
		private readonly options: RunHandlerOptions,
		/** Set if this job is a child. */
		private readonly notifyParent?: (outcome: StepOutcome) => void,
	) {
		const { job = {}, retry = {}, steps, orderingKey } = options;
		this.maxAttempts = job.maxAttempts ?? (orderingKey ? 20 : 5);
		this.retry = retry;
		this.#id = job.id ?? simulation.newID();
		this.#createdAt = job.createdAt?.getTime() ?? Date.now();
		this.#startedAt = simulation.now;
		this.#payload = encodeValue(payload);

		const history = steps?.map((step) => renameErrors(step, snakeCase));
		const epoch = 0;
		this.#store = new StepStore(simulation, this, epoch, history);
		simulation.add(this);
	}

	get isCleaningUp(): boolean {
		return this.#cancelRequestedAt !== undefined || this.#cancelledInSaga;
	}

	get hasEnded(): boolean {
		return this.#finished && !["snoozed", "suspended", "continued"].includes(this.run.outcome);
	}

	get hasUnknownEffect(): boolean {
		const { outcome, error } = this.run;
		if (outcome === "completed" || this.#continuedUnsettled || this.#store.sagas.isUnsettled) {
			return outcome !== "completed";
		}
		if (this.#endedByRollback) {
			return false;
		}
		if (outcome === "cancelled") {
			const { children, continuations, checkpoint } = this.run;
			return this.#store.history.length + children.length + continuations.length > 0 || checkpoint !== undefined;
		}

		// The SDK reports an uncaught step error as permanent, and that step has been judged above.
		const namesFailedStep = this.#store.history.some((step) => step.name === error?.step && step.error);
		const isStepError = namesFailedStep && error!.permanent && error!.kind !== "diverged";
		return outcome !== "failed" || !(isStepError || isConclusive(error!));
	}

	/** Whether it has a saga that is neither finished nor rolled back. */
	get #owesWork(): boolean {
		return this.#store.sagas.steps.size > 0;
	}

	/** The timeout starts again when the cancellation is delivered. */
	get #cleanupDeadline(): number {
		if (this.#cancelRequestedAt === undefined) {
			return Infinity;
		}
		return (this.#store.cancelledAt ?? this.#cancelRequestedAt) + this.#cleanupTimeout!;
	}

	dueAt(): number {
		if (this.#rollback) {
			return (this.#rollback.child?.hasEnded ?? true) ? 0 : Infinity;
		}
		if (this.#waits.length === 0 || this.#wokenByCancellation) {
			return 0;
		}
		return Math.min(this.#cleanupDeadline, ...this.#waits.map((name) => this.#store.dueAt(name)));
	}

	async resume(): Promise<void> {
		if (this.#rollback) {
			this.#advanceRollback();
			return;
		}
		if (this.#cleanupDeadline <= this.simulation.now) {
			this.#end({
				outcome: "cancelled",
				error: {
					kind: "cleanup_timeout",
					message: `the handler did not finish its cleanup within ${this.#cleanupTimeout} ms`,
				},
			});
			return;
		}

		this.run.replays = this.#attempts;
		this.#attempts++;
		this.run.steps = this.#store.reported;
		const outcome = await this.#runAttempt();

		this.run.elapsed = this.simulation.now - this.#startedAt;
		this.#waits = outcome?.waits ?? [];
		this.#store.suspend(this.#waits);
		this.#shielded = outcome?.shielded ?? false;
		this.#wokenByCancellation = false;

		const { sagas } = this.#store;
		if (outcome?.outcome === "suspended" || outcome?.outcome === "replay") {
			sagas.noteProgress();
		}
		Object.assign(this.run, sagas.remains());

		const cancellationDelivered = this.#store.cancelledAt !== undefined;
		const hasSucceeded = outcome?.outcome === "completed" || this.#continuation !== undefined;
		const wasOvertaken = sagas.overtaken.size > 0 && hasSucceeded && !cancellationDelivered;
		if (wasOvertaken || (this.#cancelledInSaga && outcome?.outcome !== "completed")) {
			this.#end(stoppedOutcome("cancelled"));
		} else if (sagas.abandoned.size > 0) {
			this.#beginRollback(undefined);
		} else if (this.#continuation && !cancellationDelivered) {
			this.#continueAsNew(this.#continuation);
		} else if (outcome?.outcome !== "suspended") {
			this.#end(cancellationDelivered ? this.#outcomeOfCleanup(outcome) : outcome);
		} else if (this.run.replays >= (this.options.maxReplays ?? 1000)) {
			this.#leave();
		}
	}

	cancel(): void {
		if (this.#cleanupTimeout === undefined && (this.#owesWork || this.#cancelledInSaga)) {
			// The handler may still be able to finish its block.
			this.#cancelledInSaga = true;
			this.#wokenByCancellation = true;
			this.#current?.execution.handleStepAck({ cancel_requested: true });
			return;
		}
		if (this.#cleanupTimeout === undefined) {
			this.stop("cancelled");
			return;
		}
		if (this.#finished || this.isCleaningUp) {
			return;
		}

		this.#cancelRequestedAt = this.simulation.now;
		if (this.#current) {
			this.#current.execution.handleStepAck({ cancel_requested: true });
		} else if (this.#shielded || this.#rollback) {
			this.#wokenByCancellation = true;
		} else if (this.dueAt() > this.simulation.now) {
			this.#store.poll({ seen: this.#store.history.length, waits: this.#waits, cancel: true });
		}
	}

	stop(reason: StopReason): void {
		this.#stopReason = reason;
		// A test can abort its job in advance, to see how the handler reacts.
		const startsAborted = this.#attempts === 0 && !this.notifyParent;
		if (this.#current) {
			this.#current.execution.stop(reason);
		} else if (!this.#finished && !this.#rollback && !startsAborted) {
			this.#end(stoppedOutcome(reason));
		}
	}

	startChild(child: RecordedChild, onFinished: (outcome: StepOutcome) => void): ChildJob | undefined {
		const { children, middleware, maxContinuations, maxReplays } = this.options;
		const entry = children?.find(([target]) => {
			const named: Partial<RecordedChild> = typeof target === "string" ? { type: target } : target;
			return named.type === child.type && named.workflow === child.workflow;
		});
		if (!entry) {
			return undefined;
		}

		const [target, handler] = entry;
		const { parse } = target as { parse?: Parser };
		const {
			type = child.workflow,
			queue = "default",
			priority = this.options.job?.priority ?? 0,
			tags = [],
			retry,
		} = child;
		const metadata = { ...this.options.job?.metadata, ...child.metadata };
		const correlationId = child.correlationId ?? this.options.job?.correlationId;
		const job = {
			type,
			queue,
			priority,
			metadata,
			correlationId,
			tags,
			resources: numbered(child.resources ?? {}),
			maxAttempts: child.maxAttempts,
			parent: this.#id,
		};
		const options = { job, retry, parse, children, middleware, maxContinuations, maxReplays };

		const simulated = new SimulatedJob(this.simulation, handler, child.payload ?? child.input, options, onFinished);
		child.run = simulated.run;
		return simulated;
	}

	async #runAttempt(): Promise<Outcome | undefined> {
		const { parse, middleware = [], input = [], job = {} } = this.options;
		const acknowledge = (step: Step) => {
			const ack = this.#handle(step);
			execution.handleStepAck(copy({ ...ack, name: step.name, seq: step.seq }));
		};
		this.run.output.length = this.#recorder?.keptParts ?? 0;
		this.#recorder = new Recorder(this.run, input, acknowledge);
		const execution: Execution = new Execution({ dispatch: this.#dispatch() }, this.#recorder, environment);
		this.#current = { execution };
		if (this.#stopReason) {
			execution.stop(this.#stopReason);
		}

		// The dispatch has the current values of the fields that change between attempts.
		const { attempt, maxAttempts, snoozed, lastCheckpoint, ...constants } = job;
		const composed = compose(this.handler, parse, middleware);
		const outcome = await execution.run((running) => composed(Object.assign(running, constants)));
		this.#current = undefined;
		return outcome;
	}

	#dispatch(): Dispatch {
		const { attempt = 1, snoozed = 0, lastCheckpoint } = this.options.job ?? {};
		const { replays, continuations } = this.run;
		const checkpoint = this.run.checkpoint ?? (continuations.length === 0 ? lastCheckpoint : undefined);

		return copy({
			...this.#store.describe(this.#waits),
			job: this.#id,
			fence: String(this.#attempts),
			type: "test",
			queue: "default",
			attempt: attempt + replays,
			max_attempts: this.maxAttempts + replays,
			snoozed,
			created_at_ms: this.#createdAt,
			payload: this.#payload.data,
			payload_bytes: this.#payload.bytes,
			checkpoint: checkpoint?.toString("base64"),
			build: this.options.codeChanged ? "earlier" : "current",
			cleanup_ms: this.#cleanupTimeout,
			cancel_requested: this.isCleaningUp,
		});
	}

	#handle(step: Step): StepAck {
		if (step.name) {
			return this.#store.handle(step);
		}

		if (step.saga) {
			return this.#handleSaga(step.saga);
		}
		if (step.continue && this.#owesWork && this.#store.sagas.overtaken.size === 0) {
			return { reason: "the job has an unfinished saga" };
		}

		if (step.poll) {
			this.#poll(step.poll);
		}
		this.#cleanupTimeout = step.cleanup_ms ?? this.#cleanupTimeout;
		this.#continuation ??= step.continue;

		const offset = step.poll?.seen ?? step.read?.offset;
		return offset === undefined ? {} : { page: { offset, outcomes: this.#store.history.slice(offset) } };
	}

	#handleSaga(request: StepSaga): StepAck {
		if (request.action === "begin" && this.#cancelledInSaga) {
			return { replay: true };
		}

		const { sagas, cancelledAt } = this.#store;
		sagas.handle(request, this.isCleaningUp && cancelledAt === undefined);
		// A handler that cleans up continues, so that it receives the cancellation at its next step.
		return { replay: request.action === "finish" && sagas.overtaken.has(request.name) && this.#cancelledInSaga };
	}

	/**
	 * Handles a poll. To exercise replays, a wait normally ends only after it has suspended the job. A slow function can
	 * prevent the suspension, and the handler then repeats its poll. Each repetition advances the virtual clock.
	 */
	#poll(poll: StepPoll): void {
		const current = this.#current!;
		const isRepeated = isDeepStrictEqual(poll, current.poll);
		current.poll = poll;
		if (isRepeated) {
			this.simulation.now += pollInterval;
		}

		const hasSuspendedJob = (name: string) => this.#waits.includes(name);
		if (isRepeated || poll.cancel || poll.waits.every(hasSuspendedJob)) {
			this.#store.poll(poll);
		}
	}

	#continueAsNew({ payload: data, payload_bytes: bytes }: NonNullable<Step["continue"]>): void {
		this.#continuation = undefined;
		if (data !== undefined || bytes !== undefined) {
			this.#payload = { data, bytes };
		}
		this.run.continuations.push(decodeValue(this.#payload));
		delete this.run.checkpoint;
		this.#recorder!.keepOutput();

		this.#store.close();
		this.#continuedUnsettled ||= this.#store.sagas.isUnsettled;
		this.#store = new StepStore(this.simulation, this, this.run.continuations.length);

		if (this.run.continuations.length > (this.options.maxContinuations ?? 10)) {
			this.run.outcome = "continued";
			this.#leave();
		}
	}

	/**
	 * Returns the outcome of a job whose handler has received its cancellation. An unrelated error is kept. Otherwise,
	 * the job fails if a cleanup step was skipped or has failed. If not, it ends as cancelled, or with the earlier
	 * failure that the handler was compensating for.
	 */
	#outcomeOfCleanup(reported: Outcome | undefined): Outcome | undefined {
		const endsCancelled =
			this.#store.isRethrownCancellation(reported?.error) ||
			reported?.outcome === "completed" ||
			this.#continuation !== undefined;
		if (!endsCancelled && !this.#store.wasCompensating(reported?.error)) {
			return reported;
		}

		const step = this.#store.skippedCleanup();
		if (step && !reported?.shielded) {
			const message = `the cancellation stopped step "${step}", which may be part of the cleanup; if so, put it inside shield; if not, do not retry, because that undoes the cancellation`;
			return { outcome: "failed", error: { kind: "cleanup_skipped", message, step, permanent: true } };
		}

		const failed = this.#store.failedCleanup();
		if (failed) {
			return { outcome: "failed", error: { ...failed.error!, step: failed.name, permanent: true } };
		}
		return endsCancelled ? stoppedOutcome("cancelled") : reported;
	}

	/** Gives the job its outcome, once its unfinished sagas are rolled back. */
	#end(outcome: Outcome | undefined): void {
		if (this.#owesWork && outcome && outcome.outcome !== "snoozed") {
			this.#beginRollback(outcome);
		} else {
			this.#finish(outcome);
		}
	}

	#beginRollback(outcome: Outcome | undefined): void {
		this.#rollback = { steps: rollBack(this.#store, outcome, this.run.undone), outcome };
	}

	#advanceRollback(): void {
		const rollback = this.#rollback!;
		const next = rollback.steps.next();
		if (!next.done) {
			rollback.child = next.value;
			return;
		}

		this.#rollback = undefined;
		if (next.value) {
			this.#finish({ outcome: "failed", error: next.value });
		} else if (rollback.outcome) {
			this.#endedByRollback = true;
			this.#finish(rollback.outcome);
		}
	}

	/** Ends the simulation of this job. */
	#leave(): void {
		Object.assign(this.run, this.#store.sagas.remains());
		this.#finished = true;
		this.simulation.remove(this);
	}

	#finish(reported: Outcome | undefined): void {
		const { outcome = "abandoned", result, result_bytes: bytes, error } = reported ?? {};
		const data: unknown = result && parseData(result);

		this.run.outcome = outcome;
		this.run.result = decodeValue({ data, bytes });
		if (reported?.warning) {
			this.run.warning = reported.warning;
		}
		if (reported?.result_discarded) {
			Object.defineProperty(this.run, "result", {
				enumerable: false,
				get() {
					throw new Error(`the job completed, but its result was discarded: ${reported.warning}`);
				},
			});
		}
		this.run.error = error && renameFields(copy(error), camelCase);
		this.run.elapsed = this.simulation.now - this.#startedAt;

		this.#leave();
		if (outcome !== "snoozed") {
			this.#store.close();
			this.notifyParent?.({
				child: this.#id,
				result: bytes ?? data,
				binary: bytes !== undefined,
				error: reported && outcomeForReader(reported).error,
			});
		}
	}
}

function stoppedOutcome(reason: StopReason): Outcome | undefined {
	const cause = new StopError(reason);
	return outcomeFromError(cause, cause);
}
