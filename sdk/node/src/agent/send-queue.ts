import type { Attempt } from "./attempt.js";
import { encodeAttemptMessage } from "./protocol.js";

/** Where a new frame begins when there are many messages, in bytes; and how many it has at most. */
const targetFrameBytes = 128 << 10;
const maxFrameMessages = 2000;
/** More than this is not given to a connection before it has taken what it has, in bytes. */
const maxBuffered = 256 << 10;

/** What frames are written to. */
export interface FrameWriter {
	readonly bufferedAmount: number;
	/** `done` is called when the frame has left, or never will. */
	send(frame: string, done: () => void): void;
}

class FrameBuilder {
	readonly messages: string[] = [];
	size = 0;

	/** Whether another `bytes` belong into the next frame. */
	full(bytes: number): boolean {
		return this.messages.length > 0 && (this.size + bytes > targetFrameBytes || this.messages.length >= maxFrameMessages);
	}

	/** Adds a message, unless it belongs into the next frame. */
	add(message: string): boolean {
		const bytes = Buffer.byteLength(message);
		if (this.full(bytes)) {
			return false;
		}
		this.messages.push(message);
		this.size += bytes;
		return true;
	}

	/** Adds lines and progress of an attempt, as far as there is room. It reports whether that was all. */
	addLines(attempt: Attempt): boolean {
		if (this.full(1)) {
			return false;
		}
		const lines = attempt.logBuffer.takeLines(targetFrameBytes - this.size);
		const messages = lines.length > 0 ? [encodeAttemptMessage("log", attempt, { lines })] : [];
		const progress = attempt.logBuffer.takeProgress();
		if (progress && !attempt.revoked) {
			messages.push(encodeAttemptMessage("progress", attempt, progress));
		}
		this.messages.push(...messages);
		this.size += messages.reduce((sum, text) => sum + Buffer.byteLength(text), 0);
		return !attempt.logBuffer.hasUnsent;
	}
}

/**
 * What waits to be sent, in three parts: control messages in order, results, and the attempts that have lines
 * or progress. Whatever comes while a frame is on its way goes into the next, and nothing waits for more.
 *
 * Control messages belong to a connection and are dropped with it. Results and lines stay with their attempts
 * until they are acknowledged, and are queued again for a new connection.
 */
export class SendQueue {
	#writer: FrameWriter | undefined;
	#control: string[] = [];
	/** How many control messages have left. */
	#controlSent = 0;
	/** Each follows so many control messages: its job's output is among them, and the node takes none after a result. */
	#results: { attempt: Attempt; after: number }[] = [];
	readonly #pendingLogs = new Set<Attempt>();
	#writeScheduled: "no" | "soon" | "now" = "no";
	/** Frames that have not left. */
	#framesInFlight = 0;
	#flushWaiters: (() => void)[] = [];

	get connected(): boolean {
		return this.#writer !== undefined;
	}

	/** Opens a connection with the results that were not acknowledged. */
	startSession(link: FrameWriter, results: Attempt[]): void {
		this.#writer = link;
		this.#control = [];
		this.#framesInFlight = 0;
		this.requeueResults(results);
	}

	/** Queues all results once more, for a new leader. */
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

	/** Queues a control message. Without a connection it is dropped. */
	send(message: string): void {
		if (this.#writer) {
			this.#control.push(message);
			this.#writeNow();
		}
	}

	/** Queues the result of an attempt. */
	queueResult(attempt: Attempt): void {
		if (this.#writer) {
			this.#results.push({ attempt, after: this.#controlSent + this.#control.length });
			this.#writeSoon();
		}
	}

	/** Queues an attempt that has lines or progress. */
	queueLogs(attempt: Attempt): void {
		if (attempt.logBuffer.hasUnsent) {
			this.#pendingLogs.add(attempt);
			this.#writeSoon();
		}
	}

	/** Resolves when everything queued has left, or the connection is gone. */
	flushed(): Promise<void> {
		return new Promise((resolve) => {
			this.#flushWaiters.push(resolve);
			this.#writeSoon();
		});
	}

	/** Writes when the handlers that run at the moment have said all that they have to say. */
	#writeSoon(): void {
		if (this.#writeScheduled === "no") {
			this.#writeScheduled = "soon";
			setImmediate(() => this.#write());
		}
	}

	/** Writes before any handler begins. */
	#writeNow(): void {
		if (this.#writeScheduled !== "now") {
			this.#writeScheduled = "now";
			queueMicrotask(() => this.#write());
		}
	}

	#write(): void {
		this.#writeScheduled = "no";
		const link = this.#writer;
		while (link && link === this.#writer && link.bufferedAmount < maxBuffered) {
			const frame = this.#nextFrame();
			if (frame.length === 0) {
				break;
			}
			this.#framesInFlight++;
			link.send(`[${frame.join()}]`, () => {
				if (link === this.#writer) {
					this.#framesInFlight--;
					this.#write();
				}
			});
		}
		this.#checkFlushed();
	}

	/**
	 * Returns the messages of the next frame. Control messages come first, so that a heartbeat never waits for
	 * logs; then results, each after the lines of its attempt; then lines and progress of those that run.
	 */
	#nextFrame(): string[] {
		const frame = new FrameBuilder();
		let n = 0;
		while (n < this.#control.length && frame.add(this.#control[n]!)) {
			n++;
		}
		this.#control.splice(0, n);
		this.#controlSent += n;
		for (n = 0; n < this.#results.length && this.#results[n]!.after <= this.#controlSent; n++) {
			const { attempt } = this.#results[n]!;
			if (!frame.addLines(attempt) || (!attempt.revoked && attempt.result !== undefined && !frame.add(attempt.result))) {
				break;
			}
		}
		this.#results.splice(0, n);
		for (const attempt of [...this.#pendingLogs]) {
			if (frame.full(1)) {
				break;
			}
			this.#pendingLogs.delete(attempt);
			if (!frame.addLines(attempt)) {
				this.#pendingLogs.add(attempt); // behind the others
			}
		}
		return frame.messages;
	}

	#checkFlushed(): void {
		const waiting = this.#control.length + this.#results.length + this.#pendingLogs.size + this.#framesInFlight;
		if (!this.#writer || waiting === 0) {
			this.#flushWaiters.splice(0).forEach((resolve) => resolve());
		}
	}
}
