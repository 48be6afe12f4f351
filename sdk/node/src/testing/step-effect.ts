import type { Failure } from "../agent/outcomes.js";
import type { Step, StepSaga } from "../agent/protocol.js";

/** The kinds of errors that can follow work, even if they are permanent. */
const inconclusiveKinds = ["timeout", "step_cancelled", "diverged", "result_discarded", "bad_result"];

/** Reports whether an error shows that its attempt had no effect. */
export const isConclusive = ({ kind, permanent }: Failure): boolean =>
	Boolean(permanent) && !inconclusiveKinds.includes(kind);

/**
 * What the cluster knows about the work of a step. One that did not complete had no effect only if each of its
 * attempts ended in a permanent error or a snooze.
 */
export class StepEffect {
	/** The latest request about the step, if it is in a saga block. */
	saga: StepSaga | undefined;
	/** Whether the step has succeeded through its function or its children, and not through a timer or signal. */
	hasCompleted = false;
	hasCompletedChild = false;
	hasFailed = false;
	/** Whether a call or a child may have done its work without succeeding. */
	mayHaveWorked = false;
	/** True from the step's success until the handler shows that its block continues. */
	mayBeLast = false;
	/** Whether its block has finished. */
	isFinal = false;
	isUndone = false;
	#isCalling = false;

	constructor(readonly name: string) {}

	/** Whether the compensation was built from the step's result. */
	get hasReturned(): boolean {
		return this.saga?.action === "compensate";
	}

	/** Whether some of its work is done, and has not been undone. */
	get stands(): boolean {
		return this.#canRemain && (this.hasCompleted || this.hasCompletedChild);
	}

	/** Whether it may have done work that it has not reported, and that has not been undone. */
	get isUnknown(): boolean {
		return this.#canRemain && !this.hasCompleted && (this.mayHaveWorked || this.#isCalling);
	}

	get #canRemain(): boolean {
		return !this.saga?.no_effect && !this.isUndone;
	}

	/** Applies a "begin" or "compensate" request. */
	join(request: StepSaga): void {
		if (request.action === "compensate" && this.hasFailed && this.mayHaveWorked && !this.saga?.job) {
			return; // the results of a settled map omit the work of its unknown child
		}

		this.saga = request;
		this.#isCalling = request.attempt !== undefined;
		this.hasCompleted ||= this.hasReturned;
	}

	/** Records how a call of the step's function has ended. */
	noteReport({ error, snooze_ms }: Step): void {
		const wasIdle = error?.kind === "step_cancelled" && this.saga !== undefined && !this.#isCalling;
		this.mayHaveWorked ||= error !== undefined && !snooze_ms && !isConclusive(error) && !wasIdle;
		this.#isCalling = false;
	}
}
