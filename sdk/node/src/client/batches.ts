import { requestBody, submissionsBody } from "../encode.js";
import { checkAccepted } from "../errors.js";
import { rawID } from "../json.js";
import type { AnyID } from "../scalars.js";
import type { Batch, BatchDefinition, BatchResult, Submission } from "../types.js";
import type { Abortable } from "./abort.js";
import type { API, ReasonOptions } from "./api.js";
import { filterQuery, idList, toQuery, type BatchFilter, type ListOptions, type ReadOptions } from "./queries.js";

/** Identifies a running attempt. In a handler, use `{ job: job.id, fence: job.fence }`. */
export interface FromAttempt {
	job: AnyID;
	fence: AnyID;
}

const terminalStates: readonly Batch["state"][] = ["succeeded", "failed", "cancelled"];

const path = (id: AnyID) => `/v1/batches/${rawID(id)}`;
const fromQuery = (from: FromAttempt | undefined) =>
	from ? { fromJob: rawID(from.job), fence: rawID(from.fence) } : {};

/** Groups of jobs that are tracked together. Available as `client.batches`. */
export class Batches {
	readonly #api: API;

	constructor(api: API) {
		this.#api = api;
	}

	/** Atomically creates a batch and its initial jobs, and resolves when they are stored durably. */
	async create(
		definition: BatchDefinition = {},
		{ from, ...options }: Abortable & { from?: FromAttempt } = {},
	): Promise<Batch> {
		return this.#api.write("POST", "/v1/batches", options, {
			query: toQuery(fromQuery(from)),
			body: requestBody("BatchDefinition", definition),
		});
	}

	/**
	 * Adds jobs to an open batch. `atomic`, the result and the errors have the same meaning as in `submitBatch`. By
	 * passing `from`, a running job can add jobs to its own batch even after the batch is closed.
	 */
	async add(
		id: AnyID,
		jobs: readonly Submission[],
		{ atomic, from, ...options }: Abortable & { atomic?: boolean; from?: FromAttempt } = {},
	): Promise<BatchResult> {
		const query = toQuery({ ...fromQuery(from), atomic });
		const content = { query, body: submissionsBody(jobs) };
		const result = await this.#api.postJobs(`${path(id)}/jobs`, jobs.length, options, content);
		checkAccepted(result.items);
		return result;
	}

	/** Closes an open batch. The batch then finishes as soon as all of its jobs have finished. */
	async close(id: AnyID, options: Abortable = {}): Promise<Batch> {
		return this.#api.post(`${path(id)}/close`, options);
	}

	/** Cancels the unfinished jobs of a batch. They may still be stopping when this resolves. */
	async cancel(id: AnyID, options: ReasonOptions = {}): Promise<Batch> {
		return this.#api.postReason(`${path(id)}/cancel`, options);
	}

	/** Returns the current state of a batch. */
	async get(id: AnyID, options: ReadOptions = {}): Promise<Batch> {
		return this.#api.get(path(id), options);
	}

	/** Resolves with the batch when it has finished. Check its `state` to see whether it succeeded. */
	async wait(id: AnyID, options: Abortable = {}): Promise<Batch> {
		return this.#api.pollUntil<Batch>(path(id), (batch) => terminalStates.includes(batch.state), options);
	}

	/** Yields the batches that match a filter, newest first. */
	async *list(filter: BatchFilter & ListOptions = {}): AsyncGenerator<Batch> {
		yield* this.#api.paginate<Batch>("/v1/batches", "batches", filter, {
			...filterQuery(filter),
			parent: idList(filter.parent),
		});
	}
}
