import { types } from "node:util";

/**
 * Reports whether `value` is a promise, and if so, handles its rejection. Use it for every value
 * from user code that the SDK does not await, because an unhandled rejection ends the process.
 */
export function catchRejection(value: unknown, onRejected: (error: unknown) => void = () => {}): boolean {
	if (!types.isPromise(value)) {
		return false;
	}
	void Promise.prototype.then.call(value, undefined, onRejected);
	return true;
}

/**
 * Runs an operation whose promise user code may ignore without causing an unhandled rejection. The
 * rejection handler is added only after a failure, because a second reaction on a pending promise
 * cuts off async stack traces.
 */
export function mayIgnore<T>(operation: () => Promise<T>): Promise<T> {
	const result: Promise<T> = operation().catch((error: unknown) => {
		catchRejection(result);
		throw error;
	});
	return result;
}

/**
 * Returns a promise that settles like `source`, and keeps it in `unawaited` until user code awaits it
 * or attaches a callback. As with `mayIgnore`, it never causes an unhandled rejection.
 *
 * `await`, `then` and the combinators all read a promise's `constructor`, so a getter detects them. A
 * subclass would cut off async stack traces and could change the winner of Promise.race.
 */
export function trackUnawaited<T>(source: Promise<T>, unawaited: Set<Promise<unknown>>): Promise<T> {
	const result: Promise<T> = source.catch((error: unknown) => {
		if (unawaited.has(result)) {
			catchRejection(result);
			unawaited.add(result); // catchRejection has triggered the getter
		}
		throw error;
	});

	unawaited.add(result);
	return Object.defineProperty(result, "constructor", {
		get() {
			unawaited.delete(result);
			return Promise;
		},
	});
}

/** Like String, but a promise that the caller forgot to await cannot cause an unhandled rejection. */
export function toText(value: unknown): string {
	catchRejection(value);
	return String(value);
}

/** Returns a promise that never settles. A shared one would keep all the functions that await it in memory. */
export const never = (): Promise<never> => new Promise(() => {});
