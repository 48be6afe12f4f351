import { setImmediate, setTimeout } from "../real-time.js";

/**
 * How long signals are ignored after one has been handled, in milliseconds. Under a launcher such as
 * npm, one Ctrl-C arrives twice: from the terminal, and from the launcher.
 */
const duplicateWindow = 1000;

/**
 * Calls `drain` for the first SIGTERM or SIGINT, and `abort` for the second. The third has its default
 * effect. Returns a function that removes the listeners.
 */
export function onShutdownSignal(drain: () => void, abort: () => void): () => void {
	const actions = [drain, abort];
	let ignoring = false;
	const remove = () => void process.off("SIGTERM", listener).off("SIGINT", listener);

	function listener(): void {
		if (ignoring) return;
		ignoring = true;
		// If the event loop was blocked, the timer fires before a waiting duplicate is delivered.
		setTimeout(() => setImmediate(closeWindow), duplicateWindow).unref();
		actions.shift()?.();
	}

	function closeWindow(): void {
		ignoring = false;
		if (actions.length === 0) remove();
	}

	process.on("SIGTERM", listener).on("SIGINT", listener);
	return remove;
}

/** The `drain` functions of this process's running agents. */
const drains = new Set<() => void>();
let restarting = false;

function restart(): void {
	if (!restarting && process.listenerCount("SIGUSR2") > 1) {
		// The application has its own use for the signal. Some libraries act only if no other listener remains.
		process.off("SIGUSR2", restart);
		return;
	}
	restarting = true;
	drains.forEach((drain) => drain());
}

/**
 * Calls `drain` if SIGUSR2, which nodemon sends to restart a program, would end the process. The signal
 * takes effect once every agent has called the returned function.
 */
export function onRestartSignal(drain: () => void): () => void {
	if (drains.size === 0 && process.platform !== "win32") {
		process.prependListener("SIGUSR2", restart);
	}
	drains.add(drain);

	return () => {
		drains.delete(drain);
		if (drains.size > 0) return;
		process.off("SIGUSR2", restart);
		if (restarting) process.kill(process.pid, "SIGUSR2");
	};
}
