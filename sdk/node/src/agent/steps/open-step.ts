import { performance } from "../../real-time.js";
import type { Step, StepAck, StepKind, StepOutcome } from "../protocol.js";
import type { Block } from "./block.js";
import type { Callers } from "./callers.js";
import type { Compensation, Effect } from "./effect.js";
import type { RecordedError } from "./errors.js";
import { isTimeoutSignal } from "./timeout-signal.js";

/**
 * - "busy": the step is encoding its input or waiting for an acknowledgment.
 * - "running": its function is running, or the function's outcome is being recorded.
 * - "ready": it can start, or send its next message.
 * - "backoff": its function runs again at `dueAt`.
 * - "throttled": a quota blocks some of its children, which it sends again at `dueAt`.
 * - "waiting": the cluster will end it, by `dueAt` at the latest.
 * - "ended": its outcome can be delivered to the handler.
 *
 * The scheduler resumes a step from each of the last five phases, which makes it busy or running.
 */
export type Phase = "busy" | "running" | Pause["phase"];

export interface Pause {
	phase: "ready" | "backoff" | "throttled" | "waiting" | "ended";
	/** The milliseconds until `dueAt`. The default is no limit. */
	ms?: number;
}

/** Sends a message about one step. It resolves with undefined if the attempt is ending. */
export type Send = (request: Omit<Step, "name">) => Promise<StepAck | undefined>;

/** The behavior of one kind of step. An error from any method but `decode` fails the job permanently. */
export interface Operation {
	readonly kind: StepKind;
	/** The names of the signals that the step can receive. */
	readonly signals?: readonly string[];
	/** Whether only a poll can end the step. The leader pushes the outcomes of children. */
	readonly needsPoll?: boolean;
	/** Whether the step only waits, without a function or children. */
	readonly passive?: boolean;
	/** Whether the step waits for a signal or children without a timeout of its own. */
	readonly unlimited?: boolean;
	/** The handler's means of cancelling the step. */
	readonly cancel?: AbortSignal | undefined;
	/** The pause before the first `advance`. The default is "ready". */
	readonly firstPause?: Pause | undefined;
	/** Set if the step calls a function or awaits children, whose work a saga may have to undo. */
	readonly effect?: Effect | undefined;
	/** The number of a function's next attempt. */
	readonly nextAttempt?: number;
	/** Runs first, even if the step is recorded. */
	prepare?(): Promise<void>;
	/** Does the next piece of work. The returned pause applies unless the step then has an outcome. */
	advance(send: Send): Promise<Pause>;
	/** Checks the outcome, and fetches the rest of the result. */
	load?(outcome: StepOutcome, send: Send): Promise<void>;
	/** Returns or throws what the handler receives. */
	decode(outcome: StepOutcome): unknown;
}

/** A step that the handler has called, and whose outcome it has not received. */
export class OpenStep {
	phase: Phase = "busy";
	/** In milliseconds on the `performance.now` clock. */
	dueAt = Infinity;
	outcome: StepOutcome | undefined;
	/** Set once the step has blocked the handler. */
	callers: Callers | undefined;
	/** What the step throws. It is set before the phase becomes "ended". */
	error: RecordedError | undefined;
	/** Whether any code has awaited the step's promise or attached a callback. */
	used = false;
	/** Whether this attempt has begun the step in its saga block. */
	hasBegun = false;
	/** The compensation of an `always` step, which is built without a result. */
	earlyCompensation: Compensation | undefined;
	/** Determined early, because `AbortSignal.any` holds its sources weakly. */
	readonly #hasTimeoutSignal: boolean;
	#paused: { resolve(): void; reject(reason: unknown): void } | undefined;

	constructor(
		readonly name: string,
		readonly operation: Operation,
		/** Whether the job's cancellation waits for the step instead of interrupting it. */
		readonly shielded: boolean,
		/** The highest number of an outcome that the handler had received when it called the step. */
		readonly after: number,
		readonly block: Block | undefined,
	) {
		this.#hasTimeoutSignal = isTimeoutSignal(operation.cancel);
	}

	/** The outcome's position in the history. After a restore, an outcome can have none, and is delivered first. */
	get number(): number {
		return this.outcome?.number ?? 0;
	}

	get active(): boolean {
		return this.phase === "busy" || this.phase === "running";
	}

	get cancelled(): boolean {
		return this.operation.cancel?.aborted ?? false;
	}

	/** Whether the step can never start, because its saga block was rolled back. */
	get parked(): boolean {
		return this.block?.rolledBack === true && !this.outcome;
	}

	/** Whether the step must end without an outcome, because an error has left its saga block. */
	get isOrphan(): boolean {
		return this.block?.state === "left" && !this.outcome && !this.active;
	}

	/** Whether the failures of other steps wait for this one. */
	get delaysFailures(): boolean {
		const { kind } = this.operation;
		return (kind === "step" || kind === "invoke" || kind === "map") && !this.parked;
	}

	/** Whether the step may start, or run again, while the job's cancellation is undelivered. */
	get runsWhileCancelling(): boolean {
		return this.shielded || this.phase === "waiting" || this.operation.passive === true;
	}

	/** Whether a suspension would discard the step's only time limit. */
	get reliesOnTimeoutSignal(): boolean {
		return this.#hasTimeoutSignal && this.operation.unlimited === true;
	}

	/** Whether the step must reach its outcome even after the handler has returned. */
	get outlivesHandler(): boolean {
		return this.operation.kind === "step" || this.operation.kind === "detach";
	}

	/** Resolves on `resume`. If the attempt ends first, the handler is garbage collected together with this step. */
	pause({ phase, ms = Infinity }: Pause): Promise<void> {
		this.phase = phase;
		this.dueAt = performance.now() + ms;
		return new Promise((resolve, reject) => (this.#paused = { resolve, reject }));
	}

	resume(): void {
		const callsFunction = this.operation.kind === "step" && !this.outcome && !this.cancelled;
		this.phase = callsFunction ? "running" : "busy";
		this.#paused?.resolve();
	}

	/** Rejects the current pause, if there is one. */
	interrupt(reason: unknown): void {
		this.#paused?.reject(reason);
	}
}
