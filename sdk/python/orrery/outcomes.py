"""The exceptions and stop reasons that end an attempt without a result."""

from __future__ import annotations

import enum
from collections.abc import Mapping
from datetime import timedelta
from typing import Any

from . import _ignored


class StopReason(enum.Enum):
    """The reason why a handler was asked to stop."""

    CANCELLED = "the job was cancelled"
    TIMEOUT = "the attempt took longer than its timeout"
    # After LEASE_LOST or DROPPED, the handler should stop immediately, because another attempt of
    # the job may already be running.
    LEASE_LOST = "the agent lost contact with the cluster for longer than its lease"
    DROPPED = "the job no longer belongs to this agent"
    SHUTDOWN = "the agent is stopping"  # or is replacing the handler's worker process
    SUSPENDED = "the job is suspended and will be replayed"
    STEP_FAILED = "a durable step was invalid or could not be recorded"


class Stopped(BaseException):
    """Raised inside a synchronous handler when the handler must stop.

    It is the synchronous counterpart of asyncio.CancelledError. It derives from
    BaseException, so "except Exception" does not catch it.

    Attributes:
        reason: The reason why the handler was asked to stop.
    """

    def __new__(cls, reason: StopReason) -> Stopped:
        # Like OSError, the constructor selects the subclass.
        return super().__new__(SoftTimeLimitExceeded if reason is StopReason.TIMEOUT else cls)

    def __init__(self, reason: StopReason) -> None:
        super().__init__(reason.value)
        self.reason = reason


class SoftTimeLimitExceeded(Stopped):
    """The Stopped exception for a timeout. Catching it does not intercept a shutdown or a suspension."""

    def __new__(cls, reason: StopReason = StopReason.TIMEOUT) -> SoftTimeLimitExceeded:
        return BaseException.__new__(cls)

    def __init__(self, reason: StopReason = StopReason.TIMEOUT) -> None:
        super().__init__(reason)


class Failure(Exception):
    """Raise Failure from a handler to fail the attempt and control how the job is retried.

    Any other exception also fails the attempt, with its class name as the error kind.
    """

    def __init__(
        self,
        message: str,
        *,
        kind: str = "error",
        permanent: bool = False,
        retry_after: float | timedelta | None = None,
        exit_code: int | None = None,
        http_status: int | None = None,
    ) -> None:
        """Creates a failure.

        Args:
            message: The error message.
            kind: A short name that groups similar failures, such as "smtp".
            permanent: If true, the job is not retried.
            retry_after: The delay before the next attempt, in seconds or as a timedelta. It
                overrides the backoff of the job's retry policy.
            exit_code: The exit code of the subprocess that failed, if any.
            http_status: The status code of the HTTP response that caused the failure, if any.
        """
        if permanent and retry_after is not None:  # an exception would replace the failure with one that is retried
            _ignored.warn(["retry_after"], "of a permanent Failure, which is never retried")

        super().__init__(message)
        self.kind = kind
        self.permanent = permanent
        self.retry_after = to_seconds(retry_after)
        self.exit_code = exit_code
        self.http_status = http_status


class RecordedError(Failure):
    """The base class of the errors that a step raises. It is built from the record, so every replay gets the same.

    If it propagates out of the handler, the job fails permanently.

    Attributes:
        step: The name of the step.
        kind: The kind of the recorded error.
        message: The message of the recorded error.
    """

    def __init__(self, step: str, error: Mapping[str, Any]) -> None:
        self.step = step
        self.message: str = error.get("message", "")
        self._record = error
        super().__init__(
            self._describe(),
            kind=error.get("kind", "error"),
            permanent=True,
            exit_code=error.get("exit_code"),
            http_status=error.get("http_status"),
        )

    def _describe(self) -> str:
        return f'step "{self.step}": {self.message}'


class StepError(RecordedError):
    """A step's function failed its last attempt.

    Attributes:
        step: The name of the step.
        kind: The class name of the original exception, or its kind if it was a Failure.
        message: The message of the original exception.
    """

    def _describe(self) -> str:
        return f'step "{self.step}" failed: {self.message}'


class ChildError(RecordedError):
    """A child finished without succeeding, after any retries, or its step timed out.

    If it propagates out of the handler, the job fails permanently with the error kind "child_failed".

    Attributes:
        step: The name of the step.
        child: The ID of the job or workflow run, or 0 if the step timed out.
        index: The child's position in a map or race.
        kind: The kind of the child's error, such as an exception's class name, or "timeout".
        message: The message of the child's error.
    """

    def __init__(self, step: str, error: Mapping[str, Any], child: int = 0, index: int = 0) -> None:
        self.child = child
        self.index = index
        super().__init__(step, error)

    def _describe(self) -> str:
        cause = f"child job {self.child} failed: {self.message}" if self.child else self.message
        return f'step "{self.step}": {cause}'


class NoSignal(RecordedError):
    """Raised by wait_for if its timeout expires, or if someone promotes the suspended job."""


class JobCancelled(RecordedError):
    """Raised by the pending steps of a cancelled job whose handler has called allow_cleanup().

    Later steps run normally. The job ends as cancelled if the handler re-raises this error or returns.
    """


class Snooze(Exception):
    """Raise Snooze from a handler to run the job again later, without counting a failure.

    The cluster's max_snoozes setting limits how many times a job can be snoozed.

    Args:
        delay: The time until the next attempt, in seconds or as a timedelta. The cluster
            waits at least one second.
        reason: A message to record with the attempt.
    """

    def __init__(self, delay: float | timedelta, reason: str = "") -> None:
        seconds = to_seconds(delay) or 0.0
        super().__init__(reason or f"snoozed for {seconds:g} s")
        self.delay = max(seconds, 0.0)


def to_seconds(length: float | timedelta | None) -> float | None:
    return length.total_seconds() if isinstance(length, timedelta) else length
