import { checkOptions } from "../check-options.js";
import { checkFinite, formatDuration, requestBody } from "../encode.js";
import type { Duration } from "../scalars.js";
import { isTemporalDuration } from "../temporal.js";
import type { PauseRequest, Queue } from "../types.js";
import type { Abortable } from "./abort.js";
import { segment, type API } from "./api.js";
import type { ReadOptions } from "./queries.js";

/** How long finished jobs are kept: one duration for all terminal states, or one for each state. */
export type RetentionPolicy = Duration | { [State in keyof NonNullable<Queue["retention"]>]?: Duration };

/** A change to a queue's limit. Omitted values are unchanged, and `null` removes a value. */
export interface QueueLimitChange extends Abortable {
	/** The maximum number of the queue's jobs that run at the same time, across all agents. */
	concurrency?: number | null;
	/** At most `n` jobs start in each period. After an idle period, `burst` jobs may start together. */
	rate?: { n: number; per: Duration; burst?: number } | null;
	/** The queue's share of each agent's slots. Defaults to 1. */
	weight?: number | null;
}

const path = (name: string) => `/v1/queues/${segment(name)}`;

/** Queue statistics, pauses, limits and retention. Available as `client.queues`. */
export class Queues {
	readonly #api: API;

	constructor(api: API) {
		this.#api = api;
	}

	/** Returns all queues of the namespace. */
	async list(options: ReadOptions = {}): Promise<Queue[]> {
		const { queues } = await this.#api.get<{ queues: Queue[] }>("/v1/queues", options);
		return queues;
	}

	/** Returns a queue and its job counts. If it has no jobs and no settings, `unused` is true. */
	async get(name: string, options: ReadOptions = {}): Promise<Queue> {
		return this.#api.get(path(name), options);
	}

	/**
	 * Stops a queue's jobs from starting. Running jobs continue, and the queue accepts new jobs. Without
	 * `for` or `until`, the pause lasts until you resume the queue.
	 */
	async pause(name: string, { signal, ...pause }: PauseRequest & Abortable = {}): Promise<Queue> {
		return this.#api.post(`${path(name)}/pause`, { signal }, requestBody("PauseRequest", pause));
	}

	/** Resumes a paused queue. */
	async resume(name: string, options: Abortable = {}): Promise<Queue> {
		return this.#api.post(`${path(name)}/resume`, options);
	}

	/**
	 * Changes a queue's weight, concurrency or rate. The limit also covers jobs that are already waiting or
	 * running. It needs the operate permission.
	 */
	async setLimit(name: string, change: QueueLimitChange): Promise<void> {
		checkOptions(change, ["concurrency", "rate", "weight", "signal"]);
		const { signal, concurrency, rate, weight } = change;
		if (rate) {
			checkOptions(rate, ["n", "per", "burst"]);
		}

		const patch = {
			concurrency,
			weight,
			// A merge patch that omits the burst would keep the old one.
			rate: rate && { ...rate, per: formatDuration(rate.per), burst: rate.burst ?? null },
		};
		const body = JSON.stringify(patch, checkFinite);
		await this.#api.write("PATCH", `/v1/limits/queue:${segment(name)}`, { signal }, { body });
	}

	/**
	 * Sets retention periods, which also apply to jobs that have already finished. Omitted states are
	 * unchanged, and an empty object removes the policy.
	 */
	async setRetention(name: string, policy: RetentionPolicy, options: Abortable = {}): Promise<Queue> {
		// The replacer's argument has been through toJSON, so it reads the original value from its holder.
		const body = JSON.stringify(policy, function (this: Record<string, unknown>, key, value: unknown) {
			const period = this[key];
			return typeof period === "number" || isTemporalDuration(period) ? formatDuration(period) : value;
		});
		const isPerState = typeof policy === "object" && !isTemporalDuration(policy);
		const method = isPerState && body !== "{}" ? "PATCH" : "PUT";
		return this.#api.write(method, `${path(name)}/retention`, options, { body });
	}

	/** Deletes an empty queue. Otherwise, it rejects with an error of kind "conflict". */
	async delete(name: string, options: Abortable = {}): Promise<void> {
		return this.#api.write("DELETE", path(name), options);
	}
}
