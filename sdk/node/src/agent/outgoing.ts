import type { Attempt } from "./attempt.js";
import { aboutAttempt } from "./frames.js";

/** Where a new frame begins when there are many messages, in bytes; and how many it has at most. */
const softFrame = 128 << 10;
const maxMessages = 2000;
/** More than this is not given to a connection before it has taken what it has, in bytes. */
const maxBuffered = 256 << 10;

/** What frames are written to. */
export interface Link {
	readonly bufferedAmount: number;
	/** `done` is called when the frame has left, or never will. */
	send(frame: string, done: () => void): void;
}

class Frame {
	readonly messages: string[] = [];
	size = 0;

	/** Whether another `bytes` belong into the next frame. */
	full(bytes: number): boolean {
		return this.messages.length > 0 && (this.size + bytes > softFrame || this.messages.length >= maxMessages);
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
		const lines = attempt.lines.takeLines(softFrame - this.size);
		const messages = lines.length > 0 ? [aboutAttempt("log", attempt, { lines })] : [];
		const progress = attempt.lines.takeProgress();
		if (progress && !attempt.revoked) {
			messages.push(aboutAttempt("progress", attempt, progress));
		}
		this.messages.push(...messages);
		this.size += messages.reduce((sum, text) => sum + Buffer.byteLength(text), 0);
		return !attempt.lines.ready;
	}
}

/**
 * What waits to be sent, in three parts: control messages in order, results, and the attempts that have lines
 * or progress. Whatever comes while a frame is on its way goes into the next, and nothing waits for more.
 *
 * Control messages belong to a connection and are dropped with it. Results and lines stay with their attempts
 * until they are acknowledged, and are queued again for a new connection.
 */
export class Outgoing {
	#link: Link | undefined;
	#control: string[] = [];
	/** How many control messages have left. */
	#taken = 0;
	/** Each follows so many control messages: its job's output is among them, and the node takes none after a result. */
	#results: { attempt: Attempt; after: number }[] = [];
	readonly #logging = new Set<Attempt>();
	#due: "no" | "soon" | "now" = "no";
	/** Frames that have not left. */
	#writing = 0;
	#flushed: (() => void)[] = [];

	get connected(): boolean {
		return this.#link !== undefined;
	}

	/** Opens a connection with the results that were not acknowledged. */
	begin(link: Link, results: Attempt[]): void {
		this.#link = link;
		this.#control = [];
		this.#writing = 0;
		this.again(results);
	}

	/** Queues all results once more, for a new leader. */
	again(results: Attempt[]): void {
		this.#results = results.map((attempt) => ({ attempt, after: this.#taken + this.#control.length }));
		this.#soon();
	}

	end(): void {
		this.#link = undefined;
		this.#control = [];
		this.#results = [];
		this.#checkFlushed();
	}

	/** Queues a control message. Without a connection it is dropped. */
	send(message: string): void {
		if (this.#link) {
			this.#control.push(message);
			this.#now();
		}
	}

	/** Queues the result of an attempt. */
	report(attempt: Attempt): void {
		if (this.#link) {
			this.#results.push({ attempt, after: this.#taken + this.#control.length });
			this.#soon();
		}
	}

	/** Queues an attempt that has lines or progress. */
	touch(attempt: Attempt): void {
		if (attempt.lines.ready) {
			this.#logging.add(attempt);
			this.#soon();
		}
	}

	/** Resolves when everything queued has left, or the connection is gone. */
	flushed(): Promise<void> {
		return new Promise((resolve) => {
			this.#flushed.push(resolve);
			this.#soon();
		});
	}

	/** Writes when the handlers that run at the moment have said all that they have to say. */
	#soon(): void {
		if (this.#due === "no") {
			this.#due = "soon";
			setImmediate(() => this.#write());
		}
	}

	/** Writes before any handler begins. */
	#now(): void {
		if (this.#due !== "now") {
			this.#due = "now";
			queueMicrotask(() => this.#write());
		}
	}

	#write(): void {
		this.#due = "no";
		const link = this.#link;
		while (link && link === this.#link && link.bufferedAmount < maxBuffered) {
			const frame = this.#next();
			if (frame.length === 0) {
				break;
			}
			this.#writing++;
			link.send(`[${frame.join()}]`, () => {
				if (link === this.#link) {
					this.#writing--;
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
	#next(): string[] {
		const frame = new Frame();
		let n = 0;
		while (n < this.#control.length && frame.add(this.#control[n]!)) {
			n++;
		}
		this.#control.splice(0, n);
		this.#taken += n;
		for (n = 0; n < this.#results.length && this.#results[n]!.after <= this.#taken; n++) {
			const { attempt } = this.#results[n]!;
			if (!frame.addLines(attempt) || (!attempt.revoked && attempt.result !== undefined && !frame.add(attempt.result))) {
				break;
			}
		}
		this.#results.splice(0, n);
		for (const attempt of [...this.#logging]) {
			if (frame.full(1)) {
				break;
			}
			this.#logging.delete(attempt);
			if (!frame.addLines(attempt)) {
				this.#logging.add(attempt); // behind the others
			}
		}
		return frame.messages;
	}

	#checkFlushed(): void {
		const waiting = this.#control.length + this.#results.length + this.#logging.size + this.#writing;
		if (!this.#link || waiting === 0) {
			this.#flushed.splice(0).forEach((resolve) => resolve());
		}
	}
}
