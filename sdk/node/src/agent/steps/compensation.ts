import { ChildError, JobCancelledError, NoSignalError, type RecordedError } from "./errors.js";
import type { OpenStep, Operation, Placement } from "./open-step.js";

/** Reports whether a function or child has failed, as opposed to a cancellation or a wait's timeout. */
export const isFailedWork = (error: RecordedError): boolean =>
	error instanceof ChildError ||
	!(error instanceof NoSignalError || error instanceof JobCancelledError || error.kind === "step_cancelled");

/**
 * Recognizes the steps that may compensate for an error. The agent cannot see `catch` blocks, so it uses the
 * order of the handler's calls and errors, which is the same in a replay.
 */
export class Compensation {
	/** Whether the handler has received the job's cancellation. */
	cleaningUp = false;
	#calls = 0;
	#callsBeforeFailure = 0;

	/** Notes an error that a step has thrown to the handler. */
	noteError(error: RecordedError): void {
		if (error instanceof JobCancelledError) {
			this.cleaningUp = true;
		} else if (isFailedWork(error)) {
			this.#callsBeforeFailure = this.#calls;
		}
	}

	/** Notes that the handler has called a step. */
	place({ passive }: Operation, shielded: boolean): Placement {
		this.#calls++;
		return {
			position: this.#calls,
			barrier: passive ? 0 : this.#callsBeforeFailure,
			shielded,
			isCleanup: this.cleaningUp,
		};
	}
}

/** Returns the steps that must wait for an earlier function, whose effect they may have to reverse. `steps` is in call order. */
export function heldSteps(steps: readonly OpenStep[]): OpenStep[] {
	const oldest = steps.find(({ operation, cancelled }) => operation.kind === "step" && !cancelled);
	return oldest ? steps.filter(({ placement }) => oldest.placement.position <= placement.barrier) : [];
}

/** Returns the steps that must not start, or run again, while the job's cancellation is undelivered. */
export function parkedSteps(steps: readonly OpenStep[]): OpenStep[] {
	// Parking a function that holds back a shielded step would be a deadlock.
	const barrier = Math.max(0, ...steps.filter(isShielded).map(({ placement }) => placement.barrier));
	const holdsShieldedStep = ({ operation, placement }: OpenStep) =>
		operation.kind === "step" && placement.position <= barrier;
	return steps.filter(
		(step) => step.phase !== "waiting" && !step.operation.passive && !isShielded(step) && !holdsShieldedStep(step),
	);
}

export const isShielded = ({ placement }: OpenStep): boolean => placement.shielded;
