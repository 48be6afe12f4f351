import { nextTick, queueMicrotask } from "../../real-time.js";

/** What the async stack trace shows about the code that waits for a step. It only affects how soon a job is suspended. */
export interface Callers {
	/** Whether the trace leads to `RunningJob.callOrreryHandler`. It ends early at a promise that has settled or has several reactions. */
	awaited: boolean;
	/** Whether the trace passes through Promise.all or a similar method. */
	combined: boolean;
}

/** Inspects the async stack trace. Await it from the async function that the handler awaits. */
export async function inspectCallers(): Promise<Callers> {
	if (process.versions["bun"]) {
		// Bun's traces omit Promise.all, so any step may have a sibling branch.
		return { awaited: false, combined: true };
	}

	// The chain of promises is complete only when no microtask is left. A tick that is
	// requested from a microtask runs at that point.
	await new Promise((resolve) => queueMicrotask(() => nextTick(resolve)));

	const limit = Error.stackTraceLimit;
	Reflect.set(Error, "stackTraceLimit", 64);
	// A formatter such as source-map-support, which Jest 29 installs, drops the frames of Promise.all.
	const format: unknown = Reflect.get(Error, "prepareStackTrace");
	Reflect.set(Error, "prepareStackTrace", (_: Error, frames: unknown[]) => frames.join("\n"));
	const [stack = "", outer] = String(new Error().stack).split("callOrreryHandler");
	Reflect.set(Error, "stackTraceLimit", limit);
	Reflect.set(Error, "prepareStackTrace", format);

	return { awaited: outer !== undefined, combined: /\bPromise\.(all|allSettled|any) \(index/.test(stack) };
}
