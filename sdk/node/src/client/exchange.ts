import { OrreryError } from "../errors.js";
import { clearTimeout, performance, setTimeout } from "../real-time.js";
import { deadline } from "../timers.js";
import { onAbort } from "./abort.js";
import { networkError, timeoutError, type Endpoint, type Reply, type Request, type Try } from "./endpoint.js";
import type { Endpoints } from "./endpoints.js";

/** The range of the delay between rounds of tries. All durations in this file are in milliseconds. */
const minBackoff = 50;
const maxBackoff = 500;
/** No retry starts this close to the deadline, because cutting it off would make the outcome unknown. */
export const minTryTime = 100;
/** How long an address may be silent before an aborted request makes the client leave it. */
const maxSilence = 1000;

/** How to send one request. */
export interface Plan {
	/** The time until the deadline. */
	timeout: number;
	/** The successive periods of silence after which the request is sent again, while earlier tries continue. */
	resendDelays: readonly number[];
	/** Whether to continue even if no address accepts a connection. */
	persistent: boolean;
	/** The address of the first try. Defaults to the current one. */
	first?: Endpoint | undefined;
	/** Set for a write. */
	requestId: string | undefined;
	/** Returns the headers of a try, with the current token. */
	headers(): Record<string, string>;
}

/** The first successful response to a request. */
export interface Success extends Reply {
	endpoint: Endpoint;
	/** The duration of the successful try. */
	duration: number;
}

/** Reports whether a request may be sent again although a node may have received it. */
export const isRetryable = (request: Request): boolean => request.retryable === true || request.method === "GET";

/** All tries of one request, following docs/reference/connections.md. It leaves no timer or try behind. */
export class Exchange {
	/** Whether the request failed because it reached its deadline. */
	expired = false;
	readonly #pending = new Set<Try>();
	#resolve!: (success: Success) => void;
	#reject!: (error: unknown) => void;
	#endsAt = 0;
	#latest: Endpoint;
	#resends = 0;
	/** The number of failures in the current round, which tries each free address once. */
	#failures = 0;
	/** The number of consecutive tries that got no connection. */
	#unsent = 0;
	#backoff = minBackoff;
	#tokenRenewed = false;
	/** The most informative failure so far. */
	#error: OrreryError | undefined;
	/** The first failure after which a write may still have taken effect. */
	#doubt: OrreryError | undefined;
	#retryTimer: NodeJS.Timeout | undefined;
	#cancelDeadline = () => {};
	#cancelResend = () => {};
	#unsubscribe = () => {};

	constructor(
		private readonly endpoints: Endpoints,
		private readonly request: Request,
		private readonly plan: Plan,
	) {
		this.#latest = plan.first ?? endpoints.current;
	}

	/** Rejects with an OrreryError, or with the reason of the request's signal. */
	run(): Promise<Success> {
		return new Promise((resolve, reject) => {
			this.request.signal?.throwIfAborted();
			this.#resolve = resolve;
			this.#reject = reject;
			this.#unsubscribe = onAbort(this.request.signal, () => this.#abort());
			this.#startDeadline();
			this.#try(this.#latest);
		});
	}

	#startDeadline(): void {
		this.#cancelDeadline();
		this.#endsAt = performance.now() + this.plan.timeout;
		this.#cancelDeadline = deadline(this.plan.timeout, () => this.#expire());
	}

	#startResendTimer(): void {
		this.#cancelResend();
		const delay = this.plan.resendDelays[this.#resends];
		if (delay !== undefined) {
			this.#cancelResend = deadline(delay, () => this.#resend());
		}
	}

	#try(endpoint: Endpoint): void {
		const startedAt = performance.now();
		let headers: Record<string, string>;
		let attempt: Try;
		try {
			headers = this.plan.headers();
			attempt = endpoint.send(this.request, headers, () => this.#handleUploadProgress());
		} catch (error) {
			this.#fail(error);
			return;
		}

		this.#latest = endpoint;
		this.#pending.add(attempt);
		if (this.#pending.size === 1) {
			this.#startResendTimer();
		}

		// A try that is no longer pending was cancelled, because the exchange has ended.
		const onReply = (reply: Reply) => {
			if (this.#pending.delete(attempt)) {
				this.#succeed({ ...reply, endpoint, duration: performance.now() - startedAt });
			}
		};
		const onError = (error: unknown) => {
			if (this.#pending.delete(attempt)) {
				this.#handleFailure(attempt, error, headers);
			}
		};
		attempt.reply.then(onReply, onError).catch((error: unknown) => this.#fail(error));
	}

	#handleUploadProgress(): void {
		if (this.#pending.size > 0) {
			this.#startDeadline();
			this.#startResendTimer();
		}
	}

	#resend(): void {
		const [oldest] = this.#pending;
		this.endpoints.leaveSilent(oldest!.endpoint);
		this.#resends++;
		this.#startResendTimer();

		const next = this.endpoints.after(this.#latest)[0]!;
		next.closeIdle();
		this.#try(next);
	}

	/** Arranges another try, or throws the error that ends the exchange. */
	#handleFailure({ endpoint, sent }: Try, error: unknown, headers: Record<string, string>): void {
		if (!(error instanceof OrreryError)) {
			throw error;
		}

		if (this.#pending.size === 0 || error.status === 429) {
			this.#cancelResend();
		}

		if (sent && mayHaveApplied(error)) {
			this.#doubt ??= error;
		}
		const isLessInformative = error.notSent && this.#error !== undefined && !this.#error.notSent;
		if (!isLessInformative) {
			this.#error = error;
		}
		const mayHaveArrived = sent && !error.notSent;
		this.#unsent = mayHaveArrived ? 0 : this.#unsent + 1;

		const mayRenewToken = error.status === 401 && !this.#tokenRenewed;
		if (mayRenewToken && this.plan.headers()["authorization"] !== headers["authorization"]) {
			this.#tokenRenewed = true;
			this.#try(endpoint);
		} else if (error.status === 429) {
			this.#waitOutOverload(endpoint, error);
		} else if (error.transient || error.notSent) {
			this.#failOver(endpoint, error);
		} else {
			throw error;
		}
	}

	/**
	 * Retries the same address, because another node would usually respond in the same way. Only the leader is left,
	 * because all clients prefer it and can exhaust its memory for requests.
	 */
	#waitOutOverload(endpoint: Endpoint, error: OrreryError): void {
		this.endpoints.leader.leave(endpoint);
		const next = endpoint === this.plan.first ? this.endpoints.current : endpoint;

		const requested = Math.max(error.retryAfter, 100);
		clearTimeout(this.#retryTimer);
		if (requested <= this.#timeForRetry()) {
			this.#retryIn(requested * (1 + Math.random() / 2), next);
		} else if (this.#pending.size === 0) {
			throw error;
		}
	}

	/**
	 * Schedules a try on the next address, with a backoff after each full round. It throws if the request must not be
	 * sent again, or if no address is reachable and the plan is not persistent. If too little time remains, it
	 * schedules nothing, and a pending try or the deadline ends the exchange.
	 */
	#failOver(endpoint: Endpoint, error: OrreryError): void {
		if (error.status === 0 || isRetryable(this.request)) {
			this.endpoints.leave(endpoint);
		}

		const mayHaveArrived = this.#unsent === 0;
		if (mayHaveArrived && !isRetryable(this.request)) {
			throw error;
		}
		const allUnreachable = this.#unsent >= this.endpoints.all.length;
		if (allUnreachable && !this.plan.persistent) {
			if (this.#pending.size === 0) {
				throw this.#error;
			}
			return;
		}
		if (this.#retryTimer) {
			return;
		}

		// Prefer an address without a pending try. If every address has one, retry the address that has just failed.
		const busy = [...this.#pending].map((attempt) => attempt.endpoint);
		const free = this.endpoints.after(endpoint).filter((other) => !busy.includes(other));

		let delay = 0;
		this.#failures++;
		const isEndOfRound = this.#failures >= free.length;
		if (isEndOfRound) {
			this.#failures = 0;
			this.#backoff = Math.min(2 * this.#backoff, maxBackoff);
			delay = Math.max((this.#backoff / 2) * (1 + Math.random()), error.retryAfter);
			if (error.retryAfter > Math.max(this.#timeForRetry(), 0)) {
				if (this.#pending.size === 0) {
					throw error;
				}
				return;
			}
		}

		if (this.#timeForRetry() >= Math.min(delay, minBackoff)) {
			this.#retryIn(delay, free[0] ?? endpoint);
		}
	}

	/** Returns the longest delay after which a retry may still start. */
	#timeForRetry(): number {
		return this.#endsAt - performance.now() - Math.min(minTryTime, this.plan.timeout / 10);
	}

	#retryIn(delay: number, endpoint: Endpoint): void {
		const retry = () => {
			this.#retryTimer = undefined;
			this.#try(endpoint);
		};
		this.#retryTimer = setTimeout(retry, Math.max(0, Math.min(delay, this.#timeForRetry())));
	}

	#succeed(success: Success): void {
		if (this.#resends > 0) {
			this.endpoints.current = success.endpoint;
		}
		this.#stop();
		this.#resolve(success);
	}

	#expire(): void {
		this.expired = true;
		for (const { endpoint } of this.#pending) {
			this.endpoints.leaveSilent(endpoint);
		}
		this.#fail(this.#silenceError() ?? this.#error ?? networkError(this.#latest.addr, timeoutError, false));
	}

	/** Returns a timeout error if a try was sent and has no response yet. */
	#silenceError(): OrreryError | undefined {
		const silent = [...this.#pending].find((attempt) => attempt.sent);
		return silent && networkError(silent.endpoint.addr, timeoutError, true);
	}

	#abort(): void {
		// If the caller's deadlines are shorter than the client's, nothing else detects a frozen node.
		for (const { endpoint } of this.#pending) {
			const silence = performance.now() - (endpoint.silentSince ?? Infinity);
			if (silence > maxSilence + (this.request.wait ?? 0)) {
				this.endpoints.leaveSilent(endpoint);
			}
		}

		this.#stop();
		this.#reject(this.request.signal!.reason);
	}

	/** Rejects with `error`, unless a try of a write may have taken effect. */
	#fail(error: unknown): void {
		const { requestId } = this.plan;
		const doubt = this.#doubt ?? this.#silenceError();
		this.#stop();
		this.#reject(requestId && doubt ? unknownOutcome(doubt, error, requestId) : error);
	}

	#stop(): void {
		this.#cancelDeadline();
		this.#cancelResend();
		this.#unsubscribe();
		clearTimeout(this.#retryTimer);
		this.#pending.forEach((attempt) => attempt.cancel());
		this.#pending.clear();
	}
}

/** Reports whether a write that was sent, and failed with this error, may have taken effect. */
function mayHaveApplied(error: OrreryError): boolean {
	return error.kind === "unknown" || (error.code === "proxy_error" && error.status >= 500);
}

function unknownOutcome(doubt: OrreryError, last: unknown, requestId: string): OrreryError {
	const later =
		last instanceof Error && last.message !== doubt.message ? `; the last try failed too: ${last.message}` : "";
	const detail = `request ${requestId} may have taken effect: ${doubt.message}${later}`;
	return new OrreryError({ code: "outcome_unknown", status: doubt.status, detail }, { cause: doubt, requestId });
}
