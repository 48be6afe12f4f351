import { availableParallelism } from "node:os";

import type { LeaseClock } from "../clock.js";
import { nextDebugPort } from "../inspector.js";
import type { Logger } from "../logger.js";
import type { CoreConfig, LeaseDeadline } from "../messages.js";
import type { Failure, StopReason } from "../outcomes.js";
import type { StepAck } from "../protocol.js";
import type { UnitIDs } from "../resources.js";
import { loggable } from "../secrets.js";
import type { Invocation, Runner } from "./invocation.js";
import { checkInterval, WorkerProcess } from "./worker-process.js";

/** A worker that has been idle for this many milliseconds exits, unless it is the last one. */
const idleTimeout = 60_000;
/** Calls use no slots. As many calls as there are slots can run concurrently, but at least this many. */
const minCallWorkers = 4;
/** The number of workers that may load their modules concurrently. */
const maxStarting = Math.max(2, availableParallelism());

/** Runs module handlers in worker processes, which it starts on demand. */
export class WorkerPool implements Runner {
	readonly canKill = true;
	/** Each worker, with a promise for its end. */
	readonly #workers = new Map<WorkerProcess, Promise<void>>();
	/** The invocations that are waiting for a worker, oldest first. */
	#queue: Invocation[] = [];
	/** The idle workers, most recently used last. */
	#idle: WorkerProcess[] = [];
	readonly #starting = new Set<WorkerProcess>();
	/** The workers that are loading their modules for a job that has resources, with that job. */
	readonly #dedicated = new Map<WorkerProcess, Invocation>();
	#checkTimer: NodeJS.Timeout | undefined;
	/** Settles the promise of `open`. */
	#opening: { resolve(): void; reject(error: Error): void } | undefined;

	constructor(
		private readonly config: CoreConfig,
		private readonly clock: LeaseClock,
		private readonly logger: Logger,
	) {}

	/** Starts the first worker. Rejects if it cannot load the modules. */
	open(): Promise<void> {
		this.#checkTimer = setInterval(() => this.#checkWorkers(), checkInterval);
		return new Promise((resolve, reject) => {
			this.#opening = { resolve, reject };
			this.#spawn();
		});
	}

	/** Ends all workers. Call it after all invocations have finished. */
	async close(): Promise<void> {
		clearInterval(this.#checkTimer);
		this.#workers.forEach((_, worker) => worker.retire());
		await Promise.all(this.#workers.values());
	}

	start(invocation: Invocation): void {
		if (invocation.assignment!.unitIDs) {
			this.#spawnDedicated(invocation);
			return;
		}
		this.#queue.push(invocation);
		this.#assign();
	}

	renew(invocation: Invocation, lease: LeaseDeadline): void {
		this.#workerOf(invocation)?.host.notify("renew", invocation.key, lease);
	}

	stepAck(invocation: Invocation, ack: StepAck): void {
		this.#workerOf(invocation)?.host.notify("stepAck", invocation.key, ack);
	}

	stop(invocation: Invocation, reason: StopReason, detail: string): void {
		const worker = this.#workerOf(invocation);
		if (worker) {
			worker.host.notify("stop", invocation.key, reason, detail);

			const { lease } = invocation.assignment!;
			const urgent = lease && (reason === "lease_lost" || reason === "dropped");
			const leaseGrace = urgent ? (lease.killAt - lease.abortAt) / 2 : Infinity;
			worker.killAfter(Math.min(this.config.settings.stopGrace, leaseGrace));
		} else if (this.#queue.includes(invocation)) {
			this.#queue = this.#queue.filter((other) => other !== invocation);
			queueMicrotask(() => invocation.finish(undefined)); // the caller may be updating its attempts
		} else {
			// The modules may already be using the units, so the invocation ends when its worker is dead.
			[...this.#dedicated].find(([, other]) => other === invocation)?.[0].killAfter(0);
		}
	}

	#workerOf(invocation: Invocation): WorkerProcess | undefined {
		return [...this.#workers.keys()].find((worker) => worker.invocation === invocation);
	}

	/** Gives queued invocations to idle workers, and starts workers for the rest. */
	#assign(): void {
		let callsLeft: number | undefined;
		let needed = 0;
		const stillQueued: Invocation[] = [];
		for (const invocation of this.#queue) {
			if (invocation.assignment!.call) {
				callsLeft ??= this.#callCapacity();
				if (callsLeft <= 0) {
					stillQueued.push(invocation);
					continue;
				}
				callsLeft--;
			}

			const worker = this.#takeIdle();
			if (worker) {
				worker.assign(invocation);
			} else {
				stillQueued.push(invocation);
				needed++;
			}
		}
		this.#queue = stillQueued;

		while (this.#starting.size < Math.min(needed, maxStarting)) {
			this.#spawn();
		}
	}

	/** Returns how many more calls may run now. */
	#callCapacity(): number {
		const running = [...this.#workers.keys()].filter((worker) => worker.invocation?.assignment?.call);
		return Math.max(this.config.settings.slots, minCallWorkers) - running.length;
	}

	#takeIdle(): WorkerProcess | undefined {
		const worker = this.#idle.pop();
		return worker?.exiting ? this.#takeIdle() : worker;
	}

	#spawn(): void {
		const worker = this.#startProcess(undefined, () => {
			this.#opening?.resolve();
			this.#starting.delete(worker);
			this.#idle.push(worker);
			this.#assign();
		});

		this.#starting.add(worker);
	}

	/** Starts a worker for one job that has resources. A library such as CUDA reads its variable only once. */
	#spawnDedicated(invocation: Invocation): void {
		// The worker's start counts as the job's, or modules that load slowly would miss every deadline of a rate limit.
		delete invocation.assignment!.startBy;

		const worker = this.#startProcess(invocation.assignment!.unitIDs, () => {
			if (invocation.stopCause) {
				worker.killAfter(0); // `stop` may have run before the process existed
				return;
			}
			this.#dedicated.delete(worker);
			worker.assign(invocation);
		});
		this.#dedicated.set(worker, invocation);
	}

	#startProcess(unitIDs: UnitIDs | undefined, onIdle: () => void): WorkerProcess {
		const { inspector } = this.config.settings;
		const usedPorts = [...this.#workers.keys()].map((other) => other.debugPort);
		const debugPort = inspector && nextDebugPort(inspector, usedPorts);
		const worker = new WorkerProcess(this.config, debugPort, unitIDs, onIdle);

		const exited = worker.run().then((error) => this.#handleExit(worker, error));
		this.#workers.set(worker, exited);
		return worker;
	}

	#handleExit(worker: WorkerProcess, error: Failure): void {
		this.#workers.delete(worker);
		this.#starting.delete(worker);
		this.#idle = this.#idle.filter((other) => other !== worker);

		const stoppedBySignal = worker.signal === "SIGTERM" || worker.signal === "SIGUSR2";
		const unstarted = this.#dedicated.get(worker);
		if (unstarted) {
			this.#dedicated.delete(worker);
			unstarted.finish(unstarted.stopCause || stoppedBySignal ? undefined : { outcome: "failed", error });
		} else if (worker.invocation) {
			this.#finish(worker.invocation, worker, error);
		} else if (!worker.ready && stoppedBySignal) {
			this.#opening?.resolve(); // the service is stopping, and the worker had not installed its signal handler yet
		} else if (!worker.ready) {
			this.#opening?.reject(new Error(error.message));
			if (this.#queue.length > 0) {
				this.logger.warn(error.message);
			}
			// The next worker may fail to load too. Fail one invocation per worker, or the pool would start workers forever.
			this.#queue.shift()?.finish({ outcome: "failed", error });
		}

		this.#assign();
	}

	/** Finishes the invocation of a dead worker, or queues it for another worker. */
	#finish(invocation: Invocation, worker: WorkerProcess, error: Failure): void {
		const { lease, dispatch } = invocation.assignment!;
		if (lease && this.clock.now() >= lease.killAt) {
			invocation.stop("lease_lost"); // the watchdog killed the worker while this process was paused
		}

		// Retry only after a reused worker. If a new worker fails, its replacement would probably fail too.
		if (worker.reused && worker.neverStarted && !invocation.stopCause) {
			this.logger.warn(
				`replacing a worker; check for callbacks that an earlier job left behind: ${String(loggable(error.message))}`,
			);
			this.#queue.unshift(invocation);
			return;
		}

		// The exit counts as a failure only if nothing else decides the outcome. The executor hands an unstarted job back.
		const isUnstartedJob = dispatch && invocation.startedAt === undefined;
		if (worker.outcome || invocation.stopCause || isUnstartedJob) {
			invocation.finish(worker.outcome);
			return;
		}
		invocation.finish({ outcome: "failed", error });
	}

	#checkWorkers(): void {
		this.#workers.forEach((_, worker) => worker.checkProgress(this.logger));
		while (this.#idle.length > 1 && performance.now() - this.#idle[0]!.idleSince >= idleTimeout) {
			this.#idle.shift()!.retire();
		}
	}
}
