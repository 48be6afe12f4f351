import { AssertionError } from "node:assert";
import { isDeepStrictEqual } from "node:util";

import type { Abortable } from "../client/abort.js";
import type { Client } from "../client/client.js";
import type { TaskJob } from "../client/job-handle.js";
import type { JobFilter } from "../client/queries.js";
import { stringifyData } from "../json.js";
import type { Serialized } from "../payload.js";
import type { Task } from "../task.js";

type Filter = Omit<JobFilter, "type"> & Abortable;

/** Returns a task's jobs in any state, oldest first. It includes every job whose enqueue has resolved. */
export async function enqueuedJobs<P, R, Input>(
	client: Client,
	task: Task<P, R, Input>,
	filter: Filter = {},
): Promise<TaskJob<Serialized<Input>, R>[]> {
	const jobs: TaskJob<Serialized<Input>, R>[] = [];
	for await (const job of client.list({ ...filter, type: task.type })) {
		jobs.push(job as TaskJob<Serialized<Input>, R>);
	}
	return jobs.reverse();
}

/**
 * Asserts that exactly one job of a task has this payload and matches the filter, and returns that
 * job. Payloads are compared in their JSON form.
 *
 * @throws AssertionError, which lists the task's jobs, if no job or several jobs match.
 */
export async function assertEnqueued<P, R, Input>(
	client: Client,
	task: Task<P, R, Input>,
	payload: NoInfer<Input>,
	filter: Filter = {},
): Promise<TaskJob<Serialized<Input>, R>> {
	const expected = (await task.submission(payload)).payload ?? null;
	const candidates = await enqueuedJobs(client, task, filter);
	const matches = candidates.filter((job) => isDeepStrictEqual(job.payload ?? null, expected));
	if (matches.length === 1) {
		return matches[0]!;
	}

	const all = await enqueuedJobs(client, task, { signal: filter.signal });
	const lines = all.map((job) => `\n  job ${job.id} (${job.state}, queue ${job.queue}): ${stringifyData(job.payload)}`);
	throw new AssertionError({
		message: `expected one ${task.type} job with the payload ${stringifyData(expected)}, but found ${matches.length}${lines.join("")}`,
	});
}
