import { catchRejection, never } from "../../promises.js";
import { describe, findCause, Snooze } from "../outcomes.js";
import type { Dispatch, StepSaga } from "../protocol.js";
import { Block } from "./block.js";
import { encodeCompensation } from "./children.js";
import { failed, type AttemptContext } from "./context.js";
import type { Compensation } from "./effect.js";
import { diverged } from "./errors.js";
import type { OpenStep } from "./open-step.js";
import type { Scheduler } from "./scheduler.js";
import { enclosingBlock, withBlock } from "./scope.js";

/** Runs the saga blocks of one attempt, and keeps the cluster's record of them current. */
export class Sagas {
	readonly #blocks = new Map<string, Block>();
	readonly #storedSteps: ReadonlySet<string>;
	readonly #uncompensated: ReadonlySet<string>;
	readonly #rolledBack: ReadonlySet<string>;

	constructor(
		dispatch: Dispatch,
		private readonly context: AttemptContext,
		private readonly scheduler: Scheduler,
		private readonly unawaited: Set<Promise<unknown>>,
	) {
		this.#storedSteps = new Set(dispatch.saga_steps);
		this.#uncompensated = new Set(dispatch.uncompensated);
		this.#rolledBack = new Set(dispatch.rolled_back);
	}

	/** Returns the block that contains the caller. */
	current(): Block | undefined {
		const name = enclosingBlock(this.context.token);
		return name === undefined ? undefined : this.#blocks.get(name);
	}

	/** Creates a block, or throws if the handler may not enter it. */
	enter(name: string): Block {
		const outer = this.current();
		if (outer && outer.state !== "finished") {
			throw new Error(`the saga "${name}" is nested in the saga "${outer.name}"; run it in a child job`);
		}
		if (this.#blocks.has(name)) {
			throw new Error(`the saga name "${name}" is used twice; in a loop, add the item's key`);
		}

		const block = new Block(name, this.#rolledBack.has(name));
		this.#blocks.set(name, block);
		return block;
	}

	async run<T>(block: Block, fn: () => T | PromiseLike<T>): Promise<T> {
		let result: T;
		try {
			result = await withBlock(this.context.token, block.name, fn);
			// As on the handler's return, a missing await must not hide the failure of a step.
			await Promise.all(block.promises.filter((promise) => this.unawaited.has(promise)));
		} catch (error) {
			await this.#leave(block, error);
			throw error;
		}

		if (block.rolledBack) {
			this.scheduler.end(failed(diverged(block.describeDivergence())));
			return never();
		}
		block.state = "finished";
		if (block.isStored) {
			await this.scheduler.configure(block.request("finish"));
		}
		return result;
	}

	async #leave(block: Block, error: unknown): Promise<void> {
		block.state = "left";
		block.promises.forEach((promise) => this.unawaited.delete(promise));
		this.scheduler.hasLeftBlock = true;
		this.scheduler.wake();

		if (!block.rolledBack && !this.context.stopCause && !findCause(error, Snooze)) {
			await this.scheduler.configure(block.request("leave"));
			this.scheduler.owedRollbacks.push(block);
		}
	}

	/** Adds a step to its block. */
	add(block: Block, name: string, promise: Promise<unknown>): void {
		block.promises.push(promise);
		block.isStored ||= this.#storedSteps.has(name);
	}

	/** Builds the compensation of an `always` step before the step can start. */
	async prepare(step: OpenStep): Promise<void> {
		if (step.operation.effect?.always && !step.outcome) {
			step.earlyCompensation = await build(step, () => undefined);
		}
	}

	/** Notifies the cluster that a step may have an effect, and reports whether the step may start. */
	async begin(step: OpenStep): Promise<boolean> {
		const { name, operation, earlyCompensation } = step;
		const block = step.block!;
		if (block.state !== "open") {
			return block.state === "finished";
		}

		if (!this.scheduler.replay.wasStarted(name)) {
			block.dropped.splice(0).forEach((send) => void send());
		}
		const isFunction = operation.kind === "step";
		if (!operation.effect || (step.hasBegun && !isFunction)) {
			return true;
		}

		block.isStored = true;
		const fields = this.#describe(step, earlyCompensation);
		const request = block.request("begin", { ...fields, attempt: operation.nextAttempt });
		const ack = await this.scheduler.sendUnlessEnding(request);
		step.hasBegun = ack !== undefined && !ack.reason && !ack.replay;
		return step.hasBegun;
	}

	/** Ensures that the cluster can undo a step that has succeeded, in this attempt or an earlier one. */
	async storeCompensation(step: OpenStep, result: () => unknown): Promise<void> {
		const block = step.block!;
		const isOwed = step.hasBegun || this.#uncompensated.has(step.name);
		if (!step.operation.effect?.compensate || !block.isLive || (!isOwed && this.#storedSteps.has(step.name))) {
			return;
		}

		// It is built now even if it is never sent, because the handler may change the result.
		const compensation = await build(step, result);
		const send = async () => {
			const fields = block.isLive ? this.#describe(step, compensation) : {};
			if (fields.job) {
				block.isStored = true;
				await this.scheduler.channel.send(block.request("compensate", fields));
			}
		};
		if (isOwed) {
			await send();
		} else {
			block.dropped.push(send);
		}
	}

	/** Returns the fields of a request about a step. If its compensation could not be built, the job fails. */
	#describe({ name, operation }: OpenStep, compensation: Compensation | undefined): Partial<StepSaga> {
		const { compensate, always, noEffect } = operation.effect!;
		const fields = { step: name, expected: compensate !== undefined, always, no_effect: noEffect };
		if (compensation && "problem" in compensation) {
			this.scheduler.end(failed(`the compensation of step "${name}" cannot be built: ${compensation.problem}`, name));
			return fields;
		}
		return { ...fields, ...compensation };
	}
}

async function build({ operation }: OpenStep, result: () => unknown): Promise<Compensation> {
	try {
		const compensation = operation.effect!.compensate!(result());
		if (catchRejection(compensation)) {
			throw new TypeError("compensate must not be async; return child(task, payload), and do the work in that task");
		}
		return { job: await encodeCompensation(compensation) };
	} catch (error) {
		return { problem: describe(error) };
	}
}
