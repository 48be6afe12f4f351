import { hasSecrets, hiddenMessage, loggable, mask, redact } from "../secrets.js";
import type { RunningJob } from "./job.js";

type ErrorHook = (error: unknown, job: RunningJob) => unknown;

/** The functions of `@sentry/node` that {@link useSentry} calls. */
interface Sentry {
	withIsolationScope<T>(run: () => T): T;
	captureException(error: unknown): unknown;
	flush(): unknown;
	getClient(): SentryClient | undefined;
}

interface SentryClient {
	on(hook: "beforeEnvelope", callback: (envelope: Envelope) => void): unknown;
}

/** A request to Sentry. An item's header has a length if the item is an attachment. */
type Envelope = [header: unknown, items: [header: Record<string, unknown>, payload: unknown][]];

const empty = {
	sentry: undefined as Sentry | undefined,
	error: new Set<ErrorHook>(),
	exit: new Set<() => unknown>(),
	pending: new Set<Promise<unknown>>(),
};

// The key is global because a bundled agent and its handler modules may load separate copies of the SDK.
const key = Symbol.for("orrery.hooks");
const shared = globalThis as { [key]?: typeof empty };
shared[key] ??= empty;
const hooks = shared[key];

/**
 * Registers a function that receives the error of each handler that fails or times out in this process,
 * and of each failed attempt of a step's function.
 * It is not called for snoozes, suspensions and cancellations, or if the process crashes or is killed.
 * If it returns a promise, the process waits for that promise before its {@link onWorkerExit} hooks.
 *
 * For module handlers, call `onError` in a file that the worker processes load.
 */
export function onError(hook: ErrorHook): void {
	hooks.error.add(hook);
}

/**
 * Registers a function that runs before this worker process exits. In the agent's own process, it runs
 * when `Agent.run` finishes. Hooks may be async, run in reverse order of registration, and share the
 * agent's `stopGrace`. If one throws, the error is printed and the others still run.
 */
export function onWorkerExit(hook: () => unknown): void {
	hooks.exit.add(hook);
}

/**
 * Sends the errors that {@link onError} describes to Sentry, and gives each job its own Sentry user, tags
 * and breadcrumbs. Call it once, with the `@sentry/node` module (version 8 or later).
 * If the job has secrets, Sentry receives only the error's name and stack frames. In all other events,
 * each string that contains a secret is replaced.
 */
export function useSentry(sentry: Sentry): void {
	hooks.sentry = sentry;
	onError((error, job) => {
		sentry.captureException(hasSecrets(job) ? redact(error, hiddenMessage) : error);
		return sentry.flush();
	});
}

let maskedClient: SentryClient | undefined;

function maskEnvelope([, items]: Envelope): void {
	for (const item of items.filter(([header]) => header.length === undefined)) {
		item[1] = mask(item[1]);
	}
}

export function withSentryScope<T>(run: () => T): T {
	const client = hooks.sentry?.getClient(); // Sentry.init may follow useSentry
	if (client !== maskedClient) {
		maskedClient = client;
		client?.on("beforeEnvelope", maskEnvelope);
	}
	return hooks.sentry ? hooks.sentry.withIsolationScope(run) : run();
}

export function runErrorHooks(error: unknown, job: RunningJob): void {
	for (const hook of hooks.error) {
		const done = guard("onError", () => hook(error, job)).finally(() => hooks.pending.delete(done));
		hooks.pending.add(done);
	}
}

/** Runs the exit hooks, and then flushes stdout and stderr. It never rejects. */
export async function runExitHooks(): Promise<void> {
	await Promise.all(hooks.pending);
	for (const hook of [...hooks.exit].reverse()) {
		await guard("onWorkerExit", hook);
	}

	for (const stream of [process.stdout, process.stderr]) {
		if (stream.writableLength > 0) {
			await new Promise((resolve) => stream.write("", resolve));
		}
	}
}

async function guard(name: string, hook: () => unknown): Promise<void> {
	try {
		await hook();
	} catch (error) {
		console.error(`orrery: an ${name} hook failed:`, loggable(error));
	}
}
