import type { BatchResult, Job } from "./types.js";
import { OrreryError } from "./errors.js";

/**
 * How many requests with submissions are under way at most. What comes meanwhile waits for the
 * first of them to return, and shares the next request: nobody waits for others to come.
 */
const maxInFlight = 4;
/**
 * These bound what goes in one request, in jobs and characters. A submission of more than
 * `maxBatchedJobSize` goes alone.
 */
const maxBatchJobs = 512;
const maxBatchSize = 512 << 10;
const maxBatchedJobSize = 16 << 10;

/** Somebody who submits, and waits for the answer. */
interface PendingSubmission {
	body: string;
	signal: AbortSignal | undefined;
	resolve(job: Job): void;
	reject(error: unknown): void;
}

/** What submissions are sent with. */
export interface Submitter {
	submitOne(body: string, signal: AbortSignal | undefined): Promise<Job>;
	/** Submits an array of which each gets its own answer. */
	submitBatch(body: string, count: number, signal: AbortSignal): Promise<BatchResult>;
	get(id: string, signal: AbortSignal | undefined): Promise<Job>;
}

/**
 * Brings submissions that are made at the same time into one request: for a node, and for this
 * process, a request costs several times as much as a job.
 */
export class SubmissionBatcher {
	#inFlight = 0;
	#pending: PendingSubmission[] = [];
	/** How many requests were made, and with how many jobs. */
	readonly stats = { requests: 0, jobs: 0 };

	constructor(readonly submitter: Submitter) {}

	submit(body: string, signal: AbortSignal | undefined): Promise<Job> {
		if (body.length > maxBatchedJobSize) {
			return this.#submitOne(body, signal);
		}
		return new Promise((resolve, reject) => {
			if (signal?.aborted) {
				reject(signal.reason);
				return;
			}
			const leave = () => reject(signal?.reason);
			signal?.addEventListener("abort", leave, { once: true });
			const end = () => signal?.removeEventListener("abort", leave);
			this.#pending.push({
				body,
				signal,
				resolve: (job) => (end(), resolve(job)),
				reject: (error) => (end(), reject(error)),
			});
			if (this.#inFlight < maxInFlight) {
				this.#inFlight++;
				// Those who were answered together submit again together: the first of them lets the
				// others come, who are about to.
				setImmediate(() => void this.#workerLoop());
			}
		});
	}

	/** Makes one request after the other, until nobody waits. */
	async #workerLoop(): Promise<void> {
		for (let batch = this.#takeBatch(); batch.length > 0; batch = this.#takeBatch()) {
			await this.#sendBatch(batch);
			await new Promise(setImmediate);
		}
		this.#inFlight--;
	}

	/** Returns who shares the next request. */
	#takeBatch(): PendingSubmission[] {
		let size = 0;
		let n = 0;
		const batch: PendingSubmission[] = [];
		while (n < this.#pending.length && batch.length < maxBatchJobs && size < maxBatchSize) {
			const one = this.#pending[n++]!;
			if (!one.signal?.aborted) {
				batch.push(one);
				size += one.body.length;
			}
		}
		this.#pending.splice(0, n);
		return batch;
	}

	/** Submits a batch, and answers everybody. */
	async #sendBatch(batch: readonly PendingSubmission[]): Promise<void> {
		if (batch.length === 1) {
			await this.#resolveIndividually(batch[0]!);
			return;
		}
		const everybody = new AbortController();
		let left = batch.length;
		const leave = () => {
			if (--left === 0) {
				everybody.abort();
			}
		};
		batch.forEach((one) => one.signal?.addEventListener("abort", leave, { once: true }));
		let result: BatchResult | undefined;
		try {
			this.#countRequest(batch.length);
			result = await this.submitter.submitBatch(`[${batch.map((one) => one.body).join()}]`, batch.length, everybody.signal);
		} catch (error) {
			if (!isClientError(error)) {
				batch.forEach((one) => one.reject(error));
				return;
			}
		} finally {
			batch.forEach((one) => one.signal?.removeEventListener("abort", leave));
		}
		const rest: Promise<void>[] = [];
		batch.forEach((one, i) => {
			const item = result?.items[i];
			if (item?.job) {
				one.resolve(item.job);
			} else if (item?.problem && item.problem.status !== 429) {
				one.reject(new OrreryError(item.problem));
			} else {
				// Nothing of it was recorded, and alone it may be; or only its id came back.
				rest.push(this.#resolveIndividually(one, item?.id));
			}
		});
		await Promise.all(rest);
	}

	/** Answers one with a request of its own: for its job, if that has an id. */
	async #resolveIndividually(one: PendingSubmission, id?: string): Promise<void> {
		try {
			one.resolve(await (id ? this.submitter.get(id, one.signal) : this.#submitOne(one.body, one.signal)));
		} catch (error) {
			one.reject(error);
		}
	}

	#submitOne(body: string, signal: AbortSignal | undefined): Promise<Job> {
		this.#countRequest(1);
		return this.submitter.submitOne(body, signal);
	}

	#countRequest(jobs: number): void {
		this.stats.requests++;
		this.stats.jobs += jobs;
	}
}

/**
 * Whether a request was refused as a whole, for what it asks: then each submission gets an answer
 * of its own.
 */
function isClientError(error: unknown): boolean {
	return error instanceof OrreryError && error.status >= 400 && error.status < 500 && error.status !== 401 && error.status !== 429;
}
