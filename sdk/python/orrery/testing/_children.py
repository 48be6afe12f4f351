"""Finds the handlers of a test's children, and converts their submissions and outcomes."""

from __future__ import annotations

import base64
import contextlib
import copy
import enum
from collections.abc import Callable, Mapping
from typing import Any

from pydantic_core import to_jsonable_python

from .. import _tagged, _text
from .._agent.worker.handlers import is_async
from .._client.submission import POSITIONAL_KEY
from .._tasks.task import Task
from ..outcomes import ChildError, RecordedError

Fakes = Mapping[Any, Callable[..., Any]]  # by task, job type or workflow name

# The fields of a submission that run_handler accepts.
JOB_FIELDS = (
    "id",
    "type",
    "payload",
    "queue",
    "priority",
    "max_attempts",
    "metadata",
    "tags",
    "correlation_id",
    "retry",
)

_DETACHED_ONLY = ("unique", "debounce", "collect", "idempotency_key", "depends_on", "batch")


def child_handlers(parent: object, fakes: Fakes) -> dict[str, Any]:
    """Returns the task or handler for each type of child."""
    handlers: dict[str, Any] = dict(parent._original._app_tasks) if isinstance(parent, Task) else {}
    for key, fake in fakes.items():
        if isinstance(key, Task):
            handlers[key.name] = fake if isinstance(fake, Task) else _fake_handler(key, fake)
        else:
            handlers[key] = fake
    return handlers


def _fake_handler(task: Task[..., Any], fake: Callable[..., Any]) -> Callable[[Any], Any]:
    definition = copy.copy(task._definition)
    definition.codec = task._definition.codec  # the real task's annotations apply
    definition.function, definition.is_async = fake, is_async(fake)
    return definition.handler()


def encode_outcome(value: Any) -> dict[str, Any]:
    """Converts a value of HandlerResult.steps to the protocol's format."""
    if isinstance(value, ChildError):
        return {"error": dict(value._record), "child": value.child, "index": value.index}
    if isinstance(value, RecordedError):
        return {"error": dict(value._record)}
    if isinstance(value, bytes):
        return {"result": base64.b64encode(value).decode(), "binary": True}
    if isinstance(value, list) and any(isinstance(item, (bytes, ChildError)) for item in value):
        return {}  # a map, which reads its results separately

    # The test may have written a value such as a datetime or a model, instead of its recorded form.
    for form in () if isinstance(value, enum.Enum) else (value, _tagged.tag(value)):
        with contextlib.suppress(TypeError):
            return {"result": _text.decode_json(_text.encode_json(form))}
    return {"result": to_jsonable_python(value, by_alias=False)}


def find_detached_option(bodies: list[dict[str, Any]]) -> str | None:
    """Describes the first option that a node would reject in children that their parent waits for."""
    for body in bodies:
        for name in filter(body.get, _DETACHED_ONLY):
            return f"{body['type']} has the option {name}, which only a detached job can have"
    return None


def inherit(child: dict[str, Any], parent: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the fields of an awaited child, with its parent's correlation ID and metadata."""
    metadata = {key: value for key, value in parent.get("metadata", {}).items() if key != POSITIONAL_KEY}
    correlation_id = child.get("correlation_id") or parent.get("correlation_id", "")
    return {**child, "metadata": metadata | child.get("metadata", {}), "correlation_id": correlation_id}


def decode_result(outcome: dict[str, Any]) -> Any:
    return base64.b64decode(outcome["result"]) if outcome.get("binary") else outcome.get("result")


def job_fields(body: dict[str, Any]) -> dict[str, Any]:
    if "workflow" in body:
        body = {"type": body["workflow"], "payload": body.get("input")}
    elif "payload_bytes" in body:
        body["payload"] = base64.b64decode(body["payload_bytes"])
    return {name: body[name] for name in JOB_FIELDS if name in body}
