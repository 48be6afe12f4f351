"""Helpers for testing handlers and tasks. For pytest fixtures, see orrery.pytest_plugin."""

from ._handlers import HandlerResult, LogLine, run_handler, run_handler_async

__all__ = ["HandlerResult", "LogLine", "run_handler", "run_handler_async"]
