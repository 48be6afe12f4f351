import { once } from "node:events";
import { resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { MessageChannel, type MessagePort, type Worker } from "node:worker_threads";

import { checkOptions, givenOptions, noEffect } from "../check-options.js";
import { declaredOptions, helloDeclarations, type DeclaredOptions } from "../declared-options.js";
import { withEnvironment } from "../environment.js";
import { RejectedError } from "../errors.js";
import type { Task } from "../task.js";
import { withTimeout } from "../timers.js";
import { buildOfFunction } from "./build.js";
import { Callbacks, encodeTwinState } from "./callbacks.js";
import { createLeaseClock } from "./clock.js";
import { entryFile, startThread } from "./entry-files.js";
import { compose, loadMiddleware, type Handler, type Middleware, type Parser } from "./host/handlers.js";
import { runExitHooks } from "./host/hooks.js";
import { Host } from "./host/host.js";
import type { CoreConfig, Modules, ToApplication, ToCore } from "./messages.js";
import { checkName, optionNames, resolveOptions, type AgentOptions, type Settings } from "./options.js";
import { describe } from "./outcomes.js";
import { loggable } from "./secrets.js";
import { Peer, unbatched } from "./peer.js";
import { onRestartSignal, onShutdownSignal } from "./signals.js";
import { inspectCallers } from "./steps/callers.js";

/** A file URL, or a path that is absolute or relative to the working directory. */
export type ModuleLocation = URL | string;

/** Options for {@link Agent.handle}. */
export interface HandlerOptions<Payload> {
	/**
	 * Validates the payload and returns the value to pass to the handler, like Zod's
	 * `schema.parse`. If it throws or rejects, the job is retried later, with the error kind
	 * "bad_payload". A module handler exports `parse` instead.
	 */
	parse?: Parser<Payload>;
	/** The handler's version, which is shown with the agent's capabilities. */
	version?: string;
	/** If true, a job that has saved a step or checkpoint continues only on agents with the same `version`, which is then required. Defaults to false. */
	pin?: boolean;
}

/** Options for {@link Agent.run}. */
export interface RunOptions {
	/** Aborting this signal starts a graceful shutdown. */
	signal?: AbortSignal;
	/**
	 * Whether SIGTERM and SIGINT start a graceful shutdown. A second signal stops the handlers
	 * without waiting for `drainTimeout`, and a third ends the process. Signals within one second count
	 * as one. Unless you listen for it, nodemon's SIGUSR2 also waits for running jobs. Defaults to true.
	 */
	handleSignals?: boolean;
	/**
	 * Whether an unhandled promise rejection is logged instead of ending the process. A missing
	 * `await` in one handler would otherwise stop every job on the agent. This applies to the whole
	 * process while the agent runs. Defaults to true.
	 */
	handleRejections?: boolean;
}

interface Registration {
	type: string;
	/** A function, or the path of a module. */
	handler: Handler | string;
	/** A worker process determines the build of a module. */
	build: string | undefined;
	parse: Parser | undefined;
	version: string | undefined;
	pin: boolean | undefined;
	declared: DeclaredOptions;
}

/**
 * Connects to a cluster and runs jobs. Register handlers with {@link Agent.handle}, and then call
 * {@link Agent.run} once. Jobs run at least once, so handlers should be idempotent.
 *
 * The connection has its own thread, so heartbeats continue while a handler blocks.
 */
export class Agent {
	readonly #settings: Settings;
	readonly #callbacks: Callbacks;
	readonly #handlers: Registration[] = [];
	readonly #middleware: (Middleware | string)[] = [];
	/** Buffers messages until the core thread has started. */
	readonly #control = new MessageChannel();
	readonly #core: Peer<ToApplication, ToCore>;
	/** Whether the agent subscribes to its tasks' queues. It is false if the `queues` option is set. */
	readonly #addsTaskQueues: boolean;
	/** The given options that apply only to module handlers. */
	readonly #workerOptions: string[];
	/** The core thread sets this flag, so it is current even while this thread is blocked. */
	readonly #ready = new Int32Array(new SharedArrayBuffer(4));
	#started = false;
	#stopping = false;
	/** Pending while `run` is in progress. */
	#stopped = Promise.resolve();

	/** Creates an agent without connecting it. Throws TypeError or RangeError for an invalid option. */
	constructor(options: AgentOptions = {}) {
		checkOptions(options, optionNames);
		options = withEnvironment(options);

		this.#settings = resolveOptions(options);
		this.#addsTaskQueues = !options.queues;
		this.#workerOptions = givenOptions(options, ["maxJobsPerWorker", "maxWorkerMemory", "workerExecArgv"]);
		this.#callbacks = new Callbacks(options);
		this.#core = new Peer<ToApplication, ToCore>(
			this.#callbacks,
			unbatched((batch) => this.#control.port1.postMessage(batch)),
		);
	}

	/** The agent's ID, either from the options or generated. */
	get id(): string {
		return this.#settings.id;
	}

	/** Whether the cluster has accepted the agent's connection, and the agent is not draining. */
	get ready(): boolean {
		return !this.#stopping && Atomics.load(this.#ready, 0) === 1;
	}

	/**
	 * Registers the handler for the jobs and calls of a type or task.
	 *
	 * A function runs on the application's thread, and stops early only if it observes `job.signal`.
	 * A module's default export runs in a worker process, which the agent kills when the handler must
	 * stop. Use a module for code that blocks, starts subprocesses or may crash:
	 *
	 * ```js
	 * agent.handle("resize", new URL("./resize.js", import.meta.url));
	 * ```
	 *
	 * @throws TypeError if an argument is invalid.
	 * @throws Error if the type already has a handler or the agent has started.
	 */
	handle<Payload = unknown, Result = unknown>(
		task: string | Task<Payload, Result, never>,
		handler: Handler<Payload, Result> | ModuleLocation,
		options: HandlerOptions<Payload> = {},
	): this {
		checkOptions(options, ["parse", "version", "pin"]);
		const { parse, version, pin } = options;
		this.#checkNotStarted("handle");

		const { type, parse: taskParse } = typeof task === "string" ? { type: task, parse: undefined } : task;
		checkName("job type", type);
		if (this.#handlers.some((other) => other.type === type)) {
			throw new Error(`job type ${type} already has a handler`);
		}

		if (pin && !version) {
			throw new TypeError(`the pin option of ${type} requires a version, such as { version: "1", pin: true }`);
		}
		if (parse && typeof parse !== "function") {
			throw new TypeError(`the parse option of ${type} must be a function, such as (payload) => schema.parse(payload)`);
		}
		if (parse && typeof handler !== "function") {
			throw new TypeError(
				`the parse option of ${type} cannot be passed to a worker process; export parse from the handler's module instead`,
			);
		}

		const defaults = typeof task === "string" ? {} : task.defaults;
		const { queue } = defaults;
		if (queue && this.#addsTaskQueues) {
			checkName("queue name", queue);
			this.#settings.queues = [...new Set([...this.#settings.queues, queue])];
		}

		this.#handlers.push({
			type,
			handler: functionOrPath(handler as Handler | ModuleLocation),
			build: typeof handler === "function" ? buildOfFunction(handler) : undefined,
			parse: parse ?? taskParse,
			version,
			pin,
			declared: declaredOptions(defaults),
		});
		return this;
	}

	/**
	 * Adds middleware around every handler. Call it before `run`. The first middleware added is the
	 * outermost.
	 *
	 * Functions cannot be sent to worker processes. If the agent has module handlers, make each
	 * middleware the default export of a module and pass its URL or path. `run` rejects if you pass a
	 * function.
	 */
	use(...middleware: (Middleware | ModuleLocation)[]): this {
		this.#checkNotStarted("use");
		this.#middleware.push(...middleware.map(functionOrPath<Middleware>));
		return this;
	}

	/**
	 * Registers the function that applies the desired state of the agent's twin. It runs on the
	 * application's thread after each connection and each change, and never concurrently. `signal` is
	 * aborted when the agent has stopped.
	 *
	 * The result, an object of up to 32 KiB, replaces the reported state, except for the fields that
	 * were set with {@link report}. If the function throws, the agent reports the error and retries with
	 * a backoff of up to one minute.
	 *
	 * @throws Error if a function is already registered or the agent has started.
	 */
	handleTwin<Desired = Record<string, unknown>>(
		apply: (desired: Desired, signal: AbortSignal) => object | Promise<object>,
	): this {
		this.#checkNotStarted("handleTwin");
		if (typeof apply !== "function" || this.#callbacks.twinHandler) {
			throw new Error("handleTwin must be called only once, with a function");
		}
		this.#callbacks.twinHandler = apply;
		return this;
	}

	/**
	 * Applies a JSON merge patch to the twin's reported state: omitted fields are unchanged, and null
	 * removes a field. The agent resends the reported fields after each reconnect.
	 *
	 * Resolves when the cluster has stored the update, so do not await it before you call `run`.
	 * Rejects if the state would exceed 32 KiB, the cluster rejects it, or the agent stops first.
	 */
	async report(fields: object): Promise<void> {
		await this.#core.request("reportTwin", encodeTwinState(fields));
	}

	/**
	 * Connects to the cluster and runs jobs until the agent is stopped. If the connection is lost,
	 * the agent keeps trying to reconnect.
	 *
	 * The agent stops in these cases:
	 *   - `signal` is aborted.
	 *   - You call `stop`.
	 *   - A node asks the agent to drain.
	 *   - The process receives SIGTERM or SIGINT.
	 *
	 * To stop, the agent first hands its queued jobs back to the cluster. It then waits up to
	 * `drainTimeout` for running handlers to return and for their results to be acknowledged.
	 * Finally, it aborts the remaining handlers, waits until they have stopped, and disconnects.
	 *
	 * @throws {@link RejectedError} if a node rejects the agent permanently.
	 * @throws Error if `run` or `close` has already been called, a module cannot be loaded, or `healthAddr` is in use.
	 * @throws RangeError if the options of all tasks exceed 1 MiB.
	 */
	async run(options: RunOptions = {}): Promise<void> {
		checkOptions(options, ["signal", "handleSignals", "handleRejections"]);
		if (this.#started) {
			throw new Error("run can be called only once, and not after close");
		}

		this.#started = true;
		this.#stopped = once(this.#callbacks.lifetime.signal, "abort").then(() => {});
		const removeListeners = this.#addListeners(options);

		try {
			if (process.argv[1] === entryFile("worker/main")) {
				throw new Error(
					"an agent cannot run in a worker process; move the handler to a module that does not import the code that calls run",
				);
			}
			this.#warnAboutUnusedOptions();
			await this.#runCore(this.#modules(), await this.#functionHandlers());
		} finally {
			await withTimeout(this.#settings.stopGrace, runExitHooks());
			removeListeners();
			this.#release();
		}
	}

	/**
	 * Starts a graceful shutdown, like SIGTERM. Running handlers have `drainTimeout` to finish.
	 *
	 * Resolves when the agent has stopped, or immediately if it is not running. Only `run` reports errors.
	 * If a handler awaits it, it resolves once the shutdown has started, because the agent waits for that handler.
	 */
	stop(): Promise<void> {
		this.#stopping = true;
		this.#core.notify("stop");
		return this.#waitUntilStopped();
	}

	/** Shuts down without draining. Running handlers are aborted, and the promise resolves when the agent has stopped. */
	close(): Promise<void> {
		this.#stopping = true;
		this.#core.notify("close");
		if (!this.#started) {
			this.#started = true;
			this.#release();
		}
		return this.#waitUntilStopped();
	}

	/**
	 * Waits until the agent has stopped, unless a handler is awaiting this call. The agent stops only after its
	 * handlers have returned, so such a handler would be waiting for itself.
	 */
	async #waitUntilStopped(): Promise<void> {
		const stopped = this.#stopped;
		// The async stack trace lists the functions that await this one, so it shows whether a handler is among them.
		// AsyncLocalStorage would slow down every job, and would also match a timer that a handler has set.
		const { awaited: awaitedByHandler } = await inspectCallers();
		if (!awaitedByHandler) {
			await stopped;
		}
	}

	// Marks the agent as stopped. This rejects pending requests to the core thread, and resolves `#stopped`.
	#release(): void {
		this.#stopping = true;
		this.#core.close(new Error("the agent has stopped"));
		this.#control.port1.close();
		this.#callbacks.lifetime.abort();
	}

	#checkNotStarted(method: string): void {
		if (this.#started) {
			throw new Error(`${method} must be called before run`);
		}
	}

	/** Installs the listeners for signals and unhandled rejections. Returns a function that removes them. */
	#addListeners({ signal, handleSignals = true, handleRejections = true }: RunOptions): () => void {
		const stop = () => void this.stop();
		const removers = handleSignals ? [onShutdownSignal(stop, () => void this.close()), onRestartSignal(stop)] : [];
		const logRejection = (error: unknown) =>
			this.#callbacks.log(
				"warn",
				`unhandled promise rejection; check for a missing await: ${describe(loggable(error))}`,
			);

		signal?.addEventListener("abort", stop);
		if (signal?.aborted) {
			stop();
		}
		if (handleRejections) {
			process.on("unhandledRejection", logRejection);
		}

		return () => {
			signal?.removeEventListener("abort", stop);
			process.off("unhandledRejection", logRejection);
			removers.forEach((remove) => remove());
		};
	}

	#warnAboutUnusedOptions(): void {
		const hasModules = this.#handlers.some(({ handler }) => typeof handler === "string");
		const hasFunctions = this.#handlers.some(({ handler }) => typeof handler === "function");

		if (!hasModules && this.#workerOptions.length > 0) {
			const reason = "without a module handler; pass a module's URL to handle, so that it runs in a worker process";
			this.#callbacks.log("warn", noEffect(this.#workerOptions, reason));
		}
		if (!hasFunctions && this.#settings.exitOnStuckHandler) {
			this.#callbacks.log("warn", noEffect(["exitOnStuckHandler"], "without a function handler; remove it"));
		}
	}

	/** Returns the modules that worker processes load. Throws if a module handler cannot run in this configuration. */
	#modules(): Modules {
		const handlers = this.#handlers.flatMap(({ type, handler, parse }) =>
			typeof handler === "string" ? { type, path: handler, needsParse: parse !== undefined } : [],
		);
		const hasModuleHandlers = handlers.length > 0;
		if (hasModuleHandlers && process.platform === "win32") {
			// Killing a process tree reliably needs a Job Object, which Node.js does not expose.
			throw new Error(
				`the module handler of ${handlers[0]!.type} needs Linux or macOS, because its subprocesses could outlive an attempt on Windows; use WSL, or pass a function to handle`,
			);
		}

		const middleware = this.#middleware.filter((entry) => typeof entry === "string");
		const hasFunctionMiddleware = middleware.length < this.#middleware.length;
		if (hasModuleHandlers && hasFunctionMiddleware) {
			throw new TypeError(
				`a middleware function cannot wrap the handler of ${handlers[0]!.type}, which runs in a worker process; make the function the default export of a module, and pass that module's URL or path to use`,
			);
		}
		return { handlers, middleware };
	}

	/** Returns the function handlers by job type, each wrapped in its parser and the middleware. */
	async #functionHandlers(): Promise<Map<string, Handler>> {
		const functions = this.#handlers.filter(({ handler }) => typeof handler === "function");
		const middleware = functions.length > 0 ? await loadMiddleware(this.#middleware) : [];
		return new Map(functions.map(({ type, handler, parse }) => [type, compose(handler as Handler, parse, middleware)]));
	}

	/**
	 * Starts the core thread, and runs function handlers on this thread until the agent has stopped.
	 *
	 * Two channels connect the threads. `#control` carries the agent's own requests and callbacks. The host's channel
	 * carries the handlers' assignments and output, and `config.unread` counts the output that the core has yet to read.
	 */
	async #runCore(modules: Modules, handlers: Map<string, Handler>): Promise<void> {
		const declared = new Map(this.#handlers.map((handler) => [handler.type, handler.declared]));
		const declarations = helloDeclarations(declared);

		const clock = createLeaseClock();
		const { port1: port, port2: hostPort } = new MessageChannel();
		const config: CoreConfig = {
			settings: this.#settings,
			capabilities: this.#handlers.map(({ type, version, pin }) => ({ type, version, pin })),
			declared,
			declarations,
			modules,
			callbacks: this.#callbacks.present,
			clockOrigin: clock.origin,
			workerEnv: { ...process.env },
			controlPort: this.#control.port2,
			hostPort,
			unread: new Int32Array(new SharedArrayBuffer(4)),
			ready: this.#ready,
		};

		const thread = startThread("core/main", config, [config.controlPort, hostPort]);
		const host = new Host({ clock, port, write: (batch) => postWithBackpressure(port, config.unread, batch) });
		host.handlers = handlers;
		host.builds = new Map(this.#handlers.map(({ type, build }) => [type, build]));
		this.#control.port1.on("message", (batch: string) => this.#core.receive(batch));

		try {
			await this.#requestRun(thread);
		} finally {
			await thread.terminate();
			host.close();
			disableBackpressure(config.unread);
		}
	}

	/** Asks the core to run, and resolves when it has stopped. Throws if a node rejects the agent or the thread crashes. */
	async #requestRun(thread: Worker): Promise<void> {
		// A thread that has crashed never responds to the request, so wait for its exit too.
		const crashed = once(thread, "exit").then(() =>
			Promise.reject(new Error("the agent's connection thread exited unexpectedly")),
		);
		const rejection = await Promise.race([this.#core.request("run"), crashed]);
		if (rejection) {
			throw new RejectedError(rejection.addr, rejection.code, rejection.detail);
		}
	}
}

/**
 * The maximum size of the messages that the core thread has not read yet, in characters. Above this
 * limit, sending blocks, so that a handler that logs in a loop cannot exhaust memory.
 */
const maxUnread = 1 << 20;

/**
 * Sends a batch to the core thread, and adds its size to the shared counter `unread`. The core subtracts what it
 * reads. While the counter exceeds `maxUnread`, this function blocks, unless the core reads nothing for a second.
 */
function postWithBackpressure(port: MessagePort, unread: Int32Array, batch: string): void {
	let size = Atomics.load(unread, 0);
	while (size > maxUnread) {
		if (Atomics.wait(unread, 0, size, 1000) === "timed-out") {
			break;
		}
		size = Atomics.load(unread, 0);
	}

	Atomics.add(unread, 0, batch.length);
	port.postMessage(batch);
}

/** Sets the counter to its minimum, so that sending does not block on a core thread that no longer reads messages. */
function disableBackpressure(unread: Int32Array): void {
	Atomics.store(unread, 0, -(2 ** 31));
}

function functionOrPath<F extends Handler | Middleware>(value: F | ModuleLocation): F | string {
	if (typeof value === "function") {
		return value;
	}
	if (typeof value !== "string" && !(value instanceof URL)) {
		throw new TypeError(`expected a function, or the URL or path of a module, but got ${typeof value}`);
	}
	const isPath = typeof value === "string" && !value.startsWith("file:");
	return isPath ? resolve(value) : fileURLToPath(value);
}
