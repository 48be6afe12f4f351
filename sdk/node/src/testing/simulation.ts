import { parseDuration } from "../agent/steps/options.js";
import type { RunHandlerOptions } from "./handler-run.js";
import { copy } from "./recorder.js";

/** A job or a timer. */
export interface Process {
	/** When it can run next, or Infinity. */
	dueAt(): number;
	/** Whether it keeps the simulation running after the root has finished. */
	readonly isCleaningUp?: boolean;
	resume(): Promise<void> | void;
}

interface Signal {
	name: string;
	payload: unknown;
	arrivesAt: number;
}

/** The virtual clock and the signals that a job shares with its descendants. Times are in milliseconds since the start. */
export class Simulation {
	now = 0;
	#lastID = 0;
	readonly #processes = new Set<Process>();
	readonly #signals: Signal[];

	constructor(signals: NonNullable<RunHandlerOptions["signals"]>) {
		this.#signals = signals.map(({ name, payload, after = 0 }) =>
			copy({ name, payload, arrivesAt: parseDuration(after) }),
		);
		this.#signals.sort((a, b) => a.arrivesAt - b.arrivesAt);
	}

	newID(): string {
		return String(++this.#lastID);
	}

	add(process: Process): void {
		this.#processes.add(process);
	}

	remove(process: Process): void {
		this.#processes.delete(process);
	}

	after(delay: number, action: () => void): void {
		const dueAt = this.now + delay;
		const timer = {
			dueAt: () => dueAt,
			resume: () => {
				this.remove(timer);
				action();
			},
		};
		this.add(timer);
	}

	/** Returns the oldest unread signal with this name, even if it has not arrived yet. */
	nextSignal(name: string | undefined): Signal | undefined {
		return this.#signals.find((signal) => signal.name === name);
	}

	consume(signal: Signal): void {
		this.#signals.splice(this.#signals.indexOf(signal), 1);
	}

	/** Runs the processes one at a time, until `root` is removed and its descendants have cleaned up, or none can continue. */
	async run(root: Process): Promise<void> {
		while (this.#processes.has(root) || [...this.#processes].some((process) => process.isCleaningUp)) {
			const turns = [...this.#processes].map((process) => ({ process, at: Math.max(this.now, process.dueAt()) }));
			const next = earliest(turns);
			if (!next) {
				return;
			}

			this.now = next.at;
			await next.process.resume();
		}
	}
}

/** Returns the first of the earliest events, or undefined if none ever happens. */
export function earliest<T extends { at: number }>(events: readonly T[]): T | undefined {
	let first: T | undefined;
	for (const event of events) {
		if (event.at < (first?.at ?? Infinity)) {
			first = event;
		}
	}
	return first;
}
