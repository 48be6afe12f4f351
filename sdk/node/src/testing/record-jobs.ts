import { AsyncLocalStorage } from "node:async_hooks";

import { interception, type Responder } from "../client/interception.js";
import { MemoryRecorder, type JobRecorder } from "./job-recorder.js";

/** Selects the recorder of the test that makes a request. */
class Router {
	readonly #scope = new AsyncLocalStorage<MemoryRecorder>();
	/** The recorders whose functions are running. */
	readonly #scoped = new Set<MemoryRecorder>();
	#unscoped: MemoryRecorder | undefined;

	start(): JobRecorder {
		this.#unscoped = new MemoryRecorder();
		return this.#unscoped;
	}

	async run(action: (jobs: JobRecorder) => unknown): Promise<JobRecorder> {
		const recorder = new MemoryRecorder();
		this.#scoped.add(recorder);
		try {
			await this.#scope.run(recorder, action, recorder);
			return recorder;
		} finally {
			this.#scoped.delete(recorder);
		}
	}

	responder(): Responder | undefined {
		const recorder = this.#select();
		return recorder?.stopped ? undefined : recorder?.respond;
	}

	#select(): MemoryRecorder | undefined {
		const own = this.#scope.getStore();
		if (own && this.#scoped.has(own)) {
			return own;
		}

		// The caller may be an HTTP server that was started before the test.
		if (this.#scoped.size > 1) {
			throw new Error(
				"several tests are recording jobs, and this request belongs to none of them; start your server inside the function that you pass to recordJobs, or run the tests one at a time",
			);
		}
		const [only] = this.#scoped;
		if (only) {
			return only;
		}

		if (this.#unscoped && !this.#unscoped.stopped) {
			return this.#unscoped;
		}
		// An enqueue that the function did not await must not reach a real cluster.
		return own;
	}
}

/**
 * Makes every client record its jobs instead of sending them, until you call `stop` or start the next
 * recorder. Clients of a node from `startTestNode` are not affected.
 *
 * Recorded jobs never run and are not deduplicated. You can find, get and cancel them. Other requests throw.
 */
export function recordJobs(): JobRecorder;
/** Records the jobs that `action` enqueues, and resolves when it has finished. Concurrent tests need this form. */
export function recordJobs(action: (jobs: JobRecorder) => unknown): Promise<JobRecorder>;
export function recordJobs(action?: (jobs: JobRecorder) => unknown): JobRecorder | Promise<JobRecorder> {
	interception.router ??= new Router();
	const router = interception.router as Router;
	return action ? router.run(action) : router.start();
}
