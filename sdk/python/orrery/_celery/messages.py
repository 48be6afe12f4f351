"""The messages between a Celery worker and its agent.

The processes exchange tuples, encoded as in _agent/channel.py. A tag identifies a delivery or a command.

From the worker:
    ("started", tag, whether Celery has acknowledged the message)
    ("finished", tag, Outcome)
    ("replies", tag, replies)
    ("drain",)
    ("return",), after which the worker starts none of the agent's tasks

To the worker:
    ("connected",)
    ("deliver", tag, message, Properties)
    ("stop", tag, whether the job was cancelled, as opposed to lost)
    ("command", tag, exchange, message)
    ("log", level, text)
    ("exit", error or "")
"""

from __future__ import annotations

from typing import Any, Literal, NamedTuple

MAX_LOG_DATAGRAM = 64 << 10  # bytes


class Config(NamedTuple):
    arguments: dict[str, Any]  # of both Agent and Client
    name: str
    queues: list[str]
    types: list[str]
    slots: int
    remote_control: bool
    log_level: int


class Properties(NamedTuple):
    type: str
    queue: str
    redelivered: bool
    interrupted: bool  # an earlier attempt was lost after Celery's early acknowledgment
    log_socket: str  # the path that receives the datagram (tag, level, text) for each log record


class Outcome(NamedTuple):
    # "retried" means that the task raised an exception, and Celery has sent its next try as a new job.
    state: Literal["completed", "failed", "retried", "requeued", "revoked"]
    text: str | None = None  # the result, or the error's message
    error_kind: str = ""
    traceback: str = ""
