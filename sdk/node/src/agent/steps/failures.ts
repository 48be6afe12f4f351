import type { RecordedError } from "./errors.js";
import type { OpenStep } from "./open-step.js";

/** How many steps the other branches may begin while a failure waits. They may be looping until a branch catches it. */
const maxDelayingSteps = 25;

/**
 * Withholds the failures of steps until no function or child is in progress, so that a `catch` block
 * knows all the work that it has to compensate, however the handler joins its branches.
 */
export class Failures {
	/** The failed steps whose errors the handler has not received, in the order of the history. */
	readonly withheld: OpenStep[] = [];
	/** The steps that were called beyond the limit. They start after the withheld failures are delivered. */
	readonly deferred = new Set<OpenStep>();
	#delayingSteps = 0;
	/** Set until the last withheld failure is delivered, because one branch's fallback must not delay the others. */
	#releasing = false;
	/** The number of the first failure that the handler has received since it last called a step. */
	#unanswered: number | undefined;

	/** The `unhandled` field of a failed result. */
	get unhandled(): number | undefined {
		return this.#unanswered ?? this.withheld[0]?.number;
	}

	noteCall(step: OpenStep): void {
		this.#unanswered = undefined;
		if (this.withheld.length === 0 || !step.delaysFailures) {
			return;
		}

		this.#delayingSteps++;
		if (this.#delayingSteps > maxDelayingSteps) {
			this.deferred.add(step);
		}
	}

	/** Passes the job's cancellation to the withheld steps, whose branches would otherwise run their fallbacks. */
	cancel(cancellation: RecordedError): void {
		this.#releasing = this.withheld.length > 0;
		for (const step of this.withheld.filter(({ shielded }) => !shielded)) {
			step.error = cancellation;
		}
	}

	/** Returns the next withheld step, unless it has to wait for one of the `open` steps. */
	due(open: Iterable<OpenStep>): OpenStep | undefined {
		const [first] = this.withheld;
		if (!first || this.#releasing) {
			return first;
		}

		for (const step of open) {
			// A deferred function runs only if a cancellation is waiting for it.
			if (step.delaysFailures && (step.phase === "running" || !this.deferred.has(step))) {
				return undefined;
			}
		}
		return first;
	}

	/** Removes the step that `due` has returned. */
	release(): void {
		const { number } = this.withheld.shift()!;
		this.#unanswered ??= number;
		this.#releasing = this.withheld.length > 0;
		this.#delayingSteps = 0;
		this.deferred.clear();
	}
}
