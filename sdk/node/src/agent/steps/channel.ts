import { clearInterval, setInterval } from "../../real-time.js";
import type { Step, StepAck } from "../protocol.js";

/** How long to wait for an acknowledgment, in milliseconds. A message can be lost in a disconnect or leader change. */
const resendInterval = 1000;

interface Request {
	step: Step;
	settle(ack?: StepAck): void;
}

/** Sends an attempt's step messages until they are acknowledged. Each step name has at most one message in flight. */
export class Channel {
	readonly #requests = new Map<string, Request>();
	#lastUnnamed: Promise<unknown> = Promise.resolve();
	#seq = 0;
	#phase: "open" | "closing" | "closed" = "open";

	constructor(private readonly write: (step: Step) => void) {}

	/** Resolves with the acknowledgment, or with undefined if the channel closes or `isCurrent` returns false first. */
	send(step: Step, isCurrent = () => true): Promise<StepAck | undefined> {
		if (step.name) {
			return this.#send(step, isCurrent);
		}
		const ack = this.#lastUnnamed.then(() => this.#send(step, isCurrent));
		this.#lastUnnamed = ack;
		return ack;
	}

	handleAck(ack: StepAck): void {
		const request = this.#requests.get(ack.name ?? "");
		if (request && acknowledges(ack, request.step)) {
			request.settle(ack);
		}
	}

	/** Sends each message only once from now on, so that an attempt that must stop does not wait for a reconnect. */
	stopResending(): void {
		if (this.#phase === "open") {
			this.#phase = "closing";
		}
	}

	close(): void {
		this.#phase = "closed";
		this.#requests.forEach((request) => request.settle());
	}

	async #send(message: Step, isCurrent: () => boolean): Promise<StepAck | undefined> {
		if (this.#phase === "closed" || !isCurrent()) {
			return undefined;
		}

		this.#seq++;
		const step = { ...message, seq: this.#seq };
		let timer: NodeJS.Timeout | undefined;
		const ack = await new Promise<StepAck | undefined>((settle) => {
			this.#requests.set(step.name, { step, settle });
			timer = setInterval(() => {
				if (this.#phase === "open" && isCurrent()) {
					this.write(step);
				} else {
					settle(undefined);
				}
			}, resendInterval);
			this.write(step);
		});

		clearInterval(timer);
		this.#requests.delete(step.name);
		return ack;
	}
}

function acknowledges(ack: StepAck, { seq, read, children }: Step): boolean {
	if (read && ack.page) {
		return ack.seq === seq && (ack.page.offset ?? 0) === read.offset;
	}
	// The leader pushes a child step's outcome without a sequence number.
	return ack.seq === seq || (ack.outcome !== undefined && children !== undefined);
}
