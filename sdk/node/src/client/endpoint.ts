import * as http from "node:http";
import * as https from "node:https";
import type { ConnectionOptions, TLSSocket } from "node:tls";

import { hostOf, isSecure } from "../address.js";
import { OrreryError } from "../errors.js";
import { parseResponse } from "../json.js";
import { abandon, poolFor, problemOf, proxyFor, retryAfterOf } from "../proxy.js";
import { performance } from "../real-time.js";
import { deadline } from "../timers.js";
import type { Submission } from "../types.js";
import { sendUpload, type Upload } from "./upload.js";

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
	/** Whether the response keeps the HTTP API's field names. */
	keepNames?: boolean;
	/** The jobs in the body, as the caller passed them. */
	jobs?: readonly Submission[];
	/** When the enqueue that this request belongs to started, according to `performance.now`. */
	enqueuedAt?: number;
	signal?: AbortSignal | undefined;
}

/** A successful response. Unless it is a stream, `text` is its whole body. */
export interface Reply {
	response: http.IncomingMessage;
	text: string;
}

/** One transmission of a request. */
export interface Try {
	readonly endpoint: Endpoint;
	/** Rejects with an OrreryError, or with the error of reading an upload. */
	readonly reply: Promise<Reply>;
	/** Whether the request may have left this process. */
	sent: boolean;
	/** Closes the connection, and rejects `reply` with a timeout. */
	cancel: () => void;
}

/** The timeout for establishing a connection, in milliseconds. */
const dialTimeout = 5000;
/**
 * How long an idle connection is kept, in milliseconds. The value is shorter than the 620 seconds
 * after which a node closes an idle connection.
 */
const idleTimeout = 60_000;
/** The maximum number of bytes to read from an error response. */
const maxErrorBody = 1 << 20;

/** The cause of the error for a response that did not arrive in time. */
export const timeoutError = new Error("timed out waiting for a response");

/** A pool of connections to one address, which may be a node or a load balancer. */
export class Endpoint {
	/** When the first request since the last response was sent, according to `performance.now`. */
	silentSince: number | undefined;
	readonly #pool: http.Agent;
	readonly #proxy: string | undefined;
	readonly #target: http.RequestOptions;
	readonly #prefix: string;

	constructor(
		readonly addr: string,
		private readonly tls: () => ConnectionOptions,
	) {
		const url = new URL(addr);
		this.#pool = poolFor(addr, { keepAlive: true, timeout: idleTimeout });
		this.#proxy = proxyFor(addr)?.host;
		this.#prefix = url.pathname.replace(/\/+$/, "");
		this.#target = { agent: this.#pool, protocol: url.protocol, host: hostOf(addr), port: url.port };
	}

	/** Closes all connections, including those in use. */
	close(): void {
		this.#pool.destroy();
	}

	/** Closes the idle connections, so that the next request opens a new one. */
	closeIdle(): void {
		Object.values(this.#pool.freeSockets)
			.flat()
			.forEach((socket) => socket?.destroy());
	}

	/** Sends a request once. The caller must limit how long it waits. `onProgress` is called while an upload is sent. */
	send(request: Request, headers: Record<string, string>, onProgress = () => {}): Try {
		const search = request.query?.toString();
		const query = search ? `?${search}` : "";
		const options = { ...this.#target, method: request.method, path: this.#prefix + request.path + query, headers };
		const outgoing = isSecure(this.addr) ? https.request({ ...this.tls(), ...options }) : http.request(options);
		this.silentSince ??= performance.now();

		let fail: (cause: Error) => void;
		const reply = new Promise<Reply>((resolve, reject) => {
			fail = (cause) => {
				reject(networkError(this.addr, cause, attempt.sent, this.#proxy));
				abandon(outgoing, cause);
			};

			outgoing.on("error", fail);
			outgoing.on("response", (response) => {
				this.silentSince = undefined;
				const ok = response.statusCode! >= 200 && response.statusCode! < 300;
				if (ok && request.stream) {
					resolve({ response, text: "" });
					return;
				}

				const settle = (text: string) => {
					if (ok) {
						resolve({ response, text });
					} else {
						reject(responseError(this.addr, response, text));
					}
				};
				readAll(response, ok ? Infinity : maxErrorBody).then(settle, fail);
			});

			if (request.upload) {
				sendUpload(outgoing, request.upload, onProgress, reject);
			} else {
				outgoing.end(request.body);
			}
		});

		const attempt: Try = { endpoint: this, reply, sent: outgoing.reusedSocket, cancel: () => fail(timeoutError) };
		if (!attempt.sent) {
			watchDial(outgoing, () => (attempt.sent = true), fail!);
		}
		return attempt;
	}
}

/** Calls `onConnected` when the request's new connection is established, or `fail` after `dialTimeout`. */
function watchDial(outgoing: http.ClientRequest, onConnected: () => void, fail: (cause: Error) => void): void {
	const cancel = deadline(dialTimeout, () => fail(new Error("the connection timed out")));
	const established = () => {
		cancel();
		onConnected();
	};

	let tunnelRefused = false;
	outgoing.on("proxyConnect", ({ statusCode }: { statusCode: number }) => (tunnelRefused = statusCode !== 200));

	outgoing
		.on("close", cancel)
		.on("abandon", cancel)
		.on("socket", (socket) => {
			if ((socket as TLSSocket).encrypted) {
				socket.once("secureConnect", established);
			} else if (socket.connecting) {
				socket.once("connect", established);
			} else if (!tunnelRefused) {
				established();
			}
		});
}

/** Reads a response body, stopping early once it exceeds `limit` bytes. */
function readAll(response: http.IncomingMessage, limit: number): Promise<string> {
	return new Promise((resolve, reject) => {
		const chunks: Buffer[] = [];
		let size = 0;
		const finish = () => resolve(Buffer.concat(chunks).toString());

		// Listeners cost much less than an async iterator.
		response
			.on("error", reject)
			.on("end", finish)
			.on("data", (chunk: Buffer) => {
				chunks.push(chunk);
				size += chunk.length;
				if (size > limit) {
					finish();
					response.destroy();
				}
			});
	});
}

/** Converts an unsuccessful HTTP response to an OrreryError. */
function responseError(addr: string, response: http.IncomingMessage, text: string): OrreryError {
	const problem = problemOf(addr, response, text, parseResponse);
	const hint = problem.hint ?? (problem.status === 401 ? "set the token option to a valid token" : undefined);
	return new OrreryError({ ...problem, hint }, { retryAfter: retryAfterOf(response) });
}

/** Converts a network failure or timeout to an OrreryError. */
export function networkError(
	addr: string,
	cause: NodeJS.ErrnoException,
	connected: boolean,
	proxy?: string,
): OrreryError {
	const failure = (code: string, detail: string, hint: string) => new OrreryError({ code, detail, hint }, { cause });

	if (connected && cause === timeoutError) {
		return failure("no_response", `the request to ${addr} timed out`, "the node may be overloaded or partitioned");
	}
	if (connected) {
		const detail = `${addr} closed the connection before sending a complete response`;
		return failure("no_response", detail, "the node may have stopped");
	}

	if (/CERT|SELF_SIGNED|UNABLE_TO|SSL|TLS/.test(cause.code ?? "")) {
		const detail = `cannot establish a trusted TLS connection to ${addr}: ${cause.message}`;
		return failure("untrusted", detail, "if the node uses a private CA, pass its certificate as tls.ca");
	}
	if (proxy) {
		const detail = `cannot reach ${addr} through the proxy ${proxy}: ${cause.message}`;
		return failure("unreachable", detail, "check HTTP_PROXY, HTTPS_PROXY and NO_PROXY");
	}
	if (cause.code === "ECONNREFUSED") {
		const hint = 'start a node with "orrery dev", or use the address of a running node';
		return failure("unreachable", `no node is listening at ${addr}`, hint);
	}
	return failure("unreachable", `cannot reach ${addr}: ${cause.message}`, "check the address and the network");
}
