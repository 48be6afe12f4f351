import type { Chunk } from "../outcomes.js";
import { encodeAttemptMessage, type AttemptRef, type InputChunk, type Message } from "../protocol.js";
import type { Invocation } from "./invocation.js";

/**
 * The fixed flow control cost of each chunk, in bytes. A chunk uses this much credit in addition to
 * the size of its content.
 */
export const chunkOverhead = 64;
/**
 * The flow control window, in bytes. It applies in both directions:
 *   - On each new connection, an attempt may send this much output before it needs more credit.
 *   - When a call's handler needs more input, the agent lets the caller send this much more.
 */
const creditWindow = 256 << 10;

/** Wakes waiters in FIFO order when the state changes. */
export class Notifier {
	#waiting: (() => void)[] | undefined;

	/** Waits for the next `wake`. */
	next(): Promise<void> {
		return new Promise((resolve) => {
			this.#waiting ??= [];
			this.#waiting.push(resolve);
		});
	}

	wake(): void {
		this.#waiting?.splice(0).forEach((resolve) => resolve());
	}
}

/** Streams a job's output to the clients that are watching it. */
export class JobOutput {
	/** The size of the output so far, in bytes. It includes unsent chunks, so watchers see them as a gap. */
	length = 0;
	/** The offset of the next chunk that is sent. */
	#offset = 0;
	#credit = creditWindow;
	readonly waiters = new Notifier();

	constructor(
		readonly attempt: AttemptRef & { readonly invocation: Invocation; readonly logBuffer: { readonly seq: number } },
		readonly connection: { readonly connected: boolean; send(message: string): void },
	) {}

	/**
	 * Sends a chunk as soon as there is credit. Output produced while disconnected is dropped, and
	 * watchers see a gap.
	 */
	async send(part: Chunk): Promise<void> {
		const { attempt, connection } = this;
		attempt.invocation.checkActive();
		const size = part.size + (part.json ? 1 : 0); // a newline follows each JSON value
		this.length += size;

		while (connection.connected && this.#credit <= 0) {
			await this.waiters.next();
			attempt.invocation.checkActive();
		}

		if (connection.connected) {
			this.#credit -= part.size + chunkOverhead;
			const header = encodeAttemptMessage("chunk", attempt, { offset: this.#offset, log_seq: attempt.logBuffer.seq });
			connection.send(`${header.slice(0, -2)},${part.field}}}`); // the field is already JSON
		}
		this.#offset += size;
	}

	addCredit(bytes: number): void {
		this.#credit += bytes;
		this.waiters.wake();
	}

	handleDisconnect(): void {
		this.addCredit(creditWindow - this.#credit);
	}
}

/**
 * Buffers the input that a caller streams to a handler. The caller gets more credit only after the
 * handler has read all buffered input.
 */
export class CallInput {
	readonly #parts: InputChunk[] = [];
	#ended = false;
	readonly waiters = new Notifier();

	add(chunk: NonNullable<Message["chunk"]>): void {
		if (chunk.bytes || chunk.data !== undefined) {
			this.#parts.push(chunk);
		}
		this.#ended ||= chunk.end ?? false;
		this.waiters.wake();
	}

	/** Returns the next part, or null at the end of the input. */
	async read(invocation: Invocation, grantCredit: (bytes: number) => void): Promise<InputChunk | null> {
		while (this.#parts.length === 0 && !this.#ended) {
			invocation.checkActive();
			grantCredit(creditWindow);
			await this.waiters.next();
		}
		return this.#parts.shift() ?? null;
	}
}
