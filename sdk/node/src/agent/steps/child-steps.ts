import { checkOptions, givenOptions, warnAboutOptions } from "../../check-options.js";
import type { Child, RaceBranch } from "../../child.js";
import { checkName } from "../options.js";
import { JobError } from "../outcomes.js";
import { pollInterval, type ChildStepKind, type StepOutcome, type StepWait } from "../protocol.js";
import { encodeChildren, pageAt } from "./children.js";
import { checkDigest, digestOf, isForeign } from "./digest.js";
import { effectOptions, parseEffect, type Effect } from "./effect.js";
import { ChildError, diverged } from "./errors.js";
import type { Operation, Pause, Send } from "./open-step.js";
import {
	parseDuration,
	parseTimeout,
	type ChildStepOptions,
	type MapOptions,
	type RaceBranches,
	type RaceOptions,
	type Settled,
} from "./options.js";

/** Creates a step's children page by page, and checks that a replay passes the same input. */
abstract class ChildStep implements Operation {
	abstract readonly kind: ChildStepKind;
	readonly cancel: AbortSignal | undefined;
	readonly effect: Effect | undefined;
	/** The signals and timers of a race. */
	protected waits: StepWait[] | undefined;
	/** The values that the digest covers in addition to the children. */
	protected shape: Record<string, unknown> = {};
	/** Whether the handler receives the outcome of each child. */
	protected settled = false;
	readonly #timeout: number | undefined;
	#bodies: string[] = [];
	#digest = "";
	#created = 0;

	constructor(
		protected readonly name: string,
		private readonly children: readonly Child[],
		private readonly options: ChildStepOptions & Effect = {},
	) {
		const effect = parseEffect(name, options);
		this.cancel = options.signal;
		this.effect = children.length > 0 ? effect : undefined;
		this.#timeout = parseTimeout(options.timeout);
	}

	get unlimited(): boolean {
		return this.#timeout === undefined && !this.waits?.some((wait) => wait.timeout_ms);
	}

	async prepare(): Promise<void> {
		const { bodies, inputs } = await encodeChildren(this.name, this.children, this.options.job);
		this.#bodies = bodies;
		this.#digest = digestOf(inputs, this.shape);
	}

	async advance(send: Send): Promise<Pause> {
		const count = this.#bodies.length;
		const offset = this.#created;
		const children = {
			kind: this.kind,
			count,
			offset,
			timeout_ms: this.#timeout,
			waits: this.waits,
			jobs: pageAt(this.#bodies, offset),
		};
		const ack = await send({ digest: this.#digest, children });
		if (ack?.digest !== this.#digest && isForeign(ack?.digest)) {
			this.#digest = ack!.digest!; // the cluster accepts further pages only with the recorded digest
			return { phase: "ready" };
		}
		checkDigest(this.name, this.#digest, ack?.digest);

		this.#created = ack?.created ?? 0;
		if (this.#created >= count) {
			return { phase: "waiting", ms: ack?.remaining_ms };
		}
		// Some children remain. If this page created none, a quota is blocking them, so wait before sending it again.
		return this.#created === offset ? { phase: "throttled", ms: pollInterval } : { phase: "ready" };
	}

	async load(outcome: StepOutcome, _send: Send): Promise<void> {
		checkDigest(this.name, this.#digest, outcome.digest);
		if (outcome.error?.kind === "result_discarded" && !this.settled) {
			// The work is done, so the handler must not compensate for a failure.
			const { kind, message } = outcome.error;
			throw new JobError(`step "${this.name}": child ${outcome.child}: ${message}`, { kind, permanent: true });
		}
	}

	decode(outcome: StepOutcome): unknown {
		if (outcome.error) {
			throw new ChildError(this.name, outcome);
		}
		return outcome.binary ? Buffer.from((outcome.result ?? "") as string, "base64") : (outcome.result ?? null);
	}
}

export class InvokeStep extends ChildStep {
	readonly kind = "invoke";

	constructor(name: string, child: Child, options: ChildStepOptions & Effect = {}) {
		checkOptions(options, ["timeout", "job", "signal", ...effectOptions]);
		super(name, [child], options);
	}
}

export class DetachStep extends ChildStep {
	readonly kind = "detach";
	override readonly effect = undefined;

	override decode(outcome: StepOutcome): string {
		const id = super.decode(outcome);
		return String(outcome.child ?? id); // unlike `child`, a result loses precision beyond 2^53
	}
}

export class MapStep extends ChildStep {
	readonly kind = "map";
	readonly #outcomes: StepOutcome[] = [];

	constructor(name: string, children: readonly Child[], options: MapOptions & Effect = {}) {
		checkOptions(options, ["timeout", "job", "settled", "signal", ...effectOptions]);
		super(name, children, options);
		this.shape = { count: children.length };
		this.settled = options.settled ?? false;
	}

	override async load(outcome: StepOutcome, send: Send): Promise<void> {
		await super.load(outcome, send);
		const count = this.#throws(outcome) ? 0 : (outcome.count ?? 0);
		while (this.#outcomes.length < count) {
			const ack = await send({ read: { offset: this.#outcomes.length } });
			if (!ack?.page?.outcomes?.length) {
				throw new Error(
					`the cluster returned only ${this.#outcomes.length} of the ${count} results of step "${this.name}"`,
				);
			}
			ack.page.outcomes.forEach((child) => this.#outcomes.push(child));
		}
	}

	override decode(outcome: StepOutcome): unknown[] {
		if (this.#throws(outcome)) {
			throw new ChildError(this.name, outcome);
		}
		return this.#outcomes.map((child) => (this.settled ? this.#settle(child) : super.decode(child)));
	}

	/** Reports whether the whole map throws. With `settled`, only an error that belongs to no child does so. */
	#throws({ error, child }: StepOutcome): boolean {
		return error !== undefined && !(this.settled && child);
	}

	#settle(child: StepOutcome): Settled<unknown> {
		return child.error
			? { ok: false, error: new ChildError(this.name, child) }
			: { ok: true, value: super.decode(child) };
	}
}

export class RaceStep extends ChildStep {
	readonly kind = "race";
	readonly signals: string[];
	readonly needsPoll: boolean;
	readonly passive: boolean;
	/** In the order of the outcome's index: the children, and then the waits. */
	readonly #keys: (string | number)[];

	constructor(name: string, branches: RaceBranches, options: RaceOptions = {}) {
		checkOptions(options, ["job", "signal"]);
		const { children, waits } = splitBranches(name, branches);
		if (children.size === 0) {
			warnAboutOptions(givenOptions(options, ["job"]), "on a race without children; to limit the race, add a timer");
		}

		super(name, [...children.values()], options);
		this.needsPoll = waits.size > 0;
		this.passive = children.size === 0;
		this.waits = this.needsPoll ? [...waits.values()] : undefined;
		this.signals = this.waits?.flatMap(({ signal }) => signal ?? []) ?? [];
		this.#keys = [...children.keys(), ...waits.keys()];
		this.shape = { count: children.size, keys: this.#keys, signals: this.waits?.map(({ signal }) => signal) ?? [] };
	}

	override async load(outcome: StepOutcome, send: Send): Promise<void> {
		await super.load(outcome, send);
		if ((outcome.index ?? 0) >= this.#keys.length) {
			throw diverged(
				`the race "${this.name}" no longer has the branch that won it; restore the branch, or retry the job from this step`,
			);
		}

		const waits = this.waits?.length ?? 0;
		const children = this.#keys.length - waits;
		const rivals = (outcome.index ?? 0) < children ? children : waits;
		if (!outcome.error && rivals > 1 && isForeign(outcome.digest)) {
			throw diverged(
				`the race "${this.name}" was started by another SDK, which may number its branches differently; finish the job with that SDK, or retry it from this step`,
			);
		}
	}

	override decode(outcome: StepOutcome): unknown {
		return { key: this.#keys[outcome.index ?? 0], value: super.decode(outcome) };
	}
}

function splitBranches(name: string, branches: RaceBranches) {
	const entries: [string | number, RaceBranch][] = Array.isArray(branches)
		? [...branches.entries()]
		: Object.entries(branches);
	if (entries.length === 0) {
		throw new TypeError(`the race "${name}" needs at least one branch`);
	}

	const children = new Map<string | number, Child>();
	const waits = new Map<string | number, StepWait>();
	for (const [key, value] of entries) {
		const branch: RaceBranch = Object(value);
		if ("target" in branch) {
			children.set(key, branch);
		} else if ("signal" in branch) {
			checkOptions(branch, ["signal", "~payload"]);
			checkName("signal name", branch.signal);
			waits.set(key, { signal: branch.signal });
		} else if ("timer" in branch) {
			checkOptions(branch, ["timer"]);
			waits.set(key, { timeout_ms: Math.max(1, parseDuration(branch.timer)) });
		} else {
			throw new TypeError(
				`the branch "${key}" of the race "${name}" is invalid; use child(task, payload), signal(name) or timer(duration)`,
			);
		}
	}
	return { children, waits };
}
