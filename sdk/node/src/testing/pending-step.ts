import type { StepOutcome, StepWait } from "../agent/protocol.js";
import type { HandlerRun, RecordedStep } from "./handler-run.js";
import { earliest, type Simulation } from "./simulation.js";

/** The parts of a child job that its parent uses. */
export interface ChildJob {
	readonly run: HandlerRun;
	readonly hasEnded: boolean;
	/** Whether it has ended, and may have done work that it has neither completed nor undone. */
	readonly hasUnknownEffect: boolean;
	cancel(): void;
}

/** One way in which a pending step can end. */
export interface StepEnd {
	at: number;
	/** Returns the outcome, and consumes the signal that causes it. */
	take(): RecordedStep;
}

/** A sleep, wait or child step that the simulated cluster has not ended. */
export class PendingStep {
	readonly children: ChildJob[] = [];
	/** In the order in which the children finished. */
	readonly #finished: StepOutcome[] = [];
	readonly #startedAt: number;

	constructor(
		private readonly simulation: Simulation,
		/** The fields that its outcome has in any case. */
		readonly identity: RecordedStep,
		readonly waits: readonly StepWait[],
		private readonly count = 0,
	) {
		this.#startedAt = simulation.now;
	}

	/** Whether the step is a sleep, a wait, or a race with a signal or timer. */
	get isWait(): boolean {
		return this.waits.length > 0 && ["sleep", "wait", "race"].includes(this.identity.kind!);
	}

	/** Returns the step's outcome if this child decides it. */
	finishChild(child: StepOutcome): RecordedStep | undefined {
		this.#finished.push(child);
		const isMap = this.identity.kind === "map";
		const succeeded = !child.error || child.error.kind === "result_discarded";
		if (!isMap && succeeded) {
			return { ...this.identity, ...child };
		}
		if (this.#finished.length < this.count) {
			return undefined;
		}

		const firstFailure = this.#finished.find(({ error }) => error);
		const outcome = { ...this.identity, ...firstFailure };
		if (!isMap) {
			return outcome;
		}
		return { ...outcome, count: this.count, outcomes: this.#finished.toSorted((a, b) => a.index! - b.index!) };
	}

	/** Returns the first signal or deadline that ends the step. */
	nextEnd(): StepEnd | undefined {
		// In a race, the indexes of the waits follow those of the children.
		const isRace = this.identity.kind === "race";
		const ends = this.waits.flatMap((wait, i) => this.#endsOf(wait, isRace ? this.count + i : undefined));
		return earliest(ends);
	}

	#endsOf({ signal: name, timeout_ms = Infinity }: StepWait, index: number | undefined): StepEnd[] {
		const error = name ? { kind: "timeout", message: "no signal was received" } : undefined;
		const deadline = { at: this.#startedAt + timeout_ms, take: () => ({ ...this.identity, index, error }) };
		const signal = this.simulation.nextSignal(name);
		if (!signal) {
			return [deadline];
		}

		const take = () => {
			this.simulation.consume(signal);
			return { ...this.identity, index, result: signal.payload };
		};
		return [{ at: signal.arrivesAt, take }, deadline];
	}
}
