"""Copies the log records of a running task to its job. It runs in the pool's processes."""

from __future__ import annotations

import contextlib
import logging
import pickle
import socket
from contextvars import ContextVar
from typing import Any

from .. import _text
from ..job import level_name
from .messages import MAX_LOG_DATAGRAM

# The message property with the path of the agent's log socket.
SOCKET_PROPERTY = "orrery_log_socket"

_SEND_TIMEOUT = 1.0  # seconds
_MAX_TEXT = MAX_LOG_DATAGRAM // 2  # bytes

# The properties of the running task's message.
_properties: ContextVar[dict[str, Any] | None] = ContextVar("properties", default=None)


class _Handler(logging.Handler):
    def emit(self, record: logging.LogRecord) -> None:
        properties = _properties.get()
        # The job already has the outcome that the tracer logs.
        if properties is None or record.name == "celery.app.trace" or hasattr(record, "_orrery_logged"):
            return
        record._orrery_logged = True

        # The worker's own handlers still get the record, and report a wrong format string.
        with contextlib.suppress(Exception), socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sock:
            text = _text.truncate(self.format(record), _MAX_TEXT)
            sock.settimeout(_SEND_TIMEOUT)
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 2 * MAX_LOG_DATAGRAM)  # the default on macOS is 2 KiB
            sock.connect(properties[SOCKET_PROPERTY])
            sock.send(pickle.dumps((properties["delivery_tag"], level_name(record.levelno), text)))


_handler = _Handler()


def start_capture(task: Any, **_: Any) -> None:
    """Receives the task_prerun signal. A task that another task calls with apply() logs to the same job."""
    if SOCKET_PROPERTY in (task.request.properties or ()):
        _properties.set(task.request.properties)
        # Celery replaces the handlers in each new pool process, and its task loggers do not propagate.
        logging.getLogger().addHandler(_handler)
        logging.getLogger("celery.task").addHandler(_handler)


def stop_capture(task: Any, **_: Any) -> None:
    """Receives the task_postrun signal."""
    if SOCKET_PROPERTY in (task.request.properties or ()):
        _properties.set(None)
