import type { Request } from "./endpoint.js";

/** Returns the decoded response to a request, in place of a node. */
export type Responder = (request: Request) => unknown;

interface Interception {
	/** Set by `recordJobs`. It returns undefined if the caller's requests go to a node. */
	router?: { responder(): Responder | undefined };
	/** Set by `runHandler`. Its store responds to a handler's requests if no recorder does. */
	simulation?: { getStore(): Responder | undefined };
	/** The addresses from `startTestNode`, which always receive their requests. */
	testNodes: Set<string>;
}

// The key is global because a test that resets its modules loads several copies of the SDK.
const key = Symbol.for("orrery.interception");
const globals = globalThis as { [key]?: Interception };
globals[key] ??= { testNodes: new Set() };

export const interception = globals[key];

/** Returns what takes the place of a node for the caller, if it is part of a test. */
export const currentResponder = (): Responder | undefined =>
	interception.router?.responder() ?? interception.simulation?.getStore();
