import { randomBytes } from "node:crypto";
import { availableParallelism, homedir, hostname } from "node:os";
import { resolve as resolvePath, sep } from "node:path";

import { checkSecure, checkToken, isLoopback, isSecure, normalizeAddresses } from "../address.js";
import { checkIsOptions, checkOptions, millisecondsOption } from "../check-options.js";
import type { ConnectOptions, TLSSettings } from "../environment.js";
import { proxyFor } from "../proxy.js";
import { fromTemporalDuration, type TemporalDuration } from "../temporal.js";
import { currentInspector, type Inspector } from "./inspector.js";
import type { Logger } from "./logger.js";
import { resolveResources, type Resource, type ResourceOptions } from "./resources.js";

/** Options for {@link Agent}. All of them are optional. */
export interface AgentOptions extends ConnectOptions {
	/**
	 * The agent's ID. A second process with this ID waits for the first, so omit it in rolling deployments.
	 * Defaults to the host name with a random suffix.
	 */
	id?: string;
	/**
	 * The file in which an agent keeps its own key, if `token` is a join token. It is created with mode
	 * 600, and requires `id`. By default, the key is kept in memory, so the agent must enroll under a
	 * new ID each time it starts. On Windows, the file must be in the user's profile directory.
	 */
	keyFile?: string;
	/** A display name. Defaults to the host name. */
	name?: string;
	/** A group name for selecting several agents together. */
	group?: string;
	/** Key-value pairs that selectors can match, such as `{ gpu: "a100" }`. */
	labels?: Record<string, string>;
	/** The queues from which the agent receives jobs. Defaults to "default" and the queues of the registered tasks. */
	queues?: readonly string[];
	/** The maximum number of concurrent jobs, from 1 to 10,000. Defaults to the number of CPUs. */
	slots?: number;
	/**
	 * The units of each resource that jobs can ask for, as in `{ gpu: { units: 4, env: "CUDA_VISIBLE_DEVICES" }, memory_gb: 256 }`.
	 * A module handler whose job has resources runs in a new worker process, in which `env` lists the job's units.
	 * A function handler must select the units in `job.resources` itself.
	 */
	resources?: Readonly<Record<string, number | ResourceOptions>>;
	/** Your application's version, which is shown with the agent. */
	version?: string;
	/**
	 * How long a graceful shutdown waits for handlers to return and their results to be
	 * acknowledged, in milliseconds. Defaults to 30,000.
	 */
	drainTimeout?: number | TemporalDuration;
	/**
	 * How long a module handler has to return after a timeout, a cancellation or `drainTimeout` before
	 * its process is killed, in milliseconds. Defaults to 2,000. A lost lease shortens it.
	 * It also limits the `onWorkerExit` hooks.
	 */
	stopGrace?: number | TemporalDuration;
	/** Replaces a worker process after this many jobs and calls. The default is no limit. */
	maxJobsPerWorker?: number;
	/** Replaces a worker process whose resident memory exceeds this many bytes after a job. The default is no limit. */
	maxWorkerMemory?: number;
	/**
	 * Additional Node.js options for worker processes, such as `["--max-old-space-size=512"]`. Workers
	 * also inherit this process's options, including its loaders.
	 */
	workerExecArgv?: readonly string[];
	/**
	 * Whether the agent kills its own process if a function handler keeps running after its lease is
	 * lost. Set it if the process does nothing else. Otherwise, the job can run on two agents at the same time.
	 * Defaults to false.
	 */
	exitOnStuckHandler?: boolean;
	/**
	 * Returns named numbers to report, such as `{ cpu: 0.25 }`. It is called at startup and at each
	 * heartbeat, and its result is sent with the next heartbeat.
	 */
	gauges?: () => Record<string, number>;
	/**
	 * An address such as ":7790" at which the running agent serves `GET /readyz`. The status is 200 while
	 * {@link Agent.ready} is true, and 503 otherwise. Defaults to ORRERY_AGENT_HEALTH_ADDR, or else none.
	 */
	healthAddr?: string;
	/** Callbacks for connection and result events. */
	hooks?: AgentHooks;
	/** Receives the agent's own log, including connections and failed attempts. Defaults to stderr. */
	logger?: Logger;
}

/** The keys of {@link AgentOptions}. */
export const optionNames = [
	"addrs",
	"token",
	"namespace",
	"insecure",
	"tls",
	"id",
	"keyFile",
	"name",
	"group",
	"labels",
	"queues",
	"slots",
	"resources",
	"version",
	"drainTimeout",
	"stopGrace",
	"maxJobsPerWorker",
	"maxWorkerMemory",
	"workerExecArgv",
	"exitOnStuckHandler",
	"gauges",
	"healthAddr",
	"hooks",
	"logger",
] as const;

/** Callbacks for an agent's events. They run on the application's thread. Their errors are logged as warnings. */
export interface AgentHooks {
	/** Called each time a node accepts the agent, including after a reconnect. */
	connected?(addr: string): void;
	/** Called when an established session ends. */
	disconnected?(addr: string, reason: Error): void;
	/**
	 * Called when the cluster acknowledges a result. `accepted` is false if the result was
	 * rejected, for example because it arrived too late.
	 */
	recorded?(job: { id: string; fence: string }, accepted: boolean): void;
	/**
	 * Called when an unacknowledged result is discarded because the cluster revoked its attempt.
	 */
	dropped?(job: { id: string; fence: string }): void;
}

/** The options that are passed to the core thread, after defaults have been applied. */
export interface Settings
	extends Omit<AgentOptions, "token" | "gauges" | "hooks" | "logger" | "resources">, TLSSettings {
	addrs: readonly string[];
	id: string;
	generatedID: boolean;
	/** Whether a name was given that differs from the ID. */
	hasOwnName: boolean;
	name: string;
	queues: readonly string[];
	slots: number;
	resources: readonly Resource[];
	drainTimeout: number;
	stopGrace: number;
	workerExecArgv: readonly string[];
	inspector: Inspector | undefined;
	hasToken: boolean;
	health: { host: string | undefined; port: number } | undefined;
}

const namePattern = /^[\p{L}\p{N}._\-:/@]+$/u;

/**
 * Throws if `name` is not valid in the agent protocol. `field` is the label for the name in the
 * error message, such as "job type".
 */
export function checkName(field: string, name: string): void {
	if (typeof name !== "string" || !namePattern.test(name) || Buffer.byteLength(name) > 200) {
		throw new TypeError(
			`invalid ${field} ${JSON.stringify(name)}: use 1 to 200 bytes of letters, digits and . _ - : / @`,
		);
	}
}

/**
 * Applies defaults and validates the options. Throws TypeError or RangeError for an invalid option.
 */
export function resolveOptions(options: AgentOptions): Settings {
	const sanitizedHost = hostname().replace(/[^A-Za-z0-9._-]/g, "-");
	const host = sanitizedHost.slice(0, 100) || "agent";
	const { token = "", gauges: _gauges, hooks: _hooks, logger: _logger, ...data } = options;
	const resolved: Settings = {
		...data,
		addrs: normalizeAddresses(options.addrs),
		id: options.id ?? `${host}-${randomBytes(5).toString("hex")}`,
		generatedID: options.id === undefined,
		hasOwnName: options.name !== undefined && options.name !== options.id,
		name: options.name ?? host,
		queues: options.queues ?? ["default"],
		slots: options.slots ?? availableParallelism(),
		resources: resolveResources(options.resources ?? {}),
		drainTimeout: millisecondsOption("drainTimeout", options.drainTimeout) ?? 30_000,
		stopGrace: fromTemporalDuration(options.stopGrace) ?? 2000,
		workerExecArgv: [...inheritedExecArgv(), ...(options.workerExecArgv ?? [])],
		inspector: currentInspector(),
		hasToken: token !== "",
		health: parseHealthAddr(options.healthAddr ?? process.env["ORRERY_AGENT_HEALTH_ADDR"]),
	};

	checkSettings(resolved);

	checkTLS(options.tls);
	checkCallbacks(options);
	if (token !== "") {
		checkToken(typeof token === "string" ? token : "");
		if (!options.insecure) {
			resolved.addrs.forEach(checkSecure);
		}
	}
	return resolved;
}

function checkSettings(settings: Settings): void {
	settings.addrs.forEach(proxyFor); // rejects an invalid proxy
	checkName("agent ID", settings.id);
	if (settings.keyFile && settings.generatedID) {
		throw new TypeError("keyFile requires id, because the key is valid only for the ID under which it enrolled");
	}
	if (settings.keyFile && process.platform === "win32") {
		checkInUserProfile(settings.keyFile);
	}

	checkName("agent name", settings.name);
	if (!Array.isArray(settings.queues) || settings.queues.length === 0) {
		throw new TypeError(`queues is ${JSON.stringify(settings.queues)}; it must be an array of one or more names`);
	}
	settings.queues.forEach((queue) => checkName("queue name", queue));
	if (settings.group) {
		checkName("group name", settings.group);
	}

	checkInteger("slots", settings.slots, 1, 10_000);
	checkInteger("stopGrace", settings.stopGrace, 0, 3_600_000);
	checkInteger("maxJobsPerWorker", settings.maxJobsPerWorker, 1);
	checkInteger("maxWorkerMemory", settings.maxWorkerMemory, 1 << 20);
}

function parseHealthAddr(addr: string | undefined): Settings["health"] {
	if (!addr) {
		return undefined;
	}
	const [, ipv6, host, port] = /^(?:\[(.+)\]|([^:]*)):(\d+)$/.exec(addr) ?? [];
	if (port === undefined || Number(port) > 65_535) {
		throw new TypeError(`invalid health address ${JSON.stringify(addr)}: use HOST:PORT or :PORT, such as ":7790"`);
	}
	return { host: ipv6 ?? (host || undefined), port: Number(port) };
}

function checkInteger(name: string, value: number | undefined, min: number, max = Infinity): void {
	if (value !== undefined && (!Number.isInteger(value) || value < min || value > max)) {
		const actual = typeof value === "string" ? `the string ${JSON.stringify(value)}` : value;
		const range = max < Infinity ? `from ${min} to ${max}` : `of at least ${min}`;
		throw new RangeError(`${name} is ${actual}; it must be an integer ${range}`);
	}
}

function checkCallbacks({ hooks, logger }: AgentOptions): void {
	if (hooks) {
		checkIsOptions(hooks, "connected");
		// An instance of a class may also have fields for its own state.
		const functions: AgentHooks = Object.fromEntries(
			Object.entries(hooks).filter(([, value]) => typeof value === "function"),
		);
		checkOptions(functions, ["connected", "disconnected", "recorded", "dropped"]);
	}

	const isLogger = typeof logger?.info === "function" && typeof logger.warn === "function";
	if (logger !== undefined && !isLogger) {
		throw new TypeError("logger must have the methods info and warn, as console does");
	}
}

function checkTLS(tls: AgentOptions["tls"]): void {
	for (const [name, value] of Object.entries(tls ?? {})) {
		if (typeof value === "function" || (name === "secureContext" && value)) {
			throw new TypeError(
				`tls.${name} cannot be passed to the agent's connection thread; use options such as ca, cert, key and servername`,
			);
		}
	}
}

/** Returns this process's Node.js options, without those that select what to run or open a debugging port. */
function inheritedExecArgv(): string[] {
	let keep = true;
	return process.execArgv.filter((arg) => {
		// An argument without a dash is the value of the previous option, and is kept or dropped with it.
		if (arg.startsWith("-")) {
			keep = !/^(-(e|p|pe|i)$|--(eval|print|interactive|input-type|inspect|debug-port|test|watch)\b)/.test(arg);
		}
		return keep;
	});
}

/**
 * Reports whether the agent may connect to the address `advertised`, which it received from the
 * node at the address `source`.
 *
 * HTTPS is never downgraded to HTTP. If `source` or any configured address uses HTTPS, then both
 * `advertised` and `source` must use HTTPS.
 *
 * An agent that has a token also refuses plain HTTP to other machines, unless `insecure` is set.
 */
export function trustsAddress(settings: Settings, advertised: string, source: string): boolean {
	if (isSecure(source) || settings.addrs.some(isSecure)) {
		return isSecure(advertised) && isSecure(source);
	}
	return isSecure(advertised) || !settings.hasToken || settings.insecure === true || isLoopback(advertised);
}

/** Windows ignores file modes, and a file outside the profile is readable by all users by default. */
function checkInUserProfile(keyFile: string): void {
	const profile = homedir() + sep;
	if (!resolvePath(keyFile).toLowerCase().startsWith(profile.toLowerCase())) {
		throw new TypeError(`other users could read the keyFile ${keyFile}; specify a path in ${profile}`);
	}
}
