import type { Progress } from "../../types.js";
import type { Reporter } from "../messages.js";
import type { Chunk } from "../outcomes.js";
import { encodeAttemptMessage, encodeStep, pollInterval, type AttemptRef, type Dispatch, type Message, type Step, type StepAck } from "../protocol.js";
import { Invocation } from "./invocation.js";
import { LogBuffer, type LogUsage } from "./log-buffer.js";
import { JobOutput } from "./streams.js";

/**
 * How long to wait for an acknowledgment before resending a checkpoint or step, in milliseconds. The
 * message can be lost in a disconnect or leader change.
 */
const resendInterval = 1000;
const checkpointKey = Symbol("checkpoint");

/** The parts of the executor that an attempt uses. */
export interface AttemptOwner {
	readonly logUsage: LogUsage;
	readonly connected: boolean;
	/** Queues a control message, or drops it if the agent is disconnected. */
	send(message: string): void;
	/** Queues the attempt's unsent log lines and progress. */
	queueLogs(attempt: Attempt): void;
}

/** Tracks an attempt from its dispatch until its result is acknowledged. */
export class Attempt implements AttemptRef, Reporter {
	readonly job: string;
	readonly fence: string;
	readonly logBuffer: LogBuffer;
	readonly output: JobOutput;
	readonly invocation: Invocation = new Invocation(this, () => this.#interrupt());
	readonly #owner: AttemptOwner;

	/**
	 * A `waiting` attempt is in the agent's local queue. A `running` attempt occupies a slot until
	 * none of its code can run, even if it was aborted. An `ended` attempt is waiting for its result to
	 * be acknowledged.
	 */
	phase: "waiting" | "running" | "ended" = "waiting";
	/** The latest time at which the job's rate limit allows the handler to start, as returned by `LeaseClock.now`. */
	startDeadline = Infinity;
	/** When the agent noticed that the lease of this running attempt had expired. */
	leaseLostAt: number | undefined;
	/** Whether the start message has been sent to the current leader on this connection. */
	startSent = false;
	/** The agent sends no result or progress for a revoked attempt. */
	revoked = false;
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
	/** The checkpoint and steps that are waiting for an acknowledgment. */
	#unacked: Map<string | symbol, { accepts(ack: StepAck): boolean; settle(ack?: StepAck): void }> | undefined;
	/** The unfinished child steps, each with its outcome if the leader pushed it between two requests. */
	#childSteps: Map<string, StepAck | undefined> | undefined;
	#lastCheckpoint: Promise<unknown> | undefined;
	#checkpointSeq = 0;
	#stepSeq = 0;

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
		owner: AttemptOwner,
	) {
		this.job = dispatch!.job;
		this.fence = dispatch!.fence;
		this.logBuffer = new LogBuffer(owner.logUsage);
		this.output = new JobOutput(this, owner);
		this.#owner = owner;
	}

	#interrupt(): void {
		this.logBuffer.signalSpace();
		this.output.waiters.wake();
		this.#unacked?.forEach(({ settle }) => settle());
	}

	writeLogLine(level: string, text: string, continued: boolean): void {
		this.logBuffer.add(level, text, continued);
		this.#owner.queueLogs(this);
	}

	waitForLogSpace(): Promise<void> {
		return this.logBuffer.waitForSpace(() => this.#owner.connected && this.invocation.active);
	}

	progress(progress: Progress): void {
		this.logBuffer.setProgress(progress);
		this.#owner.queueLogs(this);
	}

	send(chunk: Chunk): Promise<void> {
		return this.output.send(chunk);
	}

	/** Returns null, because only calls have input. */
	async readInput(): Promise<null> {
		return null;
	}

	async checkpoint(data: string): Promise<void> {
		// Chain the saves so that only one checkpoint is in flight.
		const save = () => {
			const seq = ++this.#checkpointSeq;
			return this.#sendUntilAcked(checkpointKey, encodeAttemptMessage("checkpoint", this, { seq, data }), (ack) => ack.seq === seq);
		};
		const { reason } = await (this.#lastCheckpoint = this.#lastCheckpoint?.then(save, save) ?? save());
		if (reason) {
			throw new Error(`the checkpoint was rejected: ${reason}`);
		}
	}

	async step(step: Step, poll: boolean): Promise<StepAck> {
		const { name, children, read } = step;
		const seq = ++this.#stepSeq;
		const send = (accepts: (ack: StepAck) => boolean) => this.#sendUntilAcked(name, encodeStep(this, step, seq), accepts, poll);
		if (read) {
			return send(({ page, reason }) => (page ? (page.offset ?? 0) === read.offset : Boolean(reason)));
		}
		if (!children) {
			return send((ack) => ack.seq === seq);
		}
		const isUnchanged = (ack: StepAck) => poll && ack.pending && (ack.created ?? 0) === children.offset;
		const open = (this.#childSteps ??= new Map());
		const pushed = open.get(name);
		open.set(name, undefined);
		const ack = pushed ?? (await send((ack) => ack.outcome !== undefined || (ack.seq === seq && !isUnchanged(ack))));
		if (!ack.pending) {
			open.delete(name);
		}
		return ack;
	}

	/** True if the attempt has sent a child step. */
	get hasChildren(): true | undefined {
		return this.#childSteps && true;
	}

	/** Handles the acknowledgment of a checkpoint or step. */
	handleAck(ack: NonNullable<Message["checkpoint_ack" | "step_ack"]>): void {
		if ("outcome" in ack && this.#childSteps?.has(ack.name)) {
			this.#childSteps.set(ack.name, ack);
		}
		const pending = this.#unacked?.get("name" in ack ? ack.name : checkpointKey);
		if (pending?.accepts(ack)) {
			pending.settle(ack);
		}
	}

	async #sendUntilAcked(key: string | symbol, message: string, accepts: (ack: StepAck) => boolean, poll = false): Promise<StepAck> {
		this.invocation.checkActive();
		if (!poll) {
			this.#owner.send(message);
		}
		const timer = setInterval(() => this.#owner.send(message), poll ? pollInterval : resendInterval);
		const unacked = (this.#unacked ??= new Map());
		const ack = await new Promise<StepAck | undefined>((settle) => unacked.set(key, { accepts, settle }));
		clearInterval(timer);
		unacked.delete(key);
		this.invocation.checkActive();
		return ack!;
	}
}
