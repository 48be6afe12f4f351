// All durations in this file are in milliseconds, and times are on the `performance.now` clock.

import { performance } from "../../real-time.js";
import type { OpenStep } from "./open-step.js";
import type { Replay } from "./replay.js";

export interface GracePeriods {
	/** For a handler that awaits one step at a time, or only children, which may need its slot. */
	sequential: number;
	/** Leaves time for the code between the steps of other branches. */
	concurrent: number;
	/** Applies while the handler has not reached a step from an earlier attempt. That step may have woken the job. */
	replay: number;
}

const defaultGracePeriods: GracePeriods = { sequential: 50, concurrent: 2000, replay: 30_000 };

/** The longest remaining wait for which a job is not suspended. */
const maxUnsuspendedWait = 1000;

const isInBranch = ({ callers }: OpenStep) => callers !== undefined && (callers.combined || !callers.awaited);

const isAwaitedChild = ({ callers, operation }: OpenStep) =>
	callers?.awaited && operation.kind !== "step" && !operation.needsPoll;

/**
 * Decides when a handler is blocked. The agent cannot see work outside steps, so it waits until the handler
 * has had only paused steps for a grace period.
 */
export class SuspensionPolicy {
	/** Whether the handler may have several branches. */
	#concurrent = false;
	#lastActivity = performance.now();

	constructor(
		private readonly replay: Replay,
		/** The attempt's deadline. */
		private readonly timeoutAt: number,
		private readonly periods = defaultGracePeriods,
	) {}

	/** Restarts the grace period. */
	noteActivity(openSteps: number): void {
		this.#concurrent ||= openSteps > 1;
		this.#lastActivity = performance.now();
	}

	/** Returns the end of the grace period for a handler with these paused steps. */
	blockedAt(steps: readonly OpenStep[]): number {
		this.#concurrent ||= steps.some(isInBranch);
		return this.#lastActivity + this.#limitByTimeout(this.#gracePeriod(steps), this.#lastActivity);
	}

	/** Reports whether a step is due so soon that waiting costs less than a replay. */
	isDueSoon(steps: readonly OpenStep[]): boolean {
		const now = performance.now();
		const soon = now + this.#limitByTimeout(maxUnsuspendedWait, now);
		return steps.some((step) => step.phase !== "throttled" && step.dueAt <= soon);
	}

	#gracePeriod(steps: readonly OpenStep[]): number {
		const { hasUnreachedWaits, hasUnreachedOutcomes } = this.replay;
		if (steps.some((step) => step.parked || (step.phase === "ready" && this.replay.bypassedBy(step)))) {
			// A handler without branches cannot reach the bypassed step while it awaits a new one, so it is about to fail.
			return this.#concurrent || this.replay.hasReachedWait ? this.periods.replay : this.periods.concurrent;
		}

		const mayStillBeReplaying = hasUnreachedWaits || (hasUnreachedOutcomes && steps.some(isInBranch));
		if (mayStillBeReplaying) {
			return this.periods.replay;
		}

		const mayHaveWork = this.#concurrent && (hasUnreachedOutcomes || !steps.every(isAwaitedChild));
		return mayHaveWork ? this.periods.concurrent : this.periods.sequential;
	}

	#limitByTimeout(delay: number, from: number): number {
		return Math.max(0, Math.min(delay, (this.timeoutAt - from) / 2));
	}
}
