import { uptime } from "node:os";

import { hrtime } from "../real-time.js";

/**
 * If the wall and monotonic clocks drift apart by more than this many milliseconds, the machine may
 * have been suspended.
 */
const maxClockDrift = 100;

/** On Bun and Deno, the system's uptime is rounded to this many milliseconds. */
const uptimeResolution = 1000;

/**
 * The clock that measures leases, in milliseconds. The cluster can reassign jobs while this machine
 * is suspended, so suspended time must count against the lease.
 */
export interface LeaseClock {
	/** Pass this value to the clocks of other threads and processes, so that they show the same time. */
	readonly origin: number;
	now(): number;
}

export function createLeaseClock(origin?: number): LeaseClock {
	return process.versions["bun"] || process.versions["deno"] ? new UptimeClock(origin) : new MonotonicClock(origin);
}

/**
 * The lease clock of Bun and Deno, whose monotonic clocks start at zero in each thread and can pause
 * during suspend. It follows the wall clock, but stays within a second of the system's uptime, which
 * includes suspended time and does not change when the wall clock is set.
 */
export class UptimeClock implements LeaseClock {
	readonly origin: number;

	constructor(
		origin?: number,
		readonly read = () => ({ wall: Date.now(), sinceBoot: uptime() * 1000 }),
	) {
		const { wall, sinceBoot } = read();
		this.origin = origin ?? wall - sinceBoot;
	}

	now(): number {
		const { wall, sinceBoot } = this.read();
		return Math.min(Math.max(wall - this.origin, sinceBoot - uptimeResolution), sinceBoot + uptimeResolution);
	}
}

/** Returns the system's monotonic time in milliseconds. Unlike `performance.now`, it is the same in all processes. */
function monotonicTime(): number {
	const [seconds, nanoseconds] = hrtime();
	return seconds * 1e3 + nanoseconds / 1e6;
}

/**
 * The lease clock of Node.js. On Linux, the monotonic clock pauses during suspend, so this class adds
 * the suspended time. The clocks of macOS (mach_continuous_time) and Windows (QueryPerformanceCounter)
 * keep running.
 */
export class MonotonicClock implements LeaseClock {
	#drift = Infinity;
	#suspendedSinceOrigin = 0;
	readonly origin: number;

	/**
	 * `read` and `totalSuspended` let tests replace the time sources. `read` returns the wall and
	 * monotonic times. `totalSuspended` returns a running total of the time that the machine has spent
	 * suspended. Only changes in that total matter, so it can start at any value.
	 */
	constructor(
		origin?: number,
		readonly read = () => ({ wall: Date.now(), monotonic: monotonicTime() }),
		readonly totalSuspended = process.platform === "linux" ? () => uptime() * 1000 - monotonicTime() : () => 0,
	) {
		// A delay between reading the two clocks makes a sample too low.
		this.origin = origin ?? Math.max(totalSuspended(), totalSuspended());
	}

	/**
	 * Returns the monotonic time plus the time spent suspended, in milliseconds.
	 *
	 * A suspend makes the wall clock jump ahead of the monotonic clock. When the difference between
	 * the two clocks changes, this method recomputes the suspended time from the system's uptime.
	 */
	now(): number {
		const { wall, monotonic } = this.read();
		const drift = wall - monotonic;
		if (Math.abs(drift - this.#drift) > maxClockDrift) {
			this.#suspendedSinceOrigin = Math.max(this.#suspendedSinceOrigin, this.totalSuspended() - this.origin);
			this.#drift = drift;
		}
		return monotonic + this.#suspendedSinceOrigin;
	}
}
