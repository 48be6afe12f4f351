import { unsetValues, type DeclaredOptions } from "../../declared-options.js";
import { isFailure, outcomeFromError, type Outcome } from "../outcomes.js";
import { encodeAttemptMessage, type Dispatch, type AttemptRef, type Message } from "../protocol.js";
import type { Allocator } from "../resources.js";
import { failureText, hasSecrets, hiddenMessage, noteSecrets } from "../secrets.js";
import { Attempt, type AttemptOwner } from "./attempt.js";
import type { Runner } from "./invocation.js";
import type { Lease } from "./lease.js";
import type { LogUsage } from "./log-buffer.js";
import type { SendQueue } from "./send-queue.js";

/**
 * The agent starts no new handlers while the unacknowledged results in the outbox total at least
 * this many bytes. Handlers that are already running can still add results, so the outbox may
 * exceed this limit.
 */
const maxOutboxBytes = 64 << 20;
/**
 * The minimum number of removed attempts to remember. If a remembered attempt is dispatched again, the
 * agent recognizes the duplicate and does not run it.
 */
const recentAttempts = 4096;
const missedStartDeadline = "the attempt missed the start deadline set by its rate limit";

/** Callbacks from the executor to the agent. */
export interface ExecutorEvents {
	/** Asks the agent to send a heartbeat without waiting for the regular interval. */
	requestHeartbeat(): void;
	/** Called when an attempt is added. */
	workAdded(): void;
	/** Called when an attempt finishes or is removed. */
	stateChanged(): void;
	resultAcked(attempt: AttemptRef, accepted: boolean): void;
	resultDropped(attempt: AttemptRef): void;
	/** Called if a handler that cannot be killed is still running when its job is about to be reassigned. */
	handlerStuck(attempt: Attempt): void;
	warn(text: string): void;
}

const attemptKey = (ref: AttemptRef) => `${ref.job}/${ref.fence}`;

/**
 * Holds all of the agent's attempts. It runs one attempt per slot and queues the rest in arrival
 * order.
 */
export class Executor implements AttemptOwner {
	readonly logUsage: LogUsage = { bytes: 0 };
	/** The runner for each job type. */
	readonly runners = new Map<string, Runner>();
	/** The options that each job type's task declares. */
	declared = new Map<string, DeclaredOptions>();
	/** The attempts of each job, oldest first. */
	readonly #attempts = new Map<string, readonly Attempt[]>();
	#queue: Attempt[] = [];
	/** Two generations of removed attempts, newest first. Evicting single entries from a Set is much slower. */
	#recent = [new Set<string>()];
	/** The cluster that the attempts belong to. It is undefined until the agent is welcomed. */
	clusterID: string | undefined;
	running = 0;
	/**
	 * Describes the unacknowledged results. `count` is their number and `bytes` is their total
	 * size. `last` is the sequence number of the newest result.
	 */
	readonly outbox = { count: 0, bytes: 0, last: 0 };
	/** The time at which the most recent handler started. */
	lastStartAt = -Infinity;
	draining = false;
	/** Set to true at shutdown. Once it is true, no new handler is started. */
	closed = false;

	constructor(
		readonly slots: number,
		readonly resources: Allocator,
		readonly lease: Lease,
		readonly now: () => number,
		readonly sendQueue: SendQueue,
		readonly events: ExecutorEvents,
	) {}

	get connected(): boolean {
		return this.sendQueue.connected;
	}

	get empty(): boolean {
		return this.#attempts.size === 0;
	}

	get queued(): number {
		return this.#queue.length;
	}

	get outboxFull(): boolean {
		return this.outbox.bytes >= maxOutboxBytes;
	}

	send(message: string): void {
		this.sendQueue.send(message);
	}

	queueLogs(attempt: Attempt): void {
		this.sendQueue.queueLogs(attempt);
	}

	/** Returns all attempts. The caller may remove attempts while iterating. */
	allAttempts(): Attempt[] {
		return [...this.#attempts.values()].flat();
	}

	find(ref: AttemptRef): Attempt | undefined {
		return this.#attempts.get(ref.job)?.find((attempt) => attempt.fence === ref.fence);
	}

	/** Acknowledges and queues a dispatch. A duplicate is acknowledged again but does not run. */
	handleDispatch(dispatch: Dispatch): void {
		const ack = encodeAttemptMessage("ack", dispatch);
		const attempts = this.#attempts.get(dispatch.job) ?? [];
		const key = attemptKey(dispatch);
		const newest = attempts.at(-1);

		if (this.find(dispatch) || this.#recent.some((keys) => keys.has(key))) {
			this.sendQueue.send(ack);
			return;
		}
		if (newest && BigInt(newest.fence) > BigInt(dispatch.fence)) {
			return; // superseded by a newer attempt
		}
		if (this.draining || this.closed) {
			this.reject(dispatch, "the agent is draining");
			return;
		}
		if (!this.runners.has(dispatch.type)) {
			this.reject(dispatch, `the agent has no handler for type "${dispatch.type}"`);
			return;
		}

		const declared = this.declared.get(dispatch.type)!;
		const unset = dispatch.unset ?? 0;
		if (unset & declared.mask) {
			this.sendQueue.send(encodeAttemptMessage("reject", dispatch, { options: unsetValues(declared, unset) }));
			return;
		}

		const attempt = new Attempt(dispatch, dispatch.type, dispatch.lease_ms ?? 0, this.now(), this);
		if (dispatch.start_within_ms) {
			attempt.startDeadline = this.lease.renewedAt + dispatch.start_within_ms;
		}

		// The cluster has abandoned all older attempts of this job, so revoke the unfinished ones.
		// If an older attempt is still running, the new attempt waits until the older attempt's
		// handler returns. This keeps the job from running twice concurrently.
		let predecessor: Attempt | undefined;
		for (const old of attempts) {
			if (old.phase === "running") {
				predecessor = old;
			}
			if (old.phase !== "ended") {
				this.revoke(old);
			}
		}

		this.#attempts.set(dispatch.job, [...(this.#attempts.get(dispatch.job) ?? []), attempt]);
		this.sendQueue.send(ack);
		this.events.workAdded();
		if (predecessor) {
			predecessor.successor = attempt;
		} else {
			this.#queue.push(attempt);
			this.fillSlots();
		}
	}

	/** Starts queued attempts while there are free slots. */
	fillSlots(): void {
		while (this.running < this.slots && !this.closed && !this.outboxFull) {
			const now = this.now();
			// Find the first attempt that can be started or rejected now. Skip an attempt in these
			// cases:
			//   - Its lease may have expired, for example after a process pause. It has to wait
			//     until a heartbeat acknowledgment renews the lease.
			//   - It missed its start deadline, but the agent is disconnected and cannot send the
			//     rejection yet.
			//   - An earlier attempt still holds the units that it needs.
			const i = this.#queue.findIndex((queued) => {
				const canStartOrReject = this.connected || now <= queued.startDeadline;
				return (
					canStartOrReject && this.lease.valid(queued.lease, now) && this.resources.fits(queued.dispatch!.resources)
				);
			});
			if (i < 0) {
				if (this.#queue.length > 0) {
					this.events.requestHeartbeat();
				}
				return;
			}

			const [attempt] = this.#queue.splice(i, 1) as [Attempt];
			if (now > attempt.startDeadline) {
				// The job is rate limited and had to start before a deadline, but this process or
				// the node stalled. Other jobs may have started in the meantime, so starting this
				// job now could exceed the rate limit. Hand the attempt back to the cluster.
				this.reject(attempt, missedStartDeadline);
				this.revoke(attempt);
				continue;
			}

			this.lastStartAt = now;
			this.#start(attempt);
		}
	}

	#start(attempt: Attempt): void {
		attempt.phase = "running";
		this.running++;
		noteSecrets(attempt.dispatch);

		const startBy = attempt.startDeadline < Infinity ? attempt.startDeadline : undefined;
		const needs = attempt.dispatch!.resources;
		const unitIDs = needs && this.resources.acquire(attempt, needs);
		const assignment = { dispatch: attempt.dispatch, lease: this.lease.deadline(attempt.lease), startBy, unitIDs };
		attempt.invocation.start(this.runners.get(attempt.type)!, assignment, (outcome) =>
			this.#handleFinished(attempt, outcome),
		);
	}

	#handleFinished(attempt: Attempt, outcome: Outcome | undefined): void {
		const neverStarted = !outcome && !attempt.revoked && attempt.invocation.startedAt === undefined;
		if (neverStarted) {
			const isLate = this.now() > attempt.startDeadline;
			this.reject(attempt, isLate ? missedStartDeadline : "the handler could not be started");
		}
		if (isFailure(outcome)) {
			const text = failureText(outcome.error, attempt.dispatch);
			this.events.warn(`job ${attempt.job} (${attempt.type}) failed on attempt ${attempt.dispatch!.attempt}: ${text}`);
		}
		if (outcome?.result_discarded) {
			const text = hasSecrets(attempt.dispatch) ? hiddenMessage : outcome.warning;
			this.events.warn(`job ${attempt.job} (${attempt.type}) completed, but its result was discarded: ${text}`);
		}

		attempt.logBuffer.close();
		this.running--;
		if (attempt.dispatch!.resources) {
			this.resources.release(attempt, attempt.dispatch!.resources);
		}

		const next = attempt.successor;
		attempt.successor = undefined;
		this.#queueResult(attempt, outcome);
		if (next) {
			this.#queue.unshift(next);
		}
		this.fillSlots();
	}

	/**
	 * Queues the attempt's result for sending, and keeps it until the cluster acknowledges it. If
	 * the attempt was revoked or `outcome` is undefined, there is no result to send, so the attempt
	 * is removed. In both cases, the attempt's remaining log lines are still sent.
	 */
	#queueResult(attempt: Attempt, outcome: Outcome | undefined): void {
		attempt.phase = "ended";
		attempt.dispatch = undefined;
		if (attempt.revoked || !outcome) {
			this.#removeAttempt(attempt);
			// The cluster may be waiting to learn that this handler has stopped.
			this.events.requestHeartbeat();
		} else {
			attempt.result = encodeResultMessage(attempt, outcome);
			attempt.sentAt = this.now();
			attempt.outboxSeq = ++this.outbox.last;
			this.outbox.count++;
			this.outbox.bytes += attempt.result.length + attempt.output.recentCost;
			this.sendQueue.queueResult(attempt);
		}
		this.events.stateChanged();
	}

	/** Removes a result from the outbox after the cluster has accepted or rejected it. */
	handleResultAck(ack: NonNullable<Message["result_ack"]>): void {
		const attempt = this.find(ack);
		if (attempt?.phase !== "ended") {
			return;
		}
		if (!ack.accepted) {
			this.events.warn(`the result of job ${ack.job} was rejected: ${ack.reason}`);
		}

		const wasFull = this.outboxFull;
		this.#removeAttempt(attempt);
		if (wasFull) {
			this.fillSlots();
		}
		this.events.resultAcked(attempt, ack.accepted ?? false);
	}

	/** Discards acknowledged log lines, and resends the rest if the node requests it. */
	handleLogAck(ack: NonNullable<Message["log_ack"]>): void {
		const attempt = this.find(ack);
		attempt?.logBuffer.acknowledge(ack.seq ?? 0);
		if (attempt && ack.resend) {
			this.resend(attempt);
		}
	}

	/**
	 * Resends an attempt's unacknowledged log lines. If the attempt has ended, the result is resent
	 * after the log lines.
	 */
	resend(attempt: Attempt): void {
		attempt.logBuffer.resend();
		if (attempt.phase === "ended") {
			attempt.sentAt = this.now();
			this.sendQueue.queueResult(attempt);
		} else {
			this.sendQueue.queueLogs(attempt);
		}
	}

	/**
	 * Handles a cancel message. Normally, the attempt is stopped and reports a result. If the
	 * message has `drop` set, the attempt is revoked instead, so it reports no result.
	 */
	handleCancel(cancel: NonNullable<Message["cancel"]>): void {
		const attempt = this.find(cancel);
		if (!attempt) {
			return;
		}

		const { invocation } = attempt;
		if (cancel.drop) {
			const ignoredStop = !attempt.revoked && invocation.stopCause && invocation.runner?.canKill === false;
			if (ignoredStop) {
				this.events.warn(
					`the handler of job ${cancel.job} (${attempt.type}) has not stopped, so the job must wait; make the handler observe job.signal, or register it as a module`,
				);
			}
			this.revoke(attempt);
		} else if (attempt.phase !== "ended") {
			const wasWaiting = attempt.phase === "waiting";
			invocation.stop("cancelled", cancel.reason);
			if (wasWaiting) {
				this.#removeFromQueue(attempt);
				this.#queueResult(attempt, outcomeFromError(invocation.stopCause, invocation.stopCause));
			}
		}
	}

	/** Returns an attempt to the cluster, unless its handler has started. */
	handleRecall(recall: NonNullable<Message["recall"]>): void {
		const attempt = this.find(recall);
		if (attempt?.phase === "waiting") {
			this.reject(attempt, recall.reason ?? "");
			this.revoke(attempt);
		}
	}

	/**
	 * Revokes the given attempts, which the leader no longer considers to belong to this agent.
	 */
	revokeAll(refs: readonly AttemptRef[] | undefined): void {
		for (const ref of refs ?? []) {
			const attempt = this.find(ref);
			if (attempt) {
				this.revoke(attempt);
			}
		}
	}

	/**
	 * Marks an attempt as revoked, so that it reports no result. If the attempt is running, its
	 * handler is aborted. Otherwise, the attempt is removed immediately.
	 */
	revoke(attempt: Attempt): void {
		attempt.revoked = true;
		if (attempt.phase === "running") {
			attempt.invocation.stop("dropped");
			return;
		}
		if (attempt.phase === "waiting") {
			this.#removeFromQueue(attempt);
		} else {
			this.events.resultDropped(attempt);
		}
		attempt.logBuffer.resend(); // the node still accepts log lines for a short time after an attempt ends
		this.#removeAttempt(attempt);
	}

	/**
	 * Discards what remains of the previous cluster's attempts, because the next cluster may issue the
	 * same job IDs and fencing tokens. Call this only while the executor is empty and disconnected.
	 */
	leaveCluster(): void {
		this.sendQueue.discardLogs();
		this.#recent = [new Set()];
		this.clusterID = undefined;
	}

	/**
	 * Removes a waiting attempt so that it does not start. The attempt is either in the queue, or
	 * stored as the `successor` of an older attempt that is still running. This method handles both
	 * cases.
	 */
	#removeFromQueue(attempt: Attempt): void {
		this.#queue = this.#queue.filter((other) => other !== attempt);
		for (const other of this.#attempts.get(attempt.job) ?? []) {
			if (other.successor === attempt) {
				other.successor = undefined;
			}
		}
	}

	#removeAttempt(attempt: Attempt): void {
		if (attempt.result !== undefined) {
			this.outbox.count--;
			this.outbox.bytes -= attempt.result.length + attempt.output.recentCost;
			attempt.result = undefined;
		}

		attempt.phase = "ended";
		attempt.logBuffer.detach();
		this.sendQueue.queueLogs(attempt);

		const recent = this.#recent[0]!.add(attemptKey(attempt));
		if (recent.size >= recentAttempts) {
			this.#recent = [new Set(), recent];
		}

		const remaining = (this.#attempts.get(attempt.job) ?? []).filter((other) => other !== attempt);
		if (remaining.length > 0) {
			this.#attempts.set(attempt.job, remaining);
		} else {
			this.#attempts.delete(attempt.job);
		}
		this.events.stateChanged();
	}

	reject(ref: AttemptRef, reason: string): void {
		this.sendQueue.send(encodeAttemptMessage("reject", ref, { reason }));
	}

	/**
	 * Rejects the waiting attempts that match the predicate. Rejecting an attempt hands it back to
	 * the cluster.
	 */
	rejectQueued(reason: string, predicate: (attempt: Attempt) => boolean = () => true): void {
		for (const attempt of this.allAttempts()) {
			if (attempt.phase === "waiting" && predicate(attempt)) {
				this.reject(attempt, reason);
				this.revoke(attempt);
			}
		}
	}

	/**
	 * Reports whether the attempt is in the queue. An attempt that is waiting for an older attempt
	 * to stop is not in the queue.
	 */
	isQueued(attempt: Attempt): boolean {
		return this.#queue.includes(attempt);
	}

	/** Returns the attempts with unacknowledged results, in the order in which they finished. */
	unackedResults(): Attempt[] {
		return this.allAttempts()
			.filter((a) => a.phase === "ended" && !a.revoked)
			.sort((a, b) => a.outboxSeq - b.outboxSeq);
	}

	/**
	 * Returns the two attempt lists for a heartbeat or hello message. `assigned` lists the waiting and
	 * running attempts. `outbox` lists the attempts whose results are unacknowledged.
	 *
	 * Once an unfinished attempt is missing from `assigned`, the cluster may dispatch its job to
	 * another agent. A revoked attempt therefore stays in `assigned` until its handler has stopped.
	 */
	assignedAttempts(): { assigned: AttemptRef[]; outbox: AttemptRef[] } {
		const assigned = this.allAttempts()
			.filter((a) => a.phase !== "ended")
			.map((attempt) => ({
				job: attempt.job,
				fence: attempt.fence,
				waiting: attempt.invocation.startedAt === undefined,
			}));
		return { assigned, outbox: this.unackedResults() };
	}

	/** Whether the agent, or any of its attempts, still has a lease to lose. */
	get hasValidLease(): boolean {
		const longest = this.allAttempts().reduce((length, { lease }) => Math.max(length, lease), 0);
		return this.lease.valid(longest, this.now());
	}
}

/** Encodes a result message. `outcome.result` is already JSON, so it is inserted as is. */
function encodeResultMessage(attempt: Attempt, outcome: Outcome): string {
	const { startedAt } = attempt.invocation;
	const micros = startedAt === undefined ? undefined : Math.max(1, Math.round((performance.now() - startedAt) * 1000));
	const fields = {
		running_us: micros,
		log_seq: attempt.logBuffer.seq || undefined,
		output_size: attempt.output.length || undefined,
		has_children: attempt.hasChildren,
		...outcome,
		result: undefined,
	};

	const { result } = outcome;
	const text = encodeAttemptMessage("result", attempt, fields);
	// The message ends with two closing braces. Insert the result before them.
	return result === undefined ? text : `${text.slice(0, -2)},"result":${result}}}`;
}
