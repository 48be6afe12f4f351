"""What run_handler returns."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any, Literal, NamedTuple

from ..outcomes import Failure

OutcomeName = Literal["completed", "failed", "snoozed", "suspended", "cancelled", "continued"]


class LogLine(NamedTuple):
    level: str
    text: str


@dataclass(frozen=True)
class HandlerResult:
    """What a handler did, over all its replays.

    Attributes:
        outcome: How the run ended. It is "suspended" if the job waits for a signal that never
            arrives, and "continued" if the job has exceeded max_continuations.
        error: The exception that ended the handler. A StepError has the original exception as its cause.
            After a cancellation, it can also be a Failure of kind "cleanup_timeout" or "cleanup_skipped".
            If a saga was not rolled back completely, it is a Failure of kind "saga_undecided" or "compensation_failed".
        logs: The lines from job.log and from the logging module, at level INFO and above.
        progress: Each update, as a dict with "percent" and "message", and possibly "step" and "steps".
        output: The values that the handler sent or yielded, without those that a later attempt replaced.
        checkpoint: The last checkpoint that the handler saved.
        steps: The result or exception of each recorded step, by name and in order. Pass it as the
            `steps` argument to test a retry. It omits a last step whose error failed the job, so
            that step runs again.
        step_attempts: How often each step's function ran, by name.
        children: What the children of each invoke, map, race and detach did, by step name.
            The compensation of the step "charge" is under "compensate: charge".
        sleeps: The duration of each durable sleep in seconds, by name.
        elapsed: The virtual time that has passed.
        replays: How often the handler was started again.
        continuations: The job's payload after each call of continue_as_new.
        awaited_signal: The signal for which the job remains suspended.
        reported: The twin's state that the handler reported.
        warning: Why the result of a completed job was discarded. Reading `result` then raises Failure.
        failure_handler: What the task's on_failure function did, if it ran.
        undone: The steps whose compensations have completed, in the order in which they ran.
        standing: The steps of sagas whose work is done and was not undone, including a map with a completed child.
        unknown: The steps of sagas that did not complete, but may have done their work.
    """

    outcome: OutcomeName
    error: BaseException | None
    logs: list[LogLine]
    progress: list[dict[str, Any]]
    output: list[Any]
    checkpoint: bytes | None
    steps: dict[str, Any]
    step_attempts: dict[str, int]
    children: dict[str, list[HandlerResult]]
    sleeps: dict[str, float]
    elapsed: timedelta
    replays: int
    continuations: list[Any]
    awaited_signal: str | None
    reported: dict[str, Any]
    warning: str | None
    _value: Any
    failure_handler: HandlerResult | None = None
    undone: list[str] = field(default_factory=list)
    standing: list[str] = field(default_factory=list)
    unknown: list[str] = field(default_factory=list)

    @property
    def result(self) -> Any:
        """The return value as a client would receive it.

        If the handler did not complete, this raises `error`, or AssertionError if there is none.
        """
        if self.awaited_signal:
            raise AssertionError(f"the job is waiting for {self.awaited_signal!r}; add it to `signals`")
        if self.outcome != "completed":
            raise self.error or AssertionError(f"the job has no result, because it was {self.outcome}")
        if self.warning:
            message = f"the job completed, but its result was discarded: {self.warning}"
            raise Failure(message, kind="result_discarded", permanent=True)
        return self._value
