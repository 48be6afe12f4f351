import { createRequire, findPackageJSON } from "node:module";
import { pathToFileURL } from "node:url";

import type { Task } from "../../task.js";
import { mayIgnore, trackUnawaited } from "../../promises.js";
import { describe, PayloadRejected } from "../outcomes.js";
import { RunningJob } from "./job.js";

/**
 * Runs one attempt of a job, or serves a call. The return value becomes the result, which may be up
 * to 1 MiB. A Uint8Array is stored as binary data, and other values are encoded as JSON. Throwing
 * fails the attempt.
 */
export type Handler<Payload = unknown, Result = unknown> = (job: RunningJob<Payload>) => Result | Promise<Result>;

/** The type of a task's handler, as in `HandlerOf<typeof resize>`. Use it for the default export of a module handler. */
export type HandlerOf<T> = T extends Task<infer Payload, infer Result, never> ? Handler<Payload, Result> : never;

/**
 * Wraps every handler. Middleware can inspect the job and change the handler's result or error. To
 * skip the handler, return without calling `next`. If the middleware returns while the handler is
 * still running, the attempt ends only when the handler has returned too. If the middleware
 * ignores the promise from `next`, or returns nothing before that promise settles, the handler's result
 * or error applies.
 *
 * If the attempt ends while the handler is waiting for a step, `next` rejects. For a suspension, the error is
 * a `StopError` with the reason "suspended". The middleware then has two seconds to release its resources,
 * and cannot change the outcome.
 */
export type Middleware = (job: RunningJob, next: () => Promise<unknown>) => unknown;

/** Validates a payload and returns the value to pass to the handler. */
export type Parser<Payload = unknown> = (payload: unknown) => Payload | Promise<Payload>;

/** Wraps a handler in its payload validation, and then in the middleware. */
export function compose(handler: Handler, parse: Parser | undefined, middleware: readonly Middleware[]): Handler {
	const checked = withStopCheck(handler);
	return middleware.reduceRight(withMiddleware, parse ? withParser(checked, parse) : checked);
}

/** Middleware wraps this check, so that it does not commit the work of a stopped handler. */
function withStopCheck(handler: Handler): Handler {
	return async (job) => {
		const result = await handler(job);
		RunningJob.rejectLateReturn(job);
		return result;
	};
}

function withParser(handler: Handler, parse: Parser): Handler {
	return async (job) => {
		try {
			(job as { payload: unknown }).payload = await parse(job.payload);
		} catch (cause) {
			throw new PayloadRejected(`invalid payload: ${describe(cause)}`, { kind: "bad_payload", cause });
		}
		return handler(job);
	};
}

function withMiddleware(handler: Handler, middleware: Middleware): Handler {
	return async (job) => {
		const started: Promise<unknown>[] = [];
		const unawaited = new Set<Promise<unknown>>();
		let running = 0;
		let returned = false;
		const { promise: finished, resolve: markFinished } = Promise.withResolvers<void>();

		const run = async () => {
			running++;
			try {
				return await RunningJob.cleanupOf(job).callNext(() => handler(job), finished);
			} finally {
				running--;
			}
		};

		const next = () => {
			if (returned) {
				return mayIgnore(() => Promise.reject(new Error("next was called after the middleware returned")));
			}
			const result = run();
			started.push(result);
			return trackUnawaited(result, unawaited);
		};

		try {
			const value = await middleware(job, next);
			returned = true;

			// Express-style middleware calls next() without awaiting it. That must not hide the handler's result or failure.
			const ignoredNext = unawaited.size > 0;
			const returnedEarly = running > 0 && value === undefined;
			if (ignoredNext || returnedEarly) {
				const result = await started.at(-1);
				return value === undefined ? result : value;
			}
			return value;
		} finally {
			returned = true;
			markFinished();
			await Promise.allSettled(started);
		}
	};
}

/** The exports of a handler or middleware module. */
interface Exports<Default> {
	default: Default;
	parse?: Parser;
}

/**
 * Reports whether a file is CommonJS TypeScript for which a loader, such as ts-node/register, has
 * hooked `require`. An import would bypass that loader and only strip the types.
 */
function usesRequireHook(path: string): boolean {
	const isNode = !process.versions["bun"] && !process.versions["deno"];
	const load = createRequire(path);
	if (!isNode || !/\.(ts|tsx|cts)$/.test(path) || !load.extensions[".ts"]) {
		return false;
	}
	// Outside a package, findPackageJSON returns the path of the file itself.
	const manifest = findPackageJSON(pathToFileURL(path));
	return path.endsWith(".cts") || !manifest?.endsWith("package.json") || load(manifest).type !== "module";
}

/** Loads an ES or CommonJS module whose default export is a function. */
export async function loadModule<Default>(path: string): Promise<Exports<Default>> {
	try {
		const loaded = usesRequireHook(path)
			? { default: createRequire(path)(path) }
			: await import(/* webpackIgnore: true */ /* @vite-ignore */ pathToFileURL(path).href);

		// For a CommonJS module, `loaded.default` is module.exports, which holds the named exports.
		const exports = { ...loaded, ...loaded.default } as Exports<Default>;
		if (typeof exports.default !== "function") {
			throw new TypeError("its default export must be a function");
		}
		return exports;
	} catch (cause) {
		throw new Error(`cannot load the module ${path}: ${describe(cause)}`, { cause });
	}
}

/** Replaces each path in a list of middleware with the module's default export. */
export function loadMiddleware(entries: readonly (Middleware | string)[]): Promise<Middleware[]> {
	return Promise.all(
		entries.map(async (entry) => (typeof entry === "string" ? (await loadModule<Middleware>(entry)).default : entry)),
	);
}
