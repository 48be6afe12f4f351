import type { StepOutcome } from "../protocol.js";

/** The steps that earlier attempts have finished. */
export class History {
	readonly #steps = new Map<string, StepOutcome & { order: number }>();
	/** The replays that have not started, in their recorded order. */
	readonly #queue: { order: number; run(): Promise<void> }[] = [];
	#lastReplay = Promise.resolve();

	add(steps: readonly StepOutcome[]): void {
		steps.forEach((step) => this.#steps.set(step.name!, { ...step, order: this.#steps.size }));
	}

	get(name: string): StepOutcome | undefined {
		return this.#steps.get(name);
	}

	/**
	 * Resolves with the result of `load`. Concurrent replays finish one by one in their recorded order, so
	 * that a race between steps keeps its winner.
	 */
	replay<T>(name: string, load: () => Promise<T>): Promise<T> {
		const { order } = this.#steps.get(name)!;
		this.#lastReplay = this.#lastReplay.then(() => new Promise(setImmediate)).then(() => this.#queue.shift()!.run());
		return new Promise((resolve, reject) => {
			const position = this.#queue.findLastIndex((other) => other.order < order) + 1;
			this.#queue.splice(position, 0, { order, run: () => load().then(resolve, reject) });
		});
	}
}
