import type { Reporter } from "../messages.js";
import type { Chunk } from "../outcomes.js";
import { chunkOverhead } from "../protocol.js";

/**
 * Passes a handler's output to the core. A reply from the core costs more than the chunk, so each reply grants an
 * allowance of credit, within which chunks need none.
 */
export class ChunkSender {
	/** Whether a chunk was passed without a reply. The core may still hold it if log lines have used its credit. */
	hasUnconfirmed = false;
	#allowance = 0;
	#inFlight = 0;

	constructor(private readonly reporter: Reporter) {}

	/** Sends a chunk if the allowance covers it, and reports whether it did. */
	trySend(chunk: Chunk): boolean {
		const cost = chunk.size + chunkOverhead;
		if (cost > this.#allowance || this.#inFlight > 0) {
			return false;
		}

		this.#allowance -= cost;
		this.hasUnconfirmed = true;
		this.reporter.sendNow(chunk);
		return true;
	}

	/** Resolves when the core has sent the chunk. */
	async send(chunk: Chunk): Promise<void> {
		this.#allowance = 0;
		this.#inFlight++;
		try {
			this.#allowance = await this.reporter.send(chunk);
		} finally {
			this.#inFlight--;
		}
	}
}
