import { rawID } from "../json.js";
import type { AnyID, Duration, Time } from "../scalars.js";
import type { BatchState, State } from "../types.js";
import { formatDuration } from "../encode.js";

type OneOrMany<T> = T | readonly T[];

/**
 * Selects jobs. A job must match every field that is set. If a field is an array, the job must
 * match one of its values.
 */
export interface JobFilter {
	state?: OneOrMany<State>;
	queue?: OneOrMany<string>;
	type?: OneOrMany<string>;
	tag?: OneOrMany<string>;
	agent?: OneOrMany<string>;
	schedule?: OneOrMany<string>;
	batch?: OneOrMany<AnyID>;
	/** Metadata entries, all of which must match. */
	metadata?: Record<string, string>;
	correlation_id?: string;
	error_kind?: OneOrMany<string>;
	error_group?: string;
	/** Text to search for in the type, queue, tags, metadata, correlation ID, error and payload. It is not indexed. */
	text?: string;
	created_after?: Time;
	created_before?: Time;
	finished_after?: Time;
	finished_before?: Time;
}

/**
 * Selects batches. A batch must match every field that is set. If a field is an array, the batch
 * must match one of its values.
 */
export interface BatchFilter {
	state?: OneOrMany<BatchState>;
	tag?: OneOrMany<string>;
	parent?: AnyID;
	/** Text to search for in the batch's description. */
	text?: string;
}

/** Options for methods that page through a list. */
export interface ListOptions {
	/** The maximum number of items to yield. By default, there is no limit. */
	limit?: number;
	/** The number of items to fetch per request. Defaults to 100. */
	pageSize?: number;
	/**
	 * If true, the list includes every write that was acknowledged before the call, at the cost of
	 * extra latency. By default, the list may be slightly stale.
	 */
	linearizable?: boolean;
}

/** Options for `Client.logs`. */
export interface LogOptions {
	/** The attempt number. Defaults to the latest attempt. */
	attempt?: number;
	/** Returns only the lines with a sequence number greater than this. */
	after?: number;
	/** Starts this many lines before the end of the log. */
	tail?: number;
	/** Waits for new lines until the job finishes. */
	follow?: boolean;
}

/** Options for `Client.events`. */
export interface EventOptions {
	/**
	 * An event ID to start after, or "oldest" for all retained events. By default, only new events
	 * are returned.
	 */
	after?: string;
	/** Event types, such as "job.completed". */
	types?: OneOrMany<string>;
	kind?: OneOrMany<string>;
	subject?: OneOrMany<string>;
	queue?: OneOrMany<string>;
	job?: OneOrMany<AnyID>;
	job_type?: OneOrMany<string>;
	schedule?: OneOrMany<string>;
	/** If true, stops after the newest stored event instead of waiting for more. */
	stored?: boolean;
}

/**
 * Options that select which agents receive a call and when the call ends. By default, the call goes
 * to one agent that has a handler for the call's type.
 */
export interface CallOptions {
	/**
	 * The ID of the agent to call. If it is set, `selector`, `target`, `placement` and `maxReplies` are ignored.
	 */
	agent?: string;
	/**
	 * Selects agents by label, ID, name, group, version or node, such as "env=prod,group!=web".
	 */
	selector?: string;
	/**
	 * How many of the matching agents to call: a count such as 3, a percentage such as "20%", or
	 * "all". Connected agents are chosen first.
	 */
	target?: number | string;
	/**
	 * How to choose among the matching agents, in the syntax of a job's placement, such as
	 * "lowest gpu_utilization". By default, the agents are chosen at random.
	 */
	placement?: string;
	/**
	 * What happens to target agents that are offline or draining: "fail" (the default) gives each a
	 * failed reply, "skip" omits the reply, and "wait" calls each when it reconnects, until the
	 * timeout. `end.targets` always names them.
	 */
	offline?: "fail" | "skip" | "wait";
	/** Ends the call after this many replies. */
	maxReplies?: number;
	/** Ends the call when an agent sends or returns this value. */
	sentinel?: unknown;
	/** The time limit for the handlers. Defaults to 30 seconds. */
	timeout?: Duration;
	/** Ends the call if no agent sends anything for this long. */
	idleTimeout?: Duration;
	/** Ends the call as soon as it is delivered to the agents, without waiting for replies. */
	fireAndForget?: boolean;
}

class Query extends URLSearchParams {
	/**
	 * Sets a query parameter. It does nothing if the value is undefined, empty or false. An array
	 * becomes a comma-separated list.
	 */
	with(name: string, value: OneOrMany<string | number | boolean | bigint | Date> | undefined): this {
		if (value !== undefined && value !== "" && value !== false) {
			const all = (Array.isArray(value) ? value : [value]) as unknown[];
			if (all.length > 0) {
				this.set(name, all.map((v) => (v instanceof Date ? v.toISOString() : String(v))).join());
			}
		}
		return this;
	}
}

const idList = (ids: OneOrMany<AnyID> | undefined) => (ids === undefined ? undefined : [ids].flat().map((id) => rawID(id as AnyID)));

const listQuery = (o: ListOptions) => new Query().with("consistency", o.linearizable ? "linearizable" : undefined);

export function jobQuery(f: JobFilter & ListOptions): URLSearchParams {
	const q = listQuery(f).with("batch", idList(f.batch));
	for (const name of [
		"state", "queue", "type", "tag", "agent", "schedule", "correlation_id", "error_kind", "error_group", "text",
		"created_after", "created_before", "finished_after", "finished_before",
	] as const) {
		q.with(name, f[name]);
	}
	for (const [key, value] of Object.entries(f.metadata ?? {})) {
		q.append(`meta.${key}`, value);
	}
	return q;
}

export const batchQuery = (f: BatchFilter & ListOptions): URLSearchParams =>
	listQuery(f).with("state", f.state).with("tag", f.tag).with("text", f.text).with("parent", idList(f.parent));

export const logQuery = (o: LogOptions): URLSearchParams =>
	new Query().with("attempt", o.attempt).with("after", o.after).with("tail", o.tail);

export const eventQuery = (o: EventOptions): URLSearchParams =>
	new Query()
		.with("types", o.types)
		.with("kind", o.kind)
		.with("subject", o.subject)
		.with("queue", o.queue)
		.with("job", idList(o.job))
		.with("job_type", o.job_type)
		.with("schedule", o.schedule)
		.with("follow", o.stored ? "false" : undefined);

export function callQuery(o: CallOptions): URLSearchParams {
	const q = new Query()
		.with("timeout", o.timeout === undefined ? undefined : formatDuration(o.timeout))
		.with("idle_timeout", o.idleTimeout === undefined ? undefined : formatDuration(o.idleTimeout))
		.with("sentinel", JSON.stringify(o.sentinel))
		.with("offline", o.offline)
		.with("mode", o.fireAndForget ? "fire_and_forget" : undefined);
	if (o.agent !== undefined) {
		return q;
	}
	return q.with("selector", o.selector).with("target", o.target).with("placement", o.placement).with("max_replies", o.maxReplies);
}
