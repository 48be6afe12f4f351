import type { ClientOptions } from "ws";

import { atMost } from "../pause.js";
import { Calls } from "./calls.js";
import { Clock } from "./clock.js";
import { Executor, type Execute } from "./executor.js";
import { JobError } from "./failures.js";
import { heldList, type Held, type Message } from "./frames.js";
import { Heartbeats } from "./heartbeats.js";
import type { RunningJob } from "./job.js";
import { Lease } from "./lease.js";
import { Nodes } from "./nodes.js";
import { checkName, settings, trusts, type AgentOptions, type Settings } from "./options.js";
import { Outgoing } from "./outgoing.js";
import { Reconnection } from "./reconnection.js";
import { dial, Session } from "./session.js";
import { whileLeaderless } from "./silence.js";

/** Executes one attempt of a job. What it returns is the result: raw bytes as they are, anything else as JSON. */
export type Handler<Payload = unknown, Result = unknown> = (job: RunningJob<Payload>) => Result | Promise<Result>;

/** Wraps the execution of every job. It may look at the job, change the result or the error, or not call `next`. */
export type Middleware = (job: RunningJob, next: () => Promise<unknown>) => unknown;

export interface HandlerOptions<Payload> {
	/**
	 * Checks the payload and returns it, as `schema.parse` of zod does. What it throws fails the job for good, with
	 * the kind "bad_payload".
	 */
	parse?: (payload: unknown) => Payload;
	/** That of the handler, to be shown. */
	version?: string;
}

export interface RunOptions {
	/** Ends the agent when it is aborted. */
	signal?: AbortSignal;
	/** SIGTERM and SIGINT end the agent, and a second one ends it at once. True unless given. */
	handleSignals?: boolean;
}

/** How long handlers have to return after they were told to stop because the agent ends, in milliseconds. */
const stopGrace = 10_000;
/** How long the agent then sends results and its goodbye. */
const goodbyeTimeout = 2000;
/** How long what is ready is still sent to a node that shuts down. */
const byeTimeout = 200;

/** Connects to a cluster and executes jobs. Give it handlers, and call `run` once. */
export class Agent {
	readonly #settings: Settings;
	readonly #out = new Outgoing();
	readonly #exec: Executor;
	readonly #beats: Heartbeats;
	readonly #calls: Calls;
	readonly #nodes: Nodes;
	readonly #middleware: Middleware[] = [];
	readonly #capabilities: { type: string; version?: string }[] = [];
	#session: Session | undefined;
	/** The session that is about to be given up. */
	#doubted: Session | undefined;
	/** A hello has no answer yet. */
	#greeting = false;
	#begun = false;
	#leaving = false;
	#closing = false;
	#saidGoodbye = false;
	/** Those who wait for a condition. */
	#waiters: { holds: () => boolean; resolve: () => void }[] = [];

	constructor(options: AgentOptions = {}) {
		const s = (this.#settings = settings(options));
		const clock = new Clock();
		const told = ({ job, fence }: Held) => ({ id: job, fence });
		this.#exec = new Executor(s.slots, new Lease(), () => clock.now(), this.#out, {
			heartbeatSoon: () => this.#beats.heartbeatSoon(),
			busy: () => this.#beats.busy(),
			changed: () => this.#changed(),
			recorded: (attempt, accepted) => s.hooks?.recorded?.(told(attempt), accepted),
			dropped: (attempt) => s.hooks?.dropped?.(told(attempt)),
			warn: (text) => s.logger.warn(text),
		});
		const silent = () => void this.#giveUp(this.#session);
		this.#beats = new Heartbeats(this.#exec, () => s.gauges?.() ?? {}, silent);
		this.#calls = new Calls(
			this.#exec.handlers,
			() => this.#exec.draining,
			(message) => this.#out.send(message),
			() => this.#changed(),
		);
		this.#nodes = new Nodes(s.addrs);
	}

	/** The agent's id, as given or made. */
	get id(): string {
		return this.#settings.id;
	}

	/** Registers the handler of a job type. Agents answer calls with the same handlers. */
	handle<Payload = unknown, Result = unknown>(type: string, handler: Handler<Payload, Result>, options: HandlerOptions<Payload> = {}): this {
		checkName("the job type", type);
		if (this.#begun || this.#exec.handlers.has(type)) {
			throw new Error(this.#begun ? "handlers are given before run" : `there are two handlers for the job type ${type}`);
		}
		const { parse, version } = options;
		this.#capabilities.push({ type, version });
		this.#exec.handlers.set(type, (job) => {
			if (parse) {
				try {
					(job as { payload: unknown }).payload = parse(job.payload);
				} catch (cause) {
					const message = `the payload does not fit: ${(cause as Error).message}`;
					throw new JobError(message, { kind: "bad_payload", permanent: true, cause });
				}
			}
			return handler(job as RunningJob<Payload>);
		});
		return this;
	}

	/** Adds middleware around every handler; the first one added is the outermost. */
	use(...middleware: Middleware[]): this {
		this.#middleware.push(...middleware);
		return this;
	}

	/**
	 * Connects and executes jobs until `signal` is aborted, the process gets SIGTERM or SIGINT, or a node tells the
	 * agent to leave. Then it takes nothing new, hands back what has not begun, waits up to `drainTimeout` for the
	 * handlers to return and their results to be acknowledged, tells those that are left to stop, and says goodbye.
	 *
	 * Without a connection it tries to get one, for ever, at one node after the other. It rejects with a
	 * RefusedError when a node says that trying again cannot help.
	 */
	async run({ signal, handleSignals = true }: RunOptions = {}): Promise<void> {
		if (this.#begun) {
			throw new Error("run was called a second time, or after close");
		}
		this.#begun = true;
		this.#wrap();
		const end = () => this.#leave("the agent is stopping");
		const interrupt = () => (this.#leaving ? void this.close() : end());
		signal?.addEventListener("abort", end, { once: true });
		if (handleSignals) {
			process.on("SIGTERM", interrupt).on("SIGINT", interrupt);
		}
		if (signal?.aborted) {
			end();
		}
		const life = new AbortController();
		let refused: unknown;
		const connected = this.#stayConnected(life.signal).catch((error: unknown) => {
			refused = error;
			this.#changed();
		});
		try {
			await this.#when(() => this.#leaving || this.#closing || refused !== undefined);
			if (refused === undefined) {
				this.#exec.draining = true;
				await this.#when(() => (this.#exec.empty && this.#calls.idle) || this.#closing || refused !== undefined, this.#settings.drainTimeout);
			}
			await this.#stopAll(refused === undefined);
		} finally {
			life.abort();
			this.#session?.fail(new Error("the agent has stopped"));
			await connected;
			this.#beats.stop();
			signal?.removeEventListener("abort", end);
			process.off("SIGTERM", interrupt).off("SIGINT", interrupt);
			this.#closing = true;
			this.#changed();
		}
		if (refused !== undefined) {
			throw refused;
		}
	}

	/** Ends `run` as SIGTERM does: what has begun may finish. */
	stop(): void {
		this.#leave("the agent is stopping");
	}

	/** Ends `run` without waiting for handlers to finish their work: they are told to stop, and have 10 s to return. */
	close(): void {
		this.#begun = true;
		this.#closing = true;
		this.#changed();
	}

	/** Puts the middleware around the handlers. */
	#wrap(): void {
		for (const [type, handler] of this.#exec.handlers) {
			const wrapped = this.#middleware.reduceRight<Execute>((next, wrap) => (job) => wrap(job, async () => next(job)), handler);
			this.#exec.handlers.set(type, wrapped);
		}
	}

	/** Takes nothing new, and hands back what has not begun. */
	#leave(reason: string): void {
		if (!this.#leaving) {
			this.#leaving = true;
			this.#settings.logger.info(`draining: ${reason}`);
			this.#exec.draining = true;
			this.#out.send(`{"drain":${JSON.stringify({ reason })}}`);
			this.#exec.handBack("the agent is draining");
			this.#changed();
		}
	}

	/** Tells all handlers to stop, waits a little for them, and says goodbye. */
	async #stopAll(polite: boolean): Promise<void> {
		const exec = this.#exec;
		this.#leave("the agent is stopping");
		exec.closed = true;
		this.#calls.stop();
		for (const attempt of exec.all()) {
			if (attempt.phase === "running") {
				attempt.stop("stopped");
			}
		}
		await this.#when(() => exec.running === 0, stopGrace);
		if (exec.running > 0) {
			this.#settings.logger.warn(`${exec.running} handlers don't return and are left behind`);
		}
		if (!polite) {
			return;
		}
		// A node that was just told of the agent gives it work until it hears a goodbye.
		await this.#when(() => !this.#greeting, goodbyeTimeout);
		// What ended well at the last moment should still be recorded, and the leader should learn by the last
		// heartbeat what has stopped, to give it to others.
		await this.#when(() => exec.outbox.count === 0 || !exec.connected, goodbyeTimeout);
		if (this.#session && exec.connected) {
			this.#beats.send();
			this.#out.send('{"bye":{"reason":"the agent is stopping"}}');
			this.#saidGoodbye = true;
			await atMost(goodbyeTimeout, this.#out.flushed());
			this.#session.leave(new Error("the agent has stopped"));
			await this.#when(() => this.#session === undefined, goodbyeTimeout);
		}
		if (exec.outbox.count > 0) {
			this.#settings.logger.warn(`${exec.outbox.count} results were not acknowledged`);
		}
	}

	/** Connects again and again, to one node after the other, until `life` ends or a node refuses the agent for good. */
	async #stayConnected(life: AbortSignal): Promise<void> {
		const again = new Reconnection(this.#nodes, this.#settings.logger);
		while (!life.aborted && !this.#saidGoodbye) {
			const addr = this.#nodes.next();
			const began = performance.now();
			const { welcomed, why } = await this.#connect(addr, life);
			if (life.aborted || this.#saidGoodbye) {
				return;
			}
			await again.pause({ addr, welcomed, why, lasted: performance.now() - began }, life);
		}
	}

	/** Connects to a node, and resolves when the connection has ended. */
	async #connect(addr: string, life: AbortSignal): Promise<{ welcomed: boolean; why: Error }> {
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
			// The lease of what the agent executes runs meanwhile.
			const timeout = this.#nodes.count > 1 ? 3000 : 10_000;
			session = new Session(addr, await dial(addr, timeout, life, { ...(s.tls as ClientOptions), headers }));
		} catch (error) {
			return { welcomed: false, why: error as Error };
		}
		const cut = () => session.fail(new Error("the agent has stopped"));
		life.addEventListener("abort", cut, { once: true });
		if (life.aborted) {
			cut();
		}
		let welcomed = false;
		this.#greeting = true;
		const sent = this.#exec.now();
		const why = await session.run(
			this.#hello(),
			(w) => {
				welcomed = true;
				this.#greeting = false;
				this.#session = session;
				this.#learn(w.nodes, addr);
				this.#beats.welcome(w, sent);
				this.#resendAll();
				this.#out.begin(session, this.#exec.results());
				if (this.#exec.draining) {
					this.#out.send('{"drain":{}}');
				}
				this.#exec.fill();
				this.#changed();
				s.logger.info(`connected to ${addr}`);
				s.hooks?.connected?.(addr);
			},
			(m) => this.#take(m, session),
		);
		life.removeEventListener("abort", cut);
		this.#greeting = false;
		this.#changed();
		if (welcomed) {
			this.#session = undefined;
			this.#out.end();
			for (const attempt of this.#exec.all()) {
				attempt.lines.makeRoom();
				attempt.output.disconnected();
			}
			this.#calls.disconnected();
			this.#changed();
			s.hooks?.disconnected?.(addr, why);
		}
		return { welcomed, why };
	}

	/** Carries out one message. */
	#take(m: Message, session: Session): void {
		const exec = this.#exec;
		this.#beats.look();
		if (m.dispatch) {
			exec.accept(m.dispatch);
			this.#beats.sees(m.dispatch.number);
		} else if (m.result_ack) {
			exec.acknowledge(m.result_ack);
		} else if (m.log_ack) {
			exec.logged(m.log_ack);
		} else if (m.checkpoint_ack) {
			exec.find(m.checkpoint_ack)?.saved(m.checkpoint_ack);
		} else if (m.call) {
			this.#calls.begin(m.call);
		} else if (m.chunk) {
			this.#calls.input(m.chunk);
		} else if (m.credit?.job) {
			exec.find({ job: String(m.credit.job), fence: String(m.credit.fence) })?.output.allow(m.credit.bytes);
		} else if (m.credit) {
			this.#calls.credit(m.credit);
		} else if (m.hangup) {
			this.#calls.hangUp(m.hangup);
		} else if (m.beat) {
			this.#beats.answer(m.beat);
		} else if (m.cancel) {
			exec.cancel(m.cancel);
		} else if (m.welcome) {
			// Of a new leader: it may not know what the old one was told.
			this.#learn(m.welcome.nodes, session.addr);
			this.#beats.welcome(m.welcome);
			this.#resendAll();
			this.#out.again(exec.results());
			exec.fill();
		} else if (m.nodes) {
			this.#learn(m.nodes.nodes, session.addr);
		} else if (m.drain) {
			this.#leave(`the node asks for it: ${m.drain.reason ?? ""}`);
		} else if (m.bye) {
			void atMost(byeTimeout, this.#out.flushed()).then(() => session.last(m));
		} else if (m.error?.ignored) {
			this.#settings.logger.warn(`the node has ignored a message ${m.error.ignored}: ${m.error.message}`);
		} else {
			session.last(m); // or something of a later version
		}
	}

	/** Has lines and starts sent again that the leader may not know. */
	#resendAll(): void {
		for (const attempt of this.#exec.all()) {
			attempt.startSent = false;
			attempt.sentAt = this.#exec.now();
			attempt.lines.resend();
			this.#out.touch(attempt);
		}
	}

	/** Ends a session whose heartbeats are not answered, as soon as another one may do better. */
	async #giveUp(session: Session | undefined): Promise<void> {
		if (session === undefined || session === this.#doubted) {
			return;
		}
		this.#doubted = session;
		const silent = () => this.#session === session && this.#beats.overdue;
		await whileLeaderless(this.#nodes, this.#settings.tls ?? {}, silent);
		this.#doubted = undefined;
		if (silent()) {
			session.fail(new Error("the node does not answer heartbeats"));
		}
	}

	#learn(addrs: readonly string[] | undefined, over: string): void {
		this.#nodes.learn(addrs ?? [], (addr) => trusts(this.#settings, addr, over));
	}

	/** Introduces the agent with what it has at the moment. */
	#hello(): string {
		const { id, name, group, labels, queues, slots, version } = this.#settings;
		const { held, outbox } = this.#exec.holdings();
		const said = { protocol: 1, id, name, group, labels, capabilities: this.#capabilities, queues, slots, version };
		const more = { sdk: "orrery-node", draining: this.#exec.draining || undefined };
		return `${JSON.stringify({ ...said, ...more }).slice(0, -1)},"held":${heldList(held)},"outbox":${heldList(outbox)},"seen":${this.#beats.seen}}`;
	}

	/** Resolves as soon as the condition holds, or after so many milliseconds. */
	#when(holds: () => boolean, timeout?: number): Promise<void> {
		return new Promise((resolve) => {
			const timer = timeout === undefined ? undefined : setTimeout(resolve, timeout);
			this.#waiters.push({
				holds,
				resolve: () => {
					clearTimeout(timer);
					resolve();
				},
			});
			this.#changed();
		});
	}

	#changed(): void {
		const waiters = this.#waiters;
		this.#waiters = [];
		for (const waiter of waiters) {
			if (waiter.holds()) {
				waiter.resolve();
			} else {
				this.#waiters.push(waiter);
			}
		}
	}
}
