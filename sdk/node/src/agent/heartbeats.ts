import type { Executor } from "./executor.js";
import { aboutAttempt, heldList, type Message, type Welcome } from "./frames.js";

/** How long an attempt runs before the cluster is told, in milliseconds like all of these. */
const startAfter = 1000;
/**
 * How long an attempt waits for a free slot before it is handed back, and all of them once no handler has begun
 * for so long. The cluster sends more than there are slots while jobs are short; when they turn out to be long,
 * another agent may be idle.
 */
const handBackAfter = 2000;
/** The time between two ticks while there is work. */
const tickEvery = 100;
/** The least time that sent lines wait for their acknowledgement before they are sent again. */
const resendAfter = 5000;
/** The least time between heartbeats that are sent early. */
const soonPace = 200;
/** How long the agent still listens after an answer was found to be missing. */
const doubtFor = 300;

/**
 * Sends heartbeats, and does everything else that depends on time: leases, start messages, the pace of progress,
 * results without an answer. One timer does it for all attempts.
 */
export class Heartbeats {
	#timer: NodeJS.Timeout | undefined;
	#stopped = false;
	/** There is no tick before the next heartbeat: new work wakes them. */
	#asleep = false;
	#soon = false;
	#now = false;
	/** Since when an answer is missing. */
	#doubt: number | undefined;
	#last = 0;
	/** The greatest number that a node has sent, over all connections. */
	seen = 0n;

	constructor(
		readonly exec: Executor,
		readonly gauges: () => Record<string, number>,
		/** Is called when the node seems to be gone. */
		readonly silent: () => void,
	) {}

	/** Has the next tick come soon. */
	wake(): void {
		this.#tickIn(0);
	}

	/** There is work. */
	busy(): void {
		if (this.#asleep) {
			this.#asleep = false;
			this.#tickIn(tickEvery);
		}
	}

	#tickIn(ms: number): void {
		clearTimeout(this.#timer);
		if (!this.#stopped) {
			this.#timer = setTimeout(() => this.tick(), ms);
		}
	}

	stop(): void {
		this.#stopped = true;
		clearTimeout(this.#timer);
	}

	/** Asks for a heartbeat before its time. */
	heartbeatSoon(): void {
		if (!this.#soon) {
			this.#soon = true;
			this.wake();
		}
	}

	/** After a pause of this process leases are looked at before anything else. */
	look(): void {
		if (this.exec.now() - this.#last > 10 * tickEvery) {
			this.#watch();
		}
	}

	/** Whether the answer to a heartbeat should have come by now. */
	get overdue(): boolean {
		const { lease } = this.exec;
		return lease.unanswered !== undefined && this.exec.now() - lease.unanswered >= Math.max(lease.heartbeat, 1000);
	}

	/** Does what is due. */
	tick(): void {
		const { exec } = this;
		this.#watch();
		if (exec.connected && exec.queued > 0) {
			exec.fill();
			this.#handBack();
		}
		const { lease } = exec;
		const now = exec.now();
		let wait = 60_000;
		if (exec.connected) {
			const since = now - lease.last;
			if (since >= lease.heartbeat || this.#now || (this.#soon && since >= soonPace)) {
				this.send();
				wait = lease.heartbeat;
			} else {
				wait = lease.heartbeat - since;
			}
			// This process may have stood still itself: then the answer is there, and about to be read.
			this.#doubt = this.overdue ? (this.#doubt ?? now) : undefined;
			if (this.#doubt !== undefined && now - this.#doubt >= doubtFor) {
				this.#doubt = undefined;
				this.silent();
			}
		}
		this.#asleep = exec.empty && !this.#soon && this.#doubt === undefined;
		if (!this.#asleep) {
			wait = Math.min(wait, tickEvery, Math.max(lease.margin / 4, 10));
		}
		this.#tickIn(Math.max(wait, 1));
	}

	/** Does what is due for each attempt. */
	#watch(): void {
		const { exec } = this;
		const { lease } = exec;
		const now = (this.#last = exec.now());
		for (const attempt of exec.all()) {
			if (attempt.phase === "running") {
				if (!lease.valid(attempt.lease, now)) {
					attempt.stop("lease_lost");
				}
				const ran = now - attempt.started;
				if (exec.connected && !attempt.startSent && ran >= startAfter && !attempt.revoked) {
					attempt.startSent = true;
					exec.send(aboutAttempt("start", attempt, { running_ms: Math.floor(ran) }));
				}
				if (exec.connected) {
					attempt.lines.resend(Math.max(2 * lease.heartbeat, resendAfter));
				}
				exec.touch(attempt);
			} else if (attempt.phase === "ended" && exec.connected && now - attempt.sentAt > Math.max(2 * lease.heartbeat, 1000)) {
				// The answer may have been lost with a leader. A result that is sent twice counts once.
				exec.resend(attempt);
			}
		}
	}

	/** Hands back what waits while nothing can begin. */
	#handBack(): void {
		const { exec } = this;
		const now = exec.now();
		const stuck = exec.running >= exec.slots ? "every slot has been taken for long" : exec.full ? "too many results wait to be recorded" : "";
		if (stuck !== "" && exec.lease.valid(0, now)) {
			const all = now - exec.begun >= handBackAfter;
			exec.handBack(stuck, (attempt) => (all || now - attempt.came >= handBackAfter) && exec.waitsForSlot(attempt));
		}
	}

	/** Sends a heartbeat with everything that the agent has. */
	send(): void {
		const { exec } = this;
		this.#soon = this.#now = false;
		// The time is taken before the message is sent: the lease may be longer than the agent believes, but
		// never shorter.
		const seq = exec.lease.send(exec.now());
		const { held, outbox } = exec.holdings();
		const gauges = JSON.stringify(this.gauges());
		exec.send(`{"heartbeat":{"seq":${seq},"held":${heldList(held)},"outbox":${heldList(outbox)},"seen":${this.seen},"gauges":${gauges}}}`);
	}

	/** Takes the leader's answer to a heartbeat. */
	answer(beat: NonNullable<Message["beat"]>): void {
		const { exec } = this;
		this.sees(beat.number);
		exec.drop(beat.drop); // before any of them can begin
		if (!exec.lease.valid(0, exec.now())) {
			exec.begun = exec.now(); // nothing could begin until now, however many slots were free
		}
		exec.lease.answered(beat.seq);
		exec.fill();
	}

	/** Takes a welcome: the first of a connection whose hello was sent at that time, or one of a new leader. */
	welcome(w: Welcome, sent?: number): void {
		const { exec } = this;
		this.sees(w.number);
		exec.drop(w.drop);
		const terms = { length: w.lease_ms, margin: w.margin_ms, heartbeat: w.heartbeat_ms || Math.max(w.lease_ms / 3, tickEvery) };
		if (sent === undefined) {
			exec.lease.again(terms);
			this.heartbeatSoon();
		} else {
			exec.lease.renew(terms, sent);
			this.#now = true; // the leader waits for what a heartbeat over this connection lists
		}
		this.#doubt = undefined;
		this.wake();
	}

	/** Keeps the greatest number, from the moment at which what came with it is in the lists. */
	sees(number: number | string | undefined): void {
		const n = BigInt(number ?? 0);
		if (n > this.seen) {
			this.seen = n;
		}
	}
}
