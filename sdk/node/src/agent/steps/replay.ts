import type { Dispatch, StepOutcome } from "../protocol.js";
import { cancellationOf } from "./errors.js";

const maxHeldLines = 1000;

/** Tracks how far the handler has retraced earlier attempts, and drops the log lines that they have already written. */
export class Replay {
	/** The step that the handler must reach before it starts a new step or completes. */
	mustReach: string | undefined;
	/** The steps that earlier attempts left unfinished. */
	readonly #pending: ReadonlySet<string>;
	readonly #unreachedWaits: Set<string>;
	#unreachedOutcomes = new Set<string>();
	#lastRecorded = "";
	/** An earlier attempt has reacted to the outcomes up to this number. */
	#covered = 0;
	/**
	 * The lines since the last replayed step, or undefined once the replay is over. They turn out to be new
	 * if the handler leaves the earlier path, for example by throwing.
	 */
	#heldLines: (() => void)[] | undefined;

	constructor({ waits = [], retries = [], must_reach }: Dispatch) {
		this.mustReach = must_reach;
		this.#pending = new Set([...waits, ...retries.map(({ name }) => name)]);
		this.#unreachedWaits = new Set(waits);
	}

	get hasUnreachedWaits(): boolean {
		return this.#unreachedWaits.size > 0;
	}

	get hasUnreachedOutcomes(): boolean {
		return this.#unreachedOutcomes.size > 0;
	}

	/** Reports whether an earlier attempt started this unfinished step. */
	wasStarted(name: string): boolean {
		return this.#pending.has(name);
	}

	begin(history: readonly StepOutcome[]): void {
		this.#unreachedOutcomes = new Set(history.map(({ name }) => name!));
		this.#lastRecorded = history.at(-1)?.name ?? "";
		// Only a function's outcome proves that the handler was running. If nothing follows that
		// outcome, the attempt may have ended before the handler received it.
		const followed = this.hasUnreachedWaits ? history : history.slice(0, -1);
		this.#covered = followed.findLast((outcome) => outcome.kind === "step" && !cancellationOf(outcome))?.number ?? 0;
		this.#heldLines = history.length + this.#pending.size > 0 ? [] : undefined;
	}

	reach(name: string): void {
		if (this.#heldLines && (this.#pending.has(name) || this.#unreachedOutcomes.has(name))) {
			this.#heldLines = [];
		}
		this.#unreachedWaits.delete(name);
		this.#unreachedOutcomes.delete(name);
		if (name === this.mustReach) {
			this.mustReach = undefined;
		}
	}

	/** Ends the replay if the handler has caught up. `next` is the number of the next outcome to deliver. */
	advance(next = Infinity): void {
		if (next > this.#covered && !this.hasUnreachedWaits && !this.#unreachedOutcomes.has(this.#lastRecorded)) {
			this.#heldLines = undefined;
		}
	}

	/** Ends the replay because the handler is doing something new. */
	end(): void {
		this.#heldLines?.forEach((write) => write());
		this.#heldLines = undefined;
	}

	/** Calls `write` unless an earlier attempt has logged the line. */
	log(write: () => void): void {
		if (!this.#heldLines) {
			write();
		} else if (this.#heldLines.length < maxHeldLines) {
			this.#heldLines.push(write);
		}
	}
}
