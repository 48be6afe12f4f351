import { encodeAttemptMessage } from "../protocol.js";
import type { Attempt } from "./attempt.js";
import { Notifier } from "./streams.js";

/** The target size of a frame, and the maximum number of messages in it. */
const targetFrameBytes = 128 << 10;
const maxFrameMessages = 2000;
/**
 * The send queue stops writing frames while the connection has at least this many bytes buffered.
 */
const maxBuffered = 256 << 10;

/** The connection to which frames are written. */
export interface FrameWriter {
	readonly bufferedAmount: number;
	/** Writes a frame, and calls `done` when the write has completed or failed. */
	send(frame: string, done: () => void): void;
}

class FrameBuilder {
	readonly messages: string[] = [];
	size = 0;

	/**
	 * Reports whether `bytes` more bytes would overfill the frame. An empty frame accepts any
	 * message.
	 */
	isFull(bytes = 1): boolean {
		if (this.messages.length === 0) {
			return false;
		}
		return this.size + bytes > targetFrameBytes || this.messages.length >= maxFrameMessages;
	}

	/** Adds a message if it fits, and reports whether it did. */
	add(message: string): boolean {
		const bytes = Buffer.byteLength(message);
		if (this.isFull(bytes)) {
			return false;
		}
		this.#append(message, bytes);
		return true;
	}

	#append(message: string, bytes = Buffer.byteLength(message)): void {
		this.messages.push(message);
		this.size += bytes;
	}

	/**
	 * Adds as much of an attempt's logs and progress as fits. Returns true if nothing remains
	 * unsent.
	 */
	addLines(attempt: Attempt): boolean {
		if (this.isFull()) {
			return false;
		}

		const lines = attempt.logBuffer.takeLines(targetFrameBytes - this.size);
		if (lines.length > 0) {
			this.#append(encodeAttemptMessage("log", attempt, { lines }));
		}

		const progress = attempt.logBuffer.takeProgress();
		if (progress && !attempt.revoked) {
			this.#append(encodeAttemptMessage("progress", attempt, progress));
		}
		return !attempt.logBuffer.hasUnsent;
	}

	/** Adds an attempt's remaining log lines and then its result, if it still has one. Returns true if all of that fits. */
	addResult(attempt: Attempt): boolean {
		if (!this.addLines(attempt)) {
			return false;
		}
		if (attempt.revoked || attempt.result === undefined) {
			return true;
		}
		return this.add(attempt.result);
	}
}

/**
 * Queues the agent's outgoing messages. The queue holds control messages, results, and a list of
 * the attempts that have unsent log lines or progress.
 *
 * Messages that arrive while a frame is being written go into the next frame. The queue never waits
 * to fill a frame.
 *
 * Control messages are dropped when the connection ends. Results and log lines are stored in their
 * attempts until they are acknowledged, so each new connection can queue them again.
 */
export class SendQueue {
	#writer: FrameWriter | undefined;
	#control: string[] = [];
	/** The number of control messages sent so far. */
	#controlSent = 0;
	/**
	 * The results that are waiting to be sent.
	 *
	 * A result must be sent after the job's output, because the node accepts no output after the
	 * result. Output is queued in `#control`, so a result waits for the control messages that were
	 * queued before it. It can be sent once `#controlSent` reaches the entry's `after` value.
	 */
	#results: { attempt: Attempt; after: number }[] = [];
	readonly #pendingLogs = new Set<Attempt>();
	#writeScheduled = false;
	/** The number of frames whose writes have not completed. */
	#framesInFlight = 0;
	readonly #flushWaiters = new Notifier();

	get connected(): boolean {
		return this.#writer !== undefined;
	}

	/** Starts a session, and queues the resent output and then the unacknowledged results. */
	startSession(writer: FrameWriter, results: Attempt[], output: string[] = []): void {
		this.#writer = writer;
		this.#control = output;
		this.#framesInFlight = 0;
		this.requeueResults(results);
	}

	/** Replaces the queued results, so that all of them are sent again to a new leader. */
	requeueResults(results: Attempt[]): void {
		this.#results = results.map((attempt) => ({ attempt, after: this.#controlSent + this.#control.length }));
		this.#writeSoon();
	}

	endSession(): void {
		this.#writer = undefined;
		this.#control = [];
		this.#results = [];
		this.#checkFlushed();
	}

	/** Queues a control message, or drops it if the agent is disconnected. */
	send(message: string): void {
		if (this.#writer) {
			this.#control.push(message);
			this.#writeSoon();
		}
	}

	queueResult(attempt: Attempt): void {
		if (this.#writer) {
			this.#results.push({ attempt, after: this.#controlSent + this.#control.length });
			this.#writeSoon();
		}
	}

	/** Schedules the attempt's unsent log lines and progress for sending, if there are any. */
	queueLogs(attempt: Attempt): void {
		if (attempt.logBuffer.hasUnsent) {
			this.#pendingLogs.add(attempt);
			this.#writeSoon();
		}
	}

	/** Discards the queued log lines. The caller must have detached the attempts' log buffers. */
	discardLogs(): void {
		for (const attempt of this.#pendingLogs) {
			attempt.logBuffer.takeLines(Infinity);
		}
		this.#pendingLogs.clear();
	}

	/** Resolves when all queued messages have been written or the connection is lost. */
	flushed(): Promise<void> {
		this.#writeSoon();
		return this.#flushWaiters.next();
	}

	/**
	 * Schedules a write with setImmediate, so that messages from the handlers that are currently
	 * running share a frame.
	 */
	#writeSoon(): void {
		if (!this.#writeScheduled) {
			this.#writeScheduled = true;
			setImmediate(() => this.#write());
		}
	}

	#write(): void {
		this.#writeScheduled = false;
		const writer = this.#writer;
		while (writer && this.#queued > 0 && writer.bufferedAmount < maxBuffered) {
			const frame = this.#nextFrame();
			if (frame.length === 0) {
				break;
			}

			this.#framesInFlight++;
			writer.send(`[${frame.join()}]`, () => {
				if (writer === this.#writer) {
					this.#framesInFlight--;
					this.#write();
				}
			});
		}
		this.#checkFlushed();
	}

	/**
	 * Returns the messages of the next frame. Control messages come first, so that logs never delay
	 * a heartbeat. Results come next, each preceded by its attempt's log lines. The logs and
	 * progress of other attempts fill the remaining space.
	 */
	#nextFrame(): string[] {
		const frame = new FrameBuilder();

		let controlCount = 0;
		for (const message of this.#control) {
			if (!frame.add(message)) {
				break;
			}
			controlCount++;
		}
		this.#control.splice(0, controlCount);
		this.#controlSent += controlCount;

		let resultCount = 0;
		for (const { attempt, after } of this.#results) {
			if (after > this.#controlSent || !frame.addResult(attempt)) {
				break;
			}
			resultCount++;
		}
		this.#results.splice(0, resultCount);

		const queued = [...this.#pendingLogs]; // a copy, because the loop adds to the set
		for (const attempt of queued) {
			if (frame.isFull()) {
				break;
			}
			this.#pendingLogs.delete(attempt);
			if (!frame.addLines(attempt)) {
				this.#pendingLogs.add(attempt); // move to the back of the queue
			}
		}
		return frame.messages;
	}

	get #queued(): number {
		return this.#control.length + this.#results.length + this.#pendingLogs.size;
	}

	#checkFlushed(): void {
		if (!this.#writer || this.#queued + this.#framesInFlight === 0) {
			this.#flushWaiters.wake();
		}
	}
}
