import { OrreryError } from "../errors.js";
import { performance } from "../real-time.js";
import { deadline } from "../timers.js";
import { onAbort } from "./abort.js";
import type { Endpoints } from "./endpoints.js";

/** The timeout of a readiness check. All durations in this file are in milliseconds. */
const checkTimeout = 500;
/** How long the result of a failed check is reused. */
const failureLifetime = 1000;
/** How long enqueues are checked after one has reached its deadline. */
const outageLifetime = 30_000;

/** A circuit breaker that makes enqueues fail quickly while the cluster is down. */
export class OutageBreaker {
	#acceptedAt = -Infinity;
	#openUntil = -Infinity;
	#failedAt = -Infinity;
	#check: Promise<void> | undefined;

	constructor(private readonly endpoints: Endpoints) {}

	/** Whether an enqueue must call `admit` first. */
	get open(): boolean {
		return performance.now() < this.#openUntil;
	}

	recordAccepted(): void {
		this.#acceptedAt = performance.now();
		this.#openUntil = -Infinity;
	}

	/** Records that an enqueue that started at `startedAt` has reached its deadline. */
	recordExpired(startedAt: number): void {
		if (this.#acceptedAt < startedAt) {
			this.#openUntil = performance.now() + outageLifetime;
		}
	}

	/** Rejects unless an address passes the shared readiness check within `timeout`. */
	async admit(timeout: number, signal: AbortSignal | undefined): Promise<void> {
		if (performance.now() - this.#failedAt >= failureLifetime) {
			this.#check ??= this.#runCheck().finally(() => (this.#check = undefined));

			const cleanups: (() => void)[] = [];
			await new Promise<void>((resolve) => {
				cleanups.push(deadline(timeout, resolve), onAbort(signal, resolve));
				void this.#check!.then(resolve);
			});
			cleanups.forEach((cleanup) => cleanup());
			signal?.throwIfAborted();
		}

		if (this.open) {
			const addrs = this.endpoints.all.map(({ addr }) => addr).join(", ");
			const detail = `the request was not sent, because no node is ready at ${addrs}`;
			throw new OrreryError({ code: "unreachable", detail, hint: "check the cluster and the network" });
		}
	}

	async #runCheck(): Promise<void> {
		const tries = this.endpoints.all.map((endpoint) => {
			endpoint.closeIdle();
			return endpoint.send({ method: "GET", path: "/readyz" }, {});
		});
		const unfinished = new Set(tries);
		const cancelAll = () => unfinished.forEach((attempt) => attempt.cancel());
		const cancelTimeout = deadline(checkTimeout, cancelAll);

		const checks = tries.map(async (attempt) => {
			const status = await attempt.reply.then(
				() => 200,
				(error: OrreryError) => error.status,
			);
			unfinished.delete(attempt);
			const isReady = status > 0 && status < 500;
			return isReady ? attempt.endpoint : Promise.reject();
		});

		try {
			this.endpoints.current = await Promise.any(checks);
			this.#openUntil = -Infinity;
		} catch {
			this.#failedAt = performance.now();
		}

		cancelTimeout();
		cancelAll();
	}
}
