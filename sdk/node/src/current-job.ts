import { AsyncLocalStorage } from "node:async_hooks";

import { JobError } from "./agent/outcomes.js";
import type { ID } from "./scalars.js";

interface CurrentJob {
	id: ID;
	type: string;
	/** A socket or timer that the handler created can outlive the attempt. */
	running: boolean;
}

// The key is global because a bundled agent and its handler modules may load separate copies of the SDK.
const key = Symbol.for("orrery.currentJob");
const globals = globalThis as { [key]?: AsyncLocalStorage<CurrentJob> };
globals[key] ??= new AsyncLocalStorage();
const current = globals[key];

/** Runs an attempt, so that clients can recognize the submissions of its handler. */
export async function withCurrentJob<T>(id: ID, type: string, run: () => Promise<T>): Promise<T> {
	const job = { id, type, running: true };
	try {
		return await current.run(job, run);
	} finally {
		job.running = false;
	}
}

/** Throws if a handler's submission has returned the handler's own job, which would silently end a chain of jobs. */
export function checkNotCurrentJob(id: ID | undefined, type?: string): void {
	const job = current.getStore();
	// The type rules out most jobs that have the same ID in another cluster.
	const isOwnJob = job?.running && job.id === id && job.type === (type ?? job.type);
	if (isOwnJob) {
		const fix = 'use job.continueAsNew, another idempotency key, or unique with onConflict: "replace"';
		throw new JobError(`job ${id} submitted a duplicate of itself, so no job was created; ${fix}`, { permanent: true });
	}
}
