// Promise.all rejects while its other branches are still running, so a catch block would choose its compensation
// before it knows what they have done. This file prevents that for recorded failures, and detects it for others.

import { JobError } from "../outcomes.js";
import type { Callers } from "./callers.js";
import type { OpenStep } from "./open-step.js";

const maxNamedSteps = 5;

/** Reports whether a failure must wait for a step. A handler that passes a signal wants to cancel the step instead. */
function delaysFailures({ operation, listeners, origin }: OpenStep): boolean {
	const isJoined = listeners.reused || (origin !== undefined && origin.joined && origin.awaited);
	return isJoined && !operation.passive && !operation.cancel && !listeners.abandoned;
}

/** Tracks the steps of one attempt that run under Promise.all. */
export class Joins {
	/** The failed steps whose errors the handler has not received, in the order of the history. */
	readonly #withheld: OpenStep[] = [];
	/** Set while the withheld failures are delivered, so that one branch's fallback does not delay the others. */
	#releasing = false;
	/** The numbers of the failures that were withheld, and to which no step has reacted. */
	#unhandled: number[] = [];
	/** The highest number of a failure that the handler has received. */
	#received = 0;
	#hasRejectedEarly = false;
	readonly #lateSteps: string[] = [];

	get isWithholding(): boolean {
		return this.#withheld.length > 0;
	}

	/** The `unhandled` field of a failed result. */
	get unhandled(): number | undefined {
		return this.#unhandled[0];
	}

	/** Notes that the handler has called a step. */
	noteCall(): void {
		if (this.#unhandled.length > 0 && this.#unhandled[0]! <= this.#received) {
			this.#unhandled = this.#unhandled.filter((number) => number > this.#received);
		}
	}

	/** Notes that the handler receives a step's error. */
	noteError({ number }: OpenStep): void {
		this.#received = Math.max(this.#received, number);
	}

	/** Keeps a failure from the handler until `release` returns the step. */
	withhold(step: OpenStep): void {
		this.#withheld.push(step);
		this.#unhandled.push(step.number);
	}

	/** Returns a withheld step, once no function or child of another branch is in progress. */
	release(open: Iterable<OpenStep>): OpenStep | undefined {
		if (!this.isWithholding || (!this.#releasing && [...open].some(delaysFailures))) {
			return undefined;
		}
		this.#releasing = this.#withheld.length > 1;
		return this.#withheld.shift();
	}

	/** Notes that a step has succeeded. `callers` describes the code that now waits for it. */
	noteSuccess({ name, operation, origin }: OpenStep, callers: Callers): void {
		this.#hasRejectedEarly ||= callers.endsAtJoin && origin!.awaited;
		if (this.#hasRejectedEarly && callers.endsAtJoin && !operation.passive && this.#lateSteps.length < maxNamedSteps) {
			this.#lateSteps.push(JSON.stringify(name));
		}
	}

	/** Returns an error if the handler has missed the work of a branch. */
	lateStepsError(): JobError | undefined {
		if (this.#lateSteps.length === 0) {
			return undefined;
		}
		const message = `steps completed after the handler had stopped waiting for their Promise.all, so check that they were compensated: ${this.#lateSteps.join(", ")}; use Promise.allSettled, or throw the error inside a step`;
		return new JobError(message, { kind: "late_steps", permanent: true });
	}
}
