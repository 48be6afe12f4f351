import { clearTimeout, performance, setImmediate, setTimeout } from "../real-time.js";
import type { BatchItem, BatchResult, Job } from "../types.js";
import { OrreryError } from "../errors.js";
import { onAbort } from "./abort.js";
import { expiredBeforeSending, type StoredJob } from "./transport.js";

/**
 * The maximum number of submission requests in flight. Further submissions queue until a request
 * returns, and then share the next request. The batcher never waits to fill a batch.
 */
const maxInFlight = 4;
/**
 * How long a request counts toward `maxInFlight`, in milliseconds. A batch has the deadline of its
 * oldest submission, so submissions must not queue for long behind a request that is being retried.
 */
const maxSlotTime = 250;
/**
 * Limits on the number of jobs and characters in one request. A submission larger than
 * `maxBatchedJobSize` is sent in a request of its own.
 */
const maxBatchJobs = 512;
const maxBatchSize = 512 << 10;
const maxBatchedJobSize = 16 << 10;

/** What ends a request early. The deadline counts from `enqueuedAt`, according to `performance.now`. */
interface Limits {
	signal: AbortSignal | undefined;
	enqueuedAt: number;
}

/** A submission whose caller is waiting for the response. */
interface PendingSubmission extends Limits {
	body: string;
	resolve(stored: StoredJob): void;
	reject(error: unknown): void;
}

/** The API operations that the batcher calls to submit and fetch jobs. */
export interface Submitter {
	/** The enqueue timeout in milliseconds. */
	timeout: number;
	submitOne(body: string, limits: Limits): Promise<StoredJob>;
	/** Submits a JSON array of jobs, each of which succeeds or fails independently. */
	submitBatch(body: string, count: number, limits: Limits): Promise<BatchResult>;
	get(id: string, limits: Limits): Promise<Job>;
}

/**
 * Combines concurrent submissions into one request. The overhead of a request is several times the
 * cost of processing one job, on both the client and the node.
 */
export class SubmissionBatcher {
	#inFlight = 0;
	#pending: PendingSubmission[] = [];

	constructor(readonly submitter: Submitter) {}

	submit(body: string, signal: AbortSignal | undefined): Promise<StoredJob> {
		const enqueuedAt = performance.now();
		if (body.length > maxBatchedJobSize) {
			return this.submitter.submitOne(body, { signal, enqueuedAt });
		}

		return new Promise((resolve, reject) => {
			if (signal?.aborted) {
				reject(signal.reason);
				return;
			}

			const cleanup = onAbort(signal, () => reject(signal?.reason));
			this.#pending.push({
				body,
				signal,
				enqueuedAt,
				resolve(stored) {
					cleanup();
					resolve(stored);
				},
				reject(error) {
					cleanup();
					reject(error);
				},
			});

			if (this.#inFlight < maxInFlight) {
				this.#inFlight++;
				// Defer the request so that more submissions can join the batch. Callers that
				// shared the previous batch receive their results together, so they tend to submit
				// their next jobs at about the same time.
				setImmediate(() => void this.#workerLoop());
			}
		});
	}

	/** Sends batches until no submissions are pending. */
	async #workerLoop(): Promise<void> {
		for (let batch = this.#takeBatch(); batch.length > 0; batch = this.#takeBatch()) {
			// Wait for the batch, but only briefly. A slow request continues in the background while the next batch is sent.
			await new Promise<void>((resolve) => {
				const timer = setTimeout(resolve, Math.min(maxSlotTime, this.submitter.timeout / 20));
				void this.#sendBatch(batch).finally(() => {
					clearTimeout(timer);
					resolve();
				});
			});
			await new Promise(setImmediate); // let the callers submit their next jobs before the next batch is taken
		}
		this.#inFlight--;
	}

	/** Removes the next batch from the queue, skipping aborted and expired submissions. */
	#takeBatch(): PendingSubmission[] {
		let size = 0;
		let taken = 0;
		const cutoff = performance.now() - this.submitter.timeout;
		const batch: PendingSubmission[] = [];

		while (taken < this.#pending.length && batch.length < maxBatchJobs && size < maxBatchSize) {
			const submission = this.#pending[taken++]!;
			if (submission.enqueuedAt <= cutoff) {
				submission.reject(expiredBeforeSending());
			} else if (!submission.signal?.aborted) {
				batch.push(submission);
				size += submission.body.length;
			}
		}

		this.#pending.splice(0, taken);
		return batch;
	}

	/** Submits a batch and settles the promise of each submission. */
	async #sendBatch(batch: readonly PendingSubmission[]): Promise<void> {
		if (batch.length === 1) {
			await this.#resolveIndividually(batch[0]!);
			return;
		}

		// The request is shared, so abort it only when every submission in it has been aborted.
		const batchAbort = new AbortController();
		let remaining = batch.length;
		// Submissions may share a signal, and onAbort ignores a duplicate callback, so each needs its own.
		const cleanups = batch.map(({ signal }) =>
			onAbort(signal, () => {
				remaining--;
				if (remaining === 0) {
					batchAbort.abort();
				}
			}),
		);

		const body = `[${batch.map((submission) => submission.body).join()}]`;
		const limits = { signal: batchAbort.signal, enqueuedAt: batch[0]!.enqueuedAt };
		let result: BatchResult | undefined;
		try {
			result = await this.submitter.submitBatch(body, batch.length, limits);
		} catch (error) {
			if (!isClientError(error)) {
				batch.forEach((submission) => submission.reject(error));
				return;
			}
		} finally {
			cleanups.forEach((cleanup) => cleanup());
		}

		const followups: Promise<void>[] = [];
		batch.forEach((submission, i) => {
			const item = result?.items[i];
			if (item?.job) {
				submission.resolve({ job: item.job, deduplicated: item.existing ?? false });
			} else if (item?.problem && item.problem.status !== 429) {
				submission.reject(new OrreryError(item.problem));
			} else {
				// The batch request failed, or its response does not include this job. If the
				// response has the job's ID, the job was stored, so fetch it. Otherwise, submit the
				// job again in a request of its own.
				followups.push(this.#resolveIndividually(submission, item));
			}
		});
		await Promise.all(followups);
	}

	/**
	 * Resolves or rejects one submission by sending a request for that submission alone. If `item` has
	 * an ID, the job is already stored, so the request fetches the job. Otherwise, the request
	 * submits the job.
	 */
	async #resolveIndividually(submission: PendingSubmission, item?: BatchItem): Promise<void> {
		const id = item?.id;
		try {
			const stored = id
				? { job: await this.submitter.get(id, submission), deduplicated: item.existing ?? false }
				: await this.submitter.submitOne(submission.body, submission);
			submission.resolve(stored);
		} catch (error) {
			if (id && error instanceof OrreryError) {
				// The read's own error, such as "unavailable", would wrongly mean that no job was created.
				const detail = `job ${id} was stored, but reading it failed: ${error.message}`;
				submission.reject(new OrreryError({ code: "outcome_unknown", detail, job: id }, { cause: error }));
			} else {
				submission.reject(error);
			}
		}
	}
}

/**
 * Reports whether a batch failed with a 4xx error that a single job may have caused. In that case,
 * the batcher resubmits each job separately. Statuses 401 and 429 are excluded, because they apply
 * to every job.
 */
function isClientError(error: unknown): boolean {
	return (
		error instanceof OrreryError &&
		error.status >= 400 &&
		error.status < 500 &&
		error.status !== 401 &&
		error.status !== 429
	);
}
