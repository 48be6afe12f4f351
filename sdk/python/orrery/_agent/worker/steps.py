"""The handler's side of durable steps. StepTracker is the agent's side.

Job and BlockingJob share these coroutines. BlockingJob passes a `call` function that blocks, so the
coroutines finish without an event loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import inspect
import json
import re
from collections.abc import Awaitable, Callable, Iterator
from typing import Any

from ... import _text
from ...outcomes import ChildError, Failure, NoSignal, Snooze, StepError
from .. import result
from .backend import Backend, current_branch, current_task
from .children import Children
from .idle import IdleDetector

_MAX_NAME_BYTES = 200
_JOIN_POLL_INTERVAL = 0.01  # seconds
# Seconds that a replayed step waits to be cancelled again. It is below the agent's suspension delay.
_CANCELLATION_TIMEOUT = 1.0
# Iterations of the event loop for an exception to end the handler. Each nested gather takes two.
_PROPAGATION_ITERATIONS = 20
_SIGNAL_NAME = re.compile(r"[A-Za-z0-9._:/@-]{1,200}")
# The error kind of a step that was cancelled by the recorded failure of another step.
_CANCELLED_KIND = "step_cancelled"
_CONVERSION_HINT = (
    '; a step must return plain JSON values, so convert the object, for example with model_dump(mode="json") '
    "or dataclasses.asdict(), and rebuild it after the step"
)

Call = Callable[..., Awaitable[Any]]
StepOutcome = dict[str, Any]  # has a "result", an "error" or neither

_enclosing_step: contextvars.ContextVar[tuple[Steps, str] | None] = contextvars.ContextVar("step", default=None)

# Checks that framework integrations add. Each runs on the step's thread before the step's function,
# and returns the reason why the step must not run, or None.
step_checks: list[Callable[[], str | None]] = []


class Steps:
    """The steps, sleeps, waits and child steps of one attempt."""

    def __init__(self, backend: Backend) -> None:
        self._backend = backend
        self._recorded = {step["name"]: step for step in backend.recorded_steps}
        self._used: set[str] = set()
        self._failure: Failure | None = None
        self._failed_tasks: list[StepError] = []  # recorded failures that have ended a task
        self._step_tasks: dict[str, asyncio.Task[Any]] = {}  # by step name
        self._running: set[str] = set()
        self._idle = IdleDetector(backend)
        self._child_failed = False

    async def join(self) -> None:
        """Waits for the steps that an async handler left running, and raises an error that it ignored."""
        if self._backend.stop_cause is None and any(map(_is_active, self._backend.other_tasks())):
            await asyncio.sleep(0)  # a new task has not reached its step yet
            while any(_is_active(self._step_tasks[name]) for name in list(self._running)):
                await asyncio.sleep(_JOIN_POLL_INTERVAL)
        if self._ignored_failure():
            await asyncio.sleep(0)  # asyncio.gather retrieves exceptions in a callback
            if task := self._ignored_failure():
                task.result()

    def _ignored_failure(self) -> asyncio.Task[Any] | None:
        # asyncio has no public way to find out whether a task's exception was retrieved. Python 3.10
        # to 3.15 have this attribute. Without it, ignored failures go undetected.
        return next((task for task in list(self._step_tasks.values()) if getattr(task, "_log_traceback", False)), None)

    async def run(self, call: Call, name: str, function: Callable[[], Awaitable[Any]], records_failure: bool) -> Any:
        with self._claim(name, "step") as name:
            self._watch_task(name, join=True)
            if name in self._recorded:
                return self._unwrap(name, await self._replay(name))
            self._run_checks(name)
            await self._let_failures_propagate()
            failures, encoded = len(self._failed_tasks), None
            try:
                await call("steps.confirm")
                encoded = await self._execute(name, function, records_failure)
                self._accepted(name, await call("steps.record", name, encoded))
            except asyncio.CancelledError:
                if self._backend.stop_cause is not None:
                    raise
                if encoded := encoded or self._cancellation(failures):
                    self._accepted(name, await call("steps.record", name, encoded))
                elif records_failure:  # the next attempt repeats this step, so the handler must not continue
                    self._fail(f"step {name!r} was cancelled before its outcome was recorded", permanent=False)
                raise
            return self._unwrap(name, _text.decode_json(encoded))

    def _watch_task(self, name: str, join: bool) -> None:
        if (task := current_task()) and task is not self._backend.main_branch:
            self._step_tasks[name] = task
            if join:
                self._running.add(name)

    def _run_checks(self, name: str) -> None:
        for check in step_checks:
            if problem := check():
                raise self._fail(f"step {name!r} {problem}")

    async def _execute(self, name: str, function: Callable[[], Awaitable[Any]], records_failure: bool) -> bytes:
        """Calls a step's function and returns its encoded outcome."""
        token = _enclosing_step.set((self, name))
        try:
            value = await function()
        except Exception as exc:
            if not records_failure or isinstance(exc, Snooze) or self._backend.stop_cause or self._failure:
                raise
            return _text.encode_json({"error": describe_failure(exc)})
        finally:
            _enclosing_step.reset(token)
        if inspect.iscoroutine(value):
            value.close()
            raise self._fail(
                f"step {name!r} returned a coroutine that was never awaited; "
                "await it in an async def handler, or call asyncio.run in the step's function"
            )
        try:
            encoded = result.encode_result(value)
        except Failure as exc:
            hint = _CONVERSION_HINT if isinstance(exc.__cause__, TypeError) else ""
            if exc.kind == "result_too_large":
                hint = "; store it elsewhere and return a reference"
            raise self._fail(f"step {name!r}: {exc}{hint}") from exc
        return b'{"result":%s}' % encoded

    async def sleep(self, call: Call, name: str, seconds: float) -> None:
        await self._wait(call, name, {"timeout_ms": int(result.seconds_to_ms(seconds))})

    async def wait_for(self, call: Call, name: str, signal: str, timeout: float | None) -> Any:
        if not isinstance(signal, str) or not _SIGNAL_NAME.fullmatch(signal):
            raise self._fail(f"the signal name {signal!r:.100} must have 1 to 200 letters, digits or any of ._-:/@")
        wait: dict[str, Any] = {"signal": str.__str__(signal)}
        if timeout is not None:
            wait["timeout_ms"] = max(1, int(result.seconds_to_ms(timeout)))
        outcome = await self._wait(call, name, wait)
        if outcome.get("error"):
            raise NoSignal(f"wait {name!r} ended without the signal {signal!r}")
        return outcome.get("result")

    async def _wait(self, call: Call, name: str, wait: dict[str, Any]) -> StepOutcome:
        with self._claim(name, "wait" if "signal" in wait else "sleep", wait.get("signal", "")) as name:
            if name in self._recorded:
                return await self._replay(name)
            await self._let_failures_propagate()
            failures = len(self._failed_tasks)
            try:
                return self._accepted(name, await call("steps.wait", name, wait))
            except asyncio.CancelledError:
                if self._backend.stop_cause is not None:
                    raise
                if cancellation := self._cancellation(failures):
                    await call("steps.record", name, cancellation)
                elif "signal" in wait and (outcome := await call("steps.settle", name)):
                    return self._accepted(name, outcome)  # the signal is consumed, so it must not be lost
                raise

    async def run_children(
        self, call: Call, name: str, kind: str, children: Children, timeout: float | None, settled: bool
    ) -> Any:
        """Runs a step of the kind invoke, map, race or detach."""
        request: dict[str, Any] = {"kind": kind, "count": len(children)}
        if timeout is not None:
            request["timeout_ms"] = max(1, result.seconds_to_ms(timeout))
        if kind == "map":
            request["digest"] = children.digest
        elif not children:
            raise self._fail(f"the race {name!r} has no children; pass at least one")
        self._idle.enabled = True
        with self._claim(name, kind) as name:
            self._watch_task(name, join=kind == "detach")
            outcome = await self._await_children(call, name, request, children)
            if kind == "map":
                return await self._read_map(call, name, outcome, children, settled)
            if kind == "detach" and not outcome.get("error"):
                return outcome.get("result")
            return _raise_if_failed(children.decode(outcome.get("index", 0), outcome))

    async def _await_children(self, call: Call, name: str, request: dict[str, Any], children: Children) -> StepOutcome:
        if name in self._recorded:
            return await self._replay(name)
        self._run_checks(name)
        await self._let_failures_propagate()
        ack: dict[str, Any] = {"created": 0}
        while "outcome" not in ack:
            offset = ack["created"]
            ack = self._accepted(
                name, await call("steps.create_children", name, request, offset, children.page(offset))
            )
        outcome: StepOutcome = ack["outcome"]
        self._check_kind(name, outcome, request["kind"])
        self._child_failed |= bool(outcome.get("error"))
        return outcome

    async def _let_failures_propagate(self) -> None:
        """Lets an uncaught ChildError cancel this task, whose new step would make the failure final."""
        main = self._backend.main_branch
        task = current_task() if self._child_failed else None
        if task and isinstance(main, asyncio.Task) and task.get_loop() is main.get_loop():
            for _ in range(_PROPAGATION_ITERATIONS):
                await asyncio.sleep(0)

    async def _read_map(self, call: Call, name: str, outcome: StepOutcome, children: Children, settled: bool) -> Any:
        if outcome.get("digest", children.digest) != children.digest:
            raise self._fail(
                f"the inputs of the map {name!r} differ from those of an earlier attempt; compute the inputs in a step"
            )
        if outcome.get("error") and not (settled and outcome.get("child")):
            raise children.decode(outcome.get("index", 0), outcome)
        values: list[Any] = []
        while len(values) < len(children):
            for child in await call("steps.read", name, len(values)):
                value = children.decode(len(values), child)
                values.append(value if settled else _raise_if_failed(value))
        return values

    async def _replay(self, name: str) -> StepOutcome:
        """Returns a recorded outcome. For a cancelled step, it raises CancelledError or StepError."""
        recorded = self._recorded[name]
        if _was_cancelled(recorded):
            if current_task():  # the handler expects CancelledError, as in the original attempt
                await asyncio.sleep(_CANCELLATION_TIMEOUT)
            message = recorded["error"].get("message")
            cause = next((other for other in self._recorded if _cancelled_by(other) == message), name)
            self._unwrap(cause, self._recorded[cause])
        return recorded

    @contextlib.contextmanager
    def _claim(self, name: str, kind: str, signal: str = "") -> Iterator[str]:
        """Registers a step for the duration of the block, and yields its name as a plain str."""
        name = self._validate(name)
        self._used.add(name)
        if recorded := self._recorded.get(name):
            self._check_kind(name, recorded, kind, signal)
        active = not recorded or kind == "map"  # a recorded map still reads its results
        self._backend.notify("steps.reach", name, current_branch() != self._backend.main_branch, active)
        try:
            with self._idle.in_step() if active else contextlib.nullcontext():
                yield name
        finally:
            self._running.discard(name)
            if active:
                self._backend.notify("steps.finish", name)

    def _check_kind(self, name: str, recorded: StepOutcome, kind: str, signal: str = "") -> None:
        old = _describe_kind(recorded.get("kind", kind), recorded.get("signal", signal))
        if old != (new := _describe_kind(kind, signal)) and not _was_cancelled(recorded):
            raise self._fail(
                f"step {name!r} was recorded with the kind {old}, but now has the kind {new}; "
                "give the changed step a new name, or pin jobs to the handler's version"
            )

    def _validate(self, name: str) -> str:
        if self._failure is not None:
            raise self._failure
        if not isinstance(name, str) or not name or _text.truncate(name, _MAX_NAME_BYTES) != name:
            raise self._fail(f"the step name {name!r:.100} must be a string of 1 to {_MAX_NAME_BYTES} bytes")
        if (outer := _enclosing_step.get()) and outer[0] is self:
            raise self._fail(f"{name!r} is nested in step {outer[1]!r}; move it out of that step's function")
        if name in self._used:
            raise self._fail(
                f"the name {name!r} is used twice; give each step, sleep and wait its own name, "
                "and in a loop add an index"
            )
        return str.__str__(name)

    def _accepted(self, name: str, ack: StepOutcome) -> StepOutcome:
        if reason := ack.get("reason"):
            raise self._fail(f"step {name!r} was not recorded: {reason}")
        return ack

    def _fail(self, message: str, permanent: bool = True) -> Failure:
        """Fails the attempt, even if the handler catches the returned exception."""
        self._failure = Failure(message, permanent=permanent)
        self._backend.notify("steps.fail", message, permanent)
        return self._failure

    def _unwrap(self, name: str, outcome: StepOutcome) -> Any:
        if not outcome.get("error"):
            return outcome.get("result")
        if task := current_task():
            task.add_done_callback(self._note_failed_task)
        raise StepError(name, outcome["error"])

    def _note_failed_task(self, task: asyncio.Task[Any]) -> None:
        if not task.cancelled() and isinstance(error := task.exception(), StepError):
            self._failed_tasks.append(error)

    def _cancellation(self, earlier_failures: int) -> bytes | None:
        """Returns the outcome for a cancelled step if a StepError ended another task while it ran.

        That happens in an asyncio.TaskGroup. Unlike other cancellations, it recurs in every attempt.
        """
        if len(self._failed_tasks) == earlier_failures:
            return None
        message = _cancelled_by(self._failed_tasks[earlier_failures].step)
        return _text.encode_json({"error": {"kind": _CANCELLED_KIND, "message": message}})


def _describe_kind(kind: str, signal: str) -> str:
    return f"wait (for the signal {signal!r})" if kind == "wait" else kind


def _was_cancelled(recorded: StepOutcome) -> bool:
    return (recorded.get("error") or {}).get("kind") == _CANCELLED_KIND and not recorded.get("child")


def _raise_if_failed(value: Any) -> Any:
    if isinstance(value, ChildError):
        raise value
    return value


def _is_active(task: asyncio.Future[Any]) -> bool:
    return not task.done() and not getattr(task, "cancelling", bool)()  # Python 3.10 has no Task.cancelling


def _cancelled_by(step: str) -> str:
    return f"cancelled because step {json.dumps(step, ensure_ascii=False)} failed"


def describe_failure(error: BaseException) -> dict[str, Any]:
    outcome = result.build_outcome(None, error, None, "")
    assert outcome is not None
    return {name: value for name, value in outcome.fields["error"].items() if name not in ("stack", "base_kinds")}
