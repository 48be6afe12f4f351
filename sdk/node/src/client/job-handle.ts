import { JobEndedError, OrreryError } from "../errors.js";
import { rawID } from "../json.js";
import type { Serialized } from "../payload.js";
import type { AnyID, ID } from "../scalars.js";
import type { Job } from "../types.js";
import type { Abortable } from "./abort.js";
import type { CancelOptions } from "./api.js";
import type { ReadOptions } from "./queries.js";

/** The type that a producer receives when a handler returns `Result`. */
export type StoredResult<Result> = Result extends Uint8Array ? Buffer : Result extends void ? null : Serialized<Result>;

/** A stored job of a task. Its payload is the JSON form of the producer's input. */
export type TaskJob<Payload, Result> = Job<Payload, Serialized<Result>>;

/** The methods of the client that a handle calls. */
interface JobClient {
	get(id: ID, options: ReadOptions): Promise<Job>;
	wait(id: ID, options: Abortable): Promise<Job>;
	cancel(id: ID, options: CancelOptions): Promise<Job>;
	signal(id: ID, name: string, payload: unknown, options: Abortable): Promise<Job>;
}

/** Returns the result of a finished job, or throws if it did not complete or its result is gone. */
export function resultOf(job: Job): unknown {
	if (job.state !== "completed") {
		throw new JobEndedError(job);
	}
	if (job.resultDiscarded) {
		const detail = `job ${job.id} completed, but its result was discarded: ${job.warning}`;
		throw new OrreryError({ status: 404, code: "result_discarded", detail });
	}
	if (job.trimmed) {
		const detail = `job ${job.id} completed, but its result was removed because the database reached retention_size`;
		throw new OrreryError({ status: 404, code: "job_trimmed", detail });
	}
	return job.resultBytes ?? job.result ?? null;
}

/**
 * A typed reference to a job, returned by `Client.enqueue`, `job` and `find`. If the job does not exist
 * or belongs to another task, every method rejects with an {@link OrreryError} of kind "not_found".
 */
export class JobHandle<Result = unknown, Payload = unknown> {
	readonly id: ID;
	readonly type: string;
	/** Whether the enqueue matched an existing job instead of creating one. It is false for a handle from `job` or `find`. */
	readonly deduplicated: boolean;
	readonly #client: JobClient;
	#typeChecked: boolean;

	constructor(client: JobClient, type: string, id: AnyID, { typeChecked = false, deduplicated = false } = {}) {
		this.id = rawID(id);
		this.type = type;
		this.deduplicated = deduplicated;
		this.#client = client;
		this.#typeChecked = typeChecked;
	}

	/** Returns the current state of the job, including its progress and durable steps. */
	async get(options: ReadOptions = {}): Promise<TaskJob<Payload, Result>> {
		return this.#typed(await this.#client.get(this.id, options));
	}

	/** Resolves with the job when it has finished, even if it failed. Aborting the wait does not cancel the job. */
	async wait(options: Abortable = {}): Promise<TaskJob<Payload, Result>> {
		await this.#checkType(options);
		return this.#typed(await this.#client.wait(this.id, options));
	}

	/**
	 * Waits for the job and resolves with its result. To limit the wait, pass `AbortSignal.timeout(ms)`.
	 *
	 * @throws {@link JobEndedError} if the job finishes in a state other than "completed".
	 */
	async result(options: Abortable = {}): Promise<StoredResult<Result>> {
		return resultOf(await this.wait(options)) as StoredResult<Result>;
	}

	/** Cancels the job. A running job may still be stopping when this resolves. */
	async cancel(options: CancelOptions = {}): Promise<TaskJob<Payload, Result>> {
		await this.#checkType(options);
		return this.#typed(await this.#client.cancel(this.id, options));
	}

	/** Sends a signal with a JSON payload. The job stores it until its handler waits for that name. */
	async signal(name: string, payload?: unknown, options: Abortable = {}): Promise<TaskJob<Payload, Result>> {
		await this.#checkType(options);
		return this.#typed(await this.#client.signal(this.id, name, payload, options));
	}

	async #checkType({ signal }: Abortable): Promise<void> {
		if (!this.#typeChecked) {
			await this.get({ signal });
		}
	}

	#typed(job: Job): TaskJob<Payload, Result> {
		if (job.type !== this.type) {
			throw new OrreryError({
				status: 404,
				code: "wrong_job_type",
				detail: `job ${this.id} has the type ${job.type}, not ${this.type}`,
			});
		}
		this.#typeChecked = true;
		return job as TaskJob<Payload, Result>;
	}
}
