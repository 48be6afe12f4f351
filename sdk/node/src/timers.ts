/** Waits, or rejects with the reason of `signal` when that is aborted first. */
export function sleep(ms: number, signal?: AbortSignal): Promise<void> {
	return new Promise((resolve, reject) => {
		if (signal?.aborted) {
			reject(signal.reason as Error);
			return;
		}
		const stop = () => {
			clearTimeout(timer);
			reject(signal?.reason as Error);
		};
		const timer = setTimeout(() => {
			signal?.removeEventListener("abort", stop);
			resolve();
		}, ms);
		signal?.addEventListener("abort", stop, { once: true });
	});
}

/** Resolves with `promise`, but after so many milliseconds anyway. */
export async function withTimeout(ms: number, promise: Promise<void>): Promise<void> {
	const over = new AbortController();
	await Promise.race([promise, sleep(ms, over.signal)]).finally(() => over.abort());
}

/**
 * Calls `late` after so many milliseconds, unless the function that it returns was called before. What has come
 * meanwhile is read first: this process may have stood still, and then it was not the other side that was late.
 */
export function deadline(ms: number, late: () => void): () => void {
	let over = false;
	const timer = setTimeout(() => setImmediate(() => setImmediate(() => over || late())), ms);
	return () => {
		over = true;
		clearTimeout(timer);
	};
}

const retryWindow = 60_000;
const minBackoff = 50;
const maxBackoff = 2000;

/**
 * Says whether, and after which pause, something that was interrupted is taken up again: for a
 * minute, with pauses that grow to two seconds.
 */
export class Backoff {
	#deadline = 0;
	#delay = minBackoff;

	/** Pauses, and returns true when a call that failed for a passing cause may be made again. */
	async retry(signal?: AbortSignal): Promise<boolean> {
		const now = performance.now();
		this.#deadline ||= now + retryWindow;
		if (now > this.#deadline) {
			return false;
		}
		const wait = (this.#delay / 2) * (1 + Math.random());
		this.#delay = Math.min(2 * this.#delay, maxBackoff);
		await sleep(wait, signal);
		return true;
	}
}
