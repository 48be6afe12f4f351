import type { Failure, Outcome } from "../agent/outcomes.js";
import type { ChildJob } from "./pending-step.js";
import type { SagaStep } from "./saga-ledger.js";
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

	for (const { name, job } of steps.filter((step) => step.job).toReversed()) {
		const compensation = store.startCompensation(name, job);
		yield compensation;
		if (compensation.run.outcome !== "completed") {
			const message = `the compensation of step "${name}" failed: ${compensation.run.error?.message}${cause}`;
			return { kind: "compensation_failed", message, permanent: true };
		}
		undone.push(name);
	}

	store.sagas.finishRollback(steps);
	return undefined;
}

function doubtAboutJob({ sagas }: StepStore, outcome: Outcome | undefined): string | undefined {
	const error = outcome?.error;
	const isLateStep = error?.kind === "timeout" && !error.permanent;
	const needsLeave = outcome?.outcome === "completed" || (outcome?.outcome === "failed" && !isLateStep);
	const hasLeft = sagas.wasLeft && error?.kind !== "diverged";
	return needsLeave && !hasLeft ? "the handler ended without leaving its saga" : undefined;
}

function doubtAboutStep(store: StepStore, step: SagaStep): string | undefined {
	if (step.always || step.no_effect || step.hasReturned) {
		return undefined;
	}

	const children = store.childrenOf(step.name);
	const isDone = store.hasSucceeded(step.name) || children.some(({ run }) => run.outcome === "completed");
	if (isDone && step.expected) {
		return `step "${step.name}" has done work for which no compensation is stored`;
	}

	const wasInterrupted = step.isCalling || step.wasInterrupted || children.some((child) => child.wasCancelledMidway);
	const isUnknown = children.some(({ owesWork }) => owesWork) || (!isDone && wasInterrupted);
	return isUnknown ? `step "${step.name}" was interrupted, and may have done its work` : undefined;
}
