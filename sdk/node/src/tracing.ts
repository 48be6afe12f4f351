import type { Outcome } from "./agent/outcomes.js";
import type { Call, Dispatch } from "./agent/protocol.js";
import type { Job, Submission } from "./types.js";

/** The hooks through which "@orrery-io/sdk/opentelemetry" traces the client and the agent. */
export interface TracingHooks {
	/** Returns the W3C trace context of the active span, if there is one. */
	traceparent(): string | undefined;
	/** Calls `submit` in a new span, which becomes the job's parent, unless the job has one already. */
	send(submission: Submission, submit: (submission: Submission) => Promise<Job>): Promise<Job>;
	/** Runs a handler in a new span. */
	process(
		assignment: { dispatch?: Dispatch | undefined; call?: Call | undefined },
		run: () => Promise<Outcome | undefined>,
	): Promise<Outcome | undefined>;
}

// The key is global because a bundled agent and its handler modules may load separate copies of the SDK.
const key = Symbol.for("orrery.tracing");
const globals = globalThis as { [key]?: { hooks?: TracingHooks } };
globals[key] ??= {};

/** Holds the hooks of this thread. They are undefined unless the application has called `instrument`. */
export const tracing = globals[key];

/** Returns headers or a submission with the active span as their parent, unless they have one already. */
export function withTraceparent<T extends object>(carrier: T): T {
	const traceparent = tracing.hooks?.traceparent();
	return traceparent && !(carrier as Partial<Submission>).traceparent ? { ...carrier, traceparent } : carrier;
}
