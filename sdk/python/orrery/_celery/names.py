"""Converts Celery's task and queue names to valid job types and queue names."""

from __future__ import annotations

import hashlib
import re

# The call type that carries Celery's remote control commands.
CONTROL_TYPE = "celery.control"

_PREFIX = "celery:"
_MAX_NAME = 200
_MAX_READABLE = 150  # the characters of an invalid name that remain in the escaped name
_PRIVILEGED = re.compile(r"exec|http|(file|service|system|agent)\..*")


def job_type(task: str) -> str:
    """Returns the type of a task's jobs. Submitting it needs no special permission."""
    if _is_plain(task) and (task == CONTROL_TYPE or _PRIVILEGED.fullmatch(task)):
        return _escape(task)
    return queue_name(task)


def queue_name(queue: str) -> str:
    """Returns the name of a Celery queue in Orrery."""
    return queue if _is_plain(queue) else _escape(queue)


def _is_plain(name: str) -> bool:
    """Reports whether a name is valid in Orrery and cannot be confused with an escaped name."""
    return (
        len(name) <= _MAX_NAME
        and not name.startswith(_PREFIX)
        and all(re.fullmatch(r"[\w.:@-]+", part, re.ASCII) and part not in (".", "..") for part in name.split("/"))
    )


def _escape(name: str) -> str:
    readable = re.sub(r"[^A-Za-z0-9._-]+", "-", name)[:_MAX_READABLE]
    if readable == name:
        return _PREFIX + name
    return f"{_PREFIX}{readable}:{hashlib.sha256(name.encode(errors='surrogatepass')).hexdigest()[:8]}"
