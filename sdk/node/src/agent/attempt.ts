import type { Progress } from "../documents.js";
import { StopError, type StopReason } from "./failures.js";
import { aboutAttempt, type Dispatch, type Held, type Message } from "./frames.js";
import type { JobDetails, Reporter } from "./job.js";
import { LineBuffer, type LogTotal } from "./lines.js";
import { JobOutput } from "./streams.js";

/** Bounds a checkpoint, in bytes. */
const maxCheckpoint = 256 << 10;
/**
 * After how long without an answer a checkpoint is sent again, in milliseconds: it may have been lost with a
 * connection or a leader.
 */
const saveAgain = 1000;

/** What an attempt needs of the agent. */
export interface Surroundings {
	readonly logs: LogTotal;
	readonly connected: boolean;
	/** Sends a message now, or never. */
	send(message: string): void;
	/** Has lines and progress of an attempt sent. */
	touch(attempt: Attempt): void;
	leaseLeft(attempt: Attempt): number;
}

/** One attempt that this agent holds, from its dispatch to the acknowledgement of its result. */
export class Attempt implements Held, Reporter {
	readonly job: string;
	readonly fence: string;
	readonly lines: LineBuffer;
	readonly output: JobOutput;
	readonly #stop = new AbortController();
	readonly #around: Surroundings;

	/**
	 * `waiting` is in the agent's own queue; `running` has a handler that has not returned, whatever it was told;
	 * `ended` waits for the acknowledgement of its result.
	 */
	phase: "waiting" | "running" | "ended" = "waiting";
	/** When the handler was called, and until when it must be, by the agent's clock. */
	started = 0;
	startBy = Infinity;
	/** The cluster was told that it runs, over this connection. */
	startSent = false;
	/** Nothing more is reported about the attempt, since that moment. */
	revokedAt: number | undefined;
	/** Another attempt of the job, which begins when this one has ended. */
	successor: Attempt | undefined;
	/** The message with the result, when it was sent last, and the place in the outbox. */
	result: string | undefined;
	sentAt = 0;
	order = 0;
	/** A checkpoint that waits for its answer. */
	#saving: { seq: number; done: (ack: { reason?: string }) => void } | undefined;
	#returned = false;
	#saves: Promise<unknown> = Promise.resolve();
	#saved = 0;

	constructor(
		/** Is forgotten when the handler has returned. */
		public dispatch: Dispatch | undefined,
		readonly type: string,
		/** The job's own lease, in milliseconds; 0 means the session's. */
		readonly lease: number,
		/** When the dispatch came. */
		readonly came: number,
		around: Surroundings,
	) {
		this.job = dispatch!.job;
		this.fence = dispatch!.fence;
		this.lines = new LineBuffer(around.logs);
		this.output = new JobOutput(this, around);
		this.#around = around;
	}

	get revoked(): boolean {
		return this.revokedAt !== undefined;
	}

	get signal(): AbortSignal {
		return this.#stop.signal;
	}

	/** Why the handler was told to stop. */
	get stopped(): StopError | undefined {
		return this.#stop.signal.reason as StopError | undefined;
	}

	stop(why: StopReason, detail?: string): void {
		if (!this.#stop.signal.aborted) {
			this.#stop.abort(new StopError(why, detail));
			this.lines.makeRoom();
		}
	}

	line(level: string, text: string, more: boolean): void {
		this.lines.add(level, text, more);
		this.#around.touch(this);
	}

	room(): Promise<void> {
		return this.lines.room(() => this.#around.connected && !this.#stop.signal.aborted);
	}

	progress(progress: Progress): void {
		this.lines.report(progress);
		this.#around.touch(this);
	}

	leaseLeft(): number {
		return this.#around.leaseLeft(this);
	}

	look(): void {
		if (this.phase === "running" && this.leaseLeft() <= 0) {
			this.stop("lease_lost");
		}
	}

	send(part: unknown): Promise<void> {
		return this.output.send(part);
	}

	/** Only calls have input. */
	async *input(): AsyncGenerator<unknown> {}

	checkpoint(data: Buffer): Promise<void> {
		// One at a time is under way.
		const save = this.#saves.then(() => this.#save(data));
		this.#saves = save.catch(() => undefined);
		return save;
	}

	async #save(data: Buffer): Promise<void> {
		if (data.length > maxCheckpoint) {
			throw new RangeError(`the checkpoint has ${data.length} bytes; the limit is ${maxCheckpoint}`);
		}
		const { signal } = this;
		signal.throwIfAborted();
		if (this.#returned) {
			throw new Error("the handler has returned");
		}
		const seq = ++this.#saved;
		const message = aboutAttempt("checkpoint", this, { seq, data: data.toString("base64") });
		this.#around.send(message);
		const again = setInterval(() => this.#around.send(message), saveAgain);
		let leave = () => {};
		try {
			const { reason } = await new Promise<{ reason?: string }>((resolve, reject) => {
				this.#saving = { seq, done: resolve };
				leave = () => reject(signal.reason as Error);
				signal.addEventListener("abort", leave, { once: true });
			});
			if (reason) {
				throw new Error(`the checkpoint was refused: ${reason}`);
			}
		} finally {
			clearInterval(again);
			signal.removeEventListener("abort", leave);
			this.#saving = undefined;
		}
	}

	/** The handler has returned: it says nothing more. */
	returned(): void {
		this.#returned = true;
		this.lines.close();
		this.#saving?.done({ reason: "the handler has returned" });
	}

	/** Takes the answer to a checkpoint. */
	saved(ack: NonNullable<Message["checkpoint_ack"]>): void {
		if (this.#saving?.seq === ack.seq) {
			this.#saving.done(ack);
		}
	}

	/** What its handler is told. */
	details(): JobDetails<unknown> {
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
			saved: d.checkpoint === undefined ? undefined : Buffer.from(d.checkpoint, "base64"),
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
			called: false,
		};
	}
}
