import { Attempt, type Surroundings } from "./attempt.js";
import { completed, failed, StopError, type Outcome } from "./failures.js";
import { aboutAttempt, type Dispatch, type Held, type Message } from "./frames.js";
import { RunningJob } from "./job.js";
import type { Lease } from "./lease.js";
import type { LogTotal } from "./lines.js";
import type { Outgoing } from "./outgoing.js";

/** Executes one attempt, or answers a call. */
export type Execute = (job: RunningJob) => unknown;

/**
 * Bounds what the results keep that were not acknowledged, in bytes, apart from those of the handlers that run:
 * nothing begins beyond it.
 */
const maxOutbox = 64 << 20;
/** How many attempts are remembered that were forgotten, so that a dispatch that comes twice doesn't run twice. */
const maxRecent = 4096;
/** The longest time that a timer can have, in milliseconds; it is 24 days. */
const maxTimer = 2 ** 31 - 1;

/** What the executor tells. */
export interface Notes {
	/** Asks for a heartbeat before its time. */
	heartbeatSoon(): void;
	/** There is work. */
	busy(): void;
	/** Something has changed for those who wait for an end. */
	changed(): void;
	recorded(attempt: Held, accepted: boolean): void;
	dropped(attempt: Held): void;
	warn(text: string): void;
}

const keyOf = (h: Held) => `${h.job}/${h.fence}`;

/**
 * Has every attempt that the agent holds. It runs as many at once as there are slots, and keeps the rest in the
 * order in which they came.
 */
export class Executor implements Surroundings {
	readonly logs: LogTotal = { bytes: 0 };
	readonly handlers = new Map<string, Execute>();
	/** The attempts of each job, the newest last. */
	readonly #held = new Map<string, Attempt[]>();
	#queue: Attempt[] = [];
	readonly #recent = new Set<string>();
	running = 0;
	/** Results that were not acknowledged. */
	readonly outbox = { count: 0, bytes: 0, last: 0 };
	/** When a handler was last called. */
	begun = -Infinity;
	draining = false;
	/** No handler begins any more. */
	closed = false;

	constructor(
		readonly slots: number,
		readonly lease: Lease,
		readonly now: () => number,
		readonly out: Outgoing,
		readonly notes: Notes,
	) {}

	get connected(): boolean {
		return this.out.connected;
	}

	get empty(): boolean {
		return this.#held.size === 0;
	}

	get queued(): number {
		return this.#queue.length;
	}

	get full(): boolean {
		return this.outbox.bytes >= maxOutbox;
	}

	send(message: string): void {
		this.out.send(message);
	}

	touch(attempt: Attempt): void {
		this.out.touch(attempt);
	}

	leaseLeft(attempt: Attempt): number {
		if (attempt.revoked || attempt.stopped?.why === "lease_lost") {
			return 0;
		}
		return Math.max(0, this.lease.until(attempt.lease) - this.now());
	}

	/** Yields every attempt. */
	*all(): Generator<Attempt> {
		for (const attempts of [...this.#held.values()]) {
			yield* [...attempts];
		}
	}

	find(h: Held): Attempt | undefined {
		return this.#held.get(h.job)?.find((attempt) => attempt.fence === h.fence);
	}

	/** Takes a dispatch. One that is here already is acknowledged again and otherwise ignored. */
	accept(d: Dispatch): void {
		const ack = aboutAttempt("ack", d);
		const attempts = this.#held.get(d.job) ?? [];
		const newest = attempts.at(-1);
		if (this.find(d) || this.#recent.has(keyOf(d))) {
			this.out.send(ack);
			return;
		}
		if (newest && BigInt(newest.fence) > BigInt(d.fence)) {
			return; // overtaken by a newer attempt
		}
		if (this.draining || this.closed) {
			this.reject(d, "the agent is draining");
			return;
		}
		if (!this.handlers.has(d.type)) {
			this.reject(d, `the agent has no handler for the type "${d.type}"`);
			return;
		}
		const attempt = new Attempt(d, d.type, d.lease_ms ?? 0, this.now(), this);
		if (d.start_within_ms) {
			attempt.startBy = this.lease.base + d.start_within_ms;
		}
		// The cluster has given up on every older attempt. One whose handler still runs has to end first: a
		// job is never executed twice at the same time.
		let ahead: Attempt | undefined;
		for (const old of [...attempts]) {
			if (old.phase === "running") {
				ahead = old;
			}
			if (old.phase !== "ended") {
				this.revoke(old);
			}
		}
		this.#held.set(d.job, [...(this.#held.get(d.job) ?? []), attempt]);
		this.out.send(ack);
		this.notes.busy();
		if (ahead) {
			ahead.successor = attempt;
		} else {
			this.#queue.push(attempt);
			this.fill();
		}
	}

	/** Begins what can be begun. */
	fill(): void {
		while (this.running < this.slots && !this.closed && !this.full) {
			const now = this.now();
			// What is late is handed back, which takes a connection. An attempt whose lease may have ended, as
			// after a pause of the process, stays in the queue until a heartbeat was answered.
			const i = this.#queue.findIndex((a) => this.lease.valid(a.lease, now) && (this.connected || now <= a.startBy));
			if (i < 0) {
				if (this.#queue.length > 0) {
					this.notes.heartbeatSoon();
				}
				return;
			}
			const [attempt] = this.#queue.splice(i, 1) as [Attempt];
			if (now > attempt.startBy) {
				// This process stood still, or the node did: others may have begun at the rate of this job since.
				this.reject(attempt, "it came too late for its rate");
				this.revoke(attempt);
				continue;
			}
			attempt.phase = "running";
			attempt.started = this.begun = now;
			this.running++;
			// The acknowledgement leaves first: a handler may keep this thread.
			setImmediate(() => void this.#execute(attempt));
		}
	}

	async #execute(attempt: Attempt): Promise<void> {
		const details = attempt.details();
		let timer: NodeJS.Timeout | undefined;
		if (details.timeout !== undefined && details.timeout <= maxTimer) {
			timer = setTimeout(() => attempt.stop("timeout"), details.timeout);
		}
		let outcome: Outcome | undefined;
		try {
			attempt.signal.throwIfAborted(); // told to stop before it began
			const job = new RunningJob(details, attempt.signal, attempt);
			// What was done is reported as done, also when it was told to stop in the meantime: whether it
			// still counts is for the fence to decide.
			outcome = completed(await this.handlers.get(attempt.type)!(job));
		} catch (error) {
			outcome = failed(error, attempt.stopped);
		}
		clearTimeout(timer);
		attempt.returned();
		this.running--;
		const next = attempt.successor;
		attempt.successor = undefined;
		this.#complete(attempt, outcome);
		if (next) {
			this.#queue.unshift(next);
		}
		this.fill();
	}

	/**
	 * Puts the result into the outbox. Without one the attempt is forgotten; what its handler logged is still
	 * sent, unless the attempt was dropped.
	 */
	#complete(attempt: Attempt, outcome: Outcome | undefined): void {
		attempt.phase = "ended";
		attempt.dispatch = undefined;
		if (attempt.revoked || !outcome) {
			this.#forget(attempt);
			this.notes.heartbeatSoon(); // the cluster may wait for its end
		} else {
			attempt.result = resultMessage(attempt, outcome);
			attempt.sentAt = this.now();
			attempt.order = ++this.outbox.last;
			this.outbox.count++;
			this.outbox.bytes += attempt.result.length;
			this.out.report(attempt);
		}
		this.notes.changed();
	}

	/** Forgets a result that was recorded or refused. */
	acknowledge(ack: NonNullable<Message["result_ack"]>): void {
		const attempt = this.find(ack);
		if (attempt?.phase !== "ended") {
			return;
		}
		if (!ack.accepted) {
			this.notes.warn(`the result of job ${ack.job} was refused: ${ack.reason}`);
		}
		const full = this.full;
		this.#forget(attempt);
		if (full) {
			this.fill();
		}
		this.notes.recorded(attempt, ack.accepted ?? false);
	}

	/** Forgets lines that are recorded, and sends the missing ones again. */
	logged(ack: NonNullable<Message["log_ack"]>): void {
		const attempt = this.find(ack);
		attempt?.lines.acknowledge(ack.seq ?? 0);
		if (attempt && ack.resend) {
			this.resend(attempt);
		}
	}

	/** Sends the lines of an attempt again that are not known to be recorded, and its result after them. */
	resend(attempt: Attempt): void {
		attempt.lines.resend();
		if (attempt.phase === "ended") {
			attempt.sentAt = this.now();
			this.out.report(attempt);
		} else {
			this.out.touch(attempt);
		}
	}

	/** Carries out a cancel. */
	cancel(c: NonNullable<Message["cancel"]>): void {
		const attempt = this.find(c);
		if (!attempt) {
			return;
		}
		if (c.drop) {
			this.revoke(attempt);
		} else if (attempt.phase !== "ended") {
			const waits = attempt.phase === "waiting";
			attempt.stop("cancelled", c.reason);
			if (waits) {
				this.#unqueue(attempt);
				this.#complete(attempt, failed(attempt.stopped, new StopError("cancelled", c.reason)));
			}
		}
	}

	/** Stops attempts that the leader has given to others. */
	drop(list: readonly Held[] | undefined): void {
		for (const h of list ?? []) {
			const attempt = this.find(h);
			if (attempt) {
				this.revoke(attempt);
			}
		}
	}

	/**
	 * Has the agent report nothing more about an attempt. It stops the handler if one runs; an attempt whose
	 * handler doesn't run is forgotten.
	 */
	revoke(attempt: Attempt): void {
		attempt.revokedAt ??= this.now();
		if (attempt.phase === "running") {
			attempt.stop("dropped");
			return;
		}
		if (attempt.phase === "waiting") {
			this.#unqueue(attempt);
		} else {
			this.notes.dropped(attempt);
		}
		attempt.lines.resend(); // a moment after the end lines are still taken
		this.#forget(attempt);
	}

	/** Takes a waiting attempt out of the queue, or from behind the one that has to end before it. */
	#unqueue(attempt: Attempt): void {
		this.#queue = this.#queue.filter((one) => one !== attempt);
		for (const one of this.#held.get(attempt.job) ?? []) {
			if (one.successor === attempt) {
				one.successor = undefined;
			}
		}
	}

	#forget(attempt: Attempt): void {
		if (attempt.result !== undefined) {
			this.outbox.count--;
			this.outbox.bytes -= attempt.result.length;
			attempt.result = undefined;
		}
		attempt.phase = "ended";
		attempt.lines.detach();
		this.out.touch(attempt);
		this.#recent.add(keyOf(attempt));
		if (this.#recent.size > maxRecent) {
			this.#recent.delete(this.#recent.values().next().value!);
		}
		const left = (this.#held.get(attempt.job) ?? []).filter((one) => one !== attempt);
		if (left.length > 0) {
			this.#held.set(attempt.job, left);
		} else {
			this.#held.delete(attempt.job);
		}
		this.notes.changed();
	}

	reject(h: Held, reason: string): void {
		this.out.send(aboutAttempt("reject", h, { reason }));
	}

	/** Hands the chosen attempts back, if they have not begun. */
	handBack(reason: string, which: (attempt: Attempt) => boolean = () => true): void {
		for (const attempt of this.all()) {
			if (attempt.phase === "waiting" && which(attempt)) {
				this.reject(attempt, reason);
				this.revoke(attempt);
			}
		}
	}

	/** Whether an attempt waits for nothing but a slot. */
	waitsForSlot(attempt: Attempt): boolean {
		return this.#queue.includes(attempt);
	}

	/** Results in the order in which they came. */
	results(): Attempt[] {
		return [...this.all()].filter((a) => a.phase === "ended" && !a.revoked).sort((a, b) => a.order - b.order);
	}

	/**
	 * Lists what the agent has: attempts that wait or run, and those in the outbox. A revoked one is listed until
	 * its handler has returned, because the cluster may give it to another agent after that; but no longer than
	 * the lease's margin, or a handler that ignores its signal would keep the job for ever.
	 */
	holdings(): { held: Held[]; outbox: Held[] } {
		const now = this.now();
		const held = [...this.all()]
			.filter((a) => a.phase !== "ended" && (a.revokedAt === undefined || now - a.revokedAt < this.lease.margin))
			.map((a) => ({ job: a.job, fence: a.fence, waiting: a.phase === "waiting" }));
		return { held, outbox: this.results() };
	}
}

/** The text of a message with a result, which is JSON already. */
function resultMessage(attempt: Attempt, outcome: Outcome): string {
	const { result, ...fields } = outcome;
	const text = aboutAttempt("result", attempt, { ...fields, log_seq: attempt.lines.seq || undefined, sent: attempt.output.length || undefined });
	return result === undefined ? text : `${text.slice(0, -2)},"result":${result}}}`;
}
