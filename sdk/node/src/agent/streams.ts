import { encodeResult } from "./outcomes.js";
import { encodeAttemptMessage, type AttemptRef, type Message } from "./protocol.js";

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

/**
 * Encodes a value as the "data" or "bytes" member of a chunk message. Returns undefined for null,
 * undefined and empty bytes.
 */
export function encodeChunk(part: unknown): { field: string; size: number; json: boolean } | undefined {
	const { result, result_bytes: bytes } = encodeResult(part);
	if (result !== undefined) {
		return { field: `"data":${result}`, size: Buffer.byteLength(result), json: true };
	}
	return bytes ? { field: `"bytes":"${bytes}"`, size: Buffer.byteLength(bytes, "base64"), json: false } : undefined;
}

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
			throw new BacklogFullError(`more than ${maxBacklogBytes} bytes are waiting to be sent; await each send or checkpoint before you start the next`);
		}
		this.#bytes += cost;
		try {
			await operation();
		} finally {
			this.#bytes -= cost;
		}
	}
}

/** Wakes waiters in FIFO order when the state changes. */
class Notifier {
	readonly #waiting: (() => void)[] = [];

	/** Waits for the next `wake`. Rejects if the signal is aborted. */
	async next(signal: AbortSignal): Promise<void> {
		signal.throwIfAborted();
		signal.addEventListener("abort", this.wake, { once: true });
		await new Promise<void>((resolve) => this.#waiting.push(resolve));
		signal.throwIfAborted();
	}

	readonly wake = (): void => this.#waiting.splice(0).forEach((resolve) => resolve());
}

/** Streams a job's output to the clients that are watching it. */
export class JobOutput {
	/** The size of the output so far, in bytes. It includes unsent chunks, so watchers see them as a gap. */
	length = 0;
	/** The offset of the next chunk that is sent. */
	#offset = 0;
	#credit = creditWindow;
	readonly #backlog = new Backlog();
	readonly #waiters = new Notifier();

	constructor(
		readonly attempt: AttemptRef & { readonly signal: AbortSignal; readonly phase: string; readonly logBuffer: { readonly seq: number } },
		readonly connection: { readonly connected: boolean; send(message: string): void },
	) {}

	/**
	 * Sends a chunk as soon as there is credit. Output produced while disconnected is dropped, and
	 * watchers see a gap.
	 */
	send(value: unknown): Promise<void> {
		const part = encodeChunk(value);
		return this.#backlog.run(part?.field.length ?? 0, () => this.#sendChunk(part));
	}

	async #sendChunk(part: ReturnType<typeof encodeChunk>): Promise<void> {
		const { attempt, connection } = this;
		attempt.signal.throwIfAborted();
		const size = part ? part.size + (part.json ? 1 : 0) : 0; // a newline follows each JSON value
		this.length += size;
		while (connection.connected && this.#credit <= 0) {
			await this.#waiters.next(attempt.signal);
		}
		attempt.signal.throwIfAborted();
		if (!part || attempt.phase !== "running") {
			return;
		}
		if (connection.connected) {
			this.#credit -= part.size + chunkOverhead;
			connection.send(`${encodeAttemptMessage("chunk", attempt, { offset: this.#offset, log_seq: attempt.logBuffer.seq }).slice(0, -2)},${part.field}}}`);
		}
		this.#offset += size;
	}

	addCredit(bytes: number): void {
		this.#credit += bytes;
		this.#waiters.wake();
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
	readonly #parts: unknown[] = [];
	#ended = false;
	readonly #waiters = new Notifier();

	add(chunk: NonNullable<Message["chunk"]>): void {
		if (chunk.bytes) {
			this.#parts.push(Buffer.from(chunk.bytes, "base64"));
		} else if (chunk.data !== undefined) {
			this.#parts.push(chunk.data);
		}
		this.#ended ||= chunk.end ?? false;
		this.#waiters.wake();
	}

	async *read(signal: AbortSignal, grantCredit: (bytes: number) => void): AsyncGenerator<unknown> {
		while (this.#parts.length > 0 || !this.#ended) {
			signal.throwIfAborted();
			if (this.#parts.length > 0) {
				yield this.#parts.shift();
			} else {
				grantCredit(creditWindow);
				await this.#waiters.next(signal);
			}
		}
	}
}
