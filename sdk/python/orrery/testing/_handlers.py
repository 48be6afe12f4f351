"""Runs a handler in a unit test, without a node."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import logging
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal, NamedTuple, cast

from .. import _text
from .._agent import result
from .._agent.worker.handlers import build_handler, is_async
from .._agent.worker.log_capture import capture_logging
from .._tasks.task import Task
from ..job import BlockingJob, Job, _current_job
from ..outcomes import Snooze, StepError, Stopped
from ._children import Fakes, ParentBackend, child_handlers, encode_outcome


class LogLine(NamedTuple):
    level: str
    text: str


@dataclass(frozen=True)
class HandlerResult:
    """What a handler did in one attempt.

    Attributes:
        outcome: How the attempt ended. It is "suspended" if wait_for had no signal and no timeout.
        error: The exception that failed or snoozed the attempt.
        logs: The lines from job.log and from the logging module, at level INFO and above.
        progress: Each update, as a dict with "percent" and "message", and possibly "step" and "steps".
        output: The values that the handler sent or yielded.
        checkpoint: The last checkpoint that the handler saved.
        steps: The result, StepError or ChildError of each recorded step, by name. Pass it as the
            `steps` argument to test the next attempt. It omits a last step whose ChildError
            failed the job, so all of that step's children run again.
        children: What the children of each invoke, map, race and detach did, by step name.
        sleeps: The duration of each skipped durable sleep in seconds, by name.
        awaited_signal: The signal for which the job was suspended.
        reported: The twin's state that the handler reported.
    """

    outcome: Literal["completed", "failed", "snoozed", "suspended"]
    error: BaseException | None
    logs: list[LogLine]
    progress: list[dict[str, Any]]
    output: list[Any]
    checkpoint: bytes | None
    steps: dict[str, Any]
    children: dict[str, list[HandlerResult]]
    sleeps: dict[str, float]
    awaited_signal: str | None
    reported: dict[str, Any]
    _value: Any

    @property
    def result(self) -> Any:
        """The return value as a client would receive it.

        If the handler did not complete, this raises `error`, or AssertionError for a suspension.
        """
        if self.outcome != "completed":
            raise self.error or AssertionError(f"the job is waiting for {self.awaited_signal!r}; add it to `signals`")
        return self._value


def run_handler(handler: Callable[..., Any] | Task[..., Any], payload: Any = None, **options: Any) -> HandlerResult:
    """Runs one attempt of a synchronous or async handler on the current thread.

    The payload, the result and the results of steps pass through JSON, as they do in a cluster.
    The job's sleeps end immediately. A wait that finds no signal raises NoSignal if it has a
    timeout, and otherwise suspends the job. Timeouts are not enforced.

    Children, including detached ones, run in the same way: once each, in order, and with the same
    signals, middleware and fakes. A race stops at its first success.

    Args:
        handler: A handler or a task. To run an async one inside an event loop, use run_handler_async.
        payload: A JSON value or bytes. For a task, pass task.submission(...).payload.
        **options: Any field of Job, such as attempt=2, and the following.
            signals: The payloads of the stored signals, as {"approved": [{"by": "ann"}]}.
            steps: The outcomes of steps from earlier attempts, as in HandlerResult.steps.
            children: Replacements for children. Map a task to a function with the same signature, or
                a job type or workflow name to a handler. By default, the tasks of the parent's app run.
            middleware: Functions that wrap the handler, outermost first.
            input: The values that job.input() yields.
            desired_state: The value that job.desired_state() returns.

    Raises:
        TypeError: An option is unknown, or the payload is not a JSON value.
    """
    if _is_async(handler):
        if isinstance(handler, Task) and (adapt := handler._definition.adapter):
            return cast(HandlerResult, adapt(run_handler_async)(handler, payload, **options))
        return asyncio.run(run_handler_async(handler, payload, **options))
    attempt = _TestAttempt(handler, payload, **options)
    with attempt.running():
        attempt.value = attempt.function(attempt.job)
    return attempt.summarize()


async def run_handler_async(
    handler: Callable[..., Any] | Task[..., Any], payload: Any = None, **options: Any
) -> HandlerResult:
    """Like run_handler, but uses the current event loop. A synchronous handler runs in a thread."""
    if not _is_async(handler):
        if isinstance(handler, Task) and (adapt := handler._definition.adapter):
            return cast(HandlerResult, await adapt(run_handler)(handler, payload, **options))
        return await asyncio.to_thread(run_handler, handler, payload, **options)
    attempt = _TestAttempt(handler, payload, **options)
    with attempt.running():
        attempt.value = await attempt.function(attempt.job)
    return attempt.summarize()


def _is_async(handler: Callable[..., Any] | Task[..., Any]) -> bool:
    return handler._definition.is_async if isinstance(handler, Task) else is_async(handler)


class _TestAttempt:
    def __init__(
        self,
        handler: Callable[..., Any] | Task[..., Any],
        payload: Any,
        *,
        signals: Mapping[str, list[Any]] | None = None,
        steps: Mapping[str, Any] | None = None,
        children: Fakes | None = None,
        middleware: Sequence[Callable[..., Any]] = (),
        input: Iterable[Any] = (),
        desired_state: dict[str, Any] | None = None,
        **fields: Any,
    ) -> None:
        handlers = child_handlers(handler, children or {})
        inherited: dict[str, Any] = {
            "children": handlers,
            "signals": signals,
            "middleware": middleware,
            "parent": fields.get("id", 1),
        }
        self._backend = backend = ParentBackend(
            handlers, functools.partial(run_handler, **inherited), functools.partial(run_handler_async, **inherited)
        )
        backend.signals, backend.desired = _round_trip(dict(signals or {})), _round_trip(desired_state)
        backend.input = [_round_trip(part) for part in input]
        for name, payloads in backend.signals.items():
            if not isinstance(payloads, list):
                raise TypeError(f"signals[{name!r}] must be a list of payloads, such as [{payloads!r}]")
        backend.values = dict(steps or {})
        backend.recorded_steps = [{"name": name, **encode_outcome(value)} for name, value in backend.values.items()]
        if isinstance(handler, Task):
            fields.setdefault("type", handler.name)
            handler = handler._definition.handler()
        self.function, asynchronous = build_handler(handler, middleware)
        fields = {"type": getattr(handler, "__name__", "test"), "id": 1, "fence": 1, **fields}
        self.job = (Job if asynchronous else BlockingJob)(payload=_round_trip(payload), _backend=backend, **fields)
        self.value: Any = None
        self._error: BaseException | None = None

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        token = _current_job.set(self.job)
        try:
            with capture_logging(level=logging.INFO):
                yield
            result.completed(self.value)  # raises if the cluster would reject the value
            self.value = _round_trip(self.value)
        except (Exception, SystemExit) as exc:
            self._error = exc
        except (Stopped, asyncio.CancelledError):
            if self.job.stopping is None:
                raise
        finally:
            _current_job.reset(token)

    def summarize(self) -> HandlerResult:
        backend = self._backend
        error = backend.failure or self._error
        outcome: Literal["completed", "failed", "snoozed", "suspended"]
        if error is not None:
            outcome = "snoozed" if isinstance(error, Snooze) else "failed"
        else:
            outcome = "suspended" if backend.awaited_signal else "completed"
        return HandlerResult(
            outcome=outcome,
            error=error,
            logs=[LogLine(*line) for line in backend.logs],
            progress=backend.progress,
            output=backend.output,
            checkpoint=backend.checkpoint,
            children=backend.children,
            steps=backend.kept_values(error)
            | {
                name: StepError(name, step["error"]) if "error" in step else step.get("result")
                for name, step in backend.steps.items()
            },
            sleeps=backend.sleeps,
            awaited_signal=backend.awaited_signal,
            reported=backend.reported,
            _value=self.value,
        )


def _round_trip(value: Any) -> Any:
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value)
    return _text.decode_json(_text.encode_json(value))
