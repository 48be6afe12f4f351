"""Copies the log records of a running task to its job. It runs in the pool's processes."""

from __future__ import annotations

import contextlib
import logging
import pickle
import socket
import sys
from contextvars import ContextVar
from typing import Any

from celery.utils.log import LoggingProxy

from .. import _text
from ..job import level_name
from .messages import MAX_LOG_DATAGRAM
from .redraws import RedrawFilter

# The message property with the path of the agent's log socket.
SOCKET_PROPERTY = "orrery_log_socket"

_SEND_TIMEOUT = 1.0  # seconds
_MAX_TEXT = MAX_LOG_DATAGRAM // 2  # bytes


class _TaskLog:
    """The log of the job whose message has the given properties."""

    def __init__(self, properties: dict[str, Any]) -> None:
        self._properties = properties
        self.output = RedrawFilter(self.send)

    def send(self, text: str, level: str) -> None:
        with contextlib.suppress(Exception), socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sock:
            sock.settimeout(_SEND_TIMEOUT)
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 2 * MAX_LOG_DATAGRAM)  # the default on macOS is 2 KiB
            sock.connect(self._properties[SOCKET_PROPERTY])
            sock.send(pickle.dumps((self._properties["delivery_tag"], level, _text.truncate(text, _MAX_TEXT))))


_task_log: ContextVar[_TaskLog | None] = ContextVar("task_log", default=None)


class _Handler(logging.Handler):
    def emit(self, record: logging.LogRecord) -> None:
        task_log = _task_log.get()
        # The job already has the outcome that the tracer logs.
        if task_log is None or record.name == "celery.app.trace" or hasattr(record, "_orrery_logged"):
            return
        record._orrery_logged = True

        write = task_log.output.write if record.name == "celery.redirected" else task_log.send
        # The worker's own handlers still get the record, and report a wrong format string.
        with contextlib.suppress(Exception):
            write(self.format(record), level_name(record.levelno))


_handler = _Handler()


def _detect_line_ends(stream: Any) -> None:
    """Celery's stream strips a final newline, without which a finished line looks like a progress bar's state."""
    if not isinstance(stream, LoggingProxy) or "write" in vars(stream):
        return

    def write(data: str | bytes) -> Any:
        written = type(stream).write(stream, data)
        if isinstance(data, str | bytes) and data[-1:] in ("\n", b"\n") and (task_log := _task_log.get()):
            task_log.output.end_line()
        return written

    stream.write = write


def start_capture(task: Any, **_: Any) -> None:
    """Receives the task_prerun signal. A task that another task calls with apply() logs to the same job."""
    if SOCKET_PROPERTY in (task.request.properties or ()):
        _task_log.set(_TaskLog(task.request.properties))
        _detect_line_ends(sys.stdout)
        _detect_line_ends(sys.stderr)
        # Celery replaces the handlers in each new pool process, and its task loggers do not propagate.
        logging.getLogger().addHandler(_handler)
        logging.getLogger("celery.task").addHandler(_handler)


def stop_capture(task: Any, **_: Any) -> None:
    """Receives the task_postrun signal."""
    if SOCKET_PROPERTY in (task.request.properties or ()) and (task_log := _task_log.get()):
        task_log.output.end_line()
        _task_log.set(None)
