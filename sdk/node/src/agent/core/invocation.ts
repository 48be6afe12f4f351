import { maxTimerDelay } from "../../timers.js";
import type { Assignment, FromHost, LeaseDeadline, Reporter, StepEvent } from "../messages.js";
import { outcomeFromError, StopError, type Outcome, type StopReason } from "../outcomes.js";
import type { StepAck } from "../protocol.js";
import { OverrunMonitor } from "./overrun-monitor.js";

/** Passes invocations to a host, and calls their `finish` method once none of their code can run. */
export interface Runner {
	/** Whether the runner kills a handler that does not stop. */
	readonly canKill: boolean;
	start(invocation: Invocation): void;
	renew(invocation: Invocation, lease: LeaseDeadline): void;
	stop(invocation: Invocation, reason: StopReason, detail: string): void;
	stepAck(invocation: Invocation, ack: StepAck): void;
}

let lastKey = 0;

/** The core's view of one run of a handler, for an attempt or a call. It enforces the timeout. */
export class Invocation {
	readonly key = ++lastKey;
	/** The first reason why the handler was told to stop. */
	stopCause: StopError | undefined;
	/** When the host called the handler, as returned by `performance.now`. A blocked or starting host delays this. */
	startedAt: number | undefined;
	/** These fields are set from `start` until `finish`. */
	assignment: Assignment | undefined;
	runner: Runner | undefined;
	#onFinished: ((outcome: Outcome | undefined) => void) | undefined;
	#lostOwnership = false;
	#timer: NodeJS.Timeout | undefined;
	/** Set while the handler is running. */
	#overruns: OverrunMonitor | undefined;

	constructor(
		readonly reporter: Reporter,
		/** Called when the handler is told to stop, and when it has finished. It must settle the handler's pending requests. */
		private readonly interrupt: () => void,
		private readonly warn: (text: string) => void,
	) {}

	/** Whether the handler may still send output and wait for the cluster. */
	get active(): boolean {
		return this.runner !== undefined && !this.stopCause;
	}

	checkActive(): void {
		if (!this.active) {
			throw this.stopCause ?? new Error("the handler has returned");
		}
	}

	start(runner: Runner, assignment: Assignment, onFinished: (outcome: Outcome | undefined) => void): void {
		this.runner = runner;
		this.assignment = assignment;
		this.#onFinished = onFinished;
		runner.start(this);
	}

	handleStarted(): void {
		this.startedAt = performance.now();
		const { dispatch, call } = this.assignment!;
		const timeout = (dispatch ?? call!).timeout_ms;
		if (timeout && timeout <= maxTimerDelay) {
			this.#timer = setTimeout(() => this.stop("timeout"), timeout);
		}

		const subject = dispatch ? `job ${dispatch.job} (${dispatch.type})` : `a call (${call!.type})`;
		this.#overruns ??= new OverrunMonitor(subject, this.warn);
		this.#watchOverrun(); // the request to stop may have crossed the host's message
	}

	handleStepEvent(event: StepEvent): void {
		this.#overruns?.handleStepEvent(event);
	}

	#watchOverrun(): void {
		const reason = this.stopCause?.reason;
		if (reason === "timeout" || reason === "cancelled") {
			this.#overruns?.handleStop(reason === "timeout" ? "timeout" : "cancellation");
		}
	}

	renew(lease: LeaseDeadline): void {
		if (this.assignment && !this.#lostOwnership && lease.abortAt !== this.assignment.lease?.abortAt) {
			this.assignment.lease = lease;
			this.runner!.renew(this, lease);
		}
	}

	/** Tells the handler to stop. A later call has an effect only if it makes stopping urgent. */
	stop(reason: StopReason, detail = ""): void {
		const urgent = reason === "lease_lost" || reason === "dropped";
		const becomesUrgent = urgent && !this.#lostOwnership;
		if (this.stopCause && !becomesUrgent) {
			return;
		}

		this.#lostOwnership = urgent;
		this.stopCause ??= new StopError(reason, detail);
		this.#watchOverrun();
		this.runner?.stop(this, reason, detail);
		this.interrupt();
	}

	/** Ends the invocation. Without an outcome from the handler, the reason for stopping decides the outcome. */
	finish(outcome: Outcome | undefined): void {
		clearTimeout(this.#timer);
		this.#overruns?.close();
		this.#overruns = undefined;

		this.runner = undefined;
		this.assignment = undefined;

		if (!outcome && this.stopCause) {
			outcome = outcomeFromError(this.stopCause, this.stopCause);
		}
		this.#onFinished!(outcome);
		this.interrupt();
	}
}

/** Routes a host's messages about running handlers. `find` returns undefined once a handler has finished. */
export function routeReports(find: (key: number) => Invocation | undefined): Omit<FromHost, "finished"> {
	return {
		started: (key) => find(key)?.handleStarted(),
		stepEvent: (key, event) => find(key)?.handleStepEvent(event),
		report(key, method, ...args) {
			const reporter = find(key)?.reporter;
			return reporter && Reflect.apply(reporter[method], reporter, args);
		},
	};
}
