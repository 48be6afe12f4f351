"""Helpers for testing handlers and tasks. For pytest fixtures, see orrery.pytest_plugin."""

from ._handlers import run_handler, run_handler_async
from ._processes import temporary_node, temporary_worker
from ._recorder import JobRecorder
from ._result import HandlerResult, LogLine
from ._simulation import After

__all__ = [
    "After",
    "HandlerResult",
    "JobRecorder",
    "LogLine",
    "run_handler",
    "run_handler_async",
    "temporary_node",
    "temporary_worker",
]
