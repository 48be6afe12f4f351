"""Tasks that write their spans to the file SPANS_FILE, but only when the spans are flushed."""

from __future__ import annotations

import os
import subprocess
import threading
from collections.abc import Sequence

from opentelemetry import trace
from opentelemetry.sdk.trace import ReadableSpan, TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor, SpanExporter, SpanExportResult

import orrery.opentelemetry


class FileExporter(SpanExporter):
    def export(self, spans: Sequence[ReadableSpan]) -> SpanExportResult:
        if not os.environ["SPANS_FILE"]:
            threading.Event().wait()  # like a collector that hangs
        with open(os.environ["SPANS_FILE"], "a") as file:
            file.write("".join(span.to_json(indent=None) + "\n" for span in spans))
        return SpanExportResult.SUCCESS


provider = TracerProvider()
provider.add_span_processor(BatchSpanProcessor(FileExporter(), schedule_delay_millis=3_600_000))
trace.set_tracer_provider(provider)
orrery.opentelemetry.instrument()
orrery.opentelemetry._FLUSH_TIMEOUT = 30 if os.environ["SPANS_FILE"] else 0.1

app = orrery.App()


@app.task(name="outer")
async def outer() -> int:
    return (await inner.enqueue_async()).id


@app.task(name="inner", max_attempts=1)
def inner() -> None:
    with trace.get_tracer("test").start_as_current_span("query"):
        subprocess.Popen(["sleep", "600"])  # makes the agent kill this worker
    raise ValueError("the password is hunter2")
