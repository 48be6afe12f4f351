// Promise.all rejects while its other branches are still running, so a catch block would choose its compensation
// before it knows what they have done. A step's failure therefore waits for those branches. If they still get left
// behind, for example by an error that no step has thrown, the job fails.

import { JobError } from "../outcomes.js";
import type { Callers } from "./callers.js";
import type { OpenStep } from "./open-step.js";

/** How many steps the other branches may begin while a failure waits. They may be looping until a branch catches it. */
const maxDelayingSteps = 25;
const maxNamedSteps = 5;

const isJoinedWork = ({ operation, origin }: OpenStep) =>
	!operation.passive && origin !== undefined && origin.joined && origin.awaited;

/** Reports whether a failure must wait for a step. A handler that passes a signal wants to cancel the step instead. */
const delaysFailures = (step: OpenStep) => isJoinedWork(step) && !step.operation.cancel;

/** Tracks the steps of one attempt that run under Promise.all. */
export class Joins {
	/** The failed steps whose errors the handler has not received, in the order of the history. */
	readonly #withheld: OpenStep[] = [];
	/** The number of steps that may still delay the withheld failures. Once it is 0, they are all delivered. */
	#allowance = 0;
	/** The numbers of the failures that were withheld, and to which no step has reacted. */
	#unhandled: number[] = [];
	/** The highest number of a failure that the handler has received. */
	#received = 0;
	#mayHaveRejected = false;
	/** The steps whose Promise.all may have lost a race against a timer or signal, which is no error. */
	readonly #possibleLosers = new WeakSet<OpenStep>();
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
		this.#allowance--;
		this.#unhandled = this.#unhandled.filter((number) => number > this.#received);
	}

	/** Keeps a failure from the handler until `release` returns the step. */
	withhold(step: OpenStep): void {
		if (!this.isWithholding) {
			this.#allowance = maxDelayingSteps;
		}
		this.#withheld.push(step);
		this.#unhandled.push(step.number);
	}

	/** Returns a withheld step, once no function or child of another branch is in progress. */
	release(open: Iterable<OpenStep>): OpenStep | undefined {
		if (!this.isWithholding || (this.#allowance > 0 && [...open].some(delaysFailures))) {
			return undefined;
		}
		this.#allowance = 0; // one branch's fallback must not delay the other failures
		return this.#withheld.shift();
	}

	/** Notes that the handler receives a step's error. `callers` describes the code that waits for it. */
	noteError(step: OpenStep, callers: Callers | undefined): void {
		this.#received = Math.max(this.#received, step.number);
		this.#mayHaveRejected ||= callers?.failsFast ?? false;
	}

	/** Notes that the handler receives a step's result. */
	noteSuccess(step: OpenStep, callers: Callers, open: Iterable<OpenStep>): void {
		if (step.operation.passive && callers.awaited && !callers.joined) {
			for (const other of open) {
				this.#possibleLosers.add(other);
			}
		}
		this.#mayHaveRejected ||= callers.endsAtJoin && step.origin!.awaited && !this.#possibleLosers.has(step);
		if (this.#mayHaveRejected && callers.endsAtJoin && !step.operation.passive) {
			this.#lateSteps.push(step.name);
		}
	}

	/** Returns an error if the handler has missed the work of a branch. `open` holds the steps that it has abandoned. */
	lateStepsError(open: Iterable<OpenStep>): JobError | undefined {
		const abandoned = this.#mayHaveRejected
			? [...open].filter((step) => isJoinedWork(step) && !step.placement.isCleanup)
			: [];
		const names = [...this.#lateSteps, ...abandoned.map(({ name }) => name)].slice(0, maxNamedSteps);
		if (names.length === 0) {
			return undefined;
		}
		const message = `Promise.all rejected before its branches with the steps ${JSON.stringify(names)} had ended, so their work may be incomplete or not compensated; use Promise.allSettled`;
		return new JobError(message, { kind: "late_steps", permanent: true });
	}
}
