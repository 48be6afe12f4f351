// A handler whose process writes its spans to the file SPANS_FILE, but only when they are flushed.

import { appendFileSync } from "node:fs";

import { context, trace } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import { BatchSpanProcessor, type SpanExporter, TracerProvider } from "@opentelemetry/sdk-trace";
import type { RunningJob } from "@orrery-io/sdk";
import { instrument } from "@orrery-io/sdk/opentelemetry";

const exporter: SpanExporter = {
	export(spans, done) {
		const file = process.env["SPANS_FILE"];
		if (!file) {
			return; // like a collector that hangs
		}
		for (const span of spans) {
			const { name, attributes, status, events } = span;
			appendFileSync(
				file,
				`${JSON.stringify({ name, attributes, status, events, id: span.spanContext().spanId, parent: span.parentSpanContext?.spanId })}\n`,
			);
		}
		done({ code: 0 });
	},
	shutdown: async () => {},
};

const hour = 3_600_000;
export const provider = new TracerProvider({
	spanProcessors: [new BatchSpanProcessor({ exporter, scheduledDelayMillis: hour, exportTimeoutMillis: hour })],
});
context.setGlobalContextManager(new AsyncLocalStorageContextManager());
trace.setGlobalTracerProvider(provider);
instrument();

export default async function failOnce(job: RunningJob): Promise<void> {
	await Promise.resolve();
	trace.getTracer("test").startSpan(`query ${job.attempt}`).end();
	if (job.attempt === 1) {
		throw new Error("the password is hunter2");
	}
}
