import { maxTimerDelay } from "../../timers.js";
import type { StepEvent } from "../messages.js";

/** How long code may run after its timeout or cancellation without a warning, in milliseconds. */
const warningDelay = 5000;

type Cause = "timeout" | "cancellation";

interface RunningStep {
	timers: NodeJS.Timeout[];
	reported: boolean;
}

/**
 * Warns once about a handler or a step's function that keeps running after its timeout or cancellation.
 * It runs on the core thread, so it also reports code that blocks the event loop.
 */
export class OverrunMonitor {
	readonly #steps = new Map<string, RunningStep>();
	#handlerTimer: NodeJS.Timeout | undefined;

	constructor(
		/** Names the job or call. */
		private readonly subject: string,
		private readonly warn: (text: string) => void,
	) {}

	handleStop(cause: Cause): void {
		this.#handlerTimer ??= setTimeout(() => this.#reportHandler(cause), warningDelay);
	}

	handleStepEvent({ name, state, timeout }: StepEvent): void {
		if (state === "cancelled") {
			this.#scheduleReport(name, "cancellation", 0);
			return;
		}

		this.#removeStep(name);
		if (state === "started") {
			this.#steps.set(name, { timers: [], reported: false });
			this.#scheduleReport(name, "timeout", timeout ?? Infinity);
		}
	}

	close(): void {
		clearTimeout(this.#handlerTimer);
		this.#steps.forEach((_, name) => this.#removeStep(name));
	}

	#removeStep(name: string): void {
		this.#steps.get(name)?.timers.forEach(clearTimeout);
		this.#steps.delete(name);
	}

	#scheduleReport(name: string, cause: Cause, causeDelay: number): void {
		const delay = causeDelay + warningDelay;
		if (delay <= maxTimerDelay) {
			this.#steps.get(name)?.timers.push(setTimeout(() => this.#reportSteps([name], cause), delay));
		}
	}

	#reportHandler(cause: Cause): void {
		if (this.#steps.size > 0) {
			this.#reportSteps([...this.#steps.keys()], cause);
		} else {
			this.warn(`a handler is still running 5s after its ${cause}: ${this.subject}; make it observe job.signal`);
		}
	}

	#reportSteps(names: string[], cause: Cause): void {
		const unreported = names.filter((name) => !this.#steps.get(name)!.reported);
		if (unreported.length === 0) {
			return;
		}

		unreported.forEach((name) => (this.#steps.get(name)!.reported = true));
		const steps = unreported.map((name) => `step "${name}"`).join(", ");
		this.warn(`a step is still running 5s after its ${cause}: ${steps} of ${this.subject}; make it observe its signal`);
	}
}
