import type { ClientOptions } from "ws";

import { catchRejection } from "../promises.js";
import { withTimeout } from "../timers.js";
import { CallRegistry } from "./calls.js";
import { LeaseClock } from "./clock.js";
import { Executor, type JobHandler } from "./executor.js";
import { describe, JobError } from "./outcomes.js";
import { encodeAttemptList, type AttemptRef, type Message } from "./protocol.js";
import { Heartbeats } from "./heartbeats.js";
import type { RunningJob } from "./job.js";
import { Lease } from "./lease.js";
import { NodeList } from "./node-list.js";
import { checkName, resolveOptions, trustsAddress, type AgentOptions, type ResolvedOptions } from "./options.js";
import { SendQueue } from "./send-queue.js";
import { ReconnectBackoff } from "./reconnection.js";
import { dial, OtherClusterError, Session } from "./session.js";
import { waitWhileLeaderless } from "./probe.js";

/**
 * Runs one attempt of a job, or serves a call. The return value becomes the result, which may be up
 * to 1 MiB. A Uint8Array is stored as binary data, and other values are encoded as JSON. Throwing
 * fails the attempt.
 */
export type Handler<Payload = unknown, Result = unknown> = (job: RunningJob<Payload>) => Result | Promise<Result>;

/**
 * Wraps every handler. Middleware can inspect the job and change the handler's result or error. To
 * skip the handler, return without calling `next`.
 */
export type Middleware = (job: RunningJob, next: () => Promise<unknown>) => unknown;

/** Options for {@link Agent.handle}. */
export interface HandlerOptions<Payload> {
	/**
	 * Validates the payload and returns the value to pass to the handler, like Zod's
	 * `schema.parse`. If it throws or rejects, the job fails permanently with the error kind
	 * "bad_payload".
	 */
	parse?: (payload: unknown) => Payload | Promise<Payload>;
	/** The handler's version, which is shown with the agent's capabilities. */
	version?: string;
}

/** Options for {@link Agent.run}. */
export interface RunOptions {
	/** Aborting this signal starts a graceful shutdown. */
	signal?: AbortSignal;
	/**
	 * Whether SIGTERM and SIGINT start a graceful shutdown. A second signal stops the handlers
	 * without waiting for `drainTimeout`. Defaults to true.
	 */
	handleSignals?: boolean;
	/**
	 * Whether an unhandled promise rejection is logged instead of ending the process. A missing
	 * `await` in one handler would otherwise stop every job on the agent. This applies to the whole
	 * process while the agent runs. Defaults to true.
	 */
	handleRejections?: boolean;
}

/** How long handlers have to return after they are aborted at shutdown, in milliseconds. */
const handlerStopTimeout = 10_000;
/**
 * The time limit in milliseconds for each shutdown step after the handlers have stopped, such as
 * delivering results or sending the bye message.
 */
const goodbyeTimeout = 2000;
/**
 * The time allowed for flushing queued messages to a node that is shutting down, in milliseconds.
 */
const shutdownFlushTimeout = 200;

/**
 * Connects to a cluster and runs jobs. Register handlers with {@link Agent.handle}, and then call
 * {@link Agent.run} once.
 *
 * Jobs run at least once, so handlers should be idempotent. Handlers must not block the event loop,
 * which also sends the agent's heartbeats.
 */
export class Agent {
	readonly #settings: ResolvedOptions;
	readonly #sendQueue = new SendQueue();
	readonly #executor: Executor;
	readonly #heartbeats: Heartbeats;
	readonly #calls: CallRegistry;
	readonly #nodes: NodeList;
	readonly #middleware: Middleware[] = [];
	readonly #capabilities: { type: string; version?: string }[] = [];
	#session: Session | undefined;
	/**
	 * The session that `#closeIfUnresponsive` is currently checking, if any. The check probes the
	 * nodes and can take a while, so this field prevents a second, concurrent check of the same
	 * session.
	 */
	#unresponsiveSession: Session | undefined;
	/** True from sending a hello until the welcome arrives or the connection ends. */
	#awaitingWelcome = false;
	#started = false;
	#draining = false;
	#closing = false;
	#byeSent = false;
	/** One entry for each `#waitUntil` call that is still waiting for its condition. */
	#waiters: { condition: () => boolean; resolve: () => void }[] = [];

	/** Creates an agent without connecting it. Throws TypeError or RangeError for an invalid option. */
	constructor(options: AgentOptions = {}) {
		const s = (this.#settings = resolveOptions(options));
		const clock = new LeaseClock();
		const publicRef = ({ job, fence }: AttemptRef) => ({ id: job, fence });
		this.#executor = new Executor(s.slots, new Lease(), () => clock.now(), this.#sendQueue, {
			requestHeartbeat: () => this.#heartbeats.requestHeartbeat(),
			workAdded: () => this.#heartbeats.resumeTicks(),
			stateChanged: () => this.#notifyWaiters(),
			resultAcked: (attempt, accepted) => this.#callUser("the recorded hook", () => s.hooks?.recorded?.(publicRef(attempt), accepted)),
			resultDropped: (attempt) => this.#callUser("the dropped hook", () => s.hooks?.dropped?.(publicRef(attempt))),
			warn: (text) => s.logger.warn(text),
		});
		const unresponsive = () => void this.#closeIfUnresponsive(this.#session);
		const gauges = () => Object.entries(this.#callUser("the gauges function", () => s.gauges?.()) ?? {}).filter(([, n]) => !catchRejection(n) && Number.isFinite(n));
		this.#heartbeats = new Heartbeats(this.#executor, () => Object.fromEntries(gauges()), unresponsive);
		this.#calls = new CallRegistry(
			this.#executor.handlers,
			() => this.#executor.draining,
			(message) => this.#sendQueue.send(message),
			() => this.#notifyWaiters(),
		);
		this.#nodes = new NodeList(s.addrs);
	}

	/** The agent's ID, either from the options or generated. */
	get id(): string {
		return this.#settings.id;
	}

	/**
	 * Registers the handler for the jobs and calls of a type.
	 *
	 * @throws TypeError if `type` is not a valid name.
	 * @throws Error if the type already has a handler or the agent has started.
	 */
	handle<Payload = unknown, Result = unknown>(type: string, handler: Handler<Payload, Result>, options: HandlerOptions<Payload> = {}): this {
		checkName("job type", type);
		if (this.#started || this.#executor.handlers.has(type)) {
			throw new Error(this.#started ? "handlers must be registered before run is called" : `job type ${type} already has a handler`);
		}
		const { parse, version } = options;
		this.#capabilities.push({ type, version });
		this.#executor.handlers.set(type, async (job) => {
			if (parse) {
				try {
					(job as { payload: unknown }).payload = await parse(job.payload);
				} catch (cause) {
					const message = `invalid payload: ${describe(cause)}`;
					throw new JobError(message, { kind: "bad_payload", permanent: true, cause });
				}
			}
			return handler(job as RunningJob<Payload>);
		});
		return this;
	}

	/**
	 * Adds middleware around every handler. Call it before `run`. The first middleware added is the
	 * outermost.
	 */
	use(...middleware: Middleware[]): this {
		this.#middleware.push(...middleware);
		return this;
	}

	/**
	 * Connects to the cluster and runs jobs until the agent is stopped. If the connection is lost,
	 * the agent keeps trying to reconnect to each node in turn.
	 *
	 * The agent stops in these cases:
	 *   - `signal` is aborted.
	 *   - You call `stop`.
	 *   - A node asks the agent to drain.
	 *   - The process receives SIGTERM or SIGINT.
	 *
	 * To stop, the agent first hands its queued jobs back to the cluster. It then waits up to
	 * `drainTimeout` for running handlers to return and for their results to be acknowledged.
	 * Finally, it aborts the remaining handlers and disconnects.
	 *
	 * @throws {@link RejectedError} if a node rejects the agent permanently.
	 * @throws Error if `run` or `close` has already been called.
	 */
	async run({ signal, handleSignals = true, handleRejections = true }: RunOptions = {}): Promise<void> {
		if (this.#started) {
			throw new Error("run can be called only once, and not after close");
		}
		this.#started = true;
		this.#applyMiddleware();
		const end = () => this.#startDrain("the agent is stopping");
		const interrupt = () => (this.#draining ? void this.close() : end());
		signal?.addEventListener("abort", end, { once: true });
		if (handleSignals) {
			process.on("SIGTERM", interrupt).on("SIGINT", interrupt);
		}
		const logRejection = (error: unknown) => this.#settings.logger.warn(`unhandled promise rejection; check for a missing await: ${describe(error)}`);
		if (handleRejections) {
			process.on("unhandledRejection", logRejection);
		}
		if (signal?.aborted) {
			end();
		}
		const lifetime = new AbortController();
		let rejection: unknown;
		const connected = this.#reconnectLoop(lifetime.signal).catch((error: unknown) => {
			rejection = error;
			this.#notifyWaiters();
		});
		try {
			await this.#waitUntil(() => this.#draining || this.#closing || rejection !== undefined);
			if (rejection === undefined) {
				this.#executor.draining = true;
				await this.#waitUntil(() => (this.#executor.empty && this.#calls.idle) || this.#closing || rejection !== undefined, this.#settings.drainTimeout);
			}
			await this.#shutdown(rejection === undefined);
		} finally {
			lifetime.abort();
			this.#session?.fail(new Error("the agent has stopped"));
			await connected;
			this.#heartbeats.stop();
			signal?.removeEventListener("abort", end);
			process.off("SIGTERM", interrupt).off("SIGINT", interrupt).off("unhandledRejection", logRejection);
			this.#closing = true;
			this.#notifyWaiters();
		}
		if (rejection !== undefined) {
			throw rejection;
		}
	}

	/**
	 * Starts a graceful shutdown, like SIGTERM. Running handlers have `drainTimeout` to finish.
	 * Await `run` to wait for the shutdown.
	 */
	stop(): void {
		this.#startDrain("the agent is stopping");
	}

	/**
	 * Shuts down without draining. Running handlers are aborted immediately and have 10 seconds to
	 * return.
	 */
	close(): void {
		this.#started = true;
		this.#closing = true;
		this.#notifyWaiters();
	}

	/** Calls a function from the options without awaiting it. If it throws or rejects, the agent logs a warning. */
	#callUser<T>(name: string, callback: () => T): T | undefined {
		const warn = (error: unknown) => this.#settings.logger.warn(`${name} failed: ${describe(error)}`);
		try {
			const result = callback();
			return catchRejection(result, warn) ? undefined : result;
		} catch (error) {
			warn(error);
			return undefined;
		}
	}

	#applyMiddleware(): void {
		const start = (next: JobHandler, job: RunningJob) => {
			const result = (async () => next(job))();
			catchRejection(result); // the middleware may not await it
			return result;
		};
		for (const [type, handler] of this.#executor.handlers) {
			const wrapped = this.#middleware.reduceRight<JobHandler>((next, wrap) => (job) => wrap(job, () => start(next, job)), handler);
			this.#executor.handlers.set(type, wrapped);
		}
	}

	/** Stops accepting work and rejects the attempts that have not started. */
	#startDrain(reason: string): void {
		if (!this.#draining) {
			this.#draining = true;
			this.#settings.logger.info(`draining: ${reason}`);
			this.#executor.draining = true;
			this.#sendQueue.send(`{"drain":${JSON.stringify({ reason })}}`);
			this.#executor.rejectQueued("the agent is draining");
			this.#notifyWaiters();
		}
	}

	/**
	 * Aborts all handlers and waits briefly for them to return. If `graceful` is set, it then
	 * delivers results and sends a bye message.
	 */
	async #shutdown(graceful: boolean): Promise<void> {
		const exec = this.#executor;
		this.#startDrain("the agent is stopping");
		exec.closed = true;
		this.#calls.cancelAll();
		for (const attempt of exec.allAttempts()) {
			if (attempt.phase === "running") {
				attempt.stop("stopped");
			}
		}
		await this.#waitUntil(() => exec.running === 0, handlerStopTimeout);
		if (exec.running > 0) {
			this.#settings.logger.warn(`abandoning ${exec.running} handlers that did not stop in time`);
		}
		if (!graceful) {
			return;
		}
		// If a handshake is in progress, wait for the node's welcome message, because the agent
		// cannot send its bye message before the welcome. Without a bye message, the node would
		// dispatch jobs to an agent that has already left.
		await this.#waitUntil(() => !this.#awaitingWelcome, goodbyeTimeout);
		// Deliver the results of handlers that just finished. Then send a final heartbeat. The
		// heartbeat no longer lists the attempts that were stopped, so the leader can reassign
		// their jobs.
		await this.#waitUntil(() => exec.outbox.count === 0 || !exec.connected, goodbyeTimeout);
		if (this.#session && exec.connected) {
			this.#heartbeats.send();
			this.#sendQueue.send('{"bye":{"reason":"the agent is stopping"}}');
			this.#byeSent = true;
			await withTimeout(goodbyeTimeout, this.#sendQueue.flushed());
			this.#session.close(new Error("the agent has stopped"));
			await this.#waitUntil(() => this.#session === undefined, goodbyeTimeout);
		}
		if (exec.outbox.count > 0) {
			this.#settings.logger.warn(`${exec.outbox.count} results were not acknowledged`);
		}
	}

	/**
	 * Connects to each node in turn until `lifetime` is aborted or a node rejects the agent
	 * permanently.
	 */
	async #reconnectLoop(lifetime: AbortSignal): Promise<void> {
		const backoff = new ReconnectBackoff(this.#nodes, this.#settings.logger);
		while (!lifetime.aborted && !this.#byeSent) {
			const addr = this.#nodes.next();
			const startedAt = performance.now();
			const { welcomed, reason } = await this.#connect(addr, lifetime);
			if (lifetime.aborted || this.#byeSent) {
				return;
			}
			if (reason instanceof OtherClusterError) {
				// The next hello lists no attempts, so the previous cluster may reassign their jobs
				// as soon as the agent returns to it. Give the handlers time to stop first.
				this.#executor.abandonAttempts();
				await this.#waitUntil(() => this.#executor.running === 0, this.#executor.lease.margin);
			}
			await backoff.wait({ addr, welcomed, reason, duration: performance.now() - startedAt }, lifetime);
		}
	}

	/** Runs one session with a node, and resolves when the connection has ended. */
	async #connect(addr: string, lifetime: AbortSignal): Promise<{ welcomed: boolean; reason: Error }> {
		const s = this.#settings;
		let session: Session;
		try {
			const headers: Record<string, string> = {};
			const token = s.bearer();
			if (token !== "") {
				headers["authorization"] = `Bearer ${token}`;
			}
			if (s.namespace) {
				headers["orrery-namespace"] = s.namespace;
			}
			// If there are other nodes to try, use a shorter timeout. The agent needs to reconnect
			// quickly, because its leases are not renewed while it is disconnected.
			const timeout = this.#nodes.count > 1 ? 3000 : 10_000;
			session = new Session(addr, await dial(addr, timeout, lifetime, { ...(s.tls as ClientOptions), headers }));
		} catch (error) {
			return { welcomed: false, reason: error as Error };
		}
		const disconnect = () => session.fail(new Error("the agent has stopped"));
		lifetime.addEventListener("abort", disconnect, { once: true });
		if (lifetime.aborted) {
			disconnect();
		}
		let welcomed = false;
		this.#awaitingWelcome = true;
		const sent = this.#executor.now();
		const reason = await session.run(
			this.#buildHello(),
			(w) => {
				welcomed = true;
				this.#awaitingWelcome = false;
				this.#session = session;
				this.#executor.clusterID = w.cluster;
				this.#updateNodes(w.nodes, addr);
				this.#heartbeats.handleWelcome(w, sent);
				this.#resendAll();
				this.#sendQueue.startSession(session, this.#executor.unackedResults());
				if (this.#executor.draining) {
					this.#sendQueue.send('{"drain":{}}');
				}
				this.#executor.fillSlots();
				this.#notifyWaiters();
				s.logger.info(`connected to ${addr}`);
				this.#callUser("the connected hook", () => s.hooks?.connected?.(addr));
			},
			(m) => this.#handleMessage(m, session),
		);
		lifetime.removeEventListener("abort", disconnect);
		this.#awaitingWelcome = false;
		this.#notifyWaiters();
		if (welcomed) {
			this.#session = undefined;
			this.#sendQueue.endSession();
			for (const attempt of this.#executor.allAttempts()) {
				attempt.logBuffer.signalSpace();
				attempt.output.handleDisconnect();
			}
			this.#calls.handleDisconnect();
			this.#notifyWaiters();
			this.#callUser("the disconnected hook", () => s.hooks?.disconnected?.(addr, reason));
		}
		return { welcomed, reason };
	}

	#handleMessage(m: Message, session: Session): void {
		const exec = this.#executor;
		this.#heartbeats.checkAfterPause();
		if (m.dispatch) {
			exec.handleDispatch(m.dispatch);
			this.#heartbeats.recordMessageNumber(m.dispatch.dispatch_seq);
		} else if (m.result_ack) {
			exec.handleResultAck(m.result_ack);
		} else if (m.log_ack) {
			exec.handleLogAck(m.log_ack);
		} else if (m.checkpoint_ack) {
			exec.find(m.checkpoint_ack)?.handleCheckpointAck(m.checkpoint_ack);
		} else if (m.call) {
			this.#calls.start(m.call);
		} else if (m.chunk) {
			this.#calls.handleChunk(m.chunk);
		} else if (m.credit?.job) {
			exec.find({ job: String(m.credit.job), fence: String(m.credit.fence) })?.output.addCredit(m.credit.bytes);
		} else if (m.credit) {
			this.#calls.handleCredit(m.credit);
		} else if (m.cancel_call) {
			this.#calls.handleCancelCall(m.cancel_call);
		} else if (m.heartbeat_ack) {
			this.#heartbeats.handleAck(m.heartbeat_ack);
		} else if (m.cancel) {
			exec.handleCancel(m.cancel);
		} else if (m.welcome) {
			// This is a second or later welcome message on the same connection, so the leader may
			// have changed. Resend start messages, unacknowledged logs and unacknowledged results,
			// because a new leader may not have received them.
			this.#updateNodes(m.welcome.nodes, session.addr);
			this.#heartbeats.handleWelcome(m.welcome);
			this.#resendAll();
			this.#sendQueue.requeueResults(exec.unackedResults());
			exec.fillSlots();
		} else if (m.nodes) {
			this.#updateNodes(m.nodes.nodes, session.addr);
		} else if (m.drain) {
			this.#startDrain(`requested by the node: ${m.drain.reason ?? ""}`);
		} else if (m.bye) {
			void withTimeout(shutdownFlushTimeout, this.#sendQueue.flushed()).then(() => session.handleCloseMessage(m));
		} else if (m.error?.ignored) {
			this.#settings.logger.warn(`the node ignored a ${m.error.ignored} message: ${m.error.message}`);
		} else {
			session.handleCloseMessage(m); // does nothing if this SDK does not know the message's kind
		}
	}

	/**
	 * Arranges for each attempt's "start" message and unacknowledged log lines to be sent again.
	 */
	#resendAll(): void {
		for (const attempt of this.#executor.allAttempts()) {
			attempt.startSent = false;
			attempt.sentAt = this.#executor.now();
			attempt.logBuffer.resend();
			this.#sendQueue.queueLogs(attempt);
		}
	}

	/**
	 * Closes a session whose heartbeats are not being acknowledged, so that the agent can try
	 * another node. While the cluster has no leader, no other node could accept the agent, so this
	 * method first waits for a leader. If acknowledgments resume in the meantime, the session stays
	 * open.
	 */
	async #closeIfUnresponsive(session: Session | undefined): Promise<void> {
		if (session === undefined || session === this.#unresponsiveSession) {
			return;
		}
		this.#unresponsiveSession = session;
		const unresponsive = () => this.#session === session && this.#heartbeats.ackOverdue;
		await waitWhileLeaderless(this.#nodes, this.#settings.tls ?? {}, unresponsive);
		this.#unresponsiveSession = undefined;
		if (unresponsive()) {
			session.fail(new Error("the node is not acknowledging heartbeats"));
		}
	}

	#updateNodes(addrs: readonly string[] | undefined, source: string): void {
		this.#nodes.update(addrs ?? [], (addr) => trustsAddress(this.#settings, addr, source));
	}

	/** Builds the hello message, including the attempts that the agent currently holds. */
	#buildHello(): string {
		const { id, name, group, labels, queues, slots, version } = this.#settings;
		const { held, outbox } = this.#executor.heldAttempts();
		const fields = { protocol: 1, id, name, group, labels, capabilities: this.#capabilities, queues, slots, version };
		const extra = { sdk: "orrery-node", cluster: this.#executor.clusterID, draining: this.#executor.draining || undefined };
		return `${JSON.stringify({ ...fields, ...extra }).slice(0, -1)},"held":${encodeAttemptList(held)},"outbox":${encodeAttemptList(outbox)},"last_dispatch_seq":${this.#heartbeats.lastMessageNumber}}`;
	}

	/** Resolves when `condition` is true, or after `timeout` milliseconds. */
	#waitUntil(condition: () => boolean, timeout?: number): Promise<void> {
		return new Promise((resolve) => {
			const timer = timeout === undefined ? undefined : setTimeout(resolve, timeout);
			this.#waiters.push({
				condition,
				resolve: () => {
					clearTimeout(timer);
					resolve();
				},
			});
			this.#notifyWaiters();
		});
	}

	#notifyWaiters(): void {
		const waiters = this.#waiters;
		this.#waiters = [];
		for (const waiter of waiters) {
			if (waiter.condition()) {
				waiter.resolve();
			} else {
				this.#waiters.push(waiter);
			}
		}
	}
}
