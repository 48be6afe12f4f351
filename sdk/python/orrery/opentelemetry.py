"""Traces clients and handlers with OpenTelemetry. Requires the opentelemetry-api package.

See docs/sdks/tracing.md.
"""

from __future__ import annotations

import contextvars
import functools
import threading
from collections.abc import Mapping
from typing import Any

from opentelemetry import context, trace
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

from . import _tracing

__all__ = ["instrument"]

# Orrery stores W3C trace contexts, whichever propagators the application has configured.
_W3C = TraceContextTextMapPropagator()

# Seconds that an exiting worker waits for the exporter.
_FLUSH_TIMEOUT = 0.5


def instrument() -> None:
    """Traces every client and agent in this process with the global tracer provider.

    Call it before the agent starts.
    """
    _tracing.hooks = _Hooks()


class _Hooks(_tracing.Hooks):
    def __init__(self) -> None:
        self._tracer = trace.get_tracer("orrery")

    def inject(self, carrier: dict[str, Any]) -> None:
        if not carrier.get("traceparent"):
            _set_parent(carrier, trace.get_current_span())

    def start_send(self, submission: dict[str, Any]) -> _tracing.EndSpan:
        if submission.get("traceparent"):
            return super().start_send(submission)
        span = self._start("send", trace.SpanKind.PRODUCER, submission, context.get_current())
        _set_parent(submission, span)
        return functools.partial(_end, span)

    def start_process(self, message: Mapping[str, Any]) -> _tracing.EndSpan:
        # An untraced job must not join the span that was current when the agent started.
        span = self._start("process", trace.SpanKind.CONSUMER, message, context.Context())
        if "job" in message:
            _set_job(span, message["job"], message["queue"])
            span.set_attribute("orrery.job.attempt", message["attempt"])
        context.attach(trace.set_span_in_context(span))
        return functools.partial(_end, span)

    def flush(self) -> None:
        if force_flush := getattr(trace.get_tracer_provider(), "force_flush", None):
            # force_flush ignores its timeout while the exporter retries.
            thread = threading.Thread(target=force_flush, daemon=True)
            contextvars.Context().run(thread.start)  # the thread does not belong to a handler
            thread.join(_FLUSH_TIMEOUT)

    def _start(self, operation: str, kind: trace.SpanKind, job: Mapping[str, Any], base: context.Context) -> trace.Span:
        attributes = {
            "messaging.system": "orrery",
            "messaging.operation.name": operation,
            "messaging.operation.type": operation,
            "orrery.job.type": job.get("type", ""),
        }
        parent = _W3C.extract({"traceparent": job.get("traceparent", "")}, base)
        return self._tracer.start_span(f"{operation} {job.get('type')}", parent, kind, attributes)


def _set_parent(carrier: dict[str, Any], span: trace.Span) -> None:
    headers: dict[str, str] = {}
    _W3C.inject(headers, trace.set_span_in_context(span))
    if headers:
        carrier["traceparent"] = headers["traceparent"]


def _set_job(span: trace.Span, id: int, queue: str) -> None:
    span.set_attributes({"messaging.message.id": str(id), "messaging.destination.name": queue})


def _end(span: trace.Span, error_kind: str, job: Mapping[str, Any]) -> None:
    if "id" in job:
        _set_job(span, job["id"], job["queue"])
    if "outcome" in job:
        span.set_attribute("orrery.outcome", job["outcome"])
    if error_kind:  # the error's message is omitted, because it may contain a secret
        span.set_attribute("error.type", error_kind)
        span.set_status(trace.StatusCode.ERROR)
    span.end()
