import { randomBytes } from "node:crypto";
import { availableParallelism, hostname } from "node:os";

import { checkSecure, checkToken, isLoopback, isSecure, normalizeAddresses } from "../address.js";
import type { ConnectOptions } from "../transport.js";
import { streamLogger, type Logger } from "./logger.js";

/** What an agent is made from. Everything has a default. */
export interface AgentOptions extends ConnectOptions {
	/**
	 * Names the agent in the cluster, and should stay the same when the program is started again. Two processes
	 * never share one. The host's name with a random suffix unless given.
	 */
	id?: string;
	/** For people; the host's name unless given. */
	name?: string;
	/** A word by which agents can be addressed together. */
	group?: string;
	/** Describe the agent, such as `{ gpu: "a100" }`. */
	labels?: Record<string, string>;
	/** From which it takes work; ["default"] unless given. */
	queues?: readonly string[];
	/** How many jobs it executes at once; one per processor unless given. */
	slots?: number;
	/** That of the program, to be shown. */
	version?: string;
	/**
	 * For how long handlers may go on, and results wait for their acknowledgement, when the agent ends, in
	 * milliseconds; 30 s unless given.
	 */
	drainTimeout?: number;
	/** Is called before each heartbeat for numbers to report, such as `{ cpu: 0.25 }`. */
	gauges?: () => Record<string, number>;
	/** Are told what happens to the agent. */
	hooks?: AgentHooks;
	/** Receives the agent's own log. It runs on the event loop and must not block. By default, warnings go to stderr. */
	logger?: Logger;
}

export interface AgentHooks {
	/** A node has taken the agent: again after each lost connection. */
	connected?(addr: string): void;
	disconnected?(addr: string, why: Error): void;
	/** The cluster has answered for a result: `accepted` says that it counts, otherwise it came too late. */
	recorded?(job: { id: string; fence: string }, accepted: boolean): void;
	/** The cluster waits no longer for a result. */
	dropped?(job: { id: string; fence: string }): void;
}

/** Options as they are used. */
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

/** Checks a name of the protocol. */
export function checkName(what: string, name: string): void {
	if (!namePattern.test(name) || Buffer.byteLength(name) > 200) {
		throw new TypeError(`${what} ${JSON.stringify(name)} must be letters, digits and . _ - : / @, at most 200 bytes`);
	}
}

/** Returns the options as they will be used, or throws for what is wrong with them. */
export function resolveOptions(o: AgentOptions): ResolvedOptions {
	const host = hostname().replace(/[^A-Za-z0-9._-]/g, "-").slice(0, 100) || "agent";
	const { token = "" } = o;
	const all: ResolvedOptions = {
		...o,
		addrs: normalizeAddresses(o.addrs),
		id: o.id ?? `${host}-${randomBytes(5).toString("hex")}`,
		name: o.name ?? host,
		queues: o.queues?.length ? o.queues : ["default"],
		slots: o.slots || availableParallelism(),
		drainTimeout: o.drainTimeout ?? 30_000,
		logger: o.logger ?? streamLogger(process.stderr),
		bearer: typeof token === "function" ? token : () => token,
	};
	checkName("the id", all.id);
	checkName("the name", all.name);
	all.queues.forEach((queue) => checkName("the queue", queue));
	if (all.group) {
		checkName("the group", all.group);
	}
	if (!Number.isInteger(all.slots) || all.slots < 1 || all.slots > 10_000) {
		throw new RangeError(`slots is ${all.slots}; it must be 1 to 10000`);
	}
	if (token !== "") {
		checkToken(typeof token === "string" ? token : "");
		if (!o.insecure) {
			all.addrs.forEach(checkSecure);
		}
	}
	return all;
}

/**
 * Whether an address that a node told over a connection to another one may be connected to. What was told over
 * https is https, and in a cluster of which any address is given as https nothing else is listened to: the scheme
 * never falls. A token goes over plain http only to this machine, or where that was allowed.
 */
export function trustsAddress(s: ResolvedOptions, told: string, over: string): boolean {
	if (isSecure(over) || s.addrs.some(isSecure)) {
		return isSecure(told) && isSecure(over);
	}
	return isSecure(told) || !s.token || s.insecure === true || isLoopback(told);
}
