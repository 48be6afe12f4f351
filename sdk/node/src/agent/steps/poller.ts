import { performance } from "../../real-time.js";
import { pollInterval, type StepPoll } from "../protocol.js";
import type { Channel } from "./channel.js";

/** The shortest time between two equal polls, in milliseconds. */
const minInterval = 5;

/** Asks the cluster to end the steps that the handler is waiting for. One poll covers all of them, so that they end in order. */
export class Poller {
	/** The poll that describes what the handler is waiting for now, as JSON. */
	#current: string | undefined;
	/** The poll that the cluster answered last, as JSON. */
	#answered: string | undefined;
	#answeredAt = performance.now();
	#inFlight = false;

	constructor(
		private readonly channel: Channel,
		private readonly onAnswer: () => void,
	) {}

	get inFlight(): boolean {
		return this.#inFlight;
	}

	/** Prevents resending until the next `update`, because the handler may have stopped waiting for a signal. */
	invalidate(): void {
		this.#current = undefined;
	}

	/**
	 * Sends `poll` if it is due, and returns when to call again. An urgent poll is due as soon as it differs
	 * from the last one. `deadline` is the earliest deadline of its steps.
	 */
	update(poll: StepPoll, urgent: boolean, deadline = Infinity): number {
		this.#current = JSON.stringify(poll);
		if (this.#inFlight) {
			return Infinity;
		}

		// If the deadline has passed only on the agent's clock, the interval doubles with each poll.
		const interval = Math.min(Math.max(Math.abs(deadline - this.#answeredAt), minInterval), pollInterval);
		const dueAt = urgent && this.#current !== this.#answered ? 0 : this.#answeredAt + interval;
		if (dueAt > performance.now()) {
			return dueAt;
		}

		void this.#send(poll, this.#current);
		return Infinity;
	}

	async #send(poll: StepPoll, json: string): Promise<void> {
		this.#inFlight = true;
		const ack = await this.channel.send({ name: "", poll }, () => this.#current === json);
		this.#inFlight = false;
		this.#answered = ack && json;
		this.#answeredAt = performance.now();
		this.onAnswer();
	}
}
