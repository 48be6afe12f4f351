"""The hooks through which orrery.opentelemetry traces the client and the agent."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

# Ends a span. The arguments are the kind of error, or "" after a success, and the job's "id", "queue"
# or "outcome", if they were unknown when the span started.
EndSpan = Callable[[str, Mapping[str, Any]], None]


def _end_nothing(error_kind: str, job: Mapping[str, Any]) -> None:
    pass


class Hooks:
    """The default hooks, which do nothing."""

    def inject(self, carrier: dict[str, Any]) -> None:
        """Adds the current span's traceparent to headers or a submission, unless there is one already."""

    def start_send(self, submission: dict[str, Any]) -> EndSpan:
        """Starts a submission's span, and makes it the job's parent, unless the job has one already."""
        return _end_nothing

    def start_process(self, message: Mapping[str, Any]) -> EndSpan:
        """Starts the span for a dispatch or call message. It stays current until the context is discarded."""
        return _end_nothing

    def flush(self) -> None:
        """Exports the finished spans of a worker process that is about to end."""


hooks = Hooks()
