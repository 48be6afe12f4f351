import { randomBytes } from "node:crypto";
import { availableParallelism, hostname } from "node:os";

import { checkSecure, checkToken, isLoopback, isSecure, normalizeAddresses, tokenSource } from "../address.js";
import type { ConnectOptions } from "../transport.js";
import { guardLogger, streamLogger, type Logger } from "./logger.js";

/** Options for {@link Agent}. All of them are optional. */
export interface AgentOptions extends ConnectOptions {
	/**
	 * The agent's ID. It must be unique to one process and should stay the same across restarts.
	 * Defaults to the host name with a random suffix.
	 */
	id?: string;
	/** A display name. Defaults to the host name. */
	name?: string;
	/** A group name for selecting several agents together. */
	group?: string;
	/** Key-value pairs that selectors can match, such as `{ gpu: "a100" }`. */
	labels?: Record<string, string>;
	/** The queues from which the agent receives jobs. Defaults to `["default"]`. */
	queues?: readonly string[];
	/** The maximum number of concurrent jobs, from 1 to 10,000. Defaults to the number of CPUs. */
	slots?: number;
	/** Your application's version, which is shown with the agent. */
	version?: string;
	/**
	 * How long a graceful shutdown waits for handlers to return and their results to be
	 * acknowledged, in milliseconds. Defaults to 30,000.
	 */
	drainTimeout?: number;
	/**
	 * Called before each heartbeat. It returns named numbers to report, such as `{ cpu: 0.25 }`,
	 * and must not block.
	 */
	gauges?: () => Record<string, number>;
	/** Callbacks for connection and result events. */
	hooks?: AgentHooks;
	/** Receives the agent's own log. It runs on the event loop and must not block. By default, warnings go to stderr. */
	logger?: Logger;
}

/** Callbacks for an agent's events. They run on the event loop and must not block. Their errors are logged as warnings. */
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

/** The options after defaults have been applied. */
export interface ResolvedOptions extends AgentOptions {
	addrs: readonly string[];
	id: string;
	name: string;
	queues: readonly string[];
	slots: number;
	drainTimeout: number;
	logger: Logger;
	bearer: () => string;
}

const namePattern = /^[\p{L}\p{N}._\-:/@]+$/u;

/**
 * Throws if `name` is not valid in the agent protocol. `field` is the label for the name in the
 * error message, such as "job type".
 */
export function checkName(field: string, name: string): void {
	if (!namePattern.test(name) || Buffer.byteLength(name) > 200) {
		throw new TypeError(`invalid ${field} ${JSON.stringify(name)}: use 1 to 200 bytes of letters, digits and . _ - : / @`);
	}
}

/**
 * Applies defaults and validates the options. Throws TypeError or RangeError for an invalid option.
 */
export function resolveOptions(o: AgentOptions): ResolvedOptions {
	const host = hostname().replace(/[^A-Za-z0-9._-]/g, "-").slice(0, 100) || "agent";
	const { token = "" } = o;
	const resolved: ResolvedOptions = {
		...o,
		addrs: normalizeAddresses(o.addrs),
		id: o.id ?? `${host}-${randomBytes(5).toString("hex")}`,
		name: o.name ?? host,
		queues: o.queues?.length ? o.queues : ["default"],
		slots: o.slots || availableParallelism(),
		drainTimeout: o.drainTimeout ?? 30_000,
		logger: o.logger ? guardLogger(o.logger) : streamLogger(process.stderr),
		bearer: tokenSource(token),
	};
	checkName("agent ID", resolved.id);
	checkName("agent name", resolved.name);
	resolved.queues.forEach((queue) => checkName("queue name", queue));
	if (resolved.group) {
		checkName("group name", resolved.group);
	}
	if (!Number.isInteger(resolved.slots) || resolved.slots < 1 || resolved.slots > 10_000) {
		throw new RangeError(`slots is ${resolved.slots}; it must be an integer from 1 to 10000`);
	}
	if (token !== "") {
		checkToken(typeof token === "string" ? token : "");
		if (!o.insecure) {
			resolved.addrs.forEach(checkSecure);
		}
	}
	return resolved;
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
export function trustsAddress(s: ResolvedOptions, advertised: string, source: string): boolean {
	if (isSecure(source) || s.addrs.some(isSecure)) {
		return isSecure(advertised) && isSecure(source);
	}
	return isSecure(advertised) || !s.token || s.insecure === true || isLoopback(advertised);
}
