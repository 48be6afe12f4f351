import { types } from "node:util";

import { checkIsOptions, checkOptions } from "../check-options.js";
import { checkNotCurrentJob } from "../current-job.js";
import { checkIsData, requestBody, submissionBody, submissionsBody, toMilliseconds } from "../encode.js";
import { withEnvironment } from "../environment.js";
import { CallError, checkAccepted, OrreryError } from "../errors.js";
import { rawID } from "../json.js";
import type { PayloadArguments, Serialized } from "../payload.js";
import type { AnyID } from "../scalars.js";
import type { JobOptions, Task } from "../task.js";
import { tracing } from "../tracing.js";
import {
	hasEnded,
	type AgentInfo,
	type BatchResult,
	type CallPart,
	type Event,
	type Job,
	type JobPart,
	type LogLine,
	type Submission,
	type WatchToken,
	type WatchTokenRequest,
} from "../types.js";
import { encodeData } from "../value.js";
import type { Abortable } from "./abort.js";
import { API, segment, type CancelOptions, type RetryOptions, type UpdateOptions } from "./api.js";
import { Artifacts } from "./artifacts.js";
import { SubmissionBatcher } from "./batcher.js";
import { Batches } from "./batches.js";
import { DeadLetters } from "./dead-letters.js";
import { JobHandle, resultOf } from "./job-handle.js";
import {
	callQuery,
	eventQuery,
	jobQuery,
	logQuery,
	type CallOptions,
	type EventOptions,
	type FindOptions,
	type JobFilter,
	type ListOptions,
	type LogOptions,
	type ReadOptions,
} from "./queries.js";
import { Queues } from "./queues.js";
import { Runs } from "./runs.js";
import { Schedules } from "./schedules.js";
import { followEvents, readNDJSON } from "./streams.js";
import { Transport, decodeResponse, type ClientOptions, type Request, type StoredJob } from "./transport.js";
import { Twins } from "./twins.js";
import { Workflows } from "./workflows.js";

/** Matches the endpoints that do not deduplicate by request ID. Writes to them must not be resent. */
const ignoresRequestID = /^\/v1\/(calls?|channels\/[^/]+\/test|cluster|hooks|agents\/[^/]+\/(call|messages))([/?]|$)/;

const jobPath = (id: AnyID) => `/v1/jobs/${rawID(id)}`;

/**
 * A client for Orrery's HTTP API. Create one client and share it. A shared client automatically
 * combines concurrent submissions into fewer requests.
 *
 * If a node is unreachable, the client tries the next address. Each write carries a request ID,
 * which the cluster uses to recognize a retry. A write that is retried automatically therefore
 * takes effect only once. A failed request rejects with an {@link OrreryError}.
 */
export class Client {
	/** Files that the cluster stores by SHA-256 digest. */
	readonly artifacts: Artifacts;
	/** Groups of jobs that are tracked together. */
	readonly batches: Batches;
	/** Jobs that have failed permanently. */
	readonly deadLetters: DeadLetters;
	/** Queue statistics, pauses and retention. */
	readonly queues: Queues;
	/** Runs of workflows. */
	readonly runs: Runs;
	/** Recurring jobs and workflows. */
	readonly schedules: Schedules;
	/** Agents' desired and reported state. */
	readonly twins: Twins;
	/** Workflow definitions and their versions. */
	readonly workflows: Workflows;

	readonly #api: API;
	readonly #transport: Transport;
	readonly #batcher: SubmissionBatcher;

	/**
	 * Creates a client without connecting.
	 *
	 * @throws TypeError if an address, the namespace or the token is invalid, or if the token would be
	 * sent unencrypted.
	 */
	constructor(options: ClientOptions = {}) {
		checkOptions(options, ["addrs", "token", "namespace", "insecure", "tls", "timeout", "enqueueTimeout"]);

		this.#transport = new Transport(withEnvironment(options));
		this.#api = new API(this.#transport);
		this.artifacts = new Artifacts(this.#api);
		this.batches = new Batches(this.#api);
		this.deadLetters = new DeadLetters(this.#api);
		this.queues = new Queues(this.#api);
		this.runs = new Runs(this.#api);
		this.schedules = new Schedules(this.#api);
		this.twins = new Twins(this.#api);
		this.workflows = new Workflows(this.#api);

		this.#batcher = new SubmissionBatcher({
			timeout: this.#transport.enqueueTimeout,
			submitOne: (body, { signal, enqueuedAt }) =>
				this.#transport.submit({ method: "POST", path: "/v1/jobs", body, retryable: true, signal, enqueuedAt }),
			submitBatch: (body, count, { signal, enqueuedAt }) =>
				this.#api.postJobs(
					"/v1/jobs/batch",
					count,
					{ signal },
					{ body, headers: { prefer: "return=representation" }, enqueuedAt },
				),
			get: (id, { signal, enqueuedAt }) =>
				this.#transport.json({ method: "GET", path: jobPath(id), signal, enqueuedAt }),
		});
	}

	/** The normalized addresses of the nodes. */
	get addrs(): readonly string[] {
		return this.#transport.addrs;
	}

	/**
	 * Closes all connections, including those of requests in flight. The client can still be used
	 * afterward. Closing is optional, because idle connections do not keep the process alive.
	 */
	close(): void {
		this.#transport.close();
	}

	/**
	 * Sends an API request and returns the decoded response, with IDs as strings. Use it for endpoints
	 * that the client has no method for. The query, body and response have the HTTP API's field names.
	 *
	 * If the response is lost, the client resends the request. Calls, agent messages, webhooks and
	 * cluster operations are not resent, because they could take effect twice. They reject with an error
	 * of kind "unknown" instead.
	 */
	async request<T = unknown>(
		method: string,
		path: string,
		options: Abortable & { query?: Record<string, string>; body?: unknown } = {},
	): Promise<T> {
		checkOptions(options, ["query", "body", "signal"]);
		if (!/^\/[\x21-\x7e]*$/.test(path)) {
			throw new TypeError(
				`invalid path ${JSON.stringify(path)}: start it with "/" and escape names with encodeURIComponent`,
			);
		}

		const body = options.body === undefined ? undefined : encodeData(options.body);
		const query = new URLSearchParams(options.query);
		const wait = toMilliseconds(query.get("wait") ?? 0);
		return this.#transport.json({
			method,
			path,
			query,
			body,
			wait,
			keepNames: true,
			retryable: method === "GET" || !ignoresRequestID.test(path),
			signal: options.signal,
		});
	}

	/**
	 * Validates a payload and enqueues a job for the task, with the same guarantees as {@link submit}.
	 * `options` override the task's defaults. If the job is deduplicated, the handle refers to the existing job.
	 *
	 * @throws {@link PayloadError} if the payload is invalid. Nothing is sent in that case.
	 */
	async enqueue<P, R, Input>(
		task: Task<P, R, Input>,
		...[payload, options]: PayloadArguments<NoInfer<Input>, JobOptions & Abortable>
	): Promise<JobHandle<R, Serialized<Input>>> {
		checkIsOptions(options ?? {}, "queue");
		const { signal, ...jobOptions } = options ?? {};

		const submission = await checkTask(task).submission(payload as Input, jobOptions);
		const client = this.#handleClient();
		const { job, deduplicated } = await this.#submit(submission, signal);
		return new JobHandle(client, task.type, job.id, { typeChecked: job.type === task.type, deduplicated });
	}

	/**
	 * Enqueues up to 10,000 jobs atomically, and resolves with their handles in order. If one job is
	 * invalid, none is created. Each item has a `payload` and any job options. To accept or reject jobs
	 * individually, or to mix tasks, use {@link submitBatch}.
	 */
	async enqueueMany<P, R, Input>(
		task: Task<P, R, Input>,
		jobs: Iterable<JobOptions & { payload: NoInfer<Input> }>,
		options: Abortable = {},
	): Promise<JobHandle<R, Serialized<Input>>[]> {
		checkOptions(options, ["signal"]);
		checkTask(task);
		const list = Array.from(jobs);
		if (list.some((job) => typeof job !== "object")) {
			throw new TypeError("each job must be an object, such as { payload: ... }");
		}

		const submissions = await Promise.all(list.map(async ({ payload, ...fields }) => task.submission(payload, fields)));
		const client = this.#handleClient();
		const { items } = await this.submitBatch(submissions, { atomic: true, signal: options.signal });
		return items.map(
			({ id, existing }) => new JobHandle(client, task.type, id!, { typeChecked: !existing, deduplicated: existing }),
		);
	}

	/** Returns the client for a new handle. A recorded job keeps its recorder, because a real job may have the same ID. */
	#handleClient(): Client {
		const { responder } = this.#transport;
		if (!responder) {
			return this;
		}

		const client = new Client({ addrs: "127.0.0.1:1" });
		client.#transport.ownResponder = responder;
		return client;
	}

	/** Returns the handle of an existing job without sending a request. Throws TypeError if the ID is malformed. */
	job<P, R, Input>(task: Task<P, R, Input>, id: AnyID): JobHandle<R, Serialized<Input>> {
		return new JobHandle(this.#handleClient(), checkTask(task).type, id);
	}

	/**
	 * Resolves with the handle of the task's newest job that has a correlation ID, in any state, or with
	 * undefined if there is none. It searches every queue by default, and sees every acknowledged submission.
	 * It skips child jobs and failure handlers, which inherit the ID. A narrowed role must name a type or queue that it covers.
	 *
	 * @throws TypeError if the correlation ID is empty or is not a string.
	 */
	find<P, R, Input>(
		task: Task<P, R, Input>,
		correlationId: string,
		options?: Omit<FindOptions, "type">,
	): Promise<JobHandle<R, Serialized<Input>> | undefined>;
	/** Finds a job of any type, or of `options.type`, and resolves with an untyped handle. */
	find(correlationId: string, options?: FindOptions): Promise<JobHandle | undefined>;
	async find(
		first: Task | string,
		second?: string | FindOptions,
		third: Omit<FindOptions, "type"> = {},
	): Promise<JobHandle | undefined> {
		if (typeof first !== "object") {
			return this.#find(first, (second ?? {}) as FindOptions);
		}
		checkOptions(third, ["queue", "signal"]);
		return this.#find(second, { ...third, type: checkTask(first).type });
	}

	async #find(correlationId: unknown, options: FindOptions): Promise<JobHandle | undefined> {
		// A query omits an empty value, so the search would match every job.
		if (typeof correlationId !== "string" || correlationId === "") {
			throw new TypeError("the correlation ID must be a nonempty string; pass the one that the job was enqueued with");
		}
		checkOptions(options, ["type", "queue", "signal"]);

		const { type, queue, signal } = options;
		const query = { correlationId, type, queue, brief: true };
		let cursor: string | undefined;
		let skipped = 0;
		do {
			// The node searches its whole history to fill a page, so pages grow only as jobs are skipped.
			const limit = Math.min(Math.max(skipped, 1), 100);
			const { jobs = [], nextCursor } = await this.#api.get<{ jobs?: Job[]; nextCursor?: string }>(
				"/v1/jobs",
				{ signal, linearizable: true },
				{ ...query, limit, cursor },
			);
			const job = jobs.find(({ parent, failureOf }) => !parent && !failureOf);
			if (job) {
				return new JobHandle(this.#handleClient(), job.type, job.id, { typeChecked: true });
			}

			skipped += jobs.length;
			cursor = nextCursor;
		} while (cursor);
		return undefined;
	}

	/**
	 * Submits a job, and resolves once a majority of the nodes has stored it on disk. Concurrent
	 * invocations of `submit` may be combined into one HTTP request, but each succeeds or fails
	 * independently.
	 *
	 * @throws {@link OrreryError} of kind "invalid" if the submission fails validation, or of kind "unknown" if the job may have been created.
	 * @throws `JobError` if a handler submits a duplicate of its own job.
	 */
	async submit<P>(submission: Submission<P>, options: Abortable = {}): Promise<Job<P>> {
		checkOptions(options, ["signal"]);
		checkIsData(submission, "Submission");
		return (await this.#submit(submission, options.signal)).job as Job<P>;
	}

	async #submit(submission: Submission, signal: AbortSignal | undefined): Promise<StoredJob> {
		let deduplicated = false;
		const submit = async (job: Submission) => {
			const body = submissionBody(job);
			// The batcher would mix the jobs of concurrent tests.
			const stored = await (this.#transport.responder
				? this.#transport.submit({ method: "POST", path: "/v1/jobs", body, jobs: [job], signal })
				: this.#batcher.submit(body, signal));
			deduplicated = stored.deduplicated;
			return stored.job;
		};

		const job = await (tracing.hooks?.send(submission, submit) ?? submit(submission));
		checkNotCurrentJob(job.id, job.type);
		return { job, deduplicated };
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
	 * Submits up to 10,000 jobs in one request. The result has one item per job, in order. With
	 * `atomic`, one rejected job fails the whole request and no jobs are created.
	 *
	 * @throws `ItemsRejectedError` if some jobs were rejected and the others were stored.
	 */
	async submitBatch(
		jobs: readonly Submission[],
		{ atomic, ...options }: Abortable & { atomic?: boolean } = {},
	): Promise<BatchResult> {
		checkOptions(options, ["signal"]);
		options.signal?.throwIfAborted();
		if (jobs.length === 0) {
			return { items: [], accepted: 0, rejected: 0 };
		}

		const query = new URLSearchParams(atomic ? { atomic: "true" } : {});
		const result = await this.#api.postJobs("/v1/jobs/batch", jobs.length, options, {
			query,
			body: submissionsBody(jobs),
			jobs,
		});

		for (const item of result.items) {
			if (item.existing) {
				checkNotCurrentJob(item.id);
			}
		}
		checkAccepted(result.items);
		return result;
	}

	/**
	 * Returns the current state of a job. Its `steps` field lists its durable steps, waits and unread signals.
	 *
	 * @throws {@link OrreryError} of kind "not_found" if the job does not exist.
	 */
	async get<P = unknown, R = unknown>(id: AnyID, options: ReadOptions = {}): Promise<Job<P, R>> {
		return this.#api.get(jobPath(id), options);
	}

	/**
	 * Resolves with the job when it reaches a terminal state. The promise resolves even if the job
	 * failed, so check the job's `state`.
	 *
	 * Transient errors, such as a node restart, are retried for up to a minute. There is no overall
	 * timeout. To set a timeout, use `signal`.
	 */
	async wait<P = unknown, R = unknown>(id: AnyID, options: Abortable = {}): Promise<Job<P, R>> {
		return this.#api.pollUntil<Job<P, R>>(jobPath(id), (job) => hasEnded(job.state), options);
	}

	/**
	 * Waits for a job and resolves with its result: a JSON value, a Buffer or null.
	 *
	 * @throws {@link JobEndedError} if the job finishes in a state other than "completed".
	 */
	async result<R = unknown>(id: AnyID, options: Abortable = {}): Promise<R> {
		return resultOf(await this.wait(id, options)) as R;
	}

	/**
	 * Cancels a job and returns its current state. A job that has not started is cancelled
	 * immediately. A running job is asked to stop, so it may still be running.
	 */
	async cancel(id: AnyID, { reason, force, ...options }: CancelOptions = {}): Promise<Job> {
		return this.#api.update("POST", `${jobPath(id)}/cancel`, options, { body: JSON.stringify({ reason, force }) });
	}

	/**
	 * Sends a named signal with a JSON payload to a job. The cluster stores the signal until the handler
	 * receives it with `job.waitFor`.
	 *
	 * @throws {@link OrreryError} of kind "conflict" if the job has finished.
	 */
	async signal(id: AnyID, name: string, payload?: unknown, options: UpdateOptions = {}): Promise<Job> {
		return this.#api.update("POST", `${jobPath(id)}/signals/${segment(name)}`, options, { body: encodeData(payload) });
	}

	/**
	 * Runs a finished job again. You can also retry a job that is waiting between attempts, which
	 * skips the rest of its backoff delay.
	 *
	 * @throws {@link OrreryError} with code "retry_needs_step" if the handler has reacted to a step's failure. Set `from` or `only` in that case.
	 */
	async retry(id: AnyID, { from, only, useRecorded, ...options }: RetryOptions = {}): Promise<Job> {
		const body = JSON.stringify({ from, only, use_recorded: useRecorded });
		return this.#api.update("POST", `${jobPath(id)}/retry`, options, { body });
	}

	/**
	 * Rolls back the undecided saga of a failed job, or resumes a rollback whose compensation has failed. The
	 * compensations run in the background, so wait for the job afterward.
	 *
	 * @throws {@link OrreryError} of kind "conflict" if the job has no such saga.
	 */
	async rollback(id: AnyID, options: UpdateOptions = {}): Promise<Job> {
		return this.#api.update("POST", `${jobPath(id)}/rollback`, options);
	}

	/** Yields the jobs that match a filter, newest first, fetching pages as needed. */
	list<P = unknown, R = unknown>(filter: JobFilter & ListOptions = {}): AsyncGenerator<Job<P, R>> {
		return this.#api.paginate("/v1/jobs", "jobs", filter, jobQuery(filter));
	}

	/**
	 * Streams a job's state changes, logs, progress and output until the job finishes. If the
	 * connection breaks, the client tries for up to a minute to reconnect and resume the stream.
	 * The last part has the job's outcome in `end`.
	 */
	async *watch(id: AnyID, options: Abortable = {}): AsyncGenerator<JobPart> {
		checkOptions(options, ["signal"]);
		const request: Request = { method: "GET", path: `${jobPath(id)}/stream`, signal: options.signal };
		for await (const event of followEvents(this.#transport, request)) {
			yield decodeResponse(event.data, request) as JobPart;
		}
	}

	/**
	 * Creates a token that lets a web page follow one job or run, for example with `watch` from
	 * "@orrery-io/sdk/browser". By default, the token lasts an hour and reveals only state and progress.
	 */
	async createWatchToken(request: WatchTokenRequest, options: Abortable = {}): Promise<WatchToken> {
		return this.#api.post("/v1/watch-tokens", options, requestBody("WatchTokenRequest", request));
	}

	/** Revokes the watch token with this `id`, and closes its streams. */
	async revokeWatchToken(id: string, options: Abortable = {}): Promise<void> {
		return this.#api.write("DELETE", `/v1/watch-tokens/${segment(id)}`, options);
	}

	/**
	 * Yields a job's log lines, oldest first. With `follow`, it waits for new lines until the job
	 * finishes.
	 */
	async *logs(id: AnyID, options: LogOptions & Abortable = {}): AsyncGenerator<LogLine> {
		checkOptions(options, ["attempt", "after", "tail", "follow", "signal"]);
		const query = logQuery(options);
		const request: Request = { method: "GET", path: `${jobPath(id)}/logs`, query, signal: options.signal };
		if (options.follow) {
			query.set("follow", "true");
			yield* followLog(this.#transport, request);
			return;
		}

		for (;;) {
			const page = await this.#transport.json<{ lines?: LogLine[]; nextCursor?: string }>(request);
			yield* page.lines ?? [];
			if (!page.nextCursor) {
				return;
			}
			query.set("cursor", page.nextCursor);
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
		checkOptions(options, [
			"after",
			"types",
			"kind",
			"subject",
			"queue",
			"job",
			"jobType",
			"schedule",
			"stored",
			"signal",
		]);

		const query = eventQuery(options);
		const request: Request = { method: "GET", path: "/v1/events", query, signal: options.signal };
		if (options.after === undefined) {
			// Resolve "latest" to an event ID first. Reconnecting with "latest" would skip the events
			// that occurred while the client was disconnected.
			query.set("after", "latest");
			const page = await this.#transport.json<{ events?: Event[]; resumeAfter: string }>(request);
			yield* page.events ?? [];
			query.set("after", page.resumeAfter);
		} else {
			query.set("after", options.after);
		}

		for await (const event of followEvents(this.#transport, request)) {
			if (event.name !== "end") {
				yield decodeResponse(event.data, request) as Event;
			}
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
		checkOptions(options, ["subject", "signal"]);
		const body = encodeData({ type, subject: options.subject, data });

		const emitted = await this.#transport.json<{ id: string }>({
			method: "POST",
			path: "/v1/events",
			body,
			retryable: true,
			signal: options.signal,
		});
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
		checkOptions(options, [
			"agent",
			"selector",
			"target",
			"placement",
			"offline",
			"maxReplies",
			"sentinel",
			"timeout",
			"idleTimeout",
			"fireAndForget",
			"signal",
		]);
		const prefix = options.agent === undefined ? "/v1/call/" : `/v1/agents/${segment(options.agent)}/call/`;
		const request: Request = {
			method: "POST",
			path: prefix + segment(type),
			query: callQuery(options),
			signal: options.signal,
		};
		request.wait = toMilliseconds(options.timeout ?? 30_000);
		if (types.isUint8Array(payload)) {
			request.body = payload;
			request.headers = { "content-type": "application/octet-stream" };
		} else if (payload !== undefined) {
			request.body = encodeData(payload);
		}

		for await (const part of readNDJSON(this.#transport, request) as AsyncGenerator<CallPart>) {
			yield part;
			if (part.end) {
				return;
			}
		}

		throw new OrreryError({
			code: "no_response",
			detail: "the connection closed before the call ended",
			hint: "check the node's log",
		});
	}

	/**
	 * Calls one agent and resolves with its handler's result: a JSON value, a Buffer or null.
	 *
	 * @throws {@link CallError} if the handler does not complete or no agent replies.
	 */
	async invoke<R = unknown>(type: string, payload?: unknown, options: CallOptions & Abortable = {}): Promise<R> {
		const chunksByAgent = new Map<string | undefined, Uint8Array[]>();
		for await (const { agent, dataBytes, reply, end } of this.call(type, payload, options)) {
			const chunks = chunksByAgent.get(agent) ?? [];
			if (dataBytes) {
				chunks.push(dataBytes);
				chunksByAgent.set(agent, chunks);
			}

			if (reply?.outcome === "completed") {
				return (reply.resultBytes ?? reply.result ?? (chunks.length > 0 ? Buffer.concat(chunks) : null)) as R;
			}
			if (reply ?? end) {
				throw new CallError(reply, end);
			}
		}
		throw new CallError(undefined, undefined);
	}

	/**
	 * Returns all known agents, including offline agents. If `selector` is set, such as
	 * "env=prod,group!=web", only the matching agents are returned.
	 */
	async agents(options: Abortable & { selector?: string } = {}): Promise<AgentInfo[]> {
		checkOptions(options, ["selector", "signal"]);
		const { selector, signal } = options;
		return this.#api.all<AgentInfo>("/v1/agents", "agents", { signal }, { selector: selector || undefined });
	}
}

/** Yields log lines until the job finishes, without those that a node sends again after a reconnect. */
async function* followLog(transport: Transport, request: Request): AsyncGenerator<LogLine> {
	let lastFence = 0n;
	let lastSeq = 0;
	for await (const event of followEvents(transport, request)) {
		if (event.name !== "log") {
			continue;
		}

		const line = decodeResponse(event.data, request) as LogLine;
		const fence = BigInt(line.fence ?? 0);
		const isNew = fence > lastFence || (fence === lastFence && line.seq > lastSeq);
		if (isNew) {
			lastFence = fence;
			lastSeq = line.seq;
			yield line;
		}
	}
}

function checkTask<P, R, Input>(task: Task<P, R, Input>): Task<P, R, Input> {
	if (typeof task?.submission !== "function") {
		throw new TypeError(
			"the first argument must be a task from defineTask; to enqueue by type name, use submit({ type, payload })",
		);
	}
	return task;
}
