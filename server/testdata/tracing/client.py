"""Runs a workflow inside a span, and prints the trace ID."""

import orrery.opentelemetry
from opentelemetry import trace
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor

provider = TracerProvider()
provider.add_span_processor(BatchSpanProcessor(OTLPSpanExporter()))
trace.set_tracer_provider(provider)
orrery.opentelemetry.instrument()

with trace.get_tracer("shop").start_as_current_span("checkout") as span:
    client = orrery.Client()
    client.wait_run(client.start_run("order").id, timeout=90)
    print(trace.format_trace_id(span.get_span_context().trace_id))
