import type { Step, StepSaga } from "../protocol.js";

/** A saga block that the handler has entered in this attempt. */
export class Block {
	/**
	 * - "open": the block's function is running.
	 * - "finished": it has returned. The steps that outlive it are ordinary steps.
	 * - "left": it has thrown, so no further step starts in the block.
	 */
	state: "open" | "finished" | "left" = "open";
	/** Whether the cluster holds some of its steps. */
	isStored = false;
	/** The promises of its steps. */
	readonly promises: Promise<unknown>[] = [];
	/**
	 * Functions that send the compensations that the cluster dropped when the block finished in an earlier attempt.
	 * The cluster needs them again if a retry from a step has reopened the block.
	 */
	readonly dropped: (() => Promise<unknown>)[] = [];

	constructor(
		readonly name: string,
		/** Whether the cluster has rolled the block back, so that only its recorded steps can be replayed. */
		readonly rolledBack: boolean,
	) {}

	/** Whether the block can still be rolled back. */
	get isLive(): boolean {
		return !this.rolledBack && this.state !== "finished";
	}

	request(action: StepSaga["action"], fields?: Partial<StepSaga>): Step {
		return { name: "", saga: { action, name: this.name, ...fields } };
	}

	/** Describes a replay that stays in a block that was rolled back. */
	describeDivergence(): string {
		return `the saga "${this.name}" was rolled back after an error, but this attempt did not throw that error again; move the code that failed into a step`;
	}
}
