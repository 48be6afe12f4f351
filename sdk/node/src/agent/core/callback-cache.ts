import { withTimeout } from "../../timers.js";

/** Keeps the latest result of a callback on the application's thread, for use while that thread is blocked. */
export class CallbackCache<T> {
	latest: T | undefined;
	#pending: Promise<void> | undefined;

	constructor(private readonly call: () => Promise<T>) {}

	/** Calls the callback, unless a call is already pending. */
	refresh(): Promise<void> {
		this.#pending ??= this.call()
			.then((value) => {
				this.latest = value;
			})
			.finally(() => {
				this.#pending = undefined;
			});
		return this.#pending;
	}

	/** Returns a new result. If that takes more than `ms` milliseconds and there is an earlier result, it returns that one. */
	async get(ms: number): Promise<T> {
		await (this.latest === undefined ? this.refresh() : withTimeout(ms, this.refresh()));
		return this.latest!;
	}
}
