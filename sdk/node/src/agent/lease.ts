/** A lease that began at a moment. */
interface LeaseGrant {
	base: number;
	length: number;
	margin: number;
}

const noGrant: LeaseGrant = { base: -Infinity, length: 0, margin: 0 };

/** Heartbeats without an answer that are remembered. An answer to one that was forgotten renews nothing. */
const maxUnackedHeartbeats = 64;

/** Returns when work must have stopped whose own lease is the given one: the longer of that and the session's counts. */
function grantExpiry(g: LeaseGrant, own: number): number {
	const length = Math.max(own, g.length);
	return g.base + length - Math.min(g.margin, length / 2);
}

/** What a welcome says of the lease, in milliseconds. */
export interface LeaseTerms {
	length: number;
	margin: number;
	heartbeat: number;
}

/**
 * How long the agent may go on without hearing from the leader. It runs from the moment at which the
 * heartbeat was sent that was answered last, because the leader can't have counted from an earlier one.
 */
export class Lease {
	#terms: LeaseTerms = { length: 0, margin: 0, heartbeat: 0 };
	#renewedAt = -Infinity;
	/** What was granted before, if a shorter lease has taken its place: it holds until it is over. */
	#previous = noGrant;
	#seq = 0;
	#unacked: { seq: number; at: number }[] = [];
	/** When the last heartbeat was sent. */
	lastSentAt = -Infinity;

	get heartbeatInterval(): number {
		return this.#terms.heartbeat;
	}

	get margin(): number {
		return this.#terms.margin;
	}

	/** When the heartbeat was sent that was answered last. */
	get renewedAt(): number {
		return this.#renewedAt;
	}

	get #currentGrant(): LeaseGrant {
		return { base: this.#renewedAt, ...this.#terms };
	}

	/** Begins a session: the hello, sent at the given time, was answered. */
	renew(terms: LeaseTerms, sent: number): void {
		this.#terms = terms;
		this.#unacked = [];
		this.lastSentAt = sent;
		this.#renewedAt = Math.max(this.#renewedAt, sent);
	}

	/**
	 * Takes a further welcome on the same connection. A new leader may not answer the heartbeats that went
	 * to the old one. A shorter lease counts from the next heartbeat on that is answered.
	 */
	updateTerms(terms: LeaseTerms): void {
		if (terms.length < this.#terms.length && grantExpiry(this.#currentGrant, 0) > grantExpiry(this.#previous, 0)) {
			this.#previous = this.#currentGrant;
		}
		this.#terms = terms;
		this.#unacked = [];
	}

	/** Numbers a heartbeat that is about to be sent. */
	recordHeartbeat(now: number): number {
		if (this.#unacked.length === maxUnackedHeartbeats) {
			this.#unacked.shift();
		}
		this.#unacked.push({ seq: ++this.#seq, at: now });
		this.lastSentAt = now;
		return this.#seq;
	}

	/** Takes the answer to a heartbeat. One that was never sent in this session changes nothing. */
	handleAck(seq: number): void {
		const i = this.#unacked.findIndex((one) => one.seq === seq);
		if (i >= 0) {
			this.#renewedAt = Math.max(this.#renewedAt, this.#unacked[i]!.at);
			this.#unacked.splice(0, i + 1);
		}
	}

	/** When the oldest heartbeat without an answer was sent. */
	get oldestUnacked(): number | undefined {
		return this.#unacked[0]?.at;
	}

	/** Returns when work must have stopped whose own lease is the given one, in milliseconds. */
	expiresAt(own: number): number {
		return Math.max(grantExpiry(this.#currentGrant, own), this.#previous === noGrant ? -Infinity : grantExpiry(this.#previous, own));
	}

	/** Whether work with that lease may be begun or go on. */
	valid(own: number, now: number): boolean {
		return now < this.expiresAt(own);
	}
}
