const closed = -1n;

/**
 * Lets either thread of a worker prevent further handlers from starting. After the gate has closed,
 * the core can give an unstarted assignment to another worker without the risk that it runs twice.
 */
export class StartGate {
	/** `cell` is shared memory that holds the key of the last assignment that started, or `closed`. */
	constructor(readonly cell = new BigInt64Array(new SharedArrayBuffer(8))) {}

	/** Records that an assignment is starting. If the gate is closed, it blocks until the process is killed. */
	enter(key: number): void {
		if (Atomics.exchange(this.cell, 0, BigInt(key)) === closed) {
			Atomics.store(this.cell, 0, closed);
			Atomics.wait(this.cell, 0, closed);
		}
	}

	/**
	 * Closes the gate and returns the key of the last assignment that started. If that key equals
	 * `unlessStarted`, or the gate is already closed, it does nothing and returns undefined.
	 */
	close(unlessStarted?: number): number | undefined {
		const last = Atomics.load(this.cell, 0);
		if (last === closed || Number(last) === unlessStarted) {
			return undefined;
		}
		const previous = Atomics.compareExchange(this.cell, 0, last, closed);
		return previous === last ? Number(last) : undefined;
	}
}
