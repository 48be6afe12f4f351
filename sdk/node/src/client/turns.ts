import { deadline } from "../timers.js";
import { onAbort } from "./abort.js";

/** Limits how many requests are in flight. The others wait in order. */
export class Turns {
	#free: number;
	readonly #waiting = new Set<() => void>();

	constructor(limit: number) {
		this.#free = limit;
	}

	/** Takes a turn if one is free. */
	tryTake(): boolean {
		if (this.#free === 0) {
			return false;
		}
		this.#free--;
		return true;
	}

	/** Waits for a released turn. Resolves with false after `timeout` milliseconds, or if the signal is aborted. */
	wait(timeout: number, signal: AbortSignal | undefined): Promise<boolean> {
		return new Promise((resolve) => {
			const finish = (taken: boolean) => {
				this.#waiting.delete(take);
				cleanups.forEach((cleanup) => cleanup());
				resolve(taken);
			};
			const take = () => finish(true);
			const giveUp = () => finish(false);

			const cleanups = [deadline(Math.max(0, timeout), giveUp), onAbort(signal, giveUp)];
			this.#waiting.add(take);
		});
	}

	release(): void {
		const [next] = this.#waiting;
		if (next) {
			next();
		} else {
			this.#free++;
		}
	}
}
