"""Runs an agent, or a client that runs a workflow inside a span and prints the trace ID."""

import contextlib
import sys

import orrery.opentelemetry
from opentelemetry import trace
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor

provider = TracerProvider()
provider.add_span_processor(SimpleSpanProcessor(OTLPSpanExporter()))
trace.set_tracer_provider(provider)
orrery.opentelemetry.instrument()

agent = orrery.Agent()


@agent.handler("python.leaf")
def leaf(job):
    if job.payload == "fail":
        raise orrery.Failure("hunter2", kind="broken", permanent=True)


@agent.handler("python.parent")
def parent(job):
    client = orrery.Client()
    client.submit("python.leaf", "fail")
    with contextlib.suppress(orrery.Invalid):
        client.submit(orrery.Submission("python.leaf", queue="not valid"))
    job.step("call", lambda: client.invoke("python.leaf", "ok"))
    job.detach("child", orrery.Submission("python.leaf", "ok"))
    job.durable_sleep("sleep", 3600)


if sys.argv[1] == "agent":
    agent.run()
else:
    with trace.get_tracer("shop").start_as_current_span("checkout") as span:
        client = orrery.Client()
        client.wait_run(client.start_run("order").id, timeout=90)
        print(trace.format_trace_id(span.get_span_context().trace_id))
