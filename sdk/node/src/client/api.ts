import { inspect } from "node:util";

import { checkOptions } from "../check-options.js";
import { formatDuration } from "../encode.js";
import { OrreryError } from "../errors.js";
import { performance } from "../real-time.js";
import { Backoff, sleep } from "../timers.js";
import type { BatchResult } from "../types.js";
import type { Abortable } from "./abort.js";
import { readQuery, type ListOptions, type QueryValues, type ReadOptions } from "./queries.js";
import type { Request, Transport } from "./transport.js";

/** Options for an action whose reason is recorded. */
export interface ReasonOptions extends Abortable {
	reason?: string;
}

/** Options for cancelling a job. */
export interface CancelOptions extends ReasonOptions {
	/** Stops the handler even if it has called `job.allowCleanup`. Defaults to false. */
	force?: boolean;
}

/** Options for retrying a job that has durable steps. */
export interface RetryOptions extends Abortable {
	/** Runs this step again, and the steps that started after it had finished. They get new keys and new children, and stored signals are discarded. */
	from?: string;
	/** Runs this failed step again, and keeps its completed children and the later steps. */
	only?: string;
	/** Resumes a job that failed with the kind "diverged", and keeps the recorded inputs and results. Defaults to false. */
	useRecorded?: boolean;
}

/** Options for a conditional update. If the condition fails, the error's kind is "conflict". */
export interface UpdateOptions extends Abortable {
	/** Applies the change only if the resource has this `revision`. For a twin, pass the state's `version`. */
	ifRevision?: number;
}

/** Options for creating or replacing a resource. */
export interface PutOptions extends UpdateOptions {
	/** Applies the change only if the resource does not exist. */
	ifAbsent?: boolean;
}

/** Encodes a name as exactly one segment of a URL path, or throws TypeError. */
export function segment(name: string): string {
	// Servers and proxies remove these segments even if they are escaped, which selects another route.
	const isDotSegment = (part: string) => part === "." || part === "..";
	if (typeof name !== "string" || name === "" || name.split("/").some(isDotSegment)) {
		throw new TypeError(`invalid name ${inspect(name)}: use a non-empty string without "." or ".." path segments`);
	}
	return encodeURIComponent(name);
}

function preconditions({ ifRevision, ifAbsent }: PutOptions): Record<string, string> {
	if (ifRevision !== undefined && (!Number.isSafeInteger(ifRevision) || ifRevision < 0)) {
		throw new TypeError(`invalid ifRevision ${inspect(ifRevision)}: use a non-negative integer`);
	}

	return {
		...(ifRevision !== undefined && { "if-match": `"${ifRevision}"` }),
		...(ifAbsent && { "if-none-match": "*" }),
	};
}

/** The initial long-poll duration in milliseconds. It is short, so that the client soon notices a frozen node. */
const longPollTimeout = 10_000;
const minLongPollTimeout = 500;

type Content = Pick<Request, "query" | "body" | "headers" | "enqueuedAt" | "jobs">;

/** The request patterns that all areas of the client share. */
export class API {
	constructor(readonly transport: Transport) {}

	get<T>(path: string, options: ReadOptions, query: QueryValues = {}): Promise<T> {
		checkOptions(options, ["signal", "linearizable"]);
		return this.transport.json({ method: "GET", path, query: readQuery(options, query), signal: options.signal });
	}

	/** Sends a write that is safe to retry, because it is idempotent or deduplicated by its request ID. */
	write<T>(method: string, path: string, options: Abortable, content: Content = {}): Promise<T> {
		checkOptions(options, ["signal"]);
		return this.transport.json({ ...content, method, path, retryable: true, signal: options.signal });
	}

	/** Like `write`, for an endpoint that supports If-Match. Other endpoints would ignore the condition. */
	update<T>(method: string, path: string, options: UpdateOptions, content: Content = {}): Promise<T> {
		checkOptions(options, ["signal", "ifRevision"]);
		return this.upsert(method, path, options, content);
	}

	/** Like `update`, for an endpoint that also supports If-None-Match. */
	upsert<T>(method: string, path: string, options: PutOptions, content: Content): Promise<T> {
		checkOptions(options, ["signal", "ifRevision", "ifAbsent"]);
		const headers = { ...content.headers, ...preconditions(options) };
		return this.write(method, path, { signal: options.signal }, { ...content, headers });
	}

	post<T>(path: string, options: Abortable, body?: string): Promise<T> {
		return this.write("POST", path, options, { body });
	}

	postReason<T>(path: string, { reason, ...options }: ReasonOptions): Promise<T> {
		return this.post(path, options, JSON.stringify({ reason }));
	}

	/** Posts `count` submissions, and checks that the response has a result for each. */
	async postJobs(path: string, count: number, options: Abortable, content: Content): Promise<BatchResult> {
		const result = await this.write<BatchResult>("POST", path, options, content);
		if (result.items.length !== count) {
			const detail = `the node returned ${result.items.length} results for ${count} submitted jobs`;
			throw new OrreryError({ code: "bad_response", detail });
		}

		for (const item of result.items) {
			item.id ??= item.job?.id;
		}
		return result;
	}

	/** Long-polls `path` until `ended` returns true, retrying transient errors. */
	async pollUntil<T>(path: string, ended: (document: T) => boolean, options: Abortable): Promise<T> {
		checkOptions(options, ["signal"]);
		const { signal } = options;

		let backoff = new Backoff();
		let pollTimeout = longPollTimeout;
		for (;;) {
			const startedAt = performance.now();
			try {
				const query = new URLSearchParams({ wait: formatDuration(pollTimeout) });
				const document = await this.transport.json<T>({ method: "GET", path, query, wait: pollTimeout, signal });
				if (ended(document)) {
					return document;
				}
				backoff = new Backoff();
			} catch (error) {
				if (!(error instanceof OrreryError) || !error.transient) {
					throw error;
				}

				// A proxy may close a request that is idle for too long, so shorten the poll until it fits within that limit.
				const mayBeProxyTimeout = error.code === "no_response" || error.status === 502 || error.status === 504;
				if (mayBeProxyTimeout && performance.now() - startedAt >= minLongPollTimeout) {
					pollTimeout = Math.max(pollTimeout / 2, minLongPollTimeout);
				}

				if (!(await backoff.retry(error, signal))) {
					throw error;
				}
				continue;
			}

			if (performance.now() - startedAt < 1000) {
				await sleep(100, signal); // avoid a tight loop if the node responds early
			}
		}
	}

	/** Returns the items of all pages of a list. */
	async all<T>(path: string, field: string, options: ReadOptions, query: QueryValues = {}): Promise<T[]> {
		checkOptions(options, ["signal", "linearizable"]);
		const items: T[] = [];
		for await (const item of this.paginate<T>(path, field, { ...options, pageSize: 500 }, query)) {
			items.push(item);
		}
		return items;
	}

	/** Yields the items of a list, fetching pages as needed. `field` names the array in each page, such as "jobs". */
	async *paginate<T>(path: string, field: string, options: ListOptions, query: QueryValues = {}): AsyncGenerator<T> {
		let cursor: string | undefined;
		let remaining = options.limit ?? Infinity;
		while (remaining > 0) {
			const limit = Math.min(options.pageSize ?? 100, remaining);
			const page = await this.get<Record<string, unknown>>(
				path,
				{ signal: options.signal, linearizable: options.linearizable },
				{ ...query, limit, cursor },
			);

			for (const item of (page[field] ?? []) as T[]) {
				options.signal?.throwIfAborted();
				remaining--;
				yield item;
			}

			cursor = page["nextCursor"] as typeof cursor;
			if (cursor === undefined || cursor === "") {
				return;
			}
		}
	}
}
