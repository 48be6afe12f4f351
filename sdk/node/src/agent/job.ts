import { StringDecoder } from "node:string_decoder";
import { Writable, type Readable } from "node:stream";

import { catchRejection } from "../promises.js";
import type { Progress } from "../types.js";
import type { ID } from "../scalars.js";
import { toNumber, toText } from "./convert.js";
import { describe, JobError, outcomeFromValue, toWireInteger, truncate, type Outcome } from "./outcomes.js";
import { abridge, maxLogLineBytes, splitLongLine, splitLines } from "./log-buffer.js";
import { BacklogFullError } from "./streams.js";

/** The level of a log line. Use "stdout" and "stderr" for the output of a subprocess. */
export type Level = "debug" | "info" | "warn" | "error" | "stdout" | "stderr";

const levels: readonly Level[] = ["debug", "info", "warn", "error", "stdout", "stderr"];

/** Returns `level` if the protocol defines it, and "info" otherwise. */
const knownLevel = (level: Level): Level => (levels.includes(level) ? level : "info");

/**
 * Receives a handler's logs, progress, checkpoints and output. There is one implementation for job
 * attempts and one for calls.
 */
export interface HandlerSink {
	/**
	 * Adds a log entry. If `continued` is true, `text` is only part of a line, and the next entry
	 * continues the same line.
	 */
	writeLogLine(level: string, text: string, continued: boolean): void;
	/** Resolves when the log buffer has space for more lines. */
	waitForLogSpace(): Promise<void>;
	progress(progress: Progress): void;
	checkpoint(data: string | Uint8Array): Promise<void>;
	leaseLeft(): number;
	/** Aborts the handler if its lease has expired. */
	checkLease(): void;
	send(part: unknown): Promise<void>;
	input(): AsyncGenerator<unknown>;
}

/** The fields of the job that a handler receives. */
export interface JobDetails<Payload> {
	/** The job's ID. */
	id: ID;
	/** The attempt's fencing token. It increases with each attempt, so an external system can use it to reject stale writes. */
	fence: ID;
	type: string;
	queue: string;
	/** The attempt number, starting at 1. */
	attempt: number;
	maxAttempts: number;
	/** The number of earlier attempts that were snoozed. */
	snoozed: number;
	priority: number;
	/** A JSON value, a Buffer for a binary payload, or undefined if the job has no payload. */
	payload: Payload;
	/** The last checkpoint that an earlier attempt saved. */
	lastCheckpoint: Buffer | undefined;
	/** When the job was submitted, according to the cluster's clock. */
	createdAt: Date;
	/** The attempt's time limit in milliseconds, or undefined for no limit. */
	timeout: number | undefined;
	metadata: Record<string, string>;
	tags: readonly string[];
	correlationId: string | undefined;
	/** The W3C trace context of the submission or call. */
	traceparent: string | undefined;
	/** The name of the schedule that created the job. */
	schedule: string | undefined;
	/** The scheduled time of the tick that created the job. */
	tick: Date | undefined;
	/** The ID of the batch that contains the job. */
	batch: ID | undefined;
	/** If this is a batch's callback job, such as its `on_success` job, the ID of that batch. */
	callbackOf: ID | undefined;
	/**
	 * True if the handler is serving a call instead of a job. Calls are not stored, and their `id`
	 * and `fence` are "0".
	 */
	isCall: boolean;
}

/** The argument of a handler: one attempt of a job, or a call. */
export interface RunningJob<Payload = unknown> extends Readonly<JobDetails<Payload>> {}

export class RunningJob<Payload = unknown> {
	readonly #sink: HandlerSink;
	readonly #signal: AbortSignal;
	/** The output streams that hold a partial line. */
	readonly #partialOutputs = new Set<LogLineWriter>();
	/** The number of output streams that are waiting for space in the log buffer. */
	#waitingOutputs = 0;
	/** Set once a chunk was dropped because too many were waiting. No later chunk is sent. */
	#overflow: BacklogFullError | undefined;
	readonly #pendingSends = new Set<Promise<void>>();
	/** When the job last yielded to the event loop, as returned by `performance.now`. */
	#yieldedAt = performance.now();

	constructor(details: JobDetails<Payload>, signal: AbortSignal, sink: HandlerSink) {
		Object.assign(this, details);
		this.#signal = signal;
		this.#sink = sink;
	}

	/**
	 * Calls a handler, encodes its result, and waits for the sends that it did not await. It also
	 * logs the partial lines of the output streams. Rejects if the handler throws, or if it has
	 * filled its backlog of chunks.
	 *
	 * @internal
	 */
	static async run(handler: (job: RunningJob) => unknown, job: RunningJob): Promise<Outcome> {
		try {
			const outcome = outcomeFromValue(await handler(job));
			await Promise.allSettled(job.#pendingSends);
			if (job.#overflow) {
				throw job.#overflow;
			}
			return outcome;
		} finally {
			job.#partialOutputs.forEach((output) => output.endLine());
		}
	}

	/**
	 * Runs an operation of the sink, and then yields to the event loop if the time slice is used
	 * up. Everything that a handler can await must use this method. An operation may settle without
	 * any I/O, for example while the agent is disconnected. A loop of such operations would block
	 * all timers and sockets, including those that stop the handler.
	 */
	async #yieldAfter<T>(operation: () => Promise<T>): Promise<T> {
		try {
			return await operation();
		} finally {
			if (performance.now() - this.#yieldedAt >= timeSlice) {
				await new Promise(setImmediate);
				this.#yieldedAt = performance.now();
			}
		}
	}

	/** Like `#yieldAfter`, but rejects if the handler is aborted. */
	#perform<T>(operation: () => Promise<T>): Promise<T> {
		const result = this.#yieldAfter(operation).then((value) => {
			this.#signal.throwIfAborted();
			return value;
		});
		result.catch(() => {}); // if the handler does not await the promise, an unhandled rejection would end the process
		return result;
	}

	/**
	 * A signal that is aborted when the handler must stop. Its `reason` is then a {@link
	 * StopError}. Pass the signal to the asynchronous operations that the handler awaits.
	 *
	 * Reading this property checks the lease, so `job.signal.aborted` is accurate even if the
	 * process has just been paused for longer than the lease.
	 */
	get signal(): AbortSignal {
		this.#sink.checkLease();
		return this.#signal;
	}

	/**
	 * Writes text to the job's log, one entry per line. The default level is "info".
	 *
	 * Lines are buffered until the cluster has stored them. If the buffer overflows, lines in the
	 * middle of the buffer are dropped, and the log records how many were dropped. If the text
	 * exceeds about 1 MiB or 16,384 lines, only its start and end are logged.
	 */
	log(text: string, level: Level = "info"): void {
		for (const line of splitLines(String(abridge(Buffer.isBuffer(text) ? text : toText(text))))) {
			this.#sink.writeLogLine(knownLevel(level), line.text, line.continued);
		}
	}

	/**
	 * Returns a stream that writes to the job's log and applies backpressure, as in
	 * `child.stdout.pipe(job.output("stdout"))`. If you pipe several sources into the stream, it
	 * ends after the last one. A stream error, such as a write after `end()` or a chunk that is
	 * neither text nor bytes, is written to the job's log and does not fail the attempt. Each chunk
	 * has the same size limit as the text of {@link log}. If you ignore backpressure, or one chunk
	 * has more lines than the log buffer holds, lines are dropped as they are for {@link log}.
	 *
	 * The stream stays open after the handler is aborted, so that a subprocess can log while it
	 * exits. To stop a `pipeline`, pass {@link signal} to it.
	 */
	output(level: Level): Writable {
		return new LogLineWriter(knownLevel(level), this.#sink, () => this.#waitForLogSpace(), this.#partialOutputs);
	}

	async #waitForLogSpace(): Promise<void> {
		const wait = ++this.#waitingOutputs <= maxWaitingWrites;
		await this.#yieldAfter(async () => (wait ? this.#sink.waitForLogSpace() : undefined));
		this.#waitingOutputs--;
	}

	/**
	 * Reports progress as a percentage from 0 to 100, with an optional message of up to 1 KiB.
	 * Frequent updates are coalesced.
	 */
	progress(percent: number, message?: string): void {
		this.#sink.progress({ percent: Math.min(Math.max(toNumber(percent) || 0, 0), 100), message: truncateProgress(message) });
	}

	/** Reports progress as a step count. For example, `progressStep(3, 10)` means step 3 of 10. */
	progressStep(n: number, of: number, message?: string): void {
		const [step, steps] = [toWireInteger(n), toWireInteger(of)];
		this.#sink.progress({ step, steps, percent: steps > 0 ? Math.min((step / steps) * 100, 100) : 0, message: truncateProgress(message) });
	}

	/**
	 * Saves up to 256 KiB for the job's next attempt, and resolves when the cluster has stored it.
	 * The next attempt receives the data in `lastCheckpoint`, regardless of how this attempt ends.
	 * Calls do not store checkpoints.
	 *
	 * @throws TypeError if the data is neither a string nor a Uint8Array.
	 * @throws RangeError if the data is too large, or if 64 MiB of earlier checkpoints are waiting.
	 * @throws {@link StopError} if the handler is aborted.
	 * @throws Error if the cluster rejects the checkpoint or the handler has already returned.
	 */
	checkpoint(data: string | Uint8Array): Promise<void> {
		return this.#perform(() => this.#sink.checkpoint(data));
	}

	/**
	 * The time remaining on the lease, in milliseconds. It increases whenever the cluster renews
	 * the lease. When it reaches 0, the handler must stop, because another agent may be running the
	 * job.
	 *
	 * A call has no lease, so the value is Infinity while the caller is waiting for the reply, and
	 * 0 otherwise.
	 */
	get leaseLeft(): number {
		return this.#sink.leaseLeft();
	}

	/**
	 * Streams one chunk of output to the caller of a call, or to the clients watching a job. It
	 * waits if the receiver is reading more slowly than the handler sends.
	 *
	 * @param part - A Uint8Array, which is sent as binary data, or a JSON value. The limit is 1
	 * MiB.
	 * @throws {@link StopError} if the handler is aborted.
	 * @throws {@link JobError} if the value is too large or cannot be encoded.
	 * @throws RangeError if 64 MiB of earlier chunks are waiting, each counted with 1 KiB of overhead.
	 * No further chunk is sent, and the attempt or call fails even if the handler returns normally.
	 */
	send(part: unknown): Promise<void> {
		return this.#perform(async () => {
			if (this.#overflow) {
				throw this.#overflow;
			}
			const sent = this.#sendOrReport(part);
			this.#pendingSends.add(sent);
			await sent.finally(() => this.#pendingSends.delete(sent));
		});
	}

	/** Sends a chunk. It also logs a failure, because the handler may not await the result. */
	async #sendOrReport(part: unknown): Promise<void> {
		try {
			await this.#sink.send(part);
		} catch (error) {
			if (!this.#overflow && (error instanceof BacklogFullError || error instanceof JobError)) {
				this.log(`a chunk was not sent: ${error.message}`, "warn");
				this.#overflow = error instanceof BacklogFullError ? error : undefined;
			}
			throw error;
		}
	}

	/**
	 * Yields the input that the caller streams to a call, as Buffers or JSON values. A job has no
	 * input, so nothing is yielded for a job.
	 *
	 * @throws {@link StopError} if the handler is aborted.
	 */
	async *input<Part = unknown>(): AsyncGenerator<Part> {
		const parts = this.#sink.input();
		for (;;) {
			const { done, value } = await this.#perform(() => parts.next());
			if (done) {
				return;
			}
			yield value as Part;
		}
	}
}

/**
 * How long a job's operations may run without yielding to the event loop, in milliseconds. Yielding
 * after every operation would send each log line in its own frame.
 */
const timeSlice = 1;

/** Truncates a progress message to 1 KiB. */
const truncateProgress = (message: string | undefined) => (message === undefined ? undefined : truncate(message, 1 << 10));

/**
 * Milliseconds to wait for a newline before logging a partial line. The wait is limited because the
 * partial line may be a prompt that never gets a newline.
 */
const partialLineTimeout = 1000;

/**
 * The maximum number of writes per stream, and of streams per job, that wait for space in the log
 * buffer. Further writes complete without waiting.
 */
const maxWaitingWrites = 1024;

/**
 * Logs each chunk as soon as it is written, so that only the log buffer holds text. Writable has no
 * limit on its queue. It receives a one-byte placeholder for each chunk, which provides the
 * backpressure and the callback.
 */
class LogLineWriter extends Writable {
	readonly #decoder = new StringDecoder();
	/** The streams that are piped into this one. */
	readonly #sources = new Set<Readable>();
	#partial = "";
	#timer: NodeJS.Timeout | undefined;
	#encoding: BufferEncoding = "utf8";

	constructor(
		readonly level: Level,
		readonly sink: HandlerSink,
		readonly waitForSpace: () => Promise<void>,
		/** Contains this stream while it holds a partial line. */
		readonly partialOutputs: Set<LogLineWriter>,
	) {
		super({ decodeStrings: false, highWaterMark: 1 });
		this.on("pipe", (source: Readable) => this.#sources.add(source));
		this.on("unpipe", (source: Readable) => this.#sources.delete(source));
		// Without a listener, an "error" event would end the process.
		this.on("error", (error) => {
			for (const line of splitLines(`the ${level} log stream failed: ${describe(error)}`)) {
				sink.writeLogLine("warn", line.text, line.continued);
			}
		});
	}

	/**
	 * Reports an invalid chunk as a stream error. Writable throws instead, and an exception inside
	 * `pipe` would end the process.
	 */
	override write(chunk: unknown, ...args: unknown[]): boolean {
		const callback = args.find((arg) => typeof arg === "function") as ((error?: unknown) => void) | undefined;
		try {
			if (!this.writable || (typeof chunk !== "string" && !ArrayBuffer.isView(chunk))) {
				catchRejection(chunk);
				// Let Writable report the error. It inspects an invalid chunk, so pass a small one.
				return super.write(this.writable ? (typeof chunk === "object" ? {} : undefined) : "", callback);
			}
			const encoding = typeof args[0] === "string" && args[0] !== "" ? (args[0] as BufferEncoding) : this.#encoding;
			this.#logChunk(typeof chunk !== "string" ? Buffer.from(chunk.buffer, chunk.byteOffset, chunk.byteLength) : encoding === "utf8" ? chunk : Buffer.from(chunk, encoding));
			if (this.writableLength < (callback ? maxWaitingWrites : 1)) {
				return super.write(".", "utf8", callback);
			}
			if (callback) {
				setImmediate(callback);
			}
		} catch (error) {
			this.destroy(error as Error);
			if (callback) {
				process.nextTick(callback, error);
			}
		}
		return false;
	}

	override setDefaultEncoding(encoding: BufferEncoding): this {
		super.setDefaultEncoding(encoding);
		this.#encoding = encoding;
		return this;
	}

	/** Ignores the call that `pipe` makes at the end of a source if another source is still open. */
	override end(...args: unknown[]): this {
		const ended = [...this.#sources].find((source) => source.readableEnded);
		if (ended && this.#sources.delete(ended) && this.#sources.size > 0 && args.length === 0) {
			return this;
		}
		if (args[0] !== undefined && args[0] !== null && typeof args[0] !== "function") {
			this.write(args[0], typeof args[1] === "string" ? args[1] : undefined);
		}
		return super.end(args.find((arg) => typeof arg === "function") as (() => void) | undefined);
	}

	override _write(_placeholder: unknown, _encoding: BufferEncoding, done: () => void): void {
		void this.waitForSpace().then(done);
	}

	#logChunk(chunk: string | Buffer): void {
		const text = abridge(chunk);
		const lines = (this.#partial + this.#decoder.write(typeof text === "string" ? Buffer.from(text) : text)).split("\n");
		this.#partial = lines.pop()!;
		for (const line of lines) {
			this.#emitLine(line.replace(/\r$/, ""), false);
		}
		if (this.#partial.length > maxLogLineBytes) {
			this.#emitPartial();
		}
		if (this.#partial === "") {
			this.#clearPartial();
		} else {
			this.#timer ??= setTimeout(() => this.#emitPartial(), partialLineTimeout).unref();
			this.partialOutputs.add(this);
		}
	}

	override _final(done: () => void): void {
		this.endLine();
		done();
	}

	/** Logs the buffered partial line as a complete line. */
	endLine(): void {
		this.#partial += this.#decoder.end();
		if (this.#partial !== "") {
			this.#emitLine(this.#partial, false);
		}
		this.#clearPartial();
	}

	/** Logs the buffered partial line and marks it as continued. */
	#emitPartial(): void {
		this.#emitLine(this.#partial, true);
		this.#clearPartial();
	}

	#clearPartial(): void {
		clearTimeout(this.#timer);
		this.#timer = undefined;
		this.#partial = "";
		this.partialOutputs.delete(this);
	}

	#emitLine(text: string, continued: boolean): void {
		const all = [...splitLongLine(text)];
		all.forEach((line, i) => this.sink.writeLogLine(this.level, line.text, line.continued || (continued && i === all.length - 1)));
	}
}

