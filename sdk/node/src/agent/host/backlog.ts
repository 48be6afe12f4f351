/** The limit of a `Backlog`, and the memory that each operation uses besides its data, in bytes. */
const maxBacklogBytes = 64 << 20;
const operationOverhead = 1 << 10;

/** Reports that a `Backlog` has rejected an operation. */
export class BacklogFullError extends RangeError {}

/** Limits the memory held by operations that a handler starts without awaiting the earlier ones. */
export class Backlog {
	#bytes = 0;

	/** Runs an operation that holds `bytes` bytes until it settles. Rejects with RangeError if the backlog is full. */
	async run(bytes: number, operation: () => Promise<void>): Promise<void> {
		const cost = bytes + operationOverhead;
		if (this.#bytes + cost > maxBacklogBytes) {
			throw new BacklogFullError(
				`more than ${maxBacklogBytes} bytes are waiting to be sent; await each send or checkpoint before you start the next`,
			);
		}
		this.#bytes += cost;
		try {
			await operation();
		} finally {
			this.#bytes -= cost;
		}
	}
}
