import { randomUUID } from "node:crypto";
import type { IncomingMessage } from "node:http";

import { checkSecure, checkToken, normalizeAddresses, tokenSource } from "../address.js";
import { millisecondsOption } from "../check-options.js";
import { enqueueTimeoutFromEnvironment, tlsSource, type ConnectOptions, type TLSSettings } from "../environment.js";
import { OrreryError } from "../errors.js";
import { parseResponse } from "../json.js";
import { performance } from "../real-time.js";
import type { TemporalDuration } from "../temporal.js";
import { deadline, maxTimerDelay } from "../timers.js";
import { withTraceparent } from "../tracing.js";
import type { Job } from "../types.js";
import { onAbort } from "./abort.js";
import { Endpoint, networkError, timeoutError, type Reply, type Request } from "./endpoint.js";
import { Endpoints } from "./endpoints.js";
import { Exchange, isRetryable, minTryTime, type Plan, type Success } from "./exchange.js";
import { currentResponder, interception, type Responder } from "./interception.js";
import { OutageBreaker } from "./outage.js";
import { Turns } from "./turns.js";

export type { Request };

/** The job that a submission created, or was deduplicated into. */
export interface StoredJob {
	job: Job;
	deduplicated: boolean;
}

/** Options for {@link Client}. */
export interface ClientOptions extends ConnectOptions {
	/**
	 * The deadline for submitting jobs, starting a run or sending a signal, in milliseconds. It covers
	 * all retries. Defaults to ORRERY_ENQUEUE_TIMEOUT, which is a duration such as "5s", or else 5,000
	 * plus 1,000 for each full 256 KiB of the request.
	 */
	enqueueTimeout?: number | TemporalDuration;
	/** The deadline of any other request, in milliseconds. It covers all retries, and any long-poll time is added. Defaults to 30,000. */
	timeout?: number | TemporalDuration;
}

/** Matches the paths to which a POST is an enqueue. */
const enqueuePath =
	/^\/v1\/(jobs(\/batch)?|batches(\/[^/]+\/jobs)?|workflows\/[^/]+\/runs(\/batch)?|(jobs|runs)\/[^/]+\/signals\/[^/?]+)$/;
/** The shortest silence after which an enqueue is sent again, in milliseconds. */
const minResendDelay = 1000;
const maxResends = 4;
/** An enqueue is allowed one more second for each time that it has this many bytes. */
const bytesPerSecond = 256 << 10;
const maxEnqueuesInFlight = 32;
/** How long to wait for a node, in milliseconds, when the client already has a stale response. */
const maxProbeTimeout = 3000;
/** The time between a node's messages on an idle event stream, in milliseconds. */
const keepAliveInterval = 5000;

/** Sends requests to the addresses of one cluster. */
export class Transport {
	readonly addrs: readonly string[];
	readonly timeout: number;
	readonly enqueueTimeout: number;
	readonly #enqueueTimeoutGrows: boolean;
	readonly #turns = new Turns(maxEnqueuesInFlight);
	readonly #token: () => string;
	readonly #headers: Record<string, string>;
	/** If set, it receives every request. */
	ownResponder: Responder | undefined;
	readonly #endpoints: Endpoints;
	readonly #outage: OutageBreaker;
	/** The duration of the last successful try of an enqueue, in milliseconds. */
	#enqueueDuration = 0;
	#warnedStale = false;

	constructor(options: ClientOptions & TLSSettings) {
		this.addrs = normalizeAddresses(options.addrs);
		const token = options.token ?? "";
		this.#token = tokenSource(token);
		if (token !== "") {
			if (typeof token === "string") {
				checkToken(token);
			}
			if (!options.insecure) {
				this.addrs.forEach(checkSecure);
			}
		}

		this.timeout = Math.min(millisecondsOption("timeout", options.timeout) ?? 30_000, maxTimerDelay);
		const enqueueTimeout =
			millisecondsOption("enqueueTimeout", options.enqueueTimeout) ?? enqueueTimeoutFromEnvironment();
		this.enqueueTimeout = Math.min(enqueueTimeout ?? 5000, maxTimerDelay);
		this.#enqueueTimeoutGrows = enqueueTimeout === undefined;

		this.#headers = { "user-agent": "orrery-node", accept: "application/json", "accept-encoding": "identity" };
		if (options.namespace) {
			if (!/^[\x21-\x7e]+$/.test(options.namespace)) {
				throw new TypeError(
					`invalid namespace ${JSON.stringify(options.namespace)}: use printable ASCII characters without spaces`,
				);
			}
			this.#headers["orrery-namespace"] = options.namespace;
		}

		const tls = tlsSource(options);
		this.#endpoints = new Endpoints(this.addrs.map((addr) => new Endpoint(addr, tls)));
		this.#outage = new OutageBreaker(this.#endpoints);
	}

	/** The test's substitute for the cluster, if the caller's jobs are being recorded. */
	get responder(): Responder | undefined {
		if (this.ownResponder) {
			return this.ownResponder;
		}
		return interception.testNodes.has(this.addrs[0]!) ? undefined : currentResponder();
	}

	/** Closes all connections, including those in use. */
	close(): void {
		this.#endpoints.all.forEach((endpoint) => endpoint.close());
	}

	/** Sends a request and decodes its JSON response. An empty response becomes undefined. */
	async json<T>(request: Request): Promise<T> {
		const { responder } = this;
		if (responder) {
			return responder(request) as T;
		}

		const { text } = await (isEnqueue(request) ? this.#enqueue(request) : this.#send(request));
		return (text === "" ? undefined : decodeResponse(text, request)) as T;
	}

	/** Sends a request that submits one job. */
	async submit(request: Request): Promise<StoredJob> {
		const { responder } = this;
		if (responder) {
			return { job: responder(request) as Job, deduplicated: false };
		}

		const { response, text } = await this.#enqueue(request);
		return { job: decodeResponse(text, request) as Job, deduplicated: "content-location" in response.headers };
	}

	/** Sends a request, and resolves when the headers of its response have arrived. */
	async stream(request: Request): Promise<IncomingMessage> {
		this.responder?.(request); // throws, because a recorder has no streams
		const { response } = await this.#send({ ...request, stream: true });

		const abort = () => void response.destroy(new Error("the request was aborted"));
		response.on("close", onAbort(request.signal, abort));
		if (request.signal?.aborted) {
			abort();
		}
		return response;
	}

	/**
	 * Sends an enqueue within its deadline. It first waits for the outage breaker, if that is open, and for one of
	 * the limited turns. It keeps trying until the deadline, even if no address is reachable.
	 */
	async #enqueue(request: Request): Promise<Reply> {
		request.signal?.throwIfAborted();
		const startedAt = request.enqueuedAt ?? performance.now();
		const transferTime = 1000 * Math.floor(Buffer.byteLength(request.body ?? "") / bytesPerSecond);
		const endsAt = startedAt + this.enqueueTimeout + (this.#enqueueTimeoutGrows ? transferTime : 0);
		const remaining = () => endsAt - performance.now();
		const identity = this.#identify(request);

		if (this.#outage.open) {
			await this.#outage.admit(remaining(), request.signal);
		}
		const queued = !this.#turns.tryTake();
		if (queued && !(await this.#turns.wait(remaining() - minTryTime, request.signal))) {
			request.signal?.throwIfAborted();
			throw expiredBeforeSending();
		}

		// Resend after twice the last successful try's duration, so that a cluster that is merely slow gets few duplicates.
		const resendDelay = Math.max(minResendDelay, 2 * this.#enqueueDuration) + transferTime;
		const resendDelays = Array<number>(maxResends).fill(resendDelay);
		const exchange = new Exchange(this.#endpoints, request, {
			...identity,
			timeout: remaining(),
			resendDelays,
			persistent: true,
			first: this.#endpoints.leader.select(),
		});

		try {
			const minRemaining = queued ? minTryTime : 0;
			if (remaining() <= minRemaining) {
				throw expiredBeforeSending();
			}
			const success = await exchange.run();
			this.#enqueueDuration = success.duration;
			this.#endpoints.leader.recordHint(success);
			this.#outage.recordAccepted();
			return success;
		} catch (error) {
			if (exchange.expired) {
				this.#outage.recordExpired(startedAt);
			}
			throw error;
		} finally {
			this.#turns.release();
		}
	}

	async #send(request: Request): Promise<Reply> {
		const wait = request.wait ?? 0;
		// A frozen node leaves its connections open, so give the next address half of the timeout.
		const resendDelays = isRetryable(request) && this.addrs.length > 1 ? [wait + this.timeout / 2] : [];
		const plan = { ...this.#identify(request), timeout: wait + this.timeout, resendDelays, persistent: false };
		const endsAt = performance.now() + plan.timeout;
		const success = await new Exchange(this.#endpoints, request, plan).run();

		if (isStale(success)) {
			return this.#preferCurrent(success, request, plan, endsAt);
		}

		this.#warnedStale = false;
		this.#outage.recordAccepted();
		return success;
	}

	/** Returns the request ID and the headers that all tries of a request share. */
	#identify(request: Request): Pick<Plan, "requestId" | "headers"> {
		const headers = withTraceparent({ ...this.#headers, ...request.headers });
		if (request.method !== "GET") {
			headers["orrery-request-id"] = randomUUID();
		}
		if (request.body !== undefined) {
			headers["content-type"] ??= "application/json";
			headers["content-length"] = String(Buffer.byteLength(request.body));
		}
		if (request.upload) {
			headers["content-type"] = "application/octet-stream";
			headers["content-length"] = String(request.upload.size);
		}

		const withToken = () => {
			const token = this.#token();
			checkToken(token);
			return token === "" ? headers : { ...headers, authorization: `Bearer ${token}` };
		};
		return { requestId: headers["orrery-request-id"], headers: withToken };
	}

	/** Returns a current response from another address, or else the stale one. */
	async #preferCurrent(stale: Success, request: Request, plan: Plan, endsAt: number): Promise<Reply> {
		const others = this.#endpoints.after(stale.endpoint).slice(0, -1);
		for (const endpoint of others) {
			const attempt = endpoint.send(request, plan.headers());
			const timeout = Math.min(
				maxProbeTimeout,
				this.timeout / 2 / this.addrs.length,
				Math.max(0, endsAt - performance.now()),
			);
			const cleanups = [deadline(timeout, attempt.cancel), onAbort(request.signal, attempt.cancel)];

			try {
				const other = await attempt.reply;
				if (!isStale(other)) {
					stale.response.destroy();
					this.#endpoints.current = endpoint;
					return other;
				}
				other.response.destroy();
			} catch (error) {
				const isTransient = error instanceof OrreryError && error.transient;
				if (request.signal?.aborted || !isTransient) {
					stale.response.destroy();
					throw streamError(error, request);
				}
			} finally {
				cleanups.forEach((cleanup) => cleanup());
			}
		}

		if (!this.#warnedStale) {
			this.#warnedStale = true;
			process.emitWarning(`${stale.endpoint.addr} cannot catch up with a leader, so its data may be stale`, {
				code: "ORRERY_STALE",
			});
		}
		return stale;
	}

	/** Ends an event stream from the current address, and selects the next one, if its keep-alives stop. */
	leaveIfSilent(stream: IncomingMessage): void {
		const endpoint = this.#endpoints.current;
		stream.setTimeout(keepAliveInterval + this.timeout / 2, () => {
			this.#endpoints.leaveSilent(endpoint);
			stream.destroy(timeoutError);
		});
	}
}

function isEnqueue({ enqueuedAt, method, wait, path }: Request): boolean {
	return enqueuedAt !== undefined || (method === "POST" && !wait && enqueuePath.test(path));
}

function isStale({ response }: Reply): boolean {
	return "orrery-stale" in response.headers;
}

/** Returns the error for an enqueue that reached its deadline before its first try. */
export function expiredBeforeSending(): OrreryError {
	return new OrreryError({
		code: "unreachable",
		detail: "the request reached its deadline before it could be sent",
		hint: "submit fewer jobs concurrently, use submitBatch, or raise enqueueTimeout",
	});
}

/** Returns the error to throw when reading a response body fails. */
export function streamError(error: unknown, request: Request): Error {
	if (request.signal?.aborted) {
		return request.signal.reason as Error;
	}
	return error instanceof OrreryError ? error : networkError("the node", error as Error, true);
}

/**
 * Parses `text`, which is the JSON response to `request`. Throws an OrreryError with code
 * "bad_response" if the response is invalid.
 */
export function decodeResponse(text: string, request: Request): unknown {
	try {
		return parseResponse(text, request.keepNames);
	} catch (cause) {
		const detail = `cannot decode the response to ${request.method} ${request.path}: ${(cause as Error).message}`;
		throw new OrreryError(
			{ code: "bad_response", detail, hint: "check that the address belongs to an Orrery node" },
			{ cause },
		);
	}
}
