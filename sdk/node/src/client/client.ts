import type {
	AgentInfo,
	Batch,
	BatchDefinition,
	BatchResult,
	CallPart,
	Event,
	Job,
	JobPart,
	LogLine,
	Schedule,
	ScheduleDefinition,
	StartedRun,
	Submission,
} from "../types.js";
import { hasEnded } from "../types.js";
import { CallError, JobEndedError, OrreryError } from "../errors.js";
import { rawID } from "../json.js";
import type { AnyID } from "../scalars.js";
import { Backoff, sleep } from "../timers.js";
import { batchQuery, callQuery, eventQuery, jobQuery, logQuery } from "./queries.js";
import type { BatchFilter, CallOptions, EventOptions, JobFilter, ListOptions, LogOptions } from "./queries.js";
import { SubmissionBatcher } from "./batcher.js";
import { readNDJSON, followEvents } from "./streams.js";
import { batchBody, formatDuration, toMilliseconds, scheduleBody, submissionBody, submissionsBody } from "../encode.js";
import { decodeResponse, Transport, type ClientOptions, type Request } from "./transport.js";

/**
 * Matches the paths of endpoints for which resending a write is unsafe. These endpoints ignore the
 * request ID, so a resent request could take effect twice.
 */
const ignoresRequestID = /^\/v1\/(calls?|cluster|hooks|agents\/[^/]+\/(call|messages))([/?]|$)/;

/**
 * The option for aborting an operation. When the signal is aborted, the operation rejects with the
 * signal's reason.
 */
export interface Abortable {
	signal?: AbortSignal;
}

/** Identifies a running attempt. In a handler, use `{ job: job.id, fence: job.fence }`. */
export interface FromAttempt {
	job: AnyID;
	fence: AnyID;
}

/**
 * The initial long-poll duration in milliseconds. It is shorter than the idle timeouts of common
 * proxies, so that a proxy does not interrupt the poll.
 */
const longPollTimeout = 30_000;

const jobPath = (id: AnyID) => `/v1/jobs/${rawID(id)}`;
const schedulePath = (name: string) => `/v1/schedules/${encodeURIComponent(name)}`;
const batchPath = (id: AnyID) => `/v1/batches/${rawID(id)}`;

/**
 * A client for Orrery's HTTP API. Create one client and share it. A shared client automatically
 * combines concurrent submissions into fewer requests.
 *
 * If a node is unreachable, the client tries the next address. Each write carries a request ID,
 * which the cluster uses to recognize a retry. A write that is retried automatically therefore
 * takes effect only once. A failed request rejects with an {@link OrreryError}.
 */
export class Client {
	readonly #transport: Transport;
	readonly #batcher: SubmissionBatcher;

	/**
	 * Creates a client. Throws TypeError if an address or the token is invalid. It also throws
	 * TypeError if the token would be sent unencrypted.
	 */
	constructor(options: ClientOptions = {}) {
		this.#transport = new Transport(options);
		this.#batcher = new SubmissionBatcher({
			submitOne: (body, signal) => this.#post("/v1/jobs", { body, signal }),
			submitBatch: (body, count, signal) => this.#postBatch(count, { path: "/v1/jobs/batch", body, headers: { prefer: "return=representation" }, signal }),
			get: (id, signal) => this.get(id, { signal }),
		});
	}

	/** The normalized addresses of the nodes. */
	get addrs(): readonly string[] {
		return this.#transport.addrs;
	}

	/** The number of requests that `submit` has sent, and the total number of jobs in them. */
	get submitted(): { requests: number; jobs: number } {
		return { ...this.#batcher.stats };
	}

	/**
	 * Closes all connections, including those of requests in flight. The client can still be used
	 * afterward.
	 */
	close(): void {
		this.#transport.close();
	}

	/**
	 * Sends any API request and returns the decoded response, with IDs as strings. Use it for
	 * endpoints that have no method of their own.
	 *
	 * If the response is lost, the request is usually resent. The exceptions are writes to the
	 * endpoints for calls, agent messages, webhooks and cluster operations, which could take effect
	 * twice. For those writes, the promise rejects with an error of kind "unknown".
	 */
	async request<T = unknown>(method: string, path: string, options: Abortable & { query?: Record<string, string>; body?: unknown } = {}): Promise<T> {
		const body = options.body === undefined ? undefined : JSON.stringify(options.body);
		return this.#transport.json({ method, path, query: new URLSearchParams(options.query), body, retryable: method === "GET" || !ignoresRequestID.test(path), signal: options.signal });
	}

	/**
	 * Submits a job, and resolves once a majority of the nodes has stored it on disk. Concurrent
	 * invocations of `submit` may be combined into one HTTP request, but each succeeds or fails
	 * independently.
	 *
	 * @throws {@link OrreryError} of kind "invalid" if the submission fails validation, or of kind "unknown" if the job may have been created.
	 */
	async submit<P>(submission: Submission<P>, options: Abortable = {}): Promise<Job<P>> {
		return this.#batcher.submit(submissionBody(submission), options.signal) as Promise<Job<P>>;
	}

	/**
	 * Submits a job and resolves when it reaches a terminal state. The promise resolves even if the
	 * job failed, so check the job's `state`.
	 */
	async submitAndWait<P, R>(submission: Submission<P>, options: Abortable = {}): Promise<Job<P, R>> {
		const job = await this.submit(submission, options);
		return hasEnded(job.state) ? (job as Job<P, R>) : this.wait(job.id, options);
	}

	/**
	 * Submits up to 10,000 jobs in one request. The result has one item per job, in order. If a job
	 * is rejected, its item has `problem` set. With `atomic`, one rejected job fails the whole
	 * request and no jobs are created.
	 */
	async submitBatch(jobs: readonly Submission[], options: Abortable & { atomic?: boolean } = {}): Promise<BatchResult> {
		if (jobs.length === 0) {
			return { items: [], accepted: 0, rejected: 0 };
		}
		const query = new URLSearchParams(options.atomic ? { atomic: "true" } : {});
		return this.#postBatch(jobs.length, { path: "/v1/jobs/batch", query, body: submissionsBody(jobs), signal: options.signal });
	}

	/**
	 * Returns the current state of a job.
	 *
	 * @throws {@link OrreryError} of kind "not_found" if the job does not exist.
	 */
	async get<P = unknown, R = unknown>(id: AnyID, options: Abortable = {}): Promise<Job<P, R>> {
		return this.#get(jobPath(id), options);
	}

	/**
	 * Resolves with the job when it reaches a terminal state. The promise resolves even if the job
	 * failed, so check the job's `state`.
	 *
	 * Transient errors, such as a node restart, are retried for up to a minute. There is no overall
	 * timeout. To set a timeout, use `signal`.
	 */
	async wait<P = unknown, R = unknown>(id: AnyID, options: Abortable = {}): Promise<Job<P, R>> {
		return this.#pollUntil<Job<P, R>>(jobPath(id), (job) => hasEnded(job.state), options.signal);
	}

	/**
	 * Waits for a job and resolves with its result: a JSON value, a Buffer or null.
	 *
	 * @throws {@link JobEndedError} if the job finishes in a state other than "completed".
	 */
	async result<R = unknown>(id: AnyID, options: Abortable = {}): Promise<R> {
		const job = await this.wait<unknown, R>(id, options);
		if (job.state !== "completed") {
			throw new JobEndedError(job);
		}
		return (job.result_bytes ?? job.result ?? null) as R;
	}

	/**
	 * Cancels a job and returns its current state. A job that has not started is cancelled
	 * immediately. A running job is asked to stop, so it may still be running.
	 */
	async cancel(id: AnyID, options: Abortable & { reason?: string } = {}): Promise<Job> {
		return this.#post(`${jobPath(id)}/cancel`, { body: JSON.stringify({ reason: options.reason }), signal: options.signal });
	}

	/**
	 * Runs a finished job again. You can also retry a job that is waiting between attempts, which
	 * skips the rest of its backoff delay.
	 */
	async retry(id: AnyID, options: Abortable = {}): Promise<Job> {
		return this.#post(`${jobPath(id)}/retry`, options);
	}

	/** Yields the jobs that match a filter, newest first, fetching pages as needed. */
	list<P = unknown, R = unknown>(filter: JobFilter & ListOptions & Abortable = {}): AsyncGenerator<Job<P, R>> {
		return this.#paginate("/v1/jobs", "jobs", jobQuery(filter), filter);
	}

	/**
	 * Streams a job's state changes, logs, progress and output until the job finishes. If the
	 * connection breaks, the client tries for up to a minute to reconnect and resume the stream.
	 */
	async *watch(id: AnyID, options: Abortable = {}): AsyncGenerator<JobPart> {
		const r: Request = { method: "GET", path: `${jobPath(id)}/stream`, signal: options.signal };
		for await (const event of followEvents(this.#transport, r)) {
			yield decodeResponse(event.data, r) as JobPart;
		}
	}

	/**
	 * Yields a job's log lines, oldest first. With `follow`, it waits for new lines until the job
	 * finishes.
	 */
	async *logs(id: AnyID, options: LogOptions & Abortable = {}): AsyncGenerator<LogLine> {
		const query = logQuery(options);
		const r: Request = { method: "GET", path: `${jobPath(id)}/logs`, query, signal: options.signal };
		if (options.follow) {
			query.set("follow", "true");
			let [fence, seq] = [0n, 0];
			for await (const event of followEvents(this.#transport, r)) {
				const line = event.name === "log" ? (decodeResponse(event.data, r) as LogLine) : undefined;
				const current = BigInt(line?.fence ?? 0);
				// Skip lines that are sent again after a reconnect.
				if (line && (current > fence || (current === fence && line.seq > seq))) {
					[fence, seq] = [current, line.seq];
					yield line;
				}
			}
			return;
		}
		for (;;) {
			const page = await this.#transport.json<{ attempt: number; lines?: LogLine[]; next_after?: number }>(r);
			yield* page.lines ?? [];
			if (!page.next_after) {
				return;
			}
			query.set("attempt", String(page.attempt));
			query.set("after", String(page.next_after));
			query.delete("tail");
		}
	}

	/**
	 * Yields events from the cluster's event feed, in order and without duplicates. By default,
	 * only new events are yielded. To start from an earlier point, set `after` to an event ID. If
	 * the connection breaks, the client tries for up to a minute to reconnect and resume after the
	 * last event.
	 *
	 * @throws {@link OrreryError} with code "events_trimmed" if `after` is older than the retained events.
	 */
	async *events(options: EventOptions & Abortable = {}): AsyncGenerator<Event> {
		const query = eventQuery(options);
		const r: Request = { method: "GET", path: "/v1/events", query, signal: options.signal };
		if (options.after === undefined) {
			// Look up the current position in the feed before opening the stream. If the stream
			// breaks before its first event, the client can resume from that position. Reconnecting
			// with "latest" would skip the events that occurred while the client was disconnected.
			query.set("after", "latest");
			const page = await this.#transport.json<{ events?: Event[]; next_after: string }>(r);
			yield* page.events ?? [];
			query.set("after", page.next_after);
		} else {
			query.set("after", options.after);
		}
		for await (const event of followEvents(this.#transport, r)) {
			yield decodeResponse(event.data, r) as Event;
		}
	}

	/**
	 * Adds a custom event to the feed and resolves with the event's ID. Workflow triggers and wait
	 * steps in the client's namespace can react to the event. The client's automatic retries never
	 * emit the event twice.
	 *
	 * @param type - Two or more lowercase words separated by dots, such as "order.paid".
	 * @param data - Any JSON value of up to 16 KiB.
	 */
	async emitEvent(type: string, data?: unknown, options: Abortable & { subject?: string } = {}): Promise<string> {
		const body = JSON.stringify({ type, subject: options.subject, data });
		const emitted = await this.#transport.json<{ id: string }>({ method: "POST", path: "/v1/events", body, retryable: true, signal: options.signal });
		return emitted.id;
	}

	/**
	 * Runs a handler directly on one or more agents, and yields their log lines, progress, output
	 * and replies. The last part has `end` set. A call creates no job and is not stored. Leaving
	 * the loop early cancels the handlers.
	 *
	 * @param payload - A JSON value, or a Uint8Array for binary data.
	 * @throws {@link OrreryError} with code "no_response" if the connection breaks before the call ends. The call is not retried.
	 */
	async *call(type: string, payload?: unknown, options: CallOptions & Abortable = {}): AsyncGenerator<CallPart> {
		const prefix = options.agent === undefined ? "/v1/call/" : `/v1/agents/${encodeURIComponent(options.agent)}/call/`;
		const r: Request = { method: "POST", path: prefix + encodeURIComponent(type), query: callQuery(options), signal: options.signal };
		r.wait = toMilliseconds(options.timeout ?? 30_000);
		if (payload instanceof Uint8Array) {
			r.body = payload;
			r.headers = { "content-type": "application/octet-stream" };
		} else if (payload !== undefined) {
			r.body = JSON.stringify(payload);
		}
		for await (const part of readNDJSON(this.#transport, r) as AsyncGenerator<CallPart>) {
			yield part;
			if (part.end) {
				return;
			}
		}
		throw new OrreryError({ code: "no_response", detail: "the connection closed before the call ended", hint: "check the node's log" });
	}

	/**
	 * Calls one agent and resolves with its handler's result: a JSON value, a Buffer or null.
	 *
	 * @throws {@link CallError} if the handler does not complete or no agent replies.
	 */
	async invoke<R = unknown>(type: string, payload?: unknown, options: CallOptions & Abortable = {}): Promise<R> {
		for await (const { reply, end } of this.call(type, payload, options)) {
			if (reply?.outcome === "completed") {
				return (reply.result_bytes ?? reply.result ?? null) as R;
			}
			if (reply ?? end) {
				throw new CallError(reply, end);
			}
		}
		throw new CallError(undefined, undefined);
	}

	/**
	 * Atomically creates a batch and its initial jobs, and resolves when they are stored durably.
	 */
	async createBatch(definition: BatchDefinition = {}, options: Abortable & { from?: FromAttempt } = {}): Promise<Batch> {
		return this.#post("/v1/batches", { query: fromQuery(options.from), body: batchBody(definition), signal: options.signal });
	}

	/**
	 * Adds jobs to an open batch. The `atomic` option and the result have the same meaning as in
	 * `submitBatch`.
	 *
	 * A running job can add jobs to its own batch even after the batch is closed. To do so, its
	 * handler must pass `from: { job: job.id, fence: job.fence }`.
	 */
	async addToBatch(id: AnyID, jobs: readonly Submission[], options: Abortable & { atomic?: boolean; from?: FromAttempt } = {}): Promise<BatchResult> {
		const query = fromQuery(options.from);
		if (options.atomic) {
			query.set("atomic", "true");
		}
		return this.#postBatch(jobs.length, { path: `${batchPath(id)}/jobs`, query, body: submissionsBody(jobs), signal: options.signal });
	}

	/** Closes an open batch. The batch then finishes as soon as all of its jobs have finished. */
	async closeBatch(id: AnyID, options: Abortable = {}): Promise<Batch> {
		return this.#post(`${batchPath(id)}/close`, options);
	}

	/**
	 * Cancels the unfinished jobs of a batch. Cancellation may still be in progress when this
	 * resolves, so check the batch's `state`.
	 */
	async cancelBatch(id: AnyID, options: Abortable & { reason?: string } = {}): Promise<Batch> {
		return this.#post(`${batchPath(id)}/cancel`, { body: JSON.stringify({ reason: options.reason }), signal: options.signal });
	}

	/** Returns the current state of a batch. */
	async batch(id: AnyID, options: Abortable = {}): Promise<Batch> {
		return this.#get(batchPath(id), options);
	}

	/**
	 * Resolves with the batch when it has finished. Check its `state` to see whether it succeeded.
	 */
	async waitBatch(id: AnyID, options: Abortable = {}): Promise<Batch> {
		const ended = ["succeeded", "failed", "cancelled"];
		return this.#pollUntil<Batch>(batchPath(id), (batch) => ended.includes(batch.state), options.signal);
	}

	/** Yields the batches that match a filter, newest first, fetching pages as needed. */
	batches(filter: BatchFilter & ListOptions & Abortable = {}): AsyncGenerator<Batch> {
		return this.#paginate("/v1/batches", "batches", batchQuery(filter), filter);
	}

	/** Creates or replaces a schedule. Sending an unchanged definition has no effect. */
	async putSchedule(name: string, definition: ScheduleDefinition, options: Abortable = {}): Promise<Schedule> {
		const body = scheduleBody(definition);
		return this.#transport.json({ method: "PUT", path: schedulePath(name), body, retryable: true, signal: options.signal });
	}

	/** Returns a schedule by name. */
	async schedule(name: string, options: Abortable = {}): Promise<Schedule> {
		return this.#get(schedulePath(name), options);
	}

	/** Submits a schedule's job or starts its workflow immediately, in addition to its regular ticks. */
	async runSchedule(name: string, options: Abortable & { reason?: string } = {}): Promise<Job | StartedRun> {
		return this.#post(`${schedulePath(name)}/run`, { body: JSON.stringify({ reason: options.reason }), signal: options.signal });
	}

	/** Deletes a schedule by name. */
	async deleteSchedule(name: string, options: Abortable = {}): Promise<void> {
		return this.#transport.json({ method: "DELETE", path: schedulePath(name), retryable: true, signal: options.signal });
	}

	/**
	 * Returns all known agents, including offline agents. If `selector` is set, such as
	 * "env=prod,group!=web", only the matching agents are returned.
	 */
	async agents(options: Abortable & { selector?: string } = {}): Promise<AgentInfo[]> {
		const query = new URLSearchParams(options.selector ? { selector: options.selector } : {});
		const { agents } = await this.#transport.json<{ agents: AgentInfo[] }>({ method: "GET", path: "/v1/agents", query, signal: options.signal });
		return agents;
	}

	#get<T>(path: string, options: Abortable): Promise<T> {
		return this.#transport.json({ method: "GET", path, signal: options.signal });
	}

	#post<T>(path: string, r: Partial<Request>): Promise<T> {
		return this.#transport.json({ ...r, method: "POST", path, retryable: true });
	}

	async #postBatch(count: number, r: Omit<Request, "method">): Promise<BatchResult> {
		const result = await this.#post<BatchResult>(r.path, r);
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
	async #pollUntil<T>(path: string, ended: (document: T) => boolean, signal: AbortSignal | undefined): Promise<T> {
		let backoff = new Backoff();
		let poll = longPollTimeout;
		for (;;) {
			const startedAt = performance.now();
			try {
				const query = new URLSearchParams({ wait: formatDuration(poll) });
				const document = await this.#transport.json<T>({ method: "GET", path, query, wait: poll, signal });
				if (ended(document)) {
					return document;
				}
				backoff = new Backoff();
			} catch (error) {
				if (!(error instanceof OrreryError) || !error.transient) {
					throw error;
				}
				// A proxy may have timed out the long poll, so use shorter polls.
				if (performance.now() - startedAt >= 500 && (error.code === "no_response" || error.status === 502 || error.status === 504)) {
					poll = Math.max(poll / 2, 500);
				}
				if (!(await backoff.retry(signal))) {
					throw error;
				}
				continue;
			}
			if (performance.now() - startedAt < 1000) {
				await sleep(100, signal); // avoid a tight loop if the node responds early
			}
		}
	}

	/**
	 * Yields the items of a paginated list endpoint, fetching pages as needed. `name` is the
	 * response field that contains each page's items, such as "jobs".
	 */
	async *#paginate<T>(path: string, name: string, query: URLSearchParams, options: ListOptions & Abortable): AsyncGenerator<T> {
		const size = options.pageSize ?? 100;
		for (let remaining = options.limit ?? Infinity; remaining > 0; ) {
			query.set("limit", String(Math.min(size, remaining)));
			const page = await this.#transport.json<Record<string, unknown>>({ method: "GET", path, query, signal: options.signal });
			const items = (page[name] ?? []) as T[];
			yield* items;
			remaining -= items.length;
			if (!page["next_cursor"]) {
				return;
			}
			query.set("cursor", page["next_cursor"] as string);
		}
	}
}

function fromQuery(from: FromAttempt | undefined): URLSearchParams {
	return new URLSearchParams(from ? { from_job: rawID(from.job), fence: rawID(from.fence) } : {});
}
