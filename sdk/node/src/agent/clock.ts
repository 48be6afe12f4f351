import { uptime } from "node:os";

/**
 * If the wall and monotonic clocks drift apart by more than this many milliseconds, the machine may
 * have been suspended.
 */
const maxClockDrift = 100;

/**
 * The clock that measures leases, in milliseconds.
 *
 * The cluster can reassign jobs while this machine is suspended, so suspended time must count
 * against the lease. On Linux, the monotonic clock pauses during suspend. LeaseClock therefore adds
 * the suspended time to the monotonic clock. Other platforms need no correction.
 */
export class LeaseClock {
	readonly #start = { wall: 0, monotonic: 0 };
	readonly #suspendedAtStart: number;
	#drift = 0;
	#suspendedSinceStart = 0;

	/**
	 * The parameters let tests replace the time sources. `read` returns the wall and monotonic
	 * times. `totalSuspended` returns a running total of the time that the machine has spent
	 * suspended. Only changes in that total matter, so it can start at any value.
	 */
	constructor(
		readonly read = () => ({ wall: Date.now(), monotonic: performance.now() }),
		readonly totalSuspended = process.platform === "linux" ? () => uptime() * 1000 - performance.now() : () => 0,
	) {
		this.#start = read();
		this.#suspendedAtStart = totalSuspended();
	}

	/**
	 * Returns the monotonic time plus the time spent suspended, in milliseconds.
	 *
	 * A suspend makes the wall clock jump ahead of the monotonic clock. When the difference between
	 * the two clocks changes, this method recomputes the suspended time from the system's uptime.
	 */
	now(): number {
		const { wall, monotonic } = this.read();
		const drift = wall - this.#start.wall - (monotonic - this.#start.monotonic);
		if (Math.abs(drift - this.#drift) > maxClockDrift) {
			this.#suspendedSinceStart = Math.max(this.#suspendedSinceStart, this.totalSuspended() - this.#suspendedAtStart);
			this.#drift = drift;
		}
		return monotonic + this.#suspendedSinceStart;
	}
}
