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
	lastMessageNumber = 0n;

	constructor(
		readonly exec: Executor,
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
		if (this.exec.now() - this.#lastCheckAt > 10 * tickInterval) {
			this.#checkAttempts();
		}
	}

	/** Whether the acknowledgment of a heartbeat is overdue. */
	get ackOverdue(): boolean {
		const { lease } = this.exec;
		return (
			lease.oldestUnacked !== undefined &&
			this.exec.now() - lease.oldestUnacked >= Math.max(lease.heartbeatInterval, 1000)
		);
	}

	/** Runs the periodic checks, sends a heartbeat if one is due, and schedules the next tick. */
	tick(): void {
		const { exec } = this;
		this.#checkAttempts();
		if (exec.connected && exec.queued > 0) {
			exec.fillSlots();
			this.#rejectStuckAttempts();
		}

		const { lease } = exec;
		const now = exec.now();
		let wait = 60_000;
		if (exec.connected) {
			const since = now - lease.lastSentAt;
			if (since >= lease.heartbeatInterval || this.#sendNow || (this.#sendSoon && since >= minHeartbeatInterval)) {
				this.send();
				wait = lease.heartbeatInterval;
			} else {
				wait = lease.heartbeatInterval - since;
			}
			// Wait for a grace period before treating the node as unresponsive. If this process was
			// paused, the acknowledgment may have arrived but not been read yet.
			this.#ackOverdueSince = this.ackOverdue ? (this.#ackOverdueSince ?? now) : undefined;
			if (this.#ackOverdueSince !== undefined && now - this.#ackOverdueSince >= heartbeatAckGrace) {
				this.#ackOverdueSince = undefined;
				this.onUnresponsive();
			}
		}

		this.#ticksPaused = exec.empty && !this.#sendSoon && this.#ackOverdueSince === undefined;
		if (!this.#ticksPaused) {
			wait = Math.min(wait, tickInterval, Math.max(lease.margin / 8, 10));
		}
		this.#scheduleTick(Math.max(wait, 1));
	}

	/**
	 * Checks the leases of running attempts and sends their start messages. It also resends logs
	 * and results whose acknowledgments are overdue.
	 */
	#checkAttempts(): void {
		const { exec } = this;
		const { lease } = exec;
		const now = (this.#lastCheckAt = exec.now());
		for (const attempt of exec.allAttempts()) {
			if (attempt.phase === "running") {
				this.#checkLease(attempt, now);
				const elapsed = performance.now() - (attempt.invocation.startedAt ?? Infinity);
				if (exec.connected && !attempt.startSent && elapsed >= reportStartAfter && !attempt.revoked) {
					attempt.startSent = true;
					exec.send(encodeAttemptMessage("start", attempt, { running_ms: Math.floor(elapsed) }));
				}
				if (exec.connected) {
					attempt.logBuffer.resend(Math.max(2 * lease.heartbeatInterval, logResendInterval));
				}
				exec.queueLogs(attempt);
			} else if (
				attempt.phase === "ended" &&
				exec.connected &&
				now - attempt.sentAt > Math.max(2 * lease.heartbeatInterval, 1000)
			) {
				// Resend the result. The result or its acknowledgment may have been lost in a
				// leader change. Resending is safe because the cluster deduplicates results.
				exec.resend(attempt);
			}
		}
	}

	/**
	 * Sends the current lease deadline to the thread that runs the handler. If the lease has expired, it
	 * stops the handler instead, and reports a function handler that does not stop in time.
	 */
	#checkLease(attempt: Attempt, now: number): void {
		const { lease, events } = this.exec;
		const { invocation } = attempt;
		if (!lease.valid(attempt.lease, now)) {
			invocation.stop("lease_lost");
			attempt.leaseLostAt ??= now;
		} else if (!attempt.revoked) {
			invocation.renew(lease.deadline(attempt.lease));
			attempt.leaseLostAt = undefined; // the leader has not reassigned the job
		}

		const overdue = now - (attempt.leaseLostAt ?? Infinity) >= lease.margin / 2;
		if (overdue && invocation.startedAt !== undefined && !invocation.runner!.canKill) {
			attempt.leaseLostAt = Infinity; // report it only once
			if (this.#keptRunning.length < maxKeptRunning) {
				this.#keptRunning.push({ job: attempt.job, fence: attempt.fence });
			}
			events.handlerStuck(attempt);
		}
	}

	/** Rejects queued attempts that have waited too long for a slot or for outbox space. */
	#rejectStuckAttempts(): void {
		const { exec } = this;
		const now = exec.now();
		const stuck =
			exec.running >= exec.slots
				? "all slots have been busy for too long"
				: exec.outboxFull
					? "too many results are waiting to be acknowledged"
					: "";
		if (stuck !== "" && exec.lease.valid(0, now)) {
			const all = now - exec.lastStartAt >= rejectQueuedAfter;
			exec.rejectQueued(
				stuck,
				(attempt) => (all || now - attempt.receivedAt >= rejectQueuedAfter) && exec.isQueued(attempt),
			);
		}
	}

	/** Sends a heartbeat that lists the agent's attempts and unacknowledged results. */
	send(): void {
		const { exec } = this;
		this.#sendSoon = this.#sendNow = false;
		// The renewed lease starts at this timestamp. Take it before sending, so that the lease
		// expires on the agent before it expires on the leader.
		const seq = exec.lease.recordHeartbeat(exec.now());

		const { assigned, outbox } = exec.assignedAttempts();
		const gauges = JSON.stringify(this.gauges());
		this.#reported = { seq, count: this.#keptRunning.length };
		const keptRunning = this.#reported.count > 0 ? `"kept_running":${encodeAttemptList(this.#keptRunning)},` : "";
		exec.send(
			`{"heartbeat":{"seq":${seq},${keptRunning}"assigned":${encodeAttemptList(assigned)},"outbox":${encodeAttemptList(outbox)},"last_dispatch_seq":${this.lastMessageNumber},"gauges":${gauges}}}`,
		);
	}

	/** Handles a heartbeat acknowledgment, which renews the lease and may revoke attempts. */
	handleAck(ack: NonNullable<Message["heartbeat_ack"]>): void {
		const { exec } = this;
		this.recordMessageNumber(ack.dispatch_seq);
		exec.revokeAll(ack.drop); // revoke before renewing the lease, so that a revoked attempt cannot start

		if (!exec.lease.valid(0, exec.now())) {
			// Handlers were waiting for the lease, not for slots, so do not reject the whole queue.
			exec.lastStartAt = exec.now();
		}
		exec.lease.handleAck(ack.seq);

		for (const grown of ack.leases ?? []) {
			const attempt = exec.find(grown);
			if (attempt) {
				attempt.lease = Math.max(attempt.lease, grown.lease_ms);
			}
		}

		if (ack.seq === this.#reported.seq) {
			this.#keptRunning.splice(0, this.#reported.count);
			this.#reported.count = 0;
		}

		this.#checkAttempts();
		exec.fillSlots();
	}

	/**
	 * Applies the lease terms and revocations in a welcome message.
	 *
	 * @param sent - When the agent sent its hello. The renewed lease starts at that time. Omit it for a
	 * repeated welcome on the same connection, which does not renew the lease.
	 */
	handleWelcome(welcome: Welcome, sent?: number): void {
		const { exec } = this;
		this.recordMessageNumber(welcome.dispatch_seq);
		exec.revokeAll(welcome.drop);

		const terms = {
			length: welcome.lease_ms,
			margin: welcome.margin_ms,
			heartbeat: welcome.heartbeat_ms || Math.max(welcome.lease_ms / 3, tickInterval),
		};
		if (sent === undefined) {
			exec.lease.updateTerms(terms);
			this.requestHeartbeat();
		} else {
			exec.lease.renew(terms, sent);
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
	recordMessageNumber(number: number | string | undefined): void {
		const seq = BigInt(number ?? 0);
		if (seq > this.lastMessageNumber) {
			this.lastMessageNumber = seq;
		}
	}
}
