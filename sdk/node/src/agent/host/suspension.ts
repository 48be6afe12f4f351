// All durations in this file are in milliseconds.

/** The grace period of a handler that awaits one step at a time, or only children, which may need its slot. */
const sequentialGracePeriod = 50;
/** The grace period that leaves time for the code between the steps of other branches. */
const concurrentGracePeriod = 2000;
/** The grace period while the handler has not reached a wait from an earlier attempt. That wait may have woken the job. */
const replayGracePeriod = 30_000;
/** The longest remaining wait for which a job is not suspended. */
const maxUnsuspendedWait = 1000;

/**
 * Decides when to suspend a job. The agent cannot see work outside steps, so it suspends a job that
 * has had pending waits, and no running step, for a grace period.
 */
export class SuspensionTimer {
	/** Whether the handler may have several branches. */
	concurrent = false;
	#inProgress = 0;
	readonly #waits = new Map<string, { wakeAt: number; cancel: AbortSignal | undefined; isAwaitedChild: boolean }>();
	readonly #unreached: Set<string>;
	#timer: NodeJS.Timeout | undefined;
	#stopped = false;

	constructor(
		earlierWaits: readonly string[],
		/** The attempt's deadline, in milliseconds on the `performance.now` clock. */
		private readonly timeoutAt: number,
		private readonly suspend: (waits: string[]) => void,
	) {
		this.#unreached = new Set(earlierWaits);
	}

	begin(name: string): void {
		this.#inProgress++;
		this.concurrent ||= this.#inProgress > 1;
		this.#unreached.delete(name);
		this.#restart();
	}

	/**
	 * Records that the cluster has stored a pending wait. This method inspects the async stack trace
	 * to detect concurrent branches, so call it from the async function that the handler awaits.
	 */
	markWaiting(name: string, remaining: number, cancel: AbortSignal | undefined, isChild = false): void {
		const known = this.#waits.get(name);
		// After a restore, the cluster can remove the deadline so that the job is suspended.
		if (!known || (remaining === Infinity && known.wakeAt !== Infinity)) {
			const { awaited, combined } = inspectAsyncStack();
			this.concurrent ||= combined || !awaited;
			this.#waits.set(name, { wakeAt: performance.now() + remaining, cancel, isAwaitedChild: isChild && awaited });
			this.#restart();
		}
	}

	/** Reverts `markWaiting`. */
	markBusy(name: string): void {
		this.#waits.delete(name);
		this.#restart();
	}

	end(name: string): void {
		this.#inProgress--;
		this.markBusy(name);
	}

	stop(): void {
		this.#stopped = true;
		clearTimeout(this.#timer);
	}

	#restart(): void {
		clearTimeout(this.#timer);
		if (!this.#stopped && this.#waits.size > 0 && this.#waits.size === this.#inProgress) {
			this.#timer = setTimeout(() => this.#suspendUnlessWakingSoon(), this.#limitByTimeout(this.#gracePeriod()));
		}
	}

	#gracePeriod(): number {
		if (this.#unreached.size > 0) {
			return replayGracePeriod;
		}
		return this.concurrent && [...this.#waits.values()].some((wait) => !wait.isAwaitedChild) ? concurrentGracePeriod : sequentialGracePeriod;
	}

	/** If a wait is about to end, its end restarts the grace period. */
	#suspendUnlessWakingSoon(): void {
		const soon = performance.now() + this.#limitByTimeout(maxUnsuspendedWait);
		if ([...this.#waits.values()].every(({ wakeAt, cancel }) => wakeAt > soon && !cancel?.aborted)) {
			this.suspend([...this.#waits.keys()].sort());
		}
	}

	#limitByTimeout(delay: number): number {
		return Math.max(0, Math.min(delay, (this.timeoutAt - performance.now()) / 2));
	}
}

/**
 * Reports whether the async stack trace leads to `RunningJob.callHandler`, and whether it passes
 * through Promise.all or a similar method. An incomplete trace only delays a suspension.
 */
function inspectAsyncStack(): { awaited: boolean; combined: boolean } {
	const limit = Error.stackTraceLimit;
	Reflect.set(Error, "stackTraceLimit", 64);
	const [stack = "", callers] = String(new Error().stack).split("callHandler");
	Reflect.set(Error, "stackTraceLimit", limit);
	return { awaited: callers !== undefined, combined: /\bPromise\.(all|any)/.test(stack) };
}
