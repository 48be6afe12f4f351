import { uptime } from "node:os";

/** What the two clocks may move against each other before that can mean a suspension, in milliseconds. */
const maxClockDrift = 100;

/**
 * The clock by which leases are measured, in milliseconds: the monotonic one, plus the time during which
 * the machine was suspended. On Linux the monotonic clock stands still then, while the cluster gives the
 * work away; elsewhere it goes on.
 */
export class LeaseClock {
	readonly #start = { wall: 0, monotonic: 0 };
	readonly #suspendedAtStart: number;
	#drift = 0;
	#suspendedSinceStart = 0;

	/** `read` returns both clocks, `totalSuspended` for how long the machine has been suspended since some moment. */
	constructor(
		readonly read = () => ({ wall: Date.now(), monotonic: performance.now() }),
		readonly totalSuspended = process.platform === "linux" ? () => uptime() * 1000 - performance.now() : () => 0,
	) {
		this.#start = read();
		this.#suspendedAtStart = totalSuspended();
	}

	/** The system is asked only when the clocks have moved against each other. */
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
