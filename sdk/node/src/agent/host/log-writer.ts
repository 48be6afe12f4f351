import { Writable, type Readable } from "node:stream";
import { StringDecoder } from "node:string_decoder";

import { catchRejection } from "../../promises.js";
import { clearTimeout, nextTick, setImmediate, setTimeout } from "../../real-time.js";
import type { Reporter } from "../messages.js";
import { describe } from "../outcomes.js";
import { abridge, maxLogLineBytes, minRedraws, splitLines, splitLongLine } from "./log-text.js";

/**
 * Milliseconds to wait for a newline before logging a partial line. The wait is limited because the
 * partial line may be a prompt that never gets a newline.
 */
const partialLineTimeout = 1000;
/** Replaces `partialLineTimeout` for a line that is being redrawn. */
const redrawInterval = 5000;
/** The ANSI sequence with which a nested progress bar, such as tqdm's, returns from its own row. */
const cursorUp = "\x1b[A";

/**
 * The maximum number of writes per stream, and of streams per job, that wait for space in the log
 * buffer. Further writes complete without waiting.
 */
export const maxWaitingWrites = 1024;

/**
 * Logs each chunk as soon as it is written, so that only the log buffer holds text. Writable has no
 * limit on its queue. It receives a one-byte placeholder for each chunk, which provides the
 * backpressure and the callback.
 */
export class LogLineWriter extends Writable {
	readonly #decoder = new StringDecoder();
	/** The streams that are piped into this one. */
	readonly #sources = new Set<Readable>();
	#partial = "";
	/** Whether the line ends with a carriage return, which starts a redraw unless a newline follows. */
	#afterReturn = false;
	#redraws = 0;
	/** How many newlines only lead back to the redrawn line, because it ends with `cursorUp`. */
	#rowsUp = 0;
	/** Whether a part of the line has been logged. */
	#isContinued = false;
	#timer: NodeJS.Timeout | undefined;
	#encoding: BufferEncoding = "utf8";

	constructor(
		readonly level: string,
		readonly sink: Pick<Reporter, "writeLogLine">,
		readonly waitForSpace: () => Promise<void>,
		/** Contains this stream while it holds a partial line. */
		readonly partialOutputs: Set<LogLineWriter>,
		/** Logs every state of a redrawn line. A call needs that, because its lines are its output. */
		readonly keepsRedraws: boolean,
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
			const isData = typeof chunk === "string" || ArrayBuffer.isView(chunk);
			if (!this.writable || !isData) {
				catchRejection(chunk);
				// Let Writable report the error. It inspects an invalid chunk, so pass a small one.
				const invalidChunk = typeof chunk === "object" ? {} : undefined;
				return super.write(this.writable ? invalidChunk : "", callback);
			}

			const encoding = typeof args[0] === "string" && args[0] !== "" ? (args[0] as BufferEncoding) : this.#encoding;
			if (typeof chunk === "string") {
				this.#logChunk(encoding === "utf8" ? chunk : Buffer.from(chunk, encoding));
			} else {
				this.#logChunk(Buffer.from(chunk.buffer, chunk.byteOffset, chunk.byteLength));
			}

			// The chunk is already logged. One waiting placeholder is enough for backpressure, so queue more only for callbacks.
			const maxPlaceholders = callback ? maxWaitingWrites : 1;
			if (this.writableLength < maxPlaceholders) {
				return super.write(".", "utf8", callback);
			}
			if (callback) {
				setImmediate(callback);
			}
		} catch (error) {
			this.destroy(error as Error);
			if (callback) {
				nextTick(callback, error);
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
		if (ended) {
			this.#sources.delete(ended);
			if (this.#sources.size > 0 && args.length === 0) {
				return this;
			}
		}

		const [chunk, encoding] = args;
		if (chunk !== undefined && chunk !== null && typeof chunk !== "function") {
			this.write(chunk, typeof encoding === "string" ? encoding : undefined);
		}
		return super.end(args.find((arg) => typeof arg === "function") as (() => void) | undefined);
	}

	override _write(_placeholder: unknown, _encoding: BufferEncoding, done: () => void): void {
		void this.waitForSpace().then(done);
	}

	#logChunk(chunk: string | Buffer): void {
		const text = abridge(chunk);
		const bytes = typeof text === "string" ? Buffer.from(text) : text;
		const lines = this.#decoder.write(bytes).split("\n");
		const rest = lines.pop()!;
		for (const line of lines) {
			this.#append(line);
			if (this.#rowsUp > 0) {
				this.#rowsUp--;
				continue;
			}
			this.#emitLine(this.#partial.replace(/\r$/, ""), false);
			this.#startLine();
		}
		this.#append(rest);

		if (this.#partial.length > maxLogLineBytes) {
			this.#emitPartial();
		}
		if (this.#partial === "") {
			this.#clearPartial();
		} else {
			const timeout = this.#redraws >= minRedraws ? redrawInterval : partialLineTimeout;
			this.#timer ??= setTimeout(() => this.#emitPartial(), timeout).unref();
			this.partialOutputs.add(this);
		}
	}

	/** Adds text without a newline to the partial line, and drops the states that it overwrites. */
	#append(text: string): void {
		const states = this.keepsRedraws ? [text] : text.split("\r");
		for (const [i, state] of states.entries()) {
			this.#afterReturn ||= i > 0;
			if (state !== "" && this.#afterReturn) {
				this.#startRedraw();
			}
			this.#partial += state;
		}

		if (text !== "" && this.#redraws > 0) {
			this.#rowsUp = 0;
			while (text.endsWith(cursorUp, text.length - this.#rowsUp * cursorUp.length)) {
				this.#rowsUp++;
			}
		}
	}

	/** Prepares for the line's next state. The carriage return stays if any earlier text does. */
	#startRedraw(): void {
		this.#afterReturn = false;
		this.#redraws++;
		if (this.#redraws < minRedraws) {
			this.#partial += "\r";
		} else {
			this.#partial = this.#isContinued ? "\r" : "";
		}
	}

	#startLine(): void {
		this.#partial = "";
		this.#afterReturn = false;
		this.#redraws = 0;
		this.#isContinued = false;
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
		this.#isContinued = true;
		this.#clearPartial();
	}

	#clearPartial(): void {
		clearTimeout(this.#timer);
		this.#timer = undefined;
		this.#partial = "";
		this.partialOutputs.delete(this);
	}

	#emitLine(text: string, continued: boolean): void {
		const pieces = [...splitLongLine(text)];
		pieces.forEach((piece, i) => {
			const isLast = i === pieces.length - 1;
			this.sink.writeLogLine(this.level, piece.text, piece.continued || (isLast && continued));
		});
	}
}
