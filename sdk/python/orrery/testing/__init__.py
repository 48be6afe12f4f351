"""Helpers for testing handlers and tasks. For pytest fixtures, see orrery.pytest_plugin."""

from ._handlers import HandlerResult, LogLine, run_handler, run_handler_async
from ._processes import temporary_node, temporary_worker
from ._recorder import JobRecorder

__all__ = [
    "HandlerResult",
    "JobRecorder",
    "LogLine",
    "run_handler",
    "run_handler_async",
    "temporary_node",
    "temporary_worker",
]
