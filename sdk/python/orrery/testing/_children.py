"""Runs a handler's children in a unit test."""

from __future__ import annotations

import asyncio
import base64
import copy
import itertools
from collections.abc import Callable, Mapping
from typing import Any

from .. import _text
from .._agent.worker.handlers import is_async
from .._agent.worker.offline import OfflineBackend
from .._agent.worker.steps import Call, describe_failure
from .._tasks.task import Task
from ..job import _complete
from ..outcomes import ChildError, StepError, StopReason

Fakes = Mapping[Any, Callable[..., Any]]  # by task, job type or workflow name

# The fields of a submission that a handler can read from its job.
JOB_FIELDS = ("id", "type", "payload", "queue", "priority", "max_attempts", "metadata", "tags", "correlation_id")

_child_ids = itertools.count(1_000_001)  # above the IDs of a JobRecorder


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
    if isinstance(value, (StepError, ChildError)):
        error = {name: getattr(value, name) for name in ("kind", "message", "exit_code", "http_status")}
        return {"error": error, "child": getattr(value, "child", 0), "index": getattr(value, "index", 0)}
    if isinstance(value, bytes):
        return {"result": base64.b64encode(value).decode(), "binary": True}
    if isinstance(value, list) and any(isinstance(item, (bytes, ChildError)) for item in value):
        return {}  # a map, which reads its results separately
    return {"result": _text.decode_json(_text.encode_json(value))}


class ParentBackend(OfflineBackend):
    """Runs children with `run` or `run_async`, which work like run_handler."""

    def __init__(self, handlers: Mapping[str, Any], run: Callable[..., Any], run_async: Call) -> None:
        super().__init__()
        self.values: dict[str, Any] = {}  # of child steps and of the steps from earlier attempts
        self.children: dict[str, list[Any]] = {}  # HandlerResults by step name
        self._handlers, self._run, self._run_async = handlers, run, run_async
        self._jobs: dict[str, list[dict[str, Any]]] = {}
        self._last_step = ""

    def kept_values(self, error: BaseException | None) -> dict[str, Any]:
        """Returns `values` without the step that a retry after `error` would run again."""
        repeated = error.step if isinstance(error, ChildError) and error.step == self._last_step else None
        return {name: value for name, value in self.values.items() if name != repeated}

    def _perform(self, *operation: Any) -> Any:
        async def run(handler: Any, **fields: Any) -> Any:
            return self._run(handler, **fields)

        match operation:
            case "steps.create_children", *args:
                return _complete(self._create(run, *args))
            case "steps.read", name, offset:
                assert not offset and self.values[name], f"steps[{name!r}] needs a result for each child of the map"
                return [encode_outcome(value) for value in self.values[name]]
            case "steps.record" | "steps.wait", name, _:
                self._last_step = name
        return super()._perform(*operation)

    async def call_async(self, method: str, *args: Any) -> Any:
        if method != "steps.create_children":
            return await super().call_async(method, *args)
        ack = await self._create(self._run_async, *args)
        if self.stop_cause is not None:
            raise asyncio.CancelledError
        return ack

    async def _create(self, run: Call, name: str, request: dict[str, Any], offset: int, page: bytes) -> dict[str, Any]:
        jobs = self._jobs.setdefault(name, [])
        jobs += map(_job_fields, _text.decode_json(page))
        if len(jobs) < request["count"]:
            return {"created": len(jobs)}
        attempts = self.children[name] = []
        for index, job in enumerate(jobs):
            if job["type"] not in self._handlers:
                return {"reason": f"the test has no handler for {job['type']!r}; add one to `children`"}
            attempts.append(attempt := await run(self._handlers[job["type"]], **job))
            if request["kind"] == "detach":
                return self._finish(name, job["id"])
            if request["kind"] != "map" and attempt.outcome == "completed":
                return self._finish(name, attempt.result, index)
        return self._decide(name, request)

    def _decide(self, name: str, request: dict[str, Any]) -> dict[str, Any]:
        """Ends a map, or a step in which no child succeeded."""
        values = []
        for index, (job, attempt) in enumerate(zip(self._jobs[name], self.children[name])):
            if attempt.outcome == "completed":
                values.append(attempt.result)
            elif attempt.outcome != "suspended":
                values.append(ChildError(name, describe_failure(attempt.error), job["id"], index))
            elif "timeout_ms" in request:
                return self._finish(name, ChildError(name, {"kind": "timeout", "message": "the step timed out"}))
            else:
                self.awaited_signal, self.stop_cause = attempt.awaited_signal, StopReason.SUSPENDED
                return {}
        return self._finish(name, values if request["kind"] == "map" else values[0])

    def _finish(self, name: str, value: Any, index: int = 0) -> dict[str, Any]:
        self.values[name], self._last_step = value, name
        return {"outcome": {"index": index, **encode_outcome(value)}}


def _job_fields(body: dict[str, Any]) -> dict[str, Any]:
    if "workflow" in body:
        body = {"type": body["workflow"], "payload": body.get("input")}
    elif "payload_bytes" in body:
        body["payload"] = base64.b64decode(body["payload_bytes"])
    return {name: body[name] for name in JOB_FIELDS if name in body} | {"id": next(_child_ids)}
