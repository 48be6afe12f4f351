import type { Failure } from "../agent/outcomes.js";
import type { Dispatch, StepSaga } from "../agent/protocol.js";

/** A function or child step that has begun in a saga block. */
export interface SagaStep extends Pick<StepSaga, "expected" | "always" | "no_effect" | "job"> {
	name: string;
	saga: string;
	/** Whether the compensation was built from the step's result. */
	hasReturned?: boolean;
	/** Whether the function has been called, and has not reported yet. */
	isCalling?: boolean;
	wasInterrupted?: boolean;
}

/** The cluster's record of a job's unfinished saga blocks. */
export class SagaLedger {
	/** In the order in which they began. */
	readonly steps = new Map<string, SagaStep>();
	/** Whether an error has left a block in the latest attempt. */
	wasLeft = false;
	/** The blocks to roll back before the next attempt. */
	readonly abandoned = new Set<string>();
	readonly #rolledBack: string[] = [];

	/** Returns the fields of the next attempt's dispatch. */
	dispatch(): Partial<Dispatch> {
		this.wasLeft = false;
		const uncompensated = [...this.steps.values()].filter((step) => step.expected && !step.hasReturned);
		return {
			saga_steps: [...this.steps.keys()],
			uncompensated: uncompensated.map(({ name }) => name),
			rolled_back: this.#rolledBack,
		};
	}

	handle({ action, name: saga, step: name = "", attempt, job, ...flags }: StepSaga): void {
		switch (action) {
			case "begin":
			case "compensate": {
				const earlier = this.steps.get(name);
				const progress = { hasReturned: action === "compensate", isCalling: attempt !== undefined };
				this.steps.set(name, { ...earlier, ...flags, ...progress, name, saga, job: job ?? earlier?.job });
				break;
			}
			case "finish":
				this.#remove([...this.steps.values()].filter((step) => step.saga === saga));
				break;
			case "leave":
				this.wasLeft = true;
				break;
			case "abandon":
				this.abandoned.add(saga);
		}
	}

	noteReport(name: string, error: Failure | undefined): void {
		const step = this.steps.get(name);
		if (step?.isCalling) {
			step.wasInterrupted ||= error?.kind === "timeout" || error?.kind === "step_cancelled";
			step.isCalling = false;
		}
	}

	/** Returns the steps that a rollback includes. */
	covered(jobHasEnded: boolean): SagaStep[] {
		return [...this.steps.values()].filter(({ saga }) => jobHasEnded || this.abandoned.has(saga));
	}

	finishRollback(steps: readonly SagaStep[]): void {
		this.#remove(steps);
		this.#rolledBack.push(...this.abandoned);
		this.abandoned.clear();
	}

	#remove(steps: readonly SagaStep[]): void {
		steps.forEach(({ name }) => this.steps.delete(name));
	}
}
