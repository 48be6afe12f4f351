import type { LeaseDeadline } from "../messages.js";

/**
 * A lease that starts at time `base` and lasts for `length`. Jobs must stop `margin` before the
 * lease ends. All values are in milliseconds.
 */
interface LeaseGrant {
	base: number;
	length: number;
	margin: number;
}

const noGrant: LeaseGrant = { base: -Infinity, length: 0, margin: 0 };

/**
 * The maximum number of unacknowledged heartbeats to track. Beyond this number, the oldest
 * heartbeat is discarded, and a late acknowledgment for it does not renew the lease.
 */
const maxUnackedHeartbeats = 64;

/**
 * Returns the time by which a job must stop, which is the end of the lease minus a safety margin.
 * The lease lasts for `grant.length` or the job's own lease duration, `jobLease`, whichever is longer.
 */
function grantExpiry(grant: LeaseGrant, jobLease: number): number {
	const length = Math.max(jobLease, grant.length);
	return grant.base + length - Math.min(grant.margin, length / 2);
}

/** The lease parameters from a welcome message, in milliseconds. */
export interface LeaseTerms {
	length: number;
	margin: number;
	heartbeat: number;
}

/**
 * Tracks how long the agent may keep running jobs without contact with the leader.
 *
 * When a heartbeat is acknowledged, the agent restarts its lease from the time that it sent the
 * heartbeat. The leader restarts its own timer later, after the heartbeat arrives. The lease
 * therefore never lasts longer on the agent than on the leader.
 */
export class Lease {
	#terms: LeaseTerms = { length: 0, margin: 0, heartbeat: 0 };
	#renewedAt = -Infinity;
	/**
	 * The previous lease, saved when a welcome message shortens the lease duration. Jobs may keep
	 * running until this longer lease expires.
	 */
	#previous = noGrant;
	#seq = 0;
	#unacked: { seq: number; at: number }[] = [];
	/** When the last heartbeat or hello was sent. */
	lastSentAt = -Infinity;

	get heartbeatInterval(): number {
		return this.#terms.heartbeat;
	}

	get length(): number {
		return this.#terms.length;
	}

	get margin(): number {
		return this.#terms.margin;
	}

	/** The send time of the most recently acknowledged heartbeat or hello. */
	get renewedAt(): number {
		return this.#renewedAt;
	}

	get #currentGrant(): LeaseGrant {
		return { base: this.#renewedAt, length: this.length, margin: this.margin };
	}

	/** Renews the lease for a new session. `sent` is the time at which the hello was sent. */
	renew(terms: LeaseTerms, sent: number): void {
		this.#terms = terms;
		this.#unacked = [];
		this.lastSentAt = sent;
		this.#renewedAt = Math.max(this.#renewedAt, sent);
	}

	/**
	 * Applies the terms of a later welcome on the same connection. Unacknowledged heartbeats are
	 * discarded, because a new leader may never acknowledge them.
	 *
	 * If the new lease duration is shorter, the current lease stays valid until it expires. The
	 * shorter duration applies from the next acknowledged heartbeat.
	 */
	updateTerms(terms: LeaseTerms): void {
		const isShortened = terms.length < this.#terms.length;
		const outlastsPrevious = grantExpiry(this.#currentGrant, 0) > grantExpiry(this.#previous, 0);
		if (isShortened && outlastsPrevious) {
			this.#previous = this.#currentGrant;
		}
		this.#terms = terms;
		this.#unacked = [];
	}

	/** Records a heartbeat that is about to be sent and returns its sequence number. */
	recordHeartbeat(now: number): number {
		if (this.#unacked.length === maxUnackedHeartbeats) {
			this.#unacked.shift();
		}
		this.#unacked.push({ seq: ++this.#seq, at: now });
		this.lastSentAt = now;
		return this.#seq;
	}

	/** Renews the lease from an acknowledged heartbeat. Unknown sequence numbers are ignored. */
	handleAck(seq: number): void {
		const i = this.#unacked.findIndex((heartbeat) => heartbeat.seq === seq);
		if (i >= 0) {
			this.#renewedAt = Math.max(this.#renewedAt, this.#unacked[i]!.at);
			this.#unacked.splice(0, i + 1);
		}
	}

	/** When the oldest unacknowledged heartbeat was sent. */
	get oldestUnacked(): number | undefined {
		return this.#unacked[0]?.at;
	}

	/**
	 * Returns the time by which a job must stop. `jobLease` is the job's own lease duration in
	 * milliseconds, or 0 if it has none.
	 */
	expiresAt(jobLease: number): number {
		return Math.max(
			grantExpiry(this.#currentGrant, jobLease),
			this.#previous === noGrant ? -Infinity : grantExpiry(this.#previous, jobLease),
		);
	}

	/** Returns the deadlines for a job's handler. It has half of the margin to stop by itself. */
	deadline(jobLease: number): LeaseDeadline {
		const abortAt = Math.floor(this.expiresAt(jobLease));
		return { abortAt, killAt: abortAt + this.margin / 2 };
	}

	/**
	 * Reports whether a job's lease is still valid, so that the job may start or keep running.
	 * `jobLease` is the job's own lease duration in milliseconds, or 0 if it has none.
	 */
	valid(jobLease: number, now: number): boolean {
		return now < this.expiresAt(jobLease);
	}
}
