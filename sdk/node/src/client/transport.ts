import { randomUUID } from "node:crypto";
import * as http from "node:http";
import * as https from "node:https";
import type { ConnectionOptions } from "node:tls";

import { checkSecure, checkToken, isSecure, normalizeAddresses, tokenSource } from "../address.js";
import { OrreryError } from "../errors.js";
import { parseResponse } from "../json.js";
import { deadline, maxTimerDelay, sleep } from "../timers.js";
import { withTraceparent } from "../tracing.js";
import type { Problem } from "../types.js";
import { onAbort } from "./abort.js";
import { sendUpload, type Upload } from "./upload.js";

/** The connection options that Client and Agent share. */
export interface ConnectOptions {
	/**
	 * The URLs of nodes in one cluster, as an array or a comma-separated string. If a node is
	 * unreachable, the next address is tried. Defaults to ORRERY_ADDR, or else "http://127.0.0.1:7700".
	 */
	addrs?: string | readonly string[];
	/**
	 * A bearer token. To rotate the token, pass a function, which is called for each request or
	 * agent connection. Defaults to the first token in ORRERY_TOKEN_FILE, which is read once, or else ORRERY_TOKEN.
	 */
	token?: string | (() => string);
	/** The namespace to use. Defaults to ORRERY_NAMESPACE, or else "default". */
	namespace?: string;
	/** Allows the token to be sent over plain HTTP to other machines. Defaults to ORRERY_INSECURE, or else false. */
	insecure?: boolean;
	/** TLS options for HTTPS addresses, such as a custom CA (`ca`) or a client certificate. `ca` defaults to the contents of ORRERY_CA_FILE. */
	tls?: ConnectionOptions;
}

/** Options for {@link Client}. */
export interface ClientOptions extends ConnectOptions {
	/**
	 * Milliseconds to wait for each response, in addition to any long-poll time. It also limits how
	 * long a request is retried while the cluster is overloaded or a node is restarting. Defaults to 30,000.
	 *
	 * If there are several addresses and a node does not respond within half of this time, a request
	 * that is safe to retry goes to the next node, which gets the whole timeout.
	 */
	timeout?: number;
}

/** An API request. */
export interface Request {
	method: string;
	path: string;
	query?: URLSearchParams;
	headers?: Record<string, string>;
	/** The encoded request body. */
	body?: string | Uint8Array;
	/** A streamed body, instead of `body`. The timeout restarts whenever data is sent. */
	upload?: Upload;
	/** The long-poll duration in milliseconds, which is added to the timeout. */
	wait?: number;
	/**
	 * Whether the request may be resent even though a node may already have received it. Set this
	 * field only if a duplicate is harmless. That is the case if the endpoint has no side effects
	 * or deduplicates by request ID. GET requests may be resent regardless of this field.
	 */
	retryable?: boolean;
	/** Whether the response is a stream. If so, the timeout covers only its headers. */
	stream?: boolean;
	signal?: AbortSignal | undefined;
}

/** The timeout for establishing a connection, in milliseconds. */
const dialTimeout = 5000;
/**
 * How long an idle connection is kept, in milliseconds. The value is shorter than the two minutes
 * after which a node closes an idle connection.
 */
const idleTimeout = 60_000;
/** How long a node may send no response, in milliseconds, before an aborted request makes the client switch nodes. */
const maxSilence = 1000;
/** How long to wait for a node, in milliseconds, when the client already has a stale response. */
const maxProbeTimeout = 3000;
/** The time between a node's messages on an idle event stream, in milliseconds. */
const keepAliveInterval = 5000;
/** The maximum number of bytes to read from an error response. */
const maxErrorBody = 1 << 20;

/** Sends requests to the nodes of one cluster. */
export class Transport {
	readonly addrs: readonly string[];
	readonly #token: () => string;
	readonly #headers: Record<string, string>;
	readonly timeout: number;
	readonly #nodes: readonly NodeConnection[];
	/** The index of the node to try first. It advances when a request is retried or gets no response. */
	#current = 0;
	#warnedStale = false;

	constructor(options: ClientOptions) {
		this.addrs = normalizeAddresses(options.addrs);
		const token = options.token ?? "";
		this.#token = tokenSource(token);
		if (token !== "") {
			checkToken(typeof token === "string" ? token : "");
			if (!options.insecure) {
				this.addrs.forEach(checkSecure);
			}
		}
		this.timeout = Math.min(options.timeout ?? 30_000, maxTimerDelay);
		this.#headers = { "user-agent": "orrery-node", accept: "application/json", "accept-encoding": "identity" };
		if (options.namespace) {
			if (!/^[\x21-\x7e]+$/.test(options.namespace)) {
				throw new TypeError(`invalid namespace ${JSON.stringify(options.namespace)}: use printable ASCII characters without spaces`);
			}
			this.#headers["orrery-namespace"] = options.namespace;
		}
		this.#nodes = this.addrs.map((addr) => new NodeConnection(addr, options.tls));
	}

	/** Closes all connections, including those in use. */
	close(): void {
		for (const target of this.#nodes) {
			target.agent.destroy();
		}
	}

	/** Sends a request and decodes its JSON response. An empty response becomes undefined. */
	async json<T>(r: Request): Promise<T> {
		const body = await readAll(await this.send(r)).catch((error) => Promise.reject(streamError(error, r)));
		return (body.length === 0 ? undefined : decodeResponse(body, r)) as T;
	}

	/**
	 * Sends a request to the current node, and tries the other nodes after a retryable error. A
	 * request that is safe to retry gets two tries even if there is only one node. If a node reports
	 * that it is starting or shutting down, the tries continue until the timeout, because a rolling
	 * restart can affect each node in turn.
	 *
	 * A node that is frozen or has lost power leaves its connections open, so a request that can fail
	 * over does so after half of the timeout. The request may only be slow, so the tries then start
	 * again, each with the whole timeout.
	 */
	async send(r: Request): Promise<http.IncomingMessage> {
		const headers = withTraceparent({ ...this.#headers, ...r.headers });
		if (r.method !== "GET") {
			headers["orrery-request-id"] = randomUUID(); // the same ID is used for all retries
		}
		const token = this.#token();
		if (token !== "") {
			checkToken(token);
			headers["authorization"] = `Bearer ${token}`;
		}
		if (r.body !== undefined) {
			headers["content-type"] ??= "application/json";
			headers["content-length"] = String(Buffer.byteLength(r.body));
		}
		if (r.upload) {
			Object.assign(headers, { "content-type": "application/octet-stream", "content-length": String(r.upload.size), expect: "100-continue" });
		}
		const tries = Math.max(2, this.#nodes.length);
		const startedAt = performance.now();
		let outcome: OrreryError | undefined; // set if a failed try may have taken effect; later errors must not hide this error
		let restarting = false;
		let failOverEarly = isRetryable(r) && this.#nodes.length > 1;
		const timeout = this.timeout + (r.wait ?? 0);
		for (let n = 1; ; n++) {
			const index = this.#current;
			const node = this.#nodes[index]!;
			node.silentSince ??= performance.now();
			try {
				const response = await node.send(r, headers, failOverEarly ? timeout - this.timeout / 2 : timeout, timeout);
				node.silentSince = undefined;
				return await this.#preferCurrent(index, r, headers, response);
			} catch (error) {
				if (!(error instanceof OrreryError)) {
					// If the caller's deadlines are shorter than the timeout, no request to a frozen node times out.
					if (this.#current === index && performance.now() - (node.silentSince ?? Infinity) > maxSilence + (r.wait ?? 0)) {
						node.silentSince = undefined;
						this.#current = (index + 1) % this.#nodes.length;
					}
					throw error;
				}
				node.silentSince = undefined;
				if (r.method !== "GET" && !hadNoEffect(error)) {
					outcome = error;
				}
				if (failOverEarly && error.cause === timeoutError) {
					failOverEarly = false;
					n = 0;
					this.#failOverFrom(index);
					continue;
				}
				if (error.status === 429) {
					// The cluster is overloaded, so wait and then retry the same node. Retrying is
					// safe because nothing was stored. Switching nodes would not help, because
					// another node would respond the same way. Lengthen the delay by a random 0 to
					// 50%, so that clients do not all retry at the same time.
					const requested = Math.min(Math.max(error.retryAfter, 100), 10_000);
					const wait = requested * (1 + Math.random() / 2);
					if (performance.now() - startedAt + wait > this.timeout) {
						throw outcome ?? error;
					}
					await sleep(wait, r.signal);
					n--;
					continue;
				}
				restarting ||= error.code === "node_joining" || error.code === "shutting_down";
				const delay = Math.min(Math.max(error.retryAfter, 200), 2000);
				const retry = (n < tries || (restarting && performance.now() - startedAt + delay <= this.timeout)) && canRetry(error, r);
				// A frozen node still accepts connections, so later requests must avoid a node that
				// did not respond, even if this request is not retried.
				if (retry || error.code === "no_response") {
					this.#failOverFrom(index);
				}
				if (!retry) {
					throw outcome ?? error;
				}
				if (n >= this.#nodes.length || (error.status !== 0 && error.code !== "shutting_down")) {
					await sleep(delay, r.signal);
				}
			}
		}
	}

	/** Returns the response of the node at `index`, unless it is stale and another node has a current one. */
	async #preferCurrent(index: number, r: Request, headers: Record<string, string>, response: http.IncomingMessage): Promise<http.IncomingMessage> {
		if (!isStale(response)) {
			this.#warnedStale = false;
			return response;
		}
		const count = this.#nodes.length;
		for (let i = (index + 1) % count; i !== index; i = (i + 1) % count) {
			try {
				const other = await this.#nodes[i]!.send(r, headers, Math.min(maxProbeTimeout, this.timeout / 2 / count), this.timeout);
				if (!isStale(other)) {
					response.destroy();
					this.#current = i;
					return other;
				}
				other.destroy();
			} catch (error) {
				if (!(error instanceof OrreryError && error.transient)) {
					response.destroy();
					throw error;
				}
			}
		}
		if (!this.#warnedStale) {
			this.#warnedStale = true;
			process.emitWarning(`${this.addrs[index]} cannot catch up with a leader, so its data may be stale`, { code: "ORRERY_STALE" });
		}
		return response;
	}

	/** Ends an event stream from the current node, and selects the next node, if its keep-alives stop. */
	leaveIfSilent(stream: http.IncomingMessage): void {
		const index = this.#current;
		stream.setTimeout(keepAliveInterval + this.timeout / 2, () => {
			this.#failOverFrom(index);
			stream.destroy(timeoutError);
		});
	}

	/** Selects the node after the one at `index`, unless another request has already failed over. */
	#failOverFrom(index: number): void {
		if (this.#current === index) {
			this.#current = (index + 1) % this.#nodes.length;
		}
	}
}

function isStale(response: http.IncomingMessage): boolean {
	return "orrery-stale" in response.headers;
}

function isRetryable(r: Request): boolean {
	return r.retryable === true || r.method === "GET";
}

/**
 * Reports whether the try that failed with `error` definitely had no effect on the cluster. If the
 * request was tried more than once, an earlier try may still have taken effect.
 */
function hadNoEffect(error: OrreryError): boolean {
	return ["unavailable", "overloaded", "unauthorized", "forbidden"].includes(error.kind);
}

/** Reports whether a request that failed with this error is safe to send again. */
function canRetry(error: OrreryError, r: Request): boolean {
	if (error.notSent) {
		return true;
	}
	if (!isRetryable(r)) {
		return false;
	}
	return (error.code === "no_response" && error.cause !== timeoutError) || error.status === 503 || error.code === "outcome_unknown";
}

const timeoutError = new Error("timed out waiting for a response");

/** A pool of connections to one node. */
class NodeConnection {
	readonly agent: http.Agent;
	/** When the first request since the node's last response was sent, according to `performance.now`. */
	silentSince: number | undefined;
	readonly #host: string;
	readonly #port: string;
	readonly #request: typeof http.request;
	readonly #prefix: string;

	constructor(
		readonly addr: string,
		tls: ConnectionOptions | undefined,
	) {
		const url = new URL(addr);
		const secure = isSecure(addr);
		const pool = { keepAlive: true, timeout: idleTimeout };
		this.agent = secure ? new https.Agent({ ...pool, ...tls }) : new http.Agent(pool);
		this.#request = secure ? https.request : http.request;
		this.#prefix = url.pathname.replace(/\/+$/, "");
		this.#host = url.hostname.replace(/^\[|\]$/g, "");
		this.#port = url.port;
	}

	/**
	 * Sends the request once, without retrying. The promise rejects with an OrreryError, or with
	 * the abort reason if `r.signal` is aborted.
	 */
	send(r: Request, headers: Record<string, string>, headersTimeout: number, bodyTimeout: number): Promise<http.IncomingMessage> {
		return new Promise((resolve, reject) => {
			const { signal } = r;
			if (signal?.aborted) {
				reject(signal.reason as Error);
				return;
			}
			const query = r.query?.size ? `?${r.query}` : "";
			const req = this.#request({ agent: this.agent, host: this.#host, port: this.#port, method: r.method, path: this.#prefix + r.path + query, headers });
			let connected = req.reusedSocket;
			if (!connected) {
				this.#watchDial(req, () => (connected = true));
			}
			let cancelResponseTimeout = () => {};
			const restartResponseTimeout = () => {
				cancelResponseTimeout();
				cancelResponseTimeout = deadline(headersTimeout, () => req.destroy(timeoutError));
			};
			restartResponseTimeout();
			const unsubscribe = onAbort(signal, () => req.destroy());
			const cleanup = () => {
				cancelResponseTimeout();
				unsubscribe();
			};
			req.on("error", (error) => {
				cleanup();
				reject(signal?.aborted ? (signal.reason as Error) : networkError(this.addr, error, connected));
			});
			req.on("response", (response) => {
				response.on("close", cleanup);
				cancelResponseTimeout();
				if (!r.stream) {
					cancelResponseTimeout = deadline(bodyTimeout, () => req.destroy(timeoutError));
				}
				const status = response.statusCode ?? 0;
				if (status >= 200 && status < 300) {
					resolve(response);
					return;
				}
				errorFromResponse(this.addr, status, response).then(reject, (error: Error) => reject(streamError(error, r)));
			});
			if (r.upload) {
				sendUpload(req, r.upload, restartResponseTimeout, reject);
			} else {
				req.end(r.body);
			}
		});
	}

	/** Calls `onConnected` when the request's new connection is established, or fails the request after `dialTimeout`. */
	#watchDial(req: http.ClientRequest, onConnected: () => void): void {
		const cancel = deadline(dialTimeout, () => req.destroy(new Error("the connection timed out")));
		const established = () => (cancel(), onConnected());
		const event = isSecure(this.addr) ? "secureConnect" : "connect";
		req.on("close", cancel).on("socket", (socket) => (socket.connecting ? socket.once(event, established) : established()));
	}
}

/** Reads a response body, stopping early once it exceeds `limit` bytes. */
function readAll(response: http.IncomingMessage, limit = Infinity): Promise<string> {
	return new Promise((resolve, reject) => {
		const chunks: Buffer[] = [];
		const finish = () => resolve(Buffer.concat(chunks).toString());
		if (response.destroyed) {
			reject(response.errored ?? timeoutError);
		}
		// Listeners cost much less than an async iterator.
		response.on("error", reject).on("end", finish).on("data", (chunk: Buffer) => {
			chunks.push(chunk);
			if ((limit -= chunk.length) < 0) {
				finish();
				response.destroy();
			}
		});
	});
}

/** Returns the error to throw when reading a response body fails. */
export function streamError(error: unknown, r: Request): Error {
	if (r.signal?.aborted) {
		return r.signal.reason as Error;
	}
	return error instanceof OrreryError ? error : networkError("the node", error as Error, true);
}

/**
 * Parses `text`, which is the JSON response to the request `r`. Throws an OrreryError with code
 * "bad_response" if the response is invalid.
 */
export function decodeResponse(text: string, r: Request): unknown {
	try {
		return parseResponse(text);
	} catch (cause) {
		const detail = `cannot decode the response to ${r.method} ${r.path}: ${(cause as Error).message}`;
		throw new OrreryError({ code: "bad_response", detail, hint: "check that the address belongs to an Orrery node" }, { cause });
	}
}

/** Converts an unsuccessful HTTP response to an OrreryError. */
async function errorFromResponse(addr: string, status: number, response: http.IncomingMessage): Promise<OrreryError> {
	const text = await readAll(response, maxErrorBody);
	const kind = response.headers["content-type"]?.split(";")[0]?.trim();
	const seconds = Number(response.headers["retry-after"]);
	const retryAfter = seconds > 0 ? seconds * 1000 : 0;
	let problem: Problem | undefined;
	if (kind === "application/problem+json" || kind === "application/json") {
		try {
			problem = parseResponse(text) as Problem;
		} catch {
			// The body is not a problem document. The code below handles that case.
		}
	}
	if (problem !== null && typeof problem === "object") {
		const hint = problem.hint ?? (status === 401 ? "set the token option to a valid token" : undefined);
		return new OrreryError({ ...problem, hint, status }, { retryAfter });
	}
	if (status === 400 && /http request/i.test(text) && /https/i.test(text)) {
		return new OrreryError({ code: "unreachable", status, detail: `${addr} requires HTTPS`, hint: `use ${addr.replace("http", "https")}` });
	}
	const detail = `unexpected HTTP ${status} response from ${addr}`;
	return new OrreryError({ code: "bad_response", status, detail, hint: "check that the address belongs to an Orrery node" }, { retryAfter });
}

/** Converts a network failure or timeout to an OrreryError. */
function networkError(addr: string, cause: NodeJS.ErrnoException, connected: boolean): OrreryError {
	if (cause === timeoutError) {
		const hint = "the node may be overloaded or partitioned; the request may still take effect";
		return new OrreryError({ code: connected ? "no_response" : "unreachable", detail: `the request to ${addr} timed out`, hint }, { cause });
	}
	if (connected) {
		const hint = "the node may have stopped; the request may have taken effect";
		return new OrreryError({ code: "no_response", detail: `${addr} closed the connection before sending a complete response`, hint }, { cause });
	}
	if (cause.code === "ECONNREFUSED") {
		const hint = 'start a node with "orrery dev", or use the address of a running node';
		return new OrreryError({ code: "unreachable", detail: `no node is listening at ${addr}`, hint }, { cause });
	}
	if (/CERT|SELF_SIGNED|UNABLE_TO|SSL|TLS/.test(cause.code ?? "")) {
		const hint = "if the node uses a private CA, pass its certificate as tls.ca";
		return new OrreryError({ code: "untrusted", detail: `cannot establish a trusted TLS connection to ${addr}: ${cause.message}`, hint }, { cause });
	}
	return new OrreryError({ code: "unreachable", detail: `cannot reach ${addr}: ${cause.message}`, hint: "check the address and the network" }, { cause });
}
