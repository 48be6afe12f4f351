import type { Dispatch, StepSaga } from "../agent/protocol.js";
import { StepEffect } from "./step-effect.js";

/** The cluster's record of a job's saga blocks, and of the effects of all its steps. */
export class SagaLedger {
	/** The steps of the unfinished blocks, in the order in which they began. */
	readonly steps = new Set<StepEffect>();
	/** Whether an error has left a block in the latest attempt. */
	wasLeft = false;
	/** The blocks to roll back before the next attempt. */
	readonly abandoned = new Set<string>();
	/** The blocks that have ended after a cancellation, and are rolled back when the job ends. */
	readonly overtaken = new Set<string>();
	readonly #rolledBack: string[] = [];
	readonly #effects = new Map<string, StepEffect>();

	/** Whether a step has an unknown outcome, a block is unfinished, or one has finished and stands. */
	get isUnsettled(): boolean {
		return this.steps.size > 0 || this.#all.some((step) => step.isUnknown || (step.isFinal && step.stands));
	}

	get #all(): StepEffect[] {
		return [...this.#effects.values()];
	}

	/** Returns the record of a step, inside or outside a block. */
	effect(name: string): StepEffect {
		if (!this.#effects.has(name)) {
			this.#effects.set(name, new StepEffect(name));
		}
		return this.#effects.get(name)!;
	}

	/** Names the steps of all blocks whose work remains, or may remain. */
	remains(): { standing: string[]; unknown: string[] } {
		const steps = this.#all.filter(({ saga }) => saga);
		return {
			standing: steps.filter(({ stands }) => stands).map(({ name }) => name),
			unknown: steps.filter(({ isUnknown }) => isUnknown).map(({ name }) => name),
		};
	}

	/** Returns the fields of the next attempt's dispatch. */
	dispatch(): Partial<Dispatch> {
		this.wasLeft = false;
		const steps = [...this.steps];
		return {
			saga_steps: steps.map(({ name }) => name),
			uncompensated: steps.filter((step) => step.saga?.expected && !step.hasReturned).map(({ name }) => name),
			rolled_back: this.#rolledBack,
		};
	}

	/** `isCancelling` is true from the job's cancellation until the handler receives it. */
	handle(request: StepSaga, isCancelling: boolean): void {
		if (request.action !== "compensate") {
			this.noteProgress();
		}

		switch (request.action) {
			case "begin":
			case "compensate": {
				const step = this.effect(request.step!);
				step.join(request);
				this.steps.add(step);
				break;
			}
			case "finish":
				this.#finish(request.name, isCancelling);
				break;
			case "leave":
				this.wasLeft = true;
				break;
			case "abandon":
				this.abandoned.add(request.name);
		}
	}

	/** Records that the handler has continued after the outcomes that it has received. */
	noteProgress(): void {
		for (const step of this.steps) {
			step.mayBeLast = false;
		}
	}

	/** Returns the steps that a rollback includes. */
	covered(jobHasEnded: boolean): StepEffect[] {
		return [...this.steps].filter(({ saga }) => jobHasEnded || this.abandoned.has(saga!.name));
	}

	finishRollback(steps: readonly StepEffect[]): void {
		steps.forEach((step) => this.steps.delete(step));
		this.#rolledBack.push(...this.abandoned);
		this.abandoned.clear();
	}

	/** Ends a block, unless a cancellation came first and a rollback can reverse all its work. */
	#finish(name: string, isCancelling: boolean): void {
		const steps = [...this.steps].filter(({ saga }) => saga!.name === name);
		const isReversible = steps.length > 0 && steps.every((step) => !step.stands || step.saga!.job);
		if (this.overtaken.has(name) || (isCancelling && isReversible)) {
			this.overtaken.add(name);
			return;
		}

		for (const step of steps) {
			step.isFinal = true;
			this.steps.delete(step);
		}
	}
}
