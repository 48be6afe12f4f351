import { setTimeout } from "../../real-time.js";
import type { StepOutcome } from "../protocol.js";
import type { Channel } from "./channel.js";
import { cancellationOf } from "./errors.js";

/** How long other acknowledgments have to fill a gap before it is read, in milliseconds. */
const gapDelay = 5;

/** The final outcomes of a job's steps. They are numbered from 1, and can arrive in any order and more than once. */
export class History {
	/** The number of outcomes before the first gap. */
	length = 0;
	/** Whether the job's cancellation is recorded. Steps that start afterward are the cleanup. */
	hasCancellation = false;
	readonly #byName = new Map<string, StepOutcome>();
	readonly #beyondGap = new Set<number>();
	#filling = false;

	constructor(private readonly channel: Channel) {}

	get(name: string): StepOutcome | undefined {
		return this.#byName.get(name);
	}

	outcomes(): StepOutcome[] {
		return [...this.#byName.values()];
	}

	add(outcome: StepOutcome): void {
		const { name, number = 0 } = outcome;
		this.#byName.set(name!, outcome);
		this.hasCancellation ||= cancellationOf(outcome) === "job_cancelled";

		if (number > this.length) {
			this.#beyondGap.add(number);
		}
		while (this.#beyondGap.delete(this.length + 1)) {
			this.length++;
		}
	}

	/** Requests pages until the history has `length` outcomes. Returns false if the attempt is ending instead. */
	async readUntil(length: number): Promise<boolean> {
		while (this.length < length) {
			const ack = await this.channel.send({ name: "", read: { offset: this.length } });
			if (!ack?.page || ack.replay) {
				return false;
			}
		}
		return true;
	}

	/** Reads the missing outcomes in the background. */
	fillGaps(): void {
		if (this.#filling) {
			return;
		}
		this.#filling = true;
		setTimeout(() => void this.#readGaps(), gapDelay);
	}

	async #readGaps(): Promise<void> {
		let active = true;
		while (active && this.#beyondGap.size > 0) {
			active = await this.readUntil(this.length + 1);
		}
		this.#filling = false;
	}
}
