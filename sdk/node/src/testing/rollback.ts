import type { Failure, Outcome } from "../agent/outcomes.js";
import type { ChildJob } from "./pending-step.js";
import type { StepEffect } from "./step-effect.js";
import type { StepStore } from "./step-store.js";

/**
 * Undoes a job's unfinished sagas, or only the abandoned ones if the job has no outcome yet. It yields each child
 * that it must wait for, and returns the error that replaces the job's outcome, if there is one.
 */
export function* rollBack(
	store: StepStore,
	outcome: Outcome | undefined,
	undone: string[],
): Generator<ChildJob, Failure | undefined> {
	const steps = store.sagas.covered(outcome !== undefined);
	steps.forEach(({ name }) => store.stopWaiting(name));
	yield* steps.flatMap(({ name }) => store.childrenOf(name));

	const cause = outcome?.error ? ` (the job's own error: ${outcome.error.message})` : "";
	const doubt = doubtAboutJob(store, outcome) ?? steps.map((step) => doubtAboutStep(store, step)).find(Boolean);
	if (doubt) {
		return { kind: "saga_undecided", message: `nothing was rolled back, because ${doubt}${cause}`, permanent: true };
	}

	for (const step of steps.filter(({ saga }) => saga!.job).toReversed()) {
		const { name } = step;
		const compensation = store.startCompensation(name, step.saga!.job);
		yield compensation;
		if (compensation.run.outcome !== "completed") {
			const message = `the compensation of step "${name}" failed: ${compensation.run.error?.message}${cause}`;
			return { kind: "compensation_failed", message, permanent: true };
		}
		step.isUndone = true;
		undone.push(name);
	}

	store.sagas.finishRollback(steps);
	return undefined;
}

function doubtAboutJob({ sagas }: StepStore, outcome: Outcome | undefined): string | undefined {
	const needsLeave = outcome?.outcome === "completed" || outcome?.outcome === "failed";
	const hasLeft = (sagas.wasLeft || sagas.overtaken.size > 0) && outcome?.error?.kind !== "diverged";
	return needsLeave && !hasLeft ? "the handler ended without leaving its saga" : undefined;
}

function doubtAboutStep(
	store: StepStore,
	{ name, saga, stands, mayBeLast, isUnknown }: StepEffect,
): string | undefined {
	if (saga!.job) {
		return undefined;
	}
	if (stands && saga!.expected) {
		return `step "${name}" has done work for which no compensation is stored`;
	}
	if (stands && (mayBeLast || !store.hasOutcome(name))) {
		return `step "${name}" completed, and may have been the last step of its saga`;
	}

	const remedies = "throw a permanent JobError if no work was done, or give the step the option always or noEffect";
	return isUnknown ? `step "${name}" may have done its work; ${remedies}` : undefined;
}
