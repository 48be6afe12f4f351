import { types } from "node:util";

import { checkOptions, givenOptions, rejectOptions } from "../check-options.js";
import { requestBody } from "../encode.js";
import type { AnyID } from "../scalars.js";
import { fromTemporalTime } from "../temporal.js";
import type { DeadLetterResult, DeadLetterSummary, Job } from "../types.js";
import type { Abortable } from "./abort.js";
import type { API } from "./api.js";
import { idList, jobQuery, type JobFilter, type ListOptions, type ReadOptions } from "./queries.js";

/**
 * Selects dead letters by ID (up to 10,000) or by filter. `{ filter: {} }` selects all of them. An
 * undefined or empty filter field is a TypeError, so that a missing value cannot widen the selection.
 */
export type DeadLetterSelection = { ids: readonly AnyID[]; filter?: never } | { filter: JobFilter; ids?: never };

/** Options for purging dead letters. */
export interface PurgeOptions extends Abortable {
	/** Counts the matching jobs without changing them. */
	dryRun?: boolean;
}

/** Options for retrying dead letters. */
export interface DeadLetterRetryOptions extends PurgeOptions {
	/** Moves the jobs to this queue. */
	queue?: string;
	/** Replaces the payload of every selected job with a JSON value. `null` leaves the payloads unchanged. */
	payload?: unknown;
}

/** Jobs that have failed permanently. Available as `client.deadLetters`. */
export class DeadLetters {
	readonly #api: API;

	constructor(api: API) {
		this.#api = api;
	}

	/** Yields the dead letters that match a filter. */
	async *list(filter: JobFilter & ListOptions = {}): AsyncGenerator<Job> {
		yield* this.#api.paginate<Job>("/v1/dead-letters", "jobs", filter, jobQuery(filter));
	}

	/** Counts the dead letters that match a filter, and groups them by error. */
	async summary(filter: JobFilter & ReadOptions = {}): Promise<DeadLetterSummary> {
		rejectOptions(givenOptions(filter as ListOptions, ["limit", "pageSize"]), "on a summary, which counts every match");

		type Page = DeadLetterSummary & { jobs: Job[]; nextCursor?: string };
		const { jobs, nextCursor, ...summary } = await this.#api.get<Page>(
			"/v1/dead-letters",
			{ signal: filter.signal, linearizable: filter.linearizable },
			{ ...jobQuery(filter), limit: 1 },
		);
		return summary;
	}

	/**
	 * Runs dead letters again with a full set of attempts. If the result has an `operation`, the work
	 * continues in the background.
	 */
	async retry(selection: DeadLetterSelection, options: DeadLetterRetryOptions = {}): Promise<DeadLetterResult> {
		checkOptions(options, ["dryRun", "queue", "payload", "signal"]);
		if (types.isUint8Array(options.payload)) {
			throw new TypeError("deadLetters.retry cannot set a binary payload: pass a JSON value, or submit a new job");
		}
		return this.#apply("retry", selection, options);
	}

	/** Permanently deletes dead letters. If the result has an `operation`, the work continues in the background. */
	async purge(selection: DeadLetterSelection, options: PurgeOptions = {}): Promise<DeadLetterResult> {
		checkOptions(options, ["dryRun", "signal"]);
		return this.#apply("purge", selection, options);
	}

	async #apply(
		action: string,
		selection: DeadLetterSelection,
		{ signal, ...options }: DeadLetterRetryOptions,
	): Promise<DeadLetterResult> {
		signal?.throwIfAborted();
		const { ids, filter } = selection;
		const hasIDsOrFilter = Array.isArray(ids) || (typeof filter === "object" && filter !== null);
		if (Object.keys(selection).length !== 1 || !hasIDsOrFilter) {
			throw new TypeError(
				"select dead letters with either { ids } or { filter }, and pass options as the second argument",
			);
		}
		if (ids?.length === 0) {
			return { matched: 0, changed: 0, ids: [], dryRun: options.dryRun ?? false };
		}

		const body = requestBody("DeadLetterRetryRequest", { ...options, ids, filter: filter && filterBody(filter) });
		return this.#api.post(`/v1/dead-letters/${action}`, { signal }, body);
	}
}

/** Rejects a filter whose conditions JSON.stringify would omit, because it would match too many jobs. */
function filterBody(filter: JobFilter): JobFilter {
	// Object.prototype differs between realms, such as Jest's, so recognize it by its own properties.
	const prototype = Object.getPrototypeOf(filter);
	if (prototype !== null && !Object.hasOwn(prototype, "isPrototypeOf")) {
		throw new TypeError(
			'the filter is not a plain object: pass its fields directly, as in { filter: { queue: "mail" } }',
		);
	}

	for (const [name, value] of Object.entries(filter)) {
		const values = name === "metadata" ? Object.values(value ?? {}) : [value].flat();
		if (values.length === 0 || values.some((item) => String(item ?? "").trim() === "")) {
			throw new TypeError(`the filter field ${name} is empty: set a value, or omit the field to match every job`);
		}
		if (values.some((item) => typeof item === "function" || typeof item === "symbol")) {
			throw new TypeError(`the filter field ${name} is a function or symbol: pass a JSON value`);
		}
	}

	const body = Object.fromEntries(Object.entries(filter).map(([name, value]) => [name, fromTemporalTime(value)]));
	return filter.batch === undefined ? body : { ...body, batch: idList(filter.batch) };
}
