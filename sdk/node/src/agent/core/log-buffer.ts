import type { Progress } from "../../types.js";
import { Notifier } from "./streams.js";

/**
 * Buffer limits in bytes. Each attempt has two limits:
 *   - `maxUnackedBytes`, for lines that are sent but unacknowledged.
 *   - `maxUnsentBytes`, for unsent lines.
 *
 * If the buffers of all attempts together exceed `maxTotalBytes`, each of these two limits drops to
 * `minAttemptBytes`. A line counts as the size of its text plus `lineOverhead`.
 */
const maxUnackedBytes = 512 << 10;
const maxUnsentBytes = 512 << 10;
const maxTotalBytes = 32 << 20;
const minAttemptBytes = 8 << 10;
const lineOverhead = 64;
/** The minimum time between an attempt's progress messages, in milliseconds. */
const progressInterval = 100;

/** A log line in the protocol's format. */
export interface WireLogLine {
	seq: number;
	time_ms: number;
	level: string;
	text: string;
	continued?: true;
	dropped_lines?: number;
	dropped_bytes?: number;
}

/** The total size of the log lines buffered by all attempts of an agent. */
export interface LogUsage {
	bytes: number;
}

const lineSize = (line: WireLogLine) => Buffer.byteLength(line.text) + lineOverhead;

/**
 * Buffers the log lines and progress of one attempt. Log lines are kept until they are
 * acknowledged. Progress is kept until it is sent.
 *
 * When the buffer is full, it drops lines from the middle, because the first and last lines are the
 * most useful.
 */
export class LogBuffer {
	/** The unacknowledged lines, oldest first. The first `#sentCount` lines have been sent. */
	#lines: WireLogLine[] = [];
	#sentCount = 0;
	#bytes = 0;
	#unsentBytes = 0;
	#sentAt = 0;
	#progress: Progress | undefined;
	#progressAt = -Infinity;
	#closed = false;
	#detached = false;
	readonly #spaceWaiters = new Notifier();
	/** The sequence number of the last line. */
	seq = 0;

	constructor(readonly usage: LogUsage) {}

	/** Adds a line. Callers that support backpressure should also await `waitForSpace`. */
	add(level: string, text: string, continued: boolean): void {
		if (this.#closed) {
			return;
		}

		const line: WireLogLine = { seq: ++this.seq, time_ms: Date.now(), level, text };
		if (continued) {
			line.continued = true;
		}

		const size = lineSize(line);
		this.#lines.push(line);
		this.#bytes += size;
		this.#unsentBytes += size;
		this.usage.bytes += size;
		this.#enforceLimits();
	}

	/**
	 * Resolves when the buffer has space. It also resolves if the buffer is closed or the agent is
	 * disconnected, because waiting would not help then.
	 */
	async waitForSpace(connected: () => boolean): Promise<void> {
		while (this.#unsentBytes > maxUnsentBytes / 2 && !this.#closed && connected()) {
			await this.#spaceWaiters.next();
		}
	}

	/** Wakes the callers of `waitForSpace`, which then check their condition again. */
	signalSpace(): void {
		this.#spaceWaiters.wake();
	}

	setProgress(progress: Progress): void {
		if (!this.#closed) {
			this.#progress = progress;
		}
	}

	/** Whether there are unsent lines, or a progress update that is due. */
	get hasUnsent(): boolean {
		if (this.#sentCount < this.#lines.length) {
			return true;
		}
		return this.#progress !== undefined && performance.now() - this.#progressAt >= progressInterval;
	}

	/**
	 * Returns about `budget` bytes of unsent lines and marks them as sent. If there are unsent
	 * lines, at least one line is returned, even if it exceeds `budget`.
	 */
	takeLines(budget: number): WireLogLine[] {
		if (this.#sentCount === this.#lines.length) {
			return [];
		}

		let end = this.#sentCount;
		let size = 0;
		do {
			size += lineSize(this.#lines[end]!);
			end++;
		} while (end < this.#lines.length && size < budget);

		// Return copies of the lines, because `#dropMiddleLines` may later change the dropped_lines
		// and dropped_bytes fields of a buffered line.
		const taken = this.#lines.slice(this.#sentCount, end).map((line) => ({ ...line }));
		if (this.#sentCount === 0) {
			this.#sentAt = performance.now();
		}

		this.#sentCount = end;
		this.#unsentBytes -= size;
		this.signalSpace();
		if (this.#detached) {
			this.#removeFirst(end);
		}
		return taken;
	}

	takeProgress(): Progress | undefined {
		const progress = this.#progress;
		if (progress) {
			this.#progress = undefined;
			this.#progressAt = performance.now();
		}
		return progress;
	}

	/** Discards the sent lines up to and including `seq`. */
	acknowledge(seq: number): void {
		let count = 0;
		while (count < this.#sentCount && this.#lines[count]!.seq <= seq) {
			count++;
		}
		if (count > 0) {
			this.#removeFirst(count);
			this.#sentAt = performance.now();
		}
	}

	/**
	 * Marks the unacknowledged lines as unsent, so that they are sent again. Returns true if it
	 * marked any lines.
	 *
	 * `after` is the minimum time to wait for an acknowledgment, in milliseconds. If that time has
	 * not passed yet, the method does nothing.
	 */
	resend(after = 0): boolean {
		if (this.#sentCount === 0 || performance.now() - this.#sentAt < after) {
			return false;
		}
		this.#sentCount = 0;
		this.#unsentBytes = this.#bytes;
		return true;
	}

	/** Stops accepting lines and progress. */
	close(): void {
		this.#closed = true;
		this.signalSpace();
	}

	/**
	 * Prepares the buffer for the removal of its attempt. From here on, the buffer expects no
	 * acknowledgments. Lines that were already sent are discarded. Each unsent line is sent once
	 * and then discarded.
	 */
	detach(): void {
		this.close();
		this.#detached = true;
		this.#progress = undefined;
		this.#removeFirst(this.#sentCount);
	}

	#removeFirst(count: number): void {
		const freed = this.#lines.splice(0, count).reduce((sum, line) => sum + lineSize(line), 0);
		this.#sentCount -= count;
		this.#bytes -= freed;
		this.usage.bytes -= freed;
	}

	/** If the sent or the unsent lines exceed their limit, drops lines until they fill three quarters of it. */
	#enforceLimits(): void {
		const overBudget = this.usage.bytes > maxTotalBytes;
		const sentLimit = overBudget ? minAttemptBytes : maxUnackedBytes;
		const unsentLimit = overBudget ? minAttemptBytes : maxUnsentBytes;
		const before = this.#bytes;

		const sentBytes = this.#bytes - this.#unsentBytes;
		if (sentBytes > sentLimit) {
			const excess = sentBytes - 0.75 * sentLimit;
			const { lines, bytes } = this.#dropMiddleLines(0, this.#sentCount, excess);
			this.#sentCount -= lines;
			this.#bytes -= bytes;
		}

		if (this.#unsentBytes > unsentLimit) {
			const excess = this.#unsentBytes - 0.75 * unsentLimit;
			const { bytes } = this.#dropMiddleLines(this.#sentCount, this.#lines.length, excess);
			this.#unsentBytes -= bytes;
			this.#bytes -= bytes;
		}

		this.usage.bytes -= before - this.#bytes;
	}

	/**
	 * Frees about `bytes` bytes by dropping lines from the middle of `#lines.slice(from, to)`. The
	 * number and size of the dropped lines are recorded in the first line that follows them.
	 * Returns the number of lines dropped and the bytes freed.
	 */
	#dropMiddleLines(from: number, to: number, bytes: number): { lines: number; bytes: number } {
		const total = this.#lines.slice(from, to).reduce((sum, line) => sum + lineSize(line), 0);
		const maxHeadBytes = (total - bytes) / 2;
		let first = from;
		let headBytes = 0;
		while (first < to && headBytes + lineSize(this.#lines[first]!) <= maxHeadBytes) {
			headBytes += lineSize(this.#lines[first]!);
			first++;
		}

		let next = first;
		let freed = 0;
		let droppedLines = 0;
		let droppedBytes = 0;
		for (; next < to - 1 && freed < bytes; next++) {
			const line = this.#lines[next]!;
			freed += lineSize(line);
			droppedLines += (line.dropped_lines ?? 0) + 1;
			droppedBytes += (line.dropped_bytes ?? 0) + Buffer.byteLength(line.text);
		}

		if (next > first) {
			const after = this.#lines[next]!;
			after.dropped_lines = (after.dropped_lines ?? 0) + droppedLines;
			after.dropped_bytes = (after.dropped_bytes ?? 0) + droppedBytes;
			this.#lines.splice(first, next - first);
		}
		return { lines: next - first, bytes: freed };
	}
}
