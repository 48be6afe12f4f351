import { never } from "../../promises.js";
import { clearTimeout, performance, setImmediate, setTimeout } from "../../real-time.js";
import { maxTimerDelay } from "../../timers.js";
import { JobError, outcomeFromError } from "../outcomes.js";
import type { Dispatch, Step, StepAck, StepOutcome } from "../protocol.js";
import type { Block } from "./block.js";
import { inspectCallers } from "./callers.js";
import { Channel } from "./channel.js";
import {
	failed,
	failedWith,
	rejected,
	stopped,
	replayed,
	suspended,
	type AttemptContext,
	type Ending,
} from "./context.js";
import { cancellationOf, diverged } from "./errors.js";
import { Failures } from "./failures.js";
import { History } from "./history.js";
import type { OpenStep, Pause } from "./open-step.js";
import { Poller } from "./poller.js";
import { Replay } from "./replay.js";
import { SuspensionPolicy } from "./suspension.js";

/** How long an ending attempt waits for its functions before it suspects that they await other steps, in milliseconds. */
const deadlockTimeout = 5000;

/** How long a handler has to return after `continueAsNew`, in milliseconds. It may be awaiting another branch. */
const unwindTimeout = 2000;

const namesOf = (steps: readonly OpenStep[]) => steps.map(({ name }) => name);
const isShielded = ({ shielded }: OpenStep) => shielded;

/**
 * - "running": the handler has not returned.
 * - "returned": the handler has ended or continued as new. The steps that outlive it can still suspend the job.
 * - "unwinding": `continueAsNew` has resolved, and the handler's `finally` blocks are running.
 * - "ending": the outcome is fixed, and only functions that are already running finish.
 * - "closed": the attempt is over.
 */
type State =
	| { phase: "running" }
	| { phase: "returned"; ending: Ending; continuation?: Continuation }
	| { phase: "unwinding"; request: Step; until: number }
	| { phase: "ending"; ending: Ending; lastRequests: Step[] }
	| { phase: "closed" };

interface Continuation {
	request: Step;
	/** Resolves the handler's call of `continueAsNew`. */
	resume(): void;
}

/**
 * Decides when the steps of one attempt start, when the handler receives their outcomes, and when the
 * attempt ends. Events only change state and call `wake`. Decisions are made in `#turn`, at most once per
 * iteration of the event loop, so the handler has always reacted to the previous outcome.
 */
export class Scheduler {
	readonly channel: Channel;
	readonly replay: Replay;
	readonly failures = new Failures();
	/** The highest number of an outcome that the handler has received. */
	delivered = 0;
	/** Whether the handler receives the job's cancellation. */
	allowsCleanup: boolean;
	/** Whether an error has left a saga block. */
	hasLeftBlock = false;
	/** The blocks that an error has left, and that must be rolled back before the handler goes on. */
	readonly owedRollbacks: Block[] = [];
	readonly #history: History;
	readonly #poller: Poller;
	readonly #policy: SuspensionPolicy;
	/** In call order. */
	readonly #open = new Map<string, OpenStep>();
	/** The open steps that have an outcome, in the order of the history. */
	readonly #ended: OpenStep[] = [];
	/** The signals from which `#close` removes its listener. A signal can outlive the attempt, and would keep the handler in memory. */
	readonly #cancelSignals = new Set<AbortSignal>();
	#state: State = { phase: "running" };
	#handlerSettled = false;
	#cancelRequested: boolean;
	/** Whether the handler has received the job's cancellation. */
	#cleaningUp = false;
	/** The number of `configure` calls that have not returned. */
	#configuring = 0;
	#turnQueued = false;
	#timer: NodeJS.Timeout | undefined;

	constructor(
		private readonly dispatch: Dispatch,
		private readonly context: AttemptContext,
	) {
		this.channel = new Channel((step) => context.sendStep(step));
		this.replay = new Replay(dispatch, context.build, context.gracePeriods?.concurrent);
		this.#history = new History(this.channel);
		this.#poller = new Poller(this.channel, this.wake);
		this.#policy = new SuspensionPolicy(this.replay, context.timeoutAt, context.gracePeriods);
		this.#cancelRequested = dispatch.cancel_requested ?? false;
		this.allowsCleanup = Boolean(dispatch.cleanup_ms);
	}

	get phase(): State["phase"] {
		return this.#state.phase;
	}

	/** Whether the handler has called `continueAsNew`, and can start no more steps. */
	get isContinuing(): boolean {
		const state = this.#state;
		if (state.phase === "returned") {
			return state.continuation !== undefined && !this.acceptsSteps;
		}
		return state.phase === "unwinding";
	}

	/** Whether the handler has returned a result or continued as new, and the attempt is waiting for its steps. */
	get hasSucceeded(): boolean {
		const state = this.#state;
		if (state.phase !== "returned") {
			return false;
		}
		return state.continuation !== undefined || state.ending.outcome?.outcome === "completed";
	}

	openSteps(): Iterable<OpenStep> {
		return this.#open.values();
	}

	/**
	 * Whether the handler may start steps. After a cancellation, it may do so even once it has returned, because the
	 * first branch to rethrow the cancellation ends the handler while the other branches are still cleaning up.
	 */
	get acceptsSteps(): boolean {
		return this.phase === "running" || (this.phase === "returned" && this.#cleaningUp);
	}

	/** Loads the history. It rejects if the attempt is ending, whose outcome then overrides the error. */
	async load(): Promise<void> {
		const { steps = [], more_steps = 0 } = this.dispatch;
		steps.forEach((outcome) => this.#history.add(outcome));
		const loaded = more_steps === 0 || (await this.#history.readUntil(steps.length + more_steps));
		if (!loaded) {
			throw new Error("the job's steps could not be read");
		}
		this.replay.begin(this.#history.outcomes());
	}

	readonly wake = (): void => {
		this.#poller.invalidate();
		if (!this.#turnQueued) {
			this.#turnQueued = true;
			setImmediate(() => this.#turn());
		}
	};

	add(step: OpenStep): void {
		this.#open.set(step.name, step);
		this.failures.noteCall(step);
		this.replay.reach(step.name);
		this.#policy.noteActivity(this.#open.size);

		const { cancel } = step.operation;
		if (cancel) {
			cancel.addEventListener("abort", this.wake);
			this.#cancelSignals.add(cancel);
		}

		const outcome = this.#history.get(step.name);
		if (outcome) {
			this.#queueDelivery(step, outcome);
		}
	}

	/** Resolves when the step can continue, or has received its outcome. */
	async pause(step: OpenStep, pause: Pause): Promise<void> {
		// The suspension policy needs to know what awaits a blocked step. A ready step normally starts in the next turn,
		// but a pending cancellation or a possible divergence can hold it back.
		const mayBlockHandler =
			pause.phase === "ready" ? this.#cancelling || this.#mayDiverge(step) : pause.phase !== "ended";
		if (mayBlockHandler && !step.callers) {
			step.callers = await inspectCallers();
		}
		if (step.outcome && pause.phase !== "ended") {
			return;
		}

		if (pause.phase !== "throttled") {
			this.#policy.noteActivity(this.#open.size);
		}
		this.wake();
		await step.pause(pause);
	}

	/** Sends a request about the whole job. No step starts meanwhile. Like a step, it never settles if the attempt ends. */
	async configure(request: Step): Promise<void> {
		this.#configuring++;
		this.wake();
		await this.sendUnlessEnding(request);
		this.#policy.noteActivity(this.#open.size);
		this.wake();

		if (this.#isEnding) {
			return never();
		}
		this.#configuring--;
	}

	/** Sends a request about the whole job, unless the attempt is ending once the earlier ones are acknowledged. */
	sendUnlessEnding(request: Step): Promise<StepAck | undefined> {
		let wasSent = false;
		return this.channel.send(request, () => (wasSent ||= !this.#isEnding));
	}

	get #isEnding(): boolean {
		return this.context.stopCause !== undefined || this.phase === "ending" || this.phase === "closed";
	}

	handleAck(ack: StepAck): void {
		this.#cancelRequested ||= ack.cancel_requested ?? false;
		if (ack.reason) {
			this.end(rejected(ack.reason, ack.name));
		} else if (ack.replay) {
			this.end(replayed());
		} else if (ack.outcome) {
			this.#record({ name: ack.name, ...ack.outcome });
		} else if (!ack.name) {
			ack.page?.outcomes?.forEach((outcome) => this.#record(outcome));
		}
		this.channel.handleAck(ack);
		this.wake();
	}

	handleStop(lostOwnership: boolean): void {
		if (lostOwnership) {
			this.channel.close();
		} else {
			this.channel.stopResending();
		}
		this.wake();
	}

	/** Called when the handler has returned or thrown. */
	handleReturn(ending: Ending): void {
		this.#handlerSettled = true;
		if (ending.outcome?.outcome === "completed") {
			this.#checkReached();
		}

		// An error after continueAsNew, such as a failed commit in a `finally` block, withdraws the continuation.
		const withdrawsContinuation = this.isContinuing && ending.outcome?.outcome === "failed";
		if (this.phase === "running" || withdrawsContinuation) {
			this.replay.end();
			this.#state = { phase: "returned", ending };
		}
		this.wake();
	}

	/** Resolves once the steps that outlive the handler have ended. When the handler has returned, it sends `request`. */
	continueAsNew(request: Step): Promise<void> {
		this.#checkReached();
		return new Promise((resume) => {
			if (this.phase === "running" || this.phase === "returned") {
				this.replay.end();
				this.#state = { phase: "returned", ending: replayed(), continuation: { request, resume } };
				this.wake();
			}
		});
	}

	/** Fails the job if the handler has skipped the step with which an earlier attempt reacted to an unrecorded error. */
	#checkReached(): void {
		const step = this.replay.mustReach;
		if (step) {
			const message = `an earlier attempt ran step "${step}" and then failed outside a step, but this attempt took another path; move the code that failed into a step`;
			this.end(failed(diverged(message), step));
		}
	}

	#checkRenamed(step: OpenStep): void {
		const bypassed = this.replay.bypassedBy(step);
		if (bypassed) {
			const cause = this.replay.codeChanged ? "the code has changed since the job stopped" : "the job was suspended";
			const message = `${cause} ${bypassed}, but the handler reaches the new step "${step.name}" first; if you renamed or added a step, restore the code and retry the job, or run the new step with "orrery job retry ${this.dispatch.job} --use-recorded"; otherwise, a parallel branch may have failed outside a step`;
			// A step that follows a later outcome is expected to be new. The branch that is missing may have failed
			// outside a step, so another attempt can succeed.
			const permanent = step.after <= this.replay.protectedCount;
			this.end(failedWith(new JobError(message, { kind: "diverged", permanent }), step.name));
		}
	}

	/** Fixes the attempt's outcome, unless it is fixed already. */
	end(ending: Ending, lastRequests: Step[] = []): void {
		if (this.phase !== "ending" && this.phase !== "closed") {
			const { stopCause } = this.context;
			this.#state = { phase: "ending", ending: stopCause ? stopped(stopCause) : ending, lastRequests };
		}
		this.wake();
	}

	/** Ends the attempt if the cluster must roll back a block before it replays the handler. Reports whether it has. */
	#rollBackIfOwed(): boolean {
		const isOwed = this.owedRollbacks.length > 0 && (this.phase === "running" || this.isContinuing);
		if (isOwed) {
			const requests = this.owedRollbacks.map((block) => block.request("abandon"));
			this.end(replayed(), requests);
		}
		return isOwed;
	}

	/** Ends the steps of left blocks without recording that, because a retry of the job may continue those blocks. */
	#rejectOrphans(): void {
		for (const step of [...this.#open.values()].filter(({ isOrphan }) => isOrphan)) {
			const message = `an error has left its saga "${step.block!.name}"`;
			this.#queueDelivery(step, { name: step.name, error: { kind: "step_cancelled", message } });
		}
	}

	#record(outcome: StepOutcome): void {
		this.#history.add(outcome);
		const step = this.#open.get(outcome.name!);
		if (step && !step.outcome) {
			this.#queueDelivery(step, outcome);
		}
	}

	#queueDelivery(step: OpenStep, outcome: StepOutcome): void {
		step.outcome = outcome;
		const position = this.#ended.findLastIndex((other) => other.number <= step.number) + 1;
		this.#ended.splice(position, 0, step);
		if (!step.active) {
			step.resume();
		}
	}

	/**
	 * Makes the most urgent decision. An ending attempt comes first, then a withheld failure that is due, a handler that
	 * has finished, a request to stop, and the next outcome. Only if none applies does it start, poll or suspend steps.
	 */
	#turn(): void {
		this.#turnQueued = false;
		clearTimeout(this.#timer);
		if (this.phase === "closed") {
			return;
		}

		this.context.checkStopped();
		if (this.hasLeftBlock) {
			this.#rejectOrphans();
		}
		const [next] = this.#ended;
		const failure = this.failures.due(this.phase === "returned" ? this.#liveSteps() : this.openSteps());
		this.replay.advance((failure ?? next)?.number);

		if (this.#state.phase === "ending") {
			this.#drain(this.#state.ending, this.#state.lastRequests);
		} else if (this.#state.phase === "unwinding") {
			this.#awaitReturn(this.#state.request, this.#state.until);
		} else if (failure && !this.context.stopCause) {
			this.#release(failure);
		} else if (this.#state.phase === "returned" && this.#liveSteps().length === 0) {
			this.#conclude(this.#state.ending, this.#state.continuation);
		} else if (this.context.stopCause) {
			this.#abandonIfBlocked();
		} else if (next) {
			this.#take(next);
		} else if (this.#configuring === 0) {
			const steps = this.#liveSteps();
			const runnable = this.#runnableSteps(steps);
			const startAt = this.#startSteps(runnable);
			const pollAt = this.#poll(steps);
			const blockedAt = this.#handleBlocked(steps, runnable);
			this.#wakeAt(Math.min(startAt, pollAt, blockedAt));
		}
	}

	/** Acts on the handler's outcome, now that all its steps have ended. */
	#conclude(ending: Ending, continuation: Continuation | undefined): void {
		if (!continuation) {
			void this.#close(ending);
			return;
		}
		if (this.#rollBackIfOwed()) {
			return;
		}

		const now = performance.now();
		this.#state = {
			phase: "unwinding",
			request: continuation.request,
			until: now + Math.min(unwindTimeout, (this.context.timeoutAt - now) / 2),
		};
		continuation.resume();
		this.wake();
	}

	#awaitReturn(request: Step, until: number): void {
		if (this.#handlerSettled || performance.now() >= until) {
			void this.#close(replayed(), [request]);
		} else {
			this.#wakeAt(until);
		}
	}

	/** Returns the open steps that the attempt still has to work on. */
	#liveSteps(): OpenStep[] {
		return [...this.#open.values()].filter(
			(step) => step.cancelled || this.phase !== "returned" || this.#outlivesHandler(step),
		);
	}

	#outlivesHandler(step: OpenStep): boolean {
		const resumesBranch = step.outcome !== undefined || step.used;
		return step.outlivesHandler || (this.#cleaningUp && resumesBranch);
	}

	/** Omits the steps that wait for the delivery of a failure or of the cancellation. */
	#runnableSteps(steps: readonly OpenStep[]): OpenStep[] {
		// The cancellation waits for shielded steps, and a failure may wait for the cancellation, so deferring one would deadlock.
		return steps.filter((step) => {
			if (step.cancelled) {
				return true;
			}
			return this.#cancelling ? step.runsWhileCancelling : !this.failures.deferred.has(step);
		});
	}

	/** Takes the next outcome from the history, and delivers it unless it is a failure. */
	#take(step: OpenStep): void {
		// Outcomes are delivered in the order of the history, so first fetch the earlier ones that are missing.
		if (step.number > this.#history.length) {
			this.#history.fillGaps();
			return;
		}
		if (step.phase !== "ended" || this.#awaitsReplay(step.number)) {
			return;
		}

		this.#ended.shift();
		this.#open.delete(step.name);
		const cancellation = cancellationOf(step.outcome!);
		if (step.error && !cancellation) {
			this.#withhold(step);
			return;
		}

		if (cancellation === "job_cancelled" && !this.#cleaningUp) {
			this.#cleaningUp = true;
			this.failures.cancel(step.error!);
		}
		this.#deliver(step);
	}

	/** Replaces the success of a handler that can no longer react to a step's failure, and would hide it. */
	failAfterReturn(step: OpenStep): void {
		if (this.hasSucceeded) {
			const error = { ...outcomeFromError(step.error, undefined)!.error!, step: step.name };
			this.#state = { phase: "returned", ending: { outcome: { outcome: "failed", error }, error: step.error } };
		}
	}

	#withhold(step: OpenStep): void {
		if (!step.operation.passive) {
			this.failAfterReturn(step);
		}
		this.failures.withheld.push(step);
		this.wake();
	}

	#release(step: OpenStep): void {
		const position = Math.max(this.delivered, step.number);
		if (!this.#awaitsReplay(position, step.number)) {
			this.failures.release();
			this.#deliver(step);
		}
	}

	/** Reports whether a delivery has to wait for a branch that is slower than in an earlier attempt. */
	#awaitsReplay(position: number, failure?: number): boolean {
		const until = this.acceptsSteps ? this.replay.delayUntil(position, failure) : undefined;
		this.#wakeAt(until ?? Infinity);
		return until !== undefined;
	}

	#deliver(step: OpenStep): void {
		this.delivered = Math.max(this.delivered, step.number);
		this.#policy.noteActivity(this.#open.size);
		step.resume();
		this.wake();
	}

	/** Whether the job's cancellation has been requested, but is not in the history yet. */
	get #cancelling(): boolean {
		return this.#cancelRequested && !this.#history.hasCancellation;
	}

	#isCancellationDue(steps: readonly OpenStep[]): boolean {
		return this.#cancelling && !steps.some(isShielded);
	}

	/** Reports whether a step is new although the handler has not reached `replay.mustReach` or a step that it bypasses, or is parked. */
	#mayDiverge(step: OpenStep): boolean {
		const { replay } = this;
		const isNew = !step.outcome && !replay.wasStarted(step.name);
		return step.parked || (isNew && (replay.mustReach ?? replay.bypassedBy(step)) !== undefined);
	}

	/** Resumes the steps that are due, and returns when the next one is. */
	#startSteps(steps: readonly OpenStep[]): number {
		const now = performance.now();
		let nextAt = Infinity;
		for (const step of steps.filter(({ active }) => !active)) {
			const startAt = this.#startTime(step);
			if (startAt > now) {
				nextAt = Math.min(nextAt, startAt);
				continue;
			}
			if (!step.cancelled && this.#rollBackIfOwed()) {
				return Infinity;
			}

			step.resume();
			const isNewWork = step.phase === "running" || !this.replay.wasStarted(step.name);
			if (isNewWork) {
				this.replay.end();
			}
		}
		return nextAt;
	}

	/** Returns when a paused step should resume: 0 for immediately, or Infinity if time alone does not resume it. */
	#startTime(step: OpenStep): number {
		if (step.cancelled) {
			return 0;
		}
		if (step.phase === "waiting" || this.#mayDiverge(step)) {
			return Infinity;
		}
		return step.phase === "ready" ? 0 : step.dueAt;
	}

	/** Polls the waiting steps, and returns when the next poll is due. */
	#poll(steps: readonly OpenStep[]): number {
		const waiting = steps.filter(({ phase }) => phase === "waiting");
		// A wait that is still being registered may be due before the others.
		const isRegistering = steps.some(({ phase }) => phase === "busy");
		if (waiting.length === 0 || isRegistering || this.#isCancellationDue(steps)) {
			return Infinity;
		}

		const urgent = waiting.some(({ operation }) => operation.needsPoll);
		const deadline = Math.min(...waiting.map(({ dueAt }) => dueAt));
		return this.#poller.update({ seen: this.#history.length, waits: namesOf(waiting) }, urgent, deadline);
	}

	/** Cancels, fails or suspends a handler that cannot continue. Returns when to check again. */
	#handleBlocked(steps: readonly OpenStep[], runnable: readonly OpenStep[]): number {
		if (steps.length === 0 || steps.some(({ active }) => active)) {
			return Infinity;
		}

		const blockedAt = this.phase === "returned" ? 0 : this.#policy.blockedAt(steps);
		if (blockedAt > performance.now()) {
			return blockedAt;
		}

		if (this.#cancelling && !this.allowsCleanup) {
			this.end(replayed()); // the cluster rolls back, and the handler sees nothing
			return Infinity;
		}
		if (this.#isCancellationDue(steps)) {
			return this.#poller.update({ seen: this.#history.length, waits: namesOf(steps), cancel: true }, true);
		}
		const held = steps.find((step) => this.#mayDiverge(step));
		if (held?.parked) {
			this.#rollBackIfOwed();
			this.end(failed(diverged(held.block!.describeDivergence()), held.name));
		} else if (held) {
			this.#checkReached();
			this.#checkRenamed(held);
		} else if (!this.#poller.inFlight && !this.#policy.isDueSoon(runnable) && !this.#rollBackIfOwed()) {
			this.#suspend(steps, runnable);
		}
		return Infinity;
	}

	#suspend(steps: readonly OpenStep[], runnable: readonly OpenStep[]): void {
		const limited = runnable.find((step) => step.reliesOnTimeoutSignal);
		if (limited) {
			const message = `step "${limited.name}" uses AbortSignal.timeout, which cannot fire while the job is suspended; use the step's timeout option, or job.race with a timer`;
			this.end(failed(message, limited.name));
			return;
		}
		// The job is suspended only on its runnable steps, so a cancellation that the cluster delivered would miss the
		// others. In that case, as for a shielded step, ask the cluster to leave the delivery to the handler.
		const hasHeldSteps = runnable.length < steps.length;
		const shielded = steps.some(isShielded) || hasHeldSteps;
		this.end(suspended({ waits: namesOf(runnable), shielded: shielded || undefined }));
	}

	/** Ends an attempt that must stop. A handler that is working outside steps keeps its slot until it returns or awaits a step. */
	#abandonIfBlocked(): void {
		const awaitsStep = [...this.#open.values(), ...this.failures.withheld].some(({ used }) => used);
		if (awaitsStep || this.#configuring > 0 || this.phase === "returned") {
			this.end(stopped(this.context.stopCause!));
		}
	}

	/** Closes an ending attempt once none of its functions is running. */
	#drain(ending: Ending, lastRequests: Step[]): void {
		const steps = [...this.#open.values(), ...this.failures.withheld];
		if (steps.some(({ phase }) => phase === "running")) {
			// A running function may be awaiting another step's promise, which an ending attempt never settles.
			// Reject the paused steps after a while, so that such a function cannot hold the slot forever.
			this.#timer = setTimeout(() => steps.forEach((step) => step.interrupt(ending.error)), deadlockTimeout);
		} else {
			void this.#close(ending, lastRequests);
		}
	}

	async #close(ending: Ending, lastRequests: Step[] = []): Promise<void> {
		this.#state = { phase: "closed" };
		this.#cancelSignals.forEach((signal) => signal.removeEventListener("abort", this.wake));
		this.replay.end();
		let override: Ending | undefined;
		for (const request of lastRequests) {
			override ??= await this.#sendLast(request);
		}
		this.channel.close();
		this.context.end(override ?? ending);
	}

	/** Returns how the attempt ends if it was stopped first or the request is rejected. */
	async #sendLast(request: Step): Promise<Ending | undefined> {
		if (this.context.stopCause) {
			return stopped(this.context.stopCause);
		}
		const ack = await this.channel.send(request);
		return ack?.reason ? rejected(ack.reason) : undefined;
	}

	#wakeAt(time: number): void {
		if (time < Infinity) {
			const delay = Math.max(1, Math.ceil(time - performance.now()));
			this.#timer = setTimeout(this.wake, Math.min(delay, maxTimerDelay));
		}
	}
}
