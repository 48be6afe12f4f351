import { stringifyData } from "../../json.js";
import { encodeAttemptMessage, encodeAttemptList, type AttemptRef, type Message, type Welcome } from "../protocol.js";
import type { Attempt } from "./attempt.js";
import type { Executor } from "./executor.js";

/** How long an attempt runs before the agent sends its `start` message, in milliseconds. */
const reportStartAfter = 1000;
/**
 * How long an attempt may wait for a slot, in milliseconds.
 *
 * The leader sends extra jobs in advance when it expects jobs to be short. If they turn out to be
 * long, the agent rejects the waiting attempts so that an idle agent can run them. If no handler has
 * started for this long, the agent rejects all waiting attempts.
 */
const rejectQueuedAfter = 2000;
/** The maximum time between calls to `tick` while the agent has attempts, in milliseconds. */
const tickInterval = 100;
/** The time between calls to `tick` while the agent is idle and disconnected, in milliseconds. */
const idleTickInterval = 60_000;
/** A gap of this many milliseconds between checks suggests that the process was paused. */
const pauseThreshold = 10 * tickInterval;
/** The minimum time before an acknowledgment of a heartbeat or result is overdue, in milliseconds. */
const minAckTimeout = 1000;
/** The minimum time before unacknowledged log lines are resent, in milliseconds. */
const logResendInterval = 5000;
/** The minimum time between heartbeats when `requestHeartbeat` is called, in milliseconds. */
const minHeartbeatInterval = 200;
/** The node is unresponsive once a heartbeat acknowledgment is this many milliseconds overdue. */
const heartbeatAckGrace = 300;
/** The protocol's limit on a heartbeat's `kept_running` list. */
const maxKeptRunning = 100;

/**
 * Sends heartbeats and runs the agent's other periodic tasks: checking leases, sending start and
 * progress messages, and resending results. One timer serves all attempts.
 */
export class Heartbeats {
	#timer: NodeJS.Timeout | undefined;
	#stopped = false;
	/** Whether the agent is idle, in which case `tick` runs only when a heartbeat is due. */
	#ticksPaused = false;
	/** Whether to send a heartbeat as soon as `minHeartbeatInterval` allows. */
	#sendSoon = false;
	/** Whether to send a heartbeat at the next tick, regardless of `minHeartbeatInterval`. */
	#sendNow = false;
	/** When a heartbeat acknowledgment was first found to be overdue. */
	#ackOverdueSince: number | undefined;
	#lastCheckAt = 0;
	/** The attempts whose handlers have outlived their leases. */
	readonly #keptRunning: AttemptRef[] = [];
	/** The latest heartbeat, and how many entries of `#keptRunning` it listed. */
	#reported = { seq: 0, count: 0 };
	/** The highest dispatch sequence number received on any connection. */
	lastDispatchSeq = 0n;

	constructor(
		readonly executor: Executor,
		readonly gauges: () => Record<string, number>,
		/** Called when a heartbeat acknowledgment is still missing after the grace period. */
		readonly onUnresponsive: () => void,
	) {}

	/** Schedules the periodic checks in `tick` to run as soon as possible. */
	triggerTick(): void {
		this.#scheduleTick(0);
	}

	/** Resumes regular ticks when an idle agent receives an attempt. */
	resumeTicks(): void {
		if (this.#ticksPaused) {
			this.#ticksPaused = false;
			this.#scheduleTick(tickInterval);
		}
	}

	#scheduleTick(ms: number): void {
		clearTimeout(this.#timer);
		if (!this.#stopped) {
			this.#timer = setTimeout(() => this.tick(), ms);
		}
	}

	stop(): void {
		this.#stopped = true;
		clearTimeout(this.#timer);
	}

	/** Requests that the next heartbeat be sent soon, without waiting for the regular interval. */
	requestHeartbeat(): void {
		if (!this.#sendSoon) {
			this.#sendSoon = true;
			this.triggerTick();
		}
	}

	/**
	 * Checks the leases immediately if the process appears to have been paused. Call it before handling
	 * a message, so that an acknowledgment cannot hide a lease that expired during the pause.
	 */
	checkAfterPause(): void {
		if (this.executor.now() - this.#lastCheckAt > pauseThreshold) {
			this.#checkAttempts();
		}
	}

	/** Whether the acknowledgment of a heartbeat is overdue. */
	get ackOverdue(): boolean {
		const { oldestUnacked, heartbeatInterval } = this.executor.lease;
		if (oldestUnacked === undefined) {
			return false;
		}
		return this.executor.now() - oldestUnacked >= Math.max(heartbeatInterval, minAckTimeout);
	}

	/** Runs the periodic checks, sends a heartbeat if one is due, and schedules the next tick. */
	tick(): void {
		const { executor } = this;
		this.#checkAttempts();
		if (executor.connected && executor.queued > 0) {
			executor.fillSlots();
			this.#rejectStuckAttempts();
			this.#rejectAttemptsWithoutUnits();
		}

		const now = executor.now();
		let wait = idleTickInterval;
		if (executor.connected) {
			wait = this.#sendIfDue(now);
			this.#checkResponsive(now);
		}

		this.#ticksPaused = executor.empty && !this.#sendSoon && this.#ackOverdueSince === undefined;
		if (!this.#ticksPaused) {
			const leaseCheckInterval = Math.max(executor.lease.margin / 8, 10);
			wait = Math.min(wait, tickInterval, leaseCheckInterval);
		}
		this.#scheduleTick(Math.max(wait, 1));
	}

	/** Sends a heartbeat if one is due, and returns the time until the next regular one. */
	#sendIfDue(now: number): number {
		const { lastSentAt, heartbeatInterval } = this.executor.lease;
		const elapsed = now - lastSentAt;
		const isRequested = this.#sendNow || (this.#sendSoon && elapsed >= minHeartbeatInterval);
		if (isRequested || elapsed >= heartbeatInterval) {
			this.send();
			return heartbeatInterval;
		}
		return heartbeatInterval - elapsed;
	}

	/**
	 * Reports the node as unresponsive once an acknowledgment has been overdue for a grace period. If this process
	 * was paused, the acknowledgment may have arrived but not been read yet.
	 */
	#checkResponsive(now: number): void {
		if (!this.ackOverdue) {
			this.#ackOverdueSince = undefined;
			return;
		}

		this.#ackOverdueSince ??= now;
		if (now - this.#ackOverdueSince >= heartbeatAckGrace) {
			this.#ackOverdueSince = undefined;
			this.onUnresponsive();
		}
	}

	/**
	 * Checks the leases of running attempts and sends their start messages. It also resends logs
	 * and results whose acknowledgments are overdue.
	 */
	#checkAttempts(): void {
		const { executor } = this;
		const ackTimeout = 2 * executor.lease.heartbeatInterval;
		const now = executor.now();
		this.#lastCheckAt = now;

		for (const attempt of executor.allAttempts()) {
			if (attempt.phase === "running") {
				this.#checkLease(attempt, now);
				if (executor.connected) {
					this.#sendStartIfDue(attempt);
					attempt.logBuffer.resend(Math.max(ackTimeout, logResendInterval));
				}
				executor.queueLogs(attempt);
				continue;
			}

			// The result or its acknowledgment may have been lost in a leader change. Resending is
			// safe because the cluster deduplicates results.
			const isResultOverdue = attempt.phase === "ended" && now - attempt.sentAt > Math.max(ackTimeout, minAckTimeout);
			if (isResultOverdue && executor.connected) {
				executor.resend(attempt);
			}
		}
	}

	#sendStartIfDue(attempt: Attempt): void {
		const elapsed = performance.now() - (attempt.invocation.startedAt ?? Infinity);
		if (elapsed >= reportStartAfter && !attempt.startSent && !attempt.revoked) {
			attempt.startSent = true;
			this.executor.send(encodeAttemptMessage("start", attempt, { running_ms: Math.floor(elapsed) }));
		}
	}

	/**
	 * Sends the current lease deadline to the thread that runs the handler. If the lease has expired, it
	 * stops the handler instead, and reports a function handler that does not stop in time.
	 */
	#checkLease(attempt: Attempt, now: number): void {
		const { lease, events } = this.executor;
		const { invocation } = attempt;
		if (!lease.valid(attempt.lease, now)) {
			invocation.stop("lease_lost");
			attempt.leaseLostAt ??= now;
		} else if (!attempt.revoked) {
			invocation.renew(lease.deadline(attempt.lease));
			attempt.leaseLostAt = undefined; // the leader has not reassigned the job
		}

		const isOverdue = attempt.leaseLostAt !== undefined && now - attempt.leaseLostAt >= lease.margin / 2;
		const isStuck = isOverdue && invocation.startedAt !== undefined && !invocation.runner!.canKill;
		if (isStuck) {
			attempt.leaseLostAt = Infinity; // report it only once
			if (this.#keptRunning.length < maxKeptRunning) {
				this.#keptRunning.push({ job: attempt.job, fence: attempt.fence });
			}
			events.handlerStuck(attempt);
		}
	}

	/** Rejects queued attempts that have waited too long for a slot or for outbox space. */
	#rejectStuckAttempts(): void {
		const { executor } = this;
		const now = executor.now();
		const slotsFull = executor.running >= executor.slots;
		const isBlocked = slotsFull || executor.outboxFull;
		if (!isBlocked || !executor.lease.valid(0, now)) {
			return;
		}

		const reason = slotsFull
			? "all slots have been busy for too long"
			: "too many results are waiting to be acknowledged";
		const isStalled = now - executor.lastStartAt >= rejectQueuedAfter;
		executor.rejectQueued(reason, (attempt) => {
			const waitedTooLong = isStalled || now - attempt.receivedAt >= rejectQueuedAfter;
			return waitedTooLong && executor.isQueued(attempt);
		});
	}

	/** Rejects queued attempts that have waited too long for the units of a resource. */
	#rejectAttemptsWithoutUnits(): void {
		const { executor } = this;
		const now = executor.now();
		if (!executor.lease.valid(0, now)) {
			return;
		}

		executor.rejectQueued("an earlier attempt that has not stopped yet still holds the resources", (attempt) => {
			const lacksUnits = !executor.resources.fits(attempt.dispatch!.resources);
			return lacksUnits && now - attempt.receivedAt >= rejectQueuedAfter && executor.isQueued(attempt);
		});
	}

	/** Sends a heartbeat that lists the agent's attempts and unacknowledged results. */
	send(): void {
		const { executor } = this;
		this.#sendSoon = false;
		this.#sendNow = false;

		// The renewed lease starts at this timestamp. Take it before sending, so that the lease
		// expires on the agent before it expires on the leader.
		const seq = executor.lease.recordHeartbeat(executor.now());

		const { assigned, outbox } = executor.assignedAttempts();
		const gauges = stringifyData(this.gauges()); // a large gauge reaches this thread as a bigint
		this.#reported = { seq, count: this.#keptRunning.length };
		const keptRunning = this.#reported.count > 0 ? `"kept_running":${encodeAttemptList(this.#keptRunning)},` : "";
		const attempts = `"assigned":${encodeAttemptList(assigned)},"outbox":${encodeAttemptList(outbox)}`;
		executor.send(
			`{"heartbeat":{"seq":${seq},${keptRunning}${attempts},"last_dispatch_seq":${this.lastDispatchSeq},"gauges":${gauges}}}`,
		);
	}

	/** Handles a heartbeat acknowledgment, which renews the lease and may revoke attempts. */
	handleAck(ack: NonNullable<Message["heartbeat_ack"]>): void {
		const { executor } = this;
		this.recordDispatchSeq(ack.dispatch_seq);
		executor.revokeAll(ack.drop); // revoke before renewing the lease, so that a revoked attempt cannot start

		if (!executor.lease.valid(0, executor.now())) {
			// No handler could start while the lease was expired. Restart the stall timer, because
			// `#rejectStuckAttempts` would otherwise mistake that wait for busy slots and reject the whole queue.
			executor.lastStartAt = executor.now();
		}
		executor.lease.handleAck(ack.seq);

		for (const grown of ack.leases ?? []) {
			const attempt = executor.find(grown);
			if (attempt) {
				attempt.lease = Math.max(attempt.lease, grown.lease_ms);
			}
		}

		// The leader has received these reports of stuck handlers, so later heartbeats can omit them.
		if (ack.seq === this.#reported.seq) {
			this.#keptRunning.splice(0, this.#reported.count);
			this.#reported.count = 0;
		}

		this.#checkAttempts();
		executor.fillSlots();
	}

	/**
	 * Applies the lease terms and revocations in a welcome message.
	 *
	 * @param sent - When the agent sent its hello. The renewed lease starts at that time. Omit it for a
	 * repeated welcome on the same connection, which does not renew the lease.
	 */
	handleWelcome(welcome: Welcome, sent?: number): void {
		const { executor } = this;
		this.recordDispatchSeq(welcome.dispatch_seq);
		executor.revokeAll(welcome.drop);

		const terms = {
			length: welcome.lease_ms,
			margin: welcome.margin_ms,
			heartbeat: welcome.heartbeat_ms || Math.max(welcome.lease_ms / 3, tickInterval),
		};
		if (sent === undefined) {
			executor.lease.updateTerms(terms);
			this.requestHeartbeat();
		} else {
			executor.lease.renew(terms, sent);
			// The leader is waiting for this connection's first heartbeat, which lists the agent's attempts.
			this.#sendNow = true;
		}

		this.#ackOverdueSince = undefined;
		this.triggerTick();
	}

	/**
	 * Records the highest dispatch sequence number, which heartbeats report to the leader.
	 *
	 * Call it after adding the dispatched attempt. If a heartbeat has the number but does not list the
	 * attempt, the leader treats the attempt as lost.
	 */
	recordDispatchSeq(received: number | string | undefined): void {
		const seq = BigInt(received ?? 0);
		if (seq > this.lastDispatchSeq) {
			this.lastDispatchSeq = seq;
		}
	}
}
