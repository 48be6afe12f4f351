"""Takes a job through its suspensions and replays in virtual time."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import timedelta
from typing import Any

from .. import _text
from .._agent.steps import reports
from .._agent.steps.history import JOB_CANCELLED, Message, has_error
from .._agent.steps.operations import recorded_error
from .._agent.worker.dispatch import decode_payload
from .._agent.worker.handlers import build_handler
from .._agent.worker.offline import OfflineBackend
from .._client.values import to_json_value, to_seconds
from .._submission_gen import Duration, RetryPolicy
from .._tasks.task import Task
from ..outcomes import Failure, StepError
from ..steps import Winner
from ._attempt import SimulatedAttempt
from ._children import Fakes, child_handlers, decode_result, encode_outcome
from ._cluster import SimulatedJob
from ._result import HandlerResult, LogLine, OutcomeName
from ._waits import NEVER, Ending, PendingStep, Signal

_DEFAULT_MAX_ATTEMPTS = 5
_MAX_REPLAYS = 1000


@dataclass(frozen=True)
class After:
    """A signal's payload that arrives `delay` after the job starts, in seconds or as a timedelta."""

    delay: Duration
    payload: Any = None


@dataclass
class ChildRun:
    """The arguments with which to call run_handler for a child, and the list to append the result to."""

    handler: Any
    options: dict[str, Any]
    results: list[HandlerResult]


class Simulation:
    """One call of run_handler, which documents the arguments."""

    def __init__(
        self,
        handler: Callable[..., Any] | Task[..., Any],
        payload: Any,
        *,
        signals: Mapping[str, list[Any]] | None = None,
        steps: Mapping[str, Any] | None = None,
        children: Fakes | None = None,
        retry: RetryPolicy | None = None,
        cancel_after: Duration = math.inf,
        max_continuations: int = 10,
        middleware: Sequence[Callable[..., Any]] = (),
        input: Iterable[Any] = (),
        desired_state: dict[str, Any] | None = None,
        **fields: Any,
    ) -> None:
        job = _describe_job(handler, retry, fields)
        self._child_handlers = child_handlers(handler, children or {})
        self._child_options = {
            "children": self._child_handlers,
            "signals": signals,
            "middleware": middleware,
            "parent": job["job"],
            "priority": job["priority"],
        }
        function = handler._definition.handler() if isinstance(handler, Task) else handler
        self._handler = build_handler(function, middleware)
        self._payload = _round_trip(payload)
        self._fields = {"attempt": 1, "fence": 1, **fields, "max_attempts": job["max_attempts"]}
        self._cluster = SimulatedJob(job, list(_parse_signals(signals or {})), self._child_handlers)
        for name, value in (steps or {}).items():
            self._cluster.assume(name, value)
        self._output = OfflineBackend()
        self._output.checkpoint = fields.get("last_checkpoint")
        self._output.desired = _round_trip(desired_state)
        self._output.input = [_round_trip(part) for part in input]
        self._cancel_at = to_seconds(cancel_after) * 1000
        self._cluster_error: Failure | None = None  # replaces the handler's error
        self._max_continuations = max_continuations
        self._continuations: list[Any] = []
        self._children: dict[str, list[HandlerResult]] = {}
        self._step_errors: dict[str, BaseException | None] = {}
        self.result: HandlerResult  # set when work() ends

    def work(self) -> Iterator[SimulatedAttempt | ChildRun]:
        """Yields each attempt and child for the caller to run, so that the caller may be synchronous or async."""
        for replays in range(_MAX_REPLAYS + 1):
            attempt = self._new_attempt(replays)
            yield attempt
            self._step_errors |= attempt.step_errors
            while self._cluster.new_child_steps:
                yield from self._run_children(self._cluster.new_child_steps.pop(0))
            if outcome := self._conclude(attempt):
                self.result = self._summarize(outcome, attempt, replays)
                return
        raise AssertionError(f"the job is unfinished after {_MAX_REPLAYS} replays; end it with signals or cancel_after")

    def _new_attempt(self, replays: int) -> SimulatedAttempt:
        counters = {name: self._fields[name] + replays for name in ("attempt", "max_attempts", "fence")}
        state = {"payload": _round_trip(self._payload), "last_checkpoint": self._output.checkpoint}
        return SimulatedAttempt(self._handler, self._cluster, self._output, {**self._fields, **counters, **state})

    def _run_children(self, step: PendingStep) -> Iterator[ChildRun]:
        for index, job in enumerate(step.jobs):
            results = self._children.setdefault(step.identity["name"], [])
            yield ChildRun(self._child_handlers[job["type"]], {**self._child_options, **job}, results)
            child = results[-1]
            if child.outcome in ("suspended", "continued"):
                step.children.append(NEVER)
                step.awaited_by_children += filter(None, [child.awaited_signal])
                continue
            outcome = reports.failure(child.error) if child.error else encode_outcome(child.result)
            ended_at = step.started_at + child.elapsed.total_seconds() * 1000
            step.children.append(Ending(ended_at, {**outcome, "child": job["id"], "index": index}))
            if step.kind == "race" and not child.error and not child.elapsed:
                return  # no other child can win

    def _conclude(self, attempt: SimulatedAttempt) -> OutcomeName | None:
        """Returns the outcome of the run, or prepares a replay and returns None."""
        cluster = self._cluster
        shielded = attempt.report.get("shielded", False)
        if cluster.continuation is not None:
            return (
                self._conclude_cancellation(shielded) if cluster.cancellation else self._continue(cluster.continuation)
            )
        if "waits" in attempt.report:
            return self._resume(attempt.report["waits"], shielded)
        if attempt.report.get("replay"):
            return None
        if cluster.cancellation and (not attempt.error or self._is_cancellation(attempt.report["error"])):
            return self._conclude_cancellation(shielded)
        outcome: OutcomeName = attempt.report["outcome"]
        return outcome

    def _conclude_cancellation(self, shielded: bool) -> OutcomeName:
        name = self._cluster.possible_cleanup()
        if shielded or name is None:
            return "cancelled"
        message = (
            f"the cancellation stopped step {name!r}, which may be part of the cleanup; "
            "put all cleanup steps inside shield"
        )
        self._cluster_error = Failure(message, kind="cleanup_skipped", permanent=True)
        return "failed"

    def _is_cancellation(self, error: Message) -> bool:
        """Like the cluster, decides by the step that an error blames."""
        cause = self._cluster.history.get(error.get("step", ""), {})
        return has_error(cause, JOB_CANCELLED) and error["kind"] != "diverged"

    def _continue(self, request: Message) -> OutcomeName | None:
        if request:
            self._payload = decode_payload(request)
        self._continuations.append(self._payload)
        if len(self._continuations) > self._max_continuations:
            return "continued"
        self._output.checkpoint = None
        self._cluster.continue_as_new()
        return None

    def _resume(self, waits: list[str], shielded: bool) -> OutcomeName | None:
        cluster = self._cluster
        stop_at = cluster.cleanup_deadline if cluster.cancel_requested else self._cancel_at
        if cluster.resume(waits, stop_at):
            return None
        if math.isinf(stop_at):
            return "suspended"
        cluster.now = max(cluster.now, stop_at)
        if cluster.cancel_requested:
            message = f"the handler did not finish its cleanup within {cluster.cleanup_ms / 1000:g}s"
            self._cluster_error = Failure(message, kind="cleanup_timeout")
            return "cancelled"
        if not cluster.cleanup_ms:
            return "cancelled"
        cluster.request_cleanup(shielded)
        return None

    def _summarize(self, outcome: OutcomeName, attempt: SimulatedAttempt, replays: int) -> HandlerResult:
        cluster = self._cluster
        if isinstance(attempt.error, StepError):
            attempt.error.__cause__ = self._step_errors.get(attempt.error.step)
        history = list(cluster.history.values())
        if outcome == "failed" and history and "error" in history[-1]:
            if history[-1]["name"] == attempt.report.get("error", {}).get("step"):
                history.pop()
        waits = attempt.report["waits"] if outcome == "suspended" else []
        return HandlerResult(
            outcome=outcome,
            error=self._cluster_error or attempt.error,
            logs=[LogLine(*line) for line in self._output.logs],
            progress=self._output.progress,
            output=self._output.output,
            checkpoint=self._output.checkpoint,
            steps={step["name"]: self._step_value(step) for step in history},
            step_attempts=cluster.step_attempts,
            children=self._children,
            sleeps=cluster.sleeps,
            elapsed=timedelta(milliseconds=cluster.now),
            replays=replays,
            continuations=self._continuations,
            awaited_signal=next((signal for name in waits for signal in cluster.pending[name].awaited_signals), None),
            reported=self._output.reported,
            _value=_round_trip(attempt.value) if outcome == "completed" else None,
        )

    def _step_value(self, step: Message) -> Any:
        name = step["name"]
        if name in self._cluster.map_results:
            return [
                recorded_error({**child, "name": name}, "map") if "error" in child else decode_result(child)
                for child in self._cluster.map_results[name]
            ]
        if "error" in step:
            return recorded_error(step, step.get("kind", "invoke" if "child" in step else "step"))
        if step.get("kind") == "race":
            return Winner(self._cluster.race_keys[name][step["index"]], decode_result(step))
        return decode_result(step)


def _describe_job(handler: object, retry: RetryPolicy | None, fields: Mapping[str, Any]) -> Message:
    options: Mapping[str, Any] = handler._options if isinstance(handler, Task) else {}
    return {
        "job": fields.get("id", 1),
        "type": handler.name if isinstance(handler, Task) else getattr(handler, "__name__", "test"),
        "queue": "default",
        "priority": fields.get("priority", 4),
        "created_at_ms": time.time_ns() // 1_000_000,
        "max_attempts": fields.get("max_attempts") or options.get("max_attempts") or _DEFAULT_MAX_ATTEMPTS,
        "retry": to_json_value(retry or options.get("retry") or {}),
    }


def _parse_signals(signals: Mapping[str, list[Any]]) -> Iterator[Signal]:
    for name, payloads in signals.items():
        if not isinstance(payloads, list):
            raise TypeError(f"signals[{name!r}] must be a list of payloads, such as [{payloads!r}]")
        for payload in payloads:
            signal = payload if isinstance(payload, After) else After(0, payload)
            yield Signal(to_seconds(signal.delay) * 1000, name, _text.decode_json(_text.encode_json(signal.payload)))


def _round_trip(value: Any) -> Any:
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value)
    return _text.decode_json(_text.encode_json(value))
