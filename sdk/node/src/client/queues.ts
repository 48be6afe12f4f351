import { formatDuration, requestBody } from "../encode.js";
import type { Duration } from "../scalars.js";
import type { PauseRequest, Queue } from "../types.js";
import type { Abortable } from "./abort.js";
import { segment, type API } from "./api.js";
import type { ReadOptions } from "./queries.js";

/** How long finished jobs are kept: one duration for all terminal states, or one for each state. */
export type RetentionPolicy = Duration | { [State in keyof NonNullable<Queue["retention"]>]?: Duration };

const path = (name: string) => `/v1/queues/${segment(name)}`;

/** Queue statistics, pauses and retention. Available as `client.queues`. */
export class Queues {
	readonly #api: API;

	constructor(api: API) {
		this.#api = api;
	}

	/** Returns all queues of the namespace. */
	async list(options: ReadOptions = {}): Promise<Queue[]> {
		return (await this.#api.get<{ queues: Queue[] }>("/v1/queues", options)).queues;
	}

	/** Returns a queue and its job counts. */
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
	 * Replaces the retention policy, which also applies to jobs that have already finished. Omitted states
	 * use the policy of the namespace or cluster.
	 */
	async setRetention(name: string, policy: RetentionPolicy, options: Abortable = {}): Promise<Queue> {
		const body = JSON.stringify(policy, (_, value) => (typeof value === "number" ? formatDuration(value) : value));
		return this.#api.write("PUT", `${path(name)}/retention`, options, { body });
	}

	/** Deletes an empty queue. Otherwise, it rejects with an error of kind "conflict". */
	async delete(name: string, options: Abortable = {}): Promise<void> {
		return this.#api.write("DELETE", path(name), options);
	}
}
