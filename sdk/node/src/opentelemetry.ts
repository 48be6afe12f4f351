// Traces clients and handlers with OpenTelemetry. Requires the @opentelemetry/api package.

import { provideRequire } from "./bundle.js";

const removeRequire = provideRequire(); // this file compiles to CommonJS, so the modules below load afterward

import {
	context,
	isSpanContextValid,
	ROOT_CONTEXT,
	SpanKind,
	SpanStatusCode,
	trace,
	type Context,
	type Span,
} from "@opentelemetry/api";

import { onWorkerExit } from "./agent/host/hooks.js";
import { isFailure } from "./agent/outcomes.js";
import { markerVariable } from "./agent/worker/process-tree.js";
import { OrreryError } from "./errors.js";
import { withTimeout } from "./timers.js";
import { tracing, type TracingHooks } from "./tracing.js";

/** How long an exiting worker waits for the exporter, in milliseconds. */
const flushTimeout = 500;

/**
 * Traces every client and agent in this process with the global tracer provider. Module handlers run
 * in worker processes, so call it in a file that those load too. See docs/sdks/tracing.md.
 */
export function instrument(): void {
	if (process.env[markerVariable]) {
		onWorkerExit(flush); // in the application's process, a stalled export would delay the exit
	}
	tracing.hooks = { traceparent: () => traceparentOf(trace.getActiveSpan()), send: traceSend, process: traceProcess };
}

const traceSend: TracingHooks["send"] = async (submission, submit) => {
	if (submission.traceparent) {
		return submit(submission);
	}

	const span = startSpan("send", submission, context.active());
	try {
		const traceparent = traceparentOf(span);
		const job = await submit(traceparent ? { ...submission, traceparent } : submission);
		span.setAttributes({ "messaging.message.id": job.id, "messaging.destination.name": job.queue });
		return job;
	} catch (error) {
		markFailed(span, error instanceof OrreryError ? error.code : "error");
		throw error;
	} finally {
		span.end();
	}
};

const traceProcess: TracingHooks["process"] = async ({ dispatch, call }, run) => {
	// An untraced job must not join the span that was active when the agent started.
	const span = startSpan("process", dispatch ?? call!, ROOT_CONTEXT);
	span.setAttributes({
		"messaging.message.id": dispatch?.job,
		"messaging.destination.name": dispatch?.queue,
		"orrery.job.attempt": dispatch?.attempt,
	});

	const outcome = await context.with(trace.setSpan(ROOT_CONTEXT, span), run);
	if (isFailure(outcome)) {
		markFailed(span, outcome.error.kind);
	}
	span.setAttribute("orrery.outcome", outcome?.outcome ?? "lost").end();
	return outcome;
};

/** Starts a span whose parent is the job's traceparent, or else the span in `base`. */
function startSpan(
	operation: "send" | "process",
	job: { type: string; traceparent?: string | undefined },
	base: Context,
): Span {
	const [, traceId = "", spanId = "", flags = ""] = job.traceparent?.split("-") ?? [];
	const parent = { traceId, spanId, traceFlags: parseInt(flags, 16), isRemote: true };
	const parentContext = isSpanContextValid(parent) ? trace.setSpanContext(base, parent) : base;

	const attributes = {
		"messaging.system": "orrery",
		"messaging.operation.name": operation,
		"messaging.operation.type": operation,
		"orrery.job.type": job.type,
	};
	const kind = operation === "send" ? SpanKind.PRODUCER : SpanKind.CONSUMER;
	return trace.getTracer("orrery").startSpan(`${operation} ${job.type}`, { kind, attributes }, parentContext);
}

/** Orrery stores W3C trace contexts, whichever propagators the application has configured. */
function traceparentOf(span: Span | undefined): string | undefined {
	const spanContext = span?.spanContext();
	if (!spanContext || !isSpanContextValid(spanContext)) {
		return undefined;
	}
	const { traceId, spanId, traceFlags } = spanContext;
	return `00-${traceId}-${spanId}-${traceFlags.toString(16).padStart(2, "0")}`;
}

/** The error's message is omitted, because it may contain a secret. */
function markFailed(span: Span, kind: string): void {
	span.setAttribute("error.type", kind).setStatus({ code: SpanStatusCode.ERROR });
}

/** The methods that the API's proxy and the SDK's provider add to TracerProvider. */
interface Provider {
	getDelegate?(): Provider;
	forceFlush?(): Promise<void>;
}

async function flush(): Promise<void> {
	const provider = trace.getTracerProvider() as Provider;
	const delegate = provider.getDelegate?.() ?? provider;
	await withTimeout(flushTimeout, Promise.resolve(delegate.forceFlush?.()));
}

removeRequire();
