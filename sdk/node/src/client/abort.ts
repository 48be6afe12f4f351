/**
 * The option for aborting an operation. When the signal is aborted, the operation rejects with the
 * signal's reason. A write that has already been sent may still take effect.
 */
export interface Abortable {
	signal?: AbortSignal | undefined;
}

const callbacksBySignal = new WeakMap<AbortSignal, Set<() => void>>();

function notify(this: AbortSignal): void {
	callbacksBySignal.get(this)?.forEach((callback) => callback());
}

/**
 * Calls `callback` when the signal is aborted, and returns a function that unsubscribes. All
 * callbacks share one event listener, because Node.js prints a warning if a signal has more than ten.
 */
export function onAbort(signal: AbortSignal | undefined, callback: () => void): () => void {
	if (!signal) {
		return () => {};
	}

	const callbacks = callbacksBySignal.get(signal) ?? new Set();
	callbacks.add(callback);
	callbacksBySignal.set(signal, callbacks);
	signal.addEventListener("abort", notify); // has no effect if the listener is already registered

	return () => {
		if (callbacks.delete(callback) && callbacks.size === 0) {
			signal.removeEventListener("abort", notify);
		}
	};
}
