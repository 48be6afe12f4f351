import type { Child } from "../../child.js";

/** The options of `job.step`, `job.invoke` and `job.map` that concern the enclosing `job.saga`. */
export interface SagaOptions<Result, Always extends boolean = boolean> {
	/**
	 * Receives the step's result, and returns the job that undoes the step, as in `(payment) => child(refund, payment)`.
	 * It can be called in any attempt, so it must have no side effects. The step must be inside `job.saga`.
	 */
	compensate?: (result: Result | (Always extends true ? undefined : never)) => Child;
	/** Also runs the compensation if the step began and did not complete. `compensate` then receives undefined. */
	always?: Always;
	/** Declares that the step changes nothing, so that its saga can be rolled back even if the step has crashed, timed out or thrown an error that is not permanent. */
	noEffect?: boolean;
}

export type Effect = SagaOptions<any>;

/** A job that undoes a step, or the reason why there is none. */
export type Compensation = { job: unknown } | { problem: string };

export const effectOptions = ["compensate", "always", "noEffect"] as const;

/** Returns the saga options of a step, or throws TypeError. */
export function parseEffect(name: string, { compensate, always, noEffect }: Effect): Effect {
	if (compensate !== undefined && typeof compensate !== "function") {
		throw new TypeError(`compensate of step "${name}" must be a function, such as (payment) => child(refund, payment)`);
	}
	if (always && !compensate) {
		throw new TypeError(`step "${name}" sets always, but has no compensation; add compensate`);
	}
	if (noEffect && compensate) {
		throw new TypeError(`step "${name}" sets noEffect, but has a compensation; remove one of them`);
	}
	return { compensate, always: Boolean(always), noEffect: Boolean(noEffect) };
}
