import { types } from "node:util";

import { catchRejection } from "../promises.js";
import type { Progress } from "../types.js";
import { StopError, type StopReason } from "./outcomes.js";
import { encodeAttemptMessage, type Dispatch, type AttemptRef, type Message } from "./protocol.js";
import type { JobDetails, HandlerSink } from "./job.js";
import { LogBuffer, type LogUsage } from "./log-buffer.js";
import { Backlog, JobOutput } from "./streams.js";

const maxCheckpointBytes = 256 << 10;
/**
 * How long to wait for an acknowledgment before resending a checkpoint, in milliseconds. A
 * checkpoint message can be lost in a disconnect or leader change.
 */
const checkpointRetryInterval = 1000;

/** The parts of the executor that an attempt uses. */
export interface AttemptHost {
	readonly logUsage: LogUsage;
	readonly connected: boolean;
	/** Queues a control message, or drops it if the agent is disconnected. */
	send(message: string): void;
	/** Queues the attempt's unsent log lines and progress. */
	queueLogs(attempt: Attempt): void;
	leaseLeft(attempt: Attempt): number;
}

/** Tracks an attempt from its dispatch until its result is acknowledged. */
export class Attempt implements AttemptRef, HandlerSink {
	readonly job: string;
	readonly fence: string;
	readonly logBuffer: LogBuffer;
	readonly output: JobOutput;
	readonly #abort = new AbortController();
	readonly #host: AttemptHost;

	/**
	 * A `waiting` attempt is in the agent's local queue. A `running` attempt's handler has not
	 * returned, although it may have been aborted. An `ended` attempt is waiting for its result to
	 * be acknowledged.
	 */
	phase: "waiting" | "running" | "ended" = "waiting";
	/**
	 * `startedAt` is when the handler started. `startDeadline` is the latest time at which the
	 * job's rate limit allows the handler to start. Both are in milliseconds, as returned by
	 * `LeaseClock.now`.
	 */
	startedAt = 0;
	startDeadline = Infinity;
	/** Whether the start message has been sent to the current leader on this connection. */
	startSent = false;
	/**
	 * The time at which the attempt was revoked, or undefined if it has not been revoked. The agent
	 * sends no result or progress for a revoked attempt.
	 */
	revokedAt: number | undefined;
	/** A newer attempt of the same job, which starts when this attempt's handler returns. */
	successor: Attempt | undefined;
	/**
	 * `result` is the encoded result message, and `sentAt` is when it was last queued for sending.
	 * `outboxSeq` is a sequence number that orders the agent's unacknowledged results by when they
	 * finished.
	 */
	result: string | undefined;
	sentAt = 0;
	outboxSeq = 0;
	/** The checkpoint that is waiting for an acknowledgment. */
	#pendingCheckpoint: { seq: number; done: (ack: { reason?: string }) => void } | undefined;
	#returned = false;
	#checkpointChain: Promise<unknown> = Promise.resolve();
	readonly #checkpointBacklog = new Backlog();
	#checkpointSeq = 0;

	constructor(
		/** Cleared when the handler returns, to free the payload. */
		public dispatch: Dispatch | undefined,
		readonly type: string,
		/**
		 * The job's own lease duration in milliseconds, or 0 if the job uses the session's lease
		 * duration.
		 */
		readonly lease: number,
		/** The time at which the dispatch message arrived. */
		readonly receivedAt: number,
		host: AttemptHost,
	) {
		this.job = dispatch!.job;
		this.fence = dispatch!.fence;
		this.logBuffer = new LogBuffer(host.logUsage);
		this.output = new JobOutput(this, host);
		this.#host = host;
	}

	get revoked(): boolean {
		return this.revokedAt !== undefined;
	}

	get signal(): AbortSignal {
		return this.#abort.signal;
	}

	/** The reason why the handler was aborted, if it was. */
	get stopCause(): StopError | undefined {
		return this.#abort.signal.reason as StopError | undefined;
	}

	stop(reason: StopReason, detail?: string): void {
		if (!this.#abort.signal.aborted) {
			this.#abort.abort(new StopError(reason, detail));
			this.logBuffer.signalSpace();
		}
	}

	writeLogLine(level: string, text: string, continued: boolean): void {
		this.logBuffer.add(level, text, continued);
		this.#host.queueLogs(this);
	}

	waitForLogSpace(): Promise<void> {
		return this.logBuffer.waitForSpace(() => this.#host.connected && !this.#abort.signal.aborted);
	}

	progress(progress: Progress): void {
		this.logBuffer.setProgress(progress);
		this.#host.queueLogs(this);
	}

	leaseLeft(): number {
		return this.#host.leaseLeft(this);
	}

	checkLease(): void {
		if (this.phase === "running" && this.leaseLeft() <= 0) {
			this.stop("lease_lost");
		}
	}

	send(part: unknown): Promise<void> {
		return this.output.send(part);
	}

	/** Yields nothing, because only calls have input. */
	async *input(): AsyncGenerator<unknown> {}

	checkpoint(data: string | Uint8Array): Promise<void> {
		if (typeof data !== "string" && !types.isUint8Array(data)) {
			catchRejection(data);
			throw new TypeError("a checkpoint must be a string or a Uint8Array");
		}
		const size = Buffer.byteLength(data);
		if (size > maxCheckpointBytes) {
			throw new RangeError(`the checkpoint is ${size} bytes; the limit is ${maxCheckpointBytes}`);
		}
		return this.#checkpointBacklog.run(size, () => {
			const copy = Buffer.from(data); // the handler may change the data
			// Chain the saves so that only one checkpoint is in flight.
			const save = this.#checkpointChain.then(() => this.#saveCheckpoint(copy));
			this.#checkpointChain = save.catch(() => undefined);
			return save;
		});
	}

	async #saveCheckpoint(data: Buffer): Promise<void> {
		const { signal } = this;
		signal.throwIfAborted();
		if (this.#returned) {
			throw new Error("cannot save a checkpoint after the handler has returned");
		}
		const seq = ++this.#checkpointSeq;
		const message = encodeAttemptMessage("checkpoint", this, { seq, data: data.toString("base64") });
		this.#host.send(message);
		const resendTimer = setInterval(() => this.#host.send(message), checkpointRetryInterval);
		let onAbort = () => {};
		try {
			const { reason } = await new Promise<{ reason?: string }>((resolve, reject) => {
				this.#pendingCheckpoint = { seq, done: resolve };
				onAbort = () => reject(signal.reason as Error);
				signal.addEventListener("abort", onAbort, { once: true });
			});
			if (reason) {
				throw new Error(`the checkpoint was rejected: ${reason}`);
			}
		} finally {
			clearInterval(resendTimer);
			signal.removeEventListener("abort", onAbort);
			this.#pendingCheckpoint = undefined;
		}
	}

	/** Stops accepting logs and checkpoints from the handler, and fails any pending checkpoint. */
	markReturned(): void {
		this.#returned = true;
		this.logBuffer.close();
		this.#pendingCheckpoint?.done({ reason: "the handler has returned" });
	}

	handleCheckpointAck(ack: NonNullable<Message["checkpoint_ack"]>): void {
		if (this.#pendingCheckpoint?.seq === ack.seq) {
			this.#pendingCheckpoint.done(ack);
		}
	}

	/** Returns the job fields that are passed to the handler. */
	jobDetails(): JobDetails<unknown> {
		const d = this.dispatch!;
		const id = (x: number | string | undefined) => (x === undefined ? undefined : String(x));
		return {
			id: d.job,
			fence: d.fence,
			type: d.type,
			queue: d.queue,
			attempt: d.attempt,
			maxAttempts: d.max_attempts,
			snoozed: d.snoozed ?? 0,
			priority: d.priority ?? 0,
			payload: d.payload_bytes === undefined ? d.payload : Buffer.from(d.payload_bytes, "base64"),
			lastCheckpoint: d.checkpoint === undefined ? undefined : Buffer.from(d.checkpoint, "base64"),
			createdAt: new Date(d.created_at_ms),
			timeout: d.timeout_ms || undefined,
			metadata: d.metadata ?? {},
			tags: d.tags ?? [],
			correlationId: d.correlation_id,
			traceparent: d.traceparent,
			schedule: d.schedule,
			tick: d.tick_ms ? new Date(d.tick_ms) : undefined,
			batch: id(d.batch),
			callbackOf: id(d.callback_of),
			isCall: false,
		};
	}
}
