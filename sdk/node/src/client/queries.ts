import { types } from "node:util";

import { checkCamelCase, givenOptions, rejectOptions } from "../check-options.js";
import { rawID } from "../json.js";
import { snakeCase } from "../names.js";
import type { AnyID, Duration, Time } from "../scalars.js";
import { fromTemporalTime, isTemporalDuration } from "../temporal.js";
import type { BatchState, State } from "../types.js";
import { formatDuration } from "../encode.js";
import { encodeData } from "../value.js";
import type { Abortable } from "./abort.js";

export type OneOrMany<T> = T | readonly T[];

/**
 * Selects jobs. A job must match every field that is set. If a field is an array, the job must
 * match one of its values, except that it must have every listed tag.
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
	correlationId?: string;
	orderingKey?: string;
	/** Text to search for in the last error. It is not indexed. */
	error?: string;
	errorKind?: OneOrMany<string>;
	errorGroup?: string;
	/** Selects jobs that wait for another attempt after a failure. */
	retrying?: true;
	pinnedVersion?: string;
	/** Text to search for in the type, queue, tags, metadata, correlation ID, error and payload. It is not indexed. */
	text?: string;
	createdAfter?: Time;
	createdBefore?: Time;
	finishedAfter?: Time;
	finishedBefore?: Time;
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

/** Options for methods that read state. */
export interface ReadOptions extends Abortable {
	/** If true, the call fails if no node can reach a leader. By default, it emits a warning and may return stale data. */
	linearizable?: boolean;
}

/** Options for methods that page through a list. */
export interface ListOptions extends ReadOptions {
	/** The maximum number of items to yield. By default, there is no limit. */
	limit?: number;
	/** The number of items to fetch per request. Defaults to 100. */
	pageSize?: number;
}

/** Options for `Client.find`. */
export interface FindOptions extends Abortable {
	/** Searches only the jobs of this type. */
	type?: string;
	/** Searches only this queue. */
	queue?: string;
}

/** Options for `Client.logs`. */
export interface LogOptions {
	/** The attempt number. Defaults to the latest attempt, or to all if the job has durable steps. */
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
	jobType?: OneOrMany<string>;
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
	 * The ID of the agent to call. It cannot be combined with `selector`, `target`, `placement` or `maxReplies`.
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
	/** Ends the call as soon as it is delivered to the agents, without waiting for replies. It cannot be combined with `sentinel`. */
	fireAndForget?: boolean;
}

export type QueryValues = Record<string, OneOrMany<number | boolean | Time | Duration> | undefined>;

function formatQueryItem(item: number | boolean | Time | Duration): string {
	if (isTemporalDuration(item)) {
		return formatDuration(item);
	}
	return types.isDate(item) ? item.toISOString() : String(fromTemporalTime(item));
}

/** Builds a query string. It omits undefined, false and empty values, and joins arrays with commas. */
export function toQuery(values: QueryValues): URLSearchParams {
	const query = new URLSearchParams();
	for (const [name, value] of Object.entries(values)) {
		const isMetadata = name.startsWith("meta.");
		if (!isMetadata) {
			checkCamelCase(name);
		}

		const items = [value ?? []].flat();
		const text = items.map(formatQueryItem).join();
		// An empty metadata value is a valid condition.
		const isOmitted = value === false || (text === "" && !isMetadata);
		if (!isOmitted) {
			query.set(isMetadata ? name : snakeCase(name), text);
		}
	}
	return query;
}

export const readQuery = (options: ReadOptions, values: QueryValues) =>
	toQuery({ ...values, consistency: options.linearizable && "linearizable" });

export const idList = (ids: OneOrMany<AnyID> | undefined) => [ids ?? []].flat().map((id) => rawID(id));

export const optionalDuration = (duration: Duration | undefined) =>
	duration === undefined ? undefined : formatDuration(duration);

/** Returns the fields of a filter without the SDK's own options. The node rejects unknown fields. */
export function filterQuery({ limit, pageSize, linearizable, signal, ...filter }: ListOptions): QueryValues {
	return filter;
}

export function jobQuery({ metadata = {}, batch, ...filter }: JobFilter & ListOptions): QueryValues {
	if ((filter.retrying as unknown) === false) {
		rejectOptions(["retrying"], "if it is false; set it to true, or omit it");
	}

	const entries = Object.entries(metadata).map(([key, value]) => [`meta.${key}`, value]);
	return { ...filterQuery(filter), batch: idList(batch), ...Object.fromEntries(entries) };
}

export const logQuery = ({ attempt, after, tail }: LogOptions) => toQuery({ attempt, after, tail });

export const eventQuery = ({ types, kind, subject, queue, job, jobType, schedule, stored }: EventOptions) =>
	toQuery({ types, kind, subject, queue, job: idList(job), jobType, schedule, follow: stored && "false" });

export function callQuery(options: CallOptions): URLSearchParams {
	if (options.agent !== undefined) {
		rejectOptions(
			givenOptions(options, ["selector", "target", "placement", "maxReplies"]),
			'with "agent"; use only one of them',
		);
	}
	if (options.fireAndForget) {
		rejectOptions(givenOptions(options, ["sentinel"]), 'with "fireAndForget", which receives no replies');
	}

	return toQuery({
		timeout: optionalDuration(options.timeout),
		idleTimeout: optionalDuration(options.idleTimeout),
		sentinel: encodeData(options.sentinel),
		offline: options.offline,
		mode: options.fireAndForget && "fire_and_forget",
		selector: options.selector,
		target: options.target,
		placement: options.placement,
		maxReplies: options.maxReplies,
	});
}
