import { never } from "../../promises.js";
import { withTimeout } from "../../timers.js";
import { describe } from "../outcomes.js";
import { withoutSteps } from "../steps/scope.js";

/** How long each middleware has to return after its handler is abandoned, in milliseconds. One that awaits a step never returns. */
const unwindTimeout = 2000;

/** A middleware's call of `next` that has not settled. */
interface Frame {
	reject(reason: unknown): void;
	/** Resolves when the middleware has returned. */
	returned: Promise<void>;
}

/** Releases an attempt's local resources, even if its handler never returns. */
export class Cleanup {
	readonly #frames = new Set<Frame>();
	readonly #deferred: (() => unknown)[] = [];
	#phase: "collecting" | "running" | "done" = "collecting";

	constructor(
		private readonly attempt: symbol,
		private readonly warn: (text: string) => void,
	) {}

	/** Calls the code inside a middleware. The result is rejected if the attempt ends first, so that the middleware's `finally` blocks run. */
	async callNext(next: () => unknown, returned: Promise<void>): Promise<unknown> {
		if (this.#phase !== "collecting") {
			return never(); // a middleware that retries must not run the handler again
		}

		const frame: Frame = { reject() {}, returned };
		this.#frames.add(frame);
		try {
			return await new Promise((resolve, reject) => {
				frame.reject = reject;
				Promise.resolve(next()).then(resolve, reject);
			});
		} finally {
			this.#frames.delete(frame);
		}
	}

	defer(fn: () => unknown): void {
		if (this.#phase === "done") {
			void this.#call(fn); // a branch of the handler has outlived the attempt
		} else {
			this.#deferred.push(fn);
		}
	}

	/** Unwinds the middleware from the inside with `reason`, and then calls the deferred functions. It never rejects. */
	async run(reason: unknown): Promise<void> {
		this.#phase = "running";
		for (const frame of [...this.#frames].reverse()) {
			frame.reject(reason);
			await withTimeout(unwindTimeout, frame.returned);
		}
		while (this.#deferred.length > 0) {
			await this.#call(this.#deferred.pop()!);
		}
		this.#phase = "done";
	}

	async #call(fn: () => unknown): Promise<void> {
		try {
			await withoutSteps(this.attempt, "a deferred function", fn);
		} catch (error) {
			this.warn(`a deferred function failed: ${describe(error)}`);
		}
	}
}
