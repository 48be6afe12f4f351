import { checkName } from "../agent/options.js";
import type { Request } from "../client/endpoint.js";
import { OrreryError } from "../errors.js";
import type { Serialized } from "../payload.js";
import type { Task } from "../task.js";
import type { Job, Submission } from "../types.js";
import { clone } from "../value.js";
import { copy } from "./recorder.js";

/** The jobs that were enqueued during a test. Create one with `recordJobs`. */
export interface JobRecorder {
	/**
	 * Returns the jobs of a task or job type, or all jobs, oldest first. Each has its `type`, its `payload` in
	 * JSON form, and the options from the call, the task and the app. Cancelled jobs are omitted.
	 */
	enqueued<P, R, Input>(task?: Task<P, R, Input> | string): Submission<Serialized<Input>>[];
	/** Lets clients send their requests again. */
	stop(): void;
}

/** Responds to the requests that enqueue, find, get and cancel jobs. */
export class MemoryRecorder implements JobRecorder {
	stopped = false;
	readonly #entries: { submission: Submission; job: Job }[] = [];

	enqueued<P, R, Input>(task?: Task<P, R, Input> | string): Submission<Serialized<Input>>[] {
		const type = typeof task === "object" ? task.type : task;
		return this.#entries
			.filter(({ job }) => job.state !== "cancelled" && job.type === (type ?? job.type))
			.map(({ submission }) => clone(submission) as Submission<Serialized<Input>>);
	}

	stop(): void {
		this.stopped = true;
	}

	readonly respond = ({ method, path, query, jobs = [], wait, signal }: Request): unknown => {
		signal?.throwIfAborted();
		jobs.forEach(({ type }) => checkName("job type", type));
		if (path === "/v1/jobs" && jobs[0]) {
			return this.#add(jobs[0]);
		}
		if (path === "/v1/jobs/batch" && jobs.length > 0) {
			return { items: jobs.map((job) => ({ id: this.#add(job).id })), accepted: jobs.length, rejected: 0 };
		}

		// Only Client.find sets brief. Client.list has filters that the recorder cannot evaluate.
		if (path === "/v1/jobs" && query?.has("brief") && query.has("correlation_id")) {
			return { jobs: this.#find(query) };
		}

		const [, id, cancel] = /^\/v1\/jobs\/(\d+)(\/cancel)?$/.exec(path) ?? [];
		const supportedMethod = cancel ? "POST" : "GET";
		if (!id || wait || method !== supportedMethod) {
			const request = wait ? "wait for a result" : `respond to ${method} ${path}`;
			const detail = `recordJobs cannot ${request}, because it only records jobs; use startTestNode for this test`;
			throw new OrreryError({ status: 400, code: "not_recorded", detail });
		}

		const job = this.#entries[Number(id) - 1]?.job;
		if (!job) {
			throw new OrreryError({ status: 404, code: "job_not_found", detail: `job ${id} was not recorded` });
		}
		if (cancel) {
			job.state = "cancelled";
		}
		return clone(job);
	};

	#find(query: URLSearchParams): Job[] {
		const matches = (name: string, value?: string) => !query.has(name) || query.get(name) === value;
		return this.#entries
			.map(({ job }) => job)
			.filter((job) => matches("correlation_id", job.correlationId))
			.filter((job) => matches("type", job.type) && matches("queue", job.queue))
			.slice(-1);
	}

	#add({ payload, ...options }: Submission): Job {
		const submission: Submission = { ...clone(options), ...copy({ payload }) };
		const { type, queue = "default", priority = 4, metadata, tags, delay, runAt } = submission;
		const { orderingKey, orderingKeyFrom, maxAttempts = orderingKey || orderingKeyFrom ? 20 : 5 } = submission;
		const job: Job = {
			id: String(this.#entries.length + 1),
			state: delay || runAt ? "scheduled" : "pending",
			createdAt: new Date().toISOString(),
			payload: submission.payload,
			failures: 0,
			lost: 0,
			revision: 1,
			type,
			queue,
			priority,
			maxAttempts,
			metadata,
			tags,
			correlationId: submission.correlationId,
		};

		this.#entries.push({ submission, job });
		return clone(job);
	}
}
