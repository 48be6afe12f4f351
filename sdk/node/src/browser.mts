/**
 * Follows a job or a run from a web page, with a watch token. The compiled file imports nothing, so
 * you can bundle it or serve it as it is.
 *
 * @packageDocumentation
 */

/** An event of {@link watch}. `Output` is what the handler sends, and `Result` is what it returns. */
export type WatchEvent<Output = unknown, Result = unknown> =
	/**
	 * The current state, such as "pending" or "running". It may repeat after a reconnection. `suspended` is true while
	 * the job waits for a timer, a signal or its children, and `signal` is the name of a signal that it waits for.
	 */
	| { type: "state"; state: string; attempt?: number; suspended?: boolean; signal?: string }
	/** The latest progress. `percent` is between 0 and 100. */
	| { type: "progress"; percent: number; message?: string; step?: number; steps?: number }
	/** The counts of the child jobs that the job is waiting for, about once a second. */
	| { type: "children"; total: number; completed: number; failed: number }
	/** The job is rolling back a saga. `undone` names the steps that have been undone, and `remaining` counts the rest. */
	| { type: "rollback"; undone: string[]; remaining: number }
	/** A chunk of output: a JSON value, or a Uint8Array if the handler sent bytes. */
	| { type: "output"; data: Output }
	/** Output was lost at this point. `bytes` is absent if the amount is unknown. */
	| { type: "missing"; bytes?: number }
	/**
	 * A retry replaces the output since the last completed step or checkpoint. Of the "output" and "missing"
	 * events that you have, keep the first `keep`.
	 */
	| { type: "restart"; keep: number }
	/** The connection ended or the `token` function failed, and {@link watch} is about to try again. */
	| { type: "reconnecting"; error: unknown }
	/** The outcome, which is the last event. A binary result is a Uint8Array. Reading a discarded result throws. */
	| { type: "end"; state: string; result?: Result; resultDiscarded?: boolean };

/** A watch token, an object with a `token` field, or a response that contains either one. */
export type WatchTokenValue = string | { token: string } | Response;

export interface WatchOptions {
	/** The base URL of a load balancer, or of each node, such as "https://orrery.example.com". */
	addrs: string | readonly string[];
	/**
	 * Requests a watch token from your backend, always for the same job or run and with the same options.
	 * It is called at the start, and whenever the token expires or is revoked. It is retried if it throws
	 * or takes more than 15 seconds. To stop, return a 4xx response or throw a {@link WatchTokenError}.
	 *
	 * You can also pass a token itself. It cannot be renewed.
	 */
	token: (() => WatchTokenValue | Promise<WatchTokenValue>) | string;
	/** Closes the connection, and makes the iteration throw the signal's reason. */
	signal?: AbortSignal;
}

/** The watch token does not work, and no replacement is available. */
export class WatchTokenError extends Error {
	override name = "WatchTokenError";
}

/** Milliseconds of silence after which a connection counts as broken. Nodes send a keepalive every 5 seconds. */
const idleTimeout = 15_000;

/** Limits consecutive useless tokens. It allows for the error pages of a backend that is restarting. */
const maxRejectedTokens = 10;

/** A token does not work, but another one might. */
class TokenRejection extends Error {}

/** Converts the position at which a node restarts the output to a number of events. */
class OutputCounter {
	/** The byte range of each event within its attempt. A gap of unknown size has an empty range. */
	readonly #events: { attempt: number; start: number; end: number }[] = [];

	/** Counts an event, whose ID begins with its attempt and the offset at which it ends. */
	add(id: string): void {
		const [attempt = 0, end = 0] = id.split(".").map(Number);
		const previous = this.#events.at(-1);
		this.#events.push({ attempt, start: previous?.attempt === attempt ? previous.end : 0, end });
	}

	/** Drops the events from a position on, and returns the number that remain. */
	truncate({ attempt, offset = 0 }: { attempt: number; offset?: number }): number {
		for (let last; (last = this.#events.at(-1)); this.#events.pop()) {
			const isKept = last.attempt === attempt ? last.start < offset || last.end <= offset : last.attempt < attempt;
			if (isKept) {
				break;
			}
		}
		return this.#events.length;
	}
}

/**
 * Yields the events of a token's job or run, up to and including "end". Leaving the loop closes the
 * connection. After a network error, an error response or a token renewal, it resumes at the next
 * address without repeating output. It retries indefinitely, at most 5 seconds apart.
 *
 * @throws {@link WatchTokenError} if it cannot get a working token, even in the middle of the stream.
 * @throws TypeError if `addrs` is empty or an option is unknown.
 */
export async function* watch<Output = unknown, Result = unknown>({
	addrs,
	token,
	signal,
	...rest
}: WatchOptions): AsyncGenerator<WatchEvent<Output, Result>, void> {
	const [unknown] = Object.keys(rest);
	if (unknown !== undefined) {
		throw new TypeError(`unknown option "${unknown}": watch accepts addrs, token and signal`);
	}

	const urls = [addrs].flat().map((addr) => `${addr.replace(/\/$/, "")}/v1/watch`);
	if (urls.length === 0) {
		throw new TypeError("addrs is empty; pass the URL of at least one node");
	}

	// The cursor goes in the query, because a header would need a CORS preflight request.
	const query = new URLSearchParams();
	const counter = new OutputCounter();
	let lastGap = "";
	let failures = 0;
	let rejections = 0;

	for (let tries = 0; ; tries++) {
		let minDelay = 0;
		try {
			if (!query.has("token")) {
				const current = typeof token === "function" ? await withTimeout(() => requestToken(token), signal) : token;
				query.set("token", current);
			}

			const url = `${urls[tries % urls.length]}?${query.toString()}`;
			for await (const message of readMessages(url, signal)) {
				signal?.throwIfAborted();
				const { id = "", event, data } = parseFields(message);
				if (event === "error") {
					throw new Error(`the node ended the stream: ${data}`);
				}

				// Each connection repeats a gap of unknown size, because such a gap does not advance the cursor.
				const isRepeatedGap = message === lastGap;
				if (event && data && !isRepeatedGap) {
					if (event === "output" || event === "missing") {
						counter.add(id);
					}
					yield event === "restart"
						? { type: event, keep: counter.truncate(JSON.parse(data)) }
						: (decodeEvent(event, data) as WatchEvent<Output, Result>);
					failures = 0;
					rejections = 0;
				}

				if (event === "missing") {
					lastGap = message;
				}
				if (event === "end") {
					return;
				}
				if (id) {
					query.set("after", id);
				}
			}
		} catch (error) {
			signal?.throwIfAborted();
			if (error instanceof WatchTokenError) {
				throw error;
			}

			if (error instanceof TokenRejection) {
				if (typeof token !== "function") {
					throw new WatchTokenError(`${error.message}; to renew it, pass a function as the token`);
				}
				rejections++;
				if (rejections === maxRejectedTokens) {
					throw new WatchTokenError(`${error.message}; gave up after ${rejections} tries`);
				}
				query.delete("token");
			}

			const hasTriedEveryNode = (tries + 1) % urls.length === 0;
			if (error instanceof StatusError && hasTriedEveryNode) {
				minDelay = error.retryAfter;
			}

			yield { type: "reconnecting", error };
		}

		const delay = Math.min(250 * 2 ** failures, 5000) * (0.5 + Math.random() / 2);
		failures++;
		await sleep(Math.max(delay, minDelay), signal);
	}
}

/** A response that is not an event stream. */
class StatusError extends Error {
	/** The milliseconds that Retry-After requests, as seconds or an HTTP date, up to a minute. */
	readonly retryAfter: number;

	constructor({ status, headers }: Response) {
		super(`unexpected HTTP status ${status}`);
		const text = headers.get("retry-after") ?? "";
		const delay = /^\d+$/.test(text) ? Number(text) * 1000 : Date.parse(text) - Date.now();
		this.retryAfter = delay > 0 ? Math.min(delay, 60_000) : 0;
	}
}

/** Resolves after the given milliseconds, or as soon as the signal is aborted. */
function sleep(milliseconds: number, signal?: AbortSignal): Promise<void> {
	return new Promise((resolve) => {
		const wake = () => {
			clearTimeout(timer);
			signal?.removeEventListener("abort", wake);
			resolve();
		};
		const timer = setTimeout(wake, signal?.aborted ? 0 : milliseconds);
		signal?.addEventListener("abort", wake);
	});
}

async function requestToken(request: Exclude<WatchOptions["token"], string>): Promise<string> {
	const returned = await request();
	const value = returned instanceof Response ? await readTokenResponse(returned) : returned;
	const token = typeof value === "string" ? value.trim() : value?.token;
	if (!/^\w+$/.test(token ?? "")) {
		throw new TokenRejection('the token function must return a watch token, or an object with a "token" field');
	}
	return token;
}

async function readTokenResponse(response: Response): Promise<string | { token: string }> {
	const { ok, status } = response;
	const text = await response.text();
	if (!ok) {
		const message = `the request for a watch token failed with HTTP status ${status}`;
		const temporary = status >= 500 || status === 408 || status === 429;
		throw temporary ? new Error(message) : new WatchTokenError(message);
	}

	try {
		return JSON.parse(text);
	} catch {
		return text;
	}
}

/** Waits for an operation until `idleTimeout` passes or the signal is aborted. */
async function withTimeout<T>(operation: () => Promise<T>, signal?: AbortSignal): Promise<T> {
	signal?.throwIfAborted();
	let interrupt!: () => void;
	const interrupted = new Promise<never>((_, reject) => {
		interrupt = () => reject(signal?.reason ?? new Error("the server stopped responding"));
	});

	const timer = setTimeout(interrupt, idleTimeout);
	signal?.addEventListener("abort", interrupt);
	try {
		return await Promise.race([operation(), interrupted]);
	} finally {
		clearTimeout(timer);
		signal?.removeEventListener("abort", interrupt);
	}
}

/**
 * Yields the complete messages of an event stream, and throws when the connection ends. It uses
 * fetch, because EventSource hides the status code and the keepalives.
 */
async function* readMessages(url: string, signal?: AbortSignal): AsyncGenerator<string, never> {
	signal?.throwIfAborted();
	const connection = new AbortController();
	const close = () => connection.abort();
	signal?.addEventListener("abort", close);

	try {
		const response = await withTimeout(() =>
			fetch(url, { headers: { accept: "text/event-stream" }, signal: connection.signal }),
		);

		if (response.status === 401) {
			throw new TokenRejection("the watch token is invalid, expired or revoked");
		}
		if (response.status === 400) {
			const problem = await withTimeout(() => response.text());
			if (problem.includes('"invalid_value"')) {
				throw new WatchTokenError("cannot resume: the new token is for another job, or the cluster was restored");
			}
		}
		if (response.status !== 200) {
			throw new StatusError(response);
		}

		const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
		let partial = "";
		for (;;) {
			const { done, value } = await withTimeout(() => reader.read());
			if (done) {
				throw new Error("the node closed the stream");
			}

			const messages = (partial + value).split("\n\n");
			partial = messages.pop()!;
			yield* messages;
		}
	} finally {
		signal?.removeEventListener("abort", close);
		close();
	}
}

/** Returns a message's fields by name. A node writes each field on one line. */
function parseFields(message: string): Record<string, string> {
	// The pattern splits at the first colon only, and its group captures the rest of the line as the value.
	return Object.fromEntries(message.split("\n").map((line) => line.split(/: ?(.*)/s)));
}

/**
 * Like JSON.parse, but an integer literal beyond Number.MAX_SAFE_INTEGER becomes a bigint. It marks those
 * integers in the text, because older browsers do not pass a value's source to a reviver.
 */
function parseExact(json: string): ReturnType<typeof JSON.parse> {
	const marker = `${Math.random()}:`;
	const marked = json.replace(/"[^"\\]*(?:\\[^][^"\\]*)*"|[-+.\deE]{16,}/g, (token) =>
		/^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token)) ? `"${marker}${token}"` : token,
	);
	return JSON.parse(marked, (_key, value: unknown) =>
		typeof value === "string" && value.startsWith(marker) ? BigInt(value.slice(marker.length)) : value,
	);
}

function decodeEvent(type: string, json: string): object {
	const { data_bytes, result_bytes, result_discarded, ...fields } = parseExact(json);
	if (result_discarded) {
		return Object.defineProperty({ ...fields, type, resultDiscarded: true }, "result", {
			get() {
				throw new Error("the work completed, but its result was discarded");
			},
		});
	}

	const decode = (base64: string) => Uint8Array.from(atob(base64), (c) => c.charCodeAt(0));
	return {
		...fields,
		type,
		...(data_bytes && { data: decode(data_bytes) }),
		...(result_bytes && { result: decode(result_bytes) }),
	};
}
