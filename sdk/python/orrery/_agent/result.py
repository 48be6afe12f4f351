"""Converts a handler's return value or exception into the outcome that is sent to the cluster."""

from __future__ import annotations

import asyncio
import base64
import contextlib
import inspect
import math
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from .. import _text
from ..outcomes import ChildError, Failure, JobCancelled, RecordedError, Snooze, Stopped, StopReason
from . import describe

# The maximum size of an error's kind, in bytes.
_MAX_KIND = 100

MAX_WARNING = 512

# The longest snooze or retry delay that the agent sends: 100 years.
_MAX_DELAY_SECONDS = 100 * 365 * 86400


@dataclass
class Outcome:
    """The outcome of an attempt or call.

    It holds the fields of the result or reply message. The IDs that identify the attempt or
    call are added later, by message().
    """

    fields: dict[str, Any]
    result: bytes = b""  # the handler's return value, already encoded as JSON

    def failure_kind(self) -> str:
        """Returns the kind of error if the handler failed or timed out, and otherwise an empty string."""
        return self.fields["error"]["kind"] if self.fields["outcome"] in ("failed", "timed_out") else ""

    def for_reader(self) -> Outcome:
        """Returns the outcome for a caller that needs the result, to which a discarded one is a failure."""
        if not self.fields.get("result_discarded"):
            return self
        error = {"kind": "result_discarded", "message": self.fields["warning"], "permanent": True}
        return Outcome({"outcome": "failed", "error": error})

    def message(self, kind: str, key: dict[str, Any]) -> bytes:
        text = _text.encode_json({kind: {**key, **self.fields}})
        return text[:-2] + b',"result":' + self.result + b"}}" if self.result else text


@dataclass(frozen=True)
class Unusable:
    """Replaces a return value that a task could not convert."""

    reason: str


@dataclass(frozen=True)
class RemoteResult:
    """The result of work that another process has finished. It counts even if the attempt was stopped."""

    value: Any


class PayloadRejected(Failure):
    """Raised only before a task's function is called, so a retry repeats no work."""


class RemoteFailure(Failure):
    """A failure in another process, with the traceback from that process. Without retry_after, it is permanent."""

    def __init__(self, kind: str, message: str, stack: str, retry_after: float | None = None) -> None:
        super().__init__(message, kind=kind, permanent=retry_after is None, retry_after=retry_after)
        self.stack = stack


def _discarded(reason: str) -> Outcome:
    return Outcome({"outcome": "completed", "result_discarded": True, "warning": _text.truncate(reason, MAX_WARNING)})


def check_finished(value: Any, source: str = "the handler") -> None:
    """Raises Failure if an unusable return value shows that the handler has not done its work."""
    for item in value if type(value) in (list, tuple) else [value]:
        if inspect.iscoroutine(item):
            item.close()
            problem = "a coroutine that was never awaited; await it, and use async def in the task and its decorators"
        elif inspect.isgenerator(item) or inspect.isasyncgen(item) or isinstance(item, (map, filter)):
            problem = "an iterator whose code may not have run; convert it to a list"
        elif asyncio.isfuture(item):
            problem = "a future; await it"
        elif item is value and isinstance(item, BaseException):
            problem = f"the exception {type(item).__name__}; raise it instead"
        else:
            continue
        raise Failure(f"{source} returned {problem}", kind="bad_result", permanent=True)


def rejected(kind: str, message: str) -> Outcome:
    return Outcome({"outcome": "failed", "error": {"kind": kind, "message": message}})


def crashed(cause: str) -> Outcome:
    return rejected("worker_crashed", f"the worker process {cause}")


def stopped(cause: StopReason, reason: str) -> Outcome | None:
    """Returns the outcome of a handler that was killed, or was stopped before it started."""
    return _failed(asyncio.CancelledError(), cause, reason)


def completed(value: Any) -> Outcome:
    """Returns the outcome for a handler's return value. Raises Failure if it cannot be encoded.

    None means no result, bytes are sent as binary data, and other values are sent as JSON.
    """
    if isinstance(value, Unusable):
        return _discarded(value.reason)
    if value is None:
        return Outcome({"outcome": "completed"})
    if isinstance(value, (bytes, bytearray, memoryview)):
        check_size(memoryview(value).nbytes)
        raw = bytes(value)
        return Outcome({"outcome": "completed", "result_bytes": base64.b64encode(raw).decode()})
    return Outcome({"outcome": "completed"}, encode_result(value))


def encode_result(value: Any) -> bytes:
    """Encodes a value as JSON. Raises Failure if it is not serializable, too large or too deeply
    nested.
    """
    try:
        text = _text.encode_json(value)
    except Exception as exc:
        raise _unencodable(exc) from exc
    check_size(len(text))
    if _text.too_deep(text):
        raise Failure(f"the result is nested deeper than {_text.MAX_DEPTH} levels", kind="bad_result", permanent=True)
    return text


def _unencodable(cause: BaseException) -> Failure:
    message = f"the result cannot be encoded as JSON: {describe.message(cause)}"
    return Failure(message, kind="bad_result", permanent=True)


def check_size(size: int) -> None:
    if size > _text.MAX_PAYLOAD:
        message = f"the result is {size} bytes; the limit is {_text.MAX_PAYLOAD}"
        raise Failure(message, kind="result_too_large", permanent=True)


def build_outcome(value: Any, error: BaseException | None, cause: StopReason | None, reason: str) -> Outcome | None:
    """Returns the outcome of a handler's execution, or None if no result should be sent.

    Returns None if the handler raised an exception after the lease was lost, the attempt was
    revoked, or the agent began to shut down. The agent then omits the attempt from its next
    heartbeat, and the cluster records the attempt as lost. A lost attempt does not count
    toward the job's max_attempts.

    The methods of `value` and `error` may raise anything. This function does not.
    """
    try:
        return completed(value) if error is None else _failed(error, cause, reason)
    except BaseException as exc:
        if error is None:
            return _without_result(value, exc)
        message = f"{describe.message(error)} (the exception has an invalid field: {describe.message(exc)})"
        return _failed(Failure(message), cause, reason)


def _without_result(value: Any, cause: BaseException) -> Outcome | None:
    """Returns the outcome for a return value that failed to encode."""
    with contextlib.suppress(BaseException):  # even isinstance can run the value's code
        try:
            check_finished(value)
        except Failure as unfinished:
            return _failed(unfinished, None, "")
    return _discarded(describe.message(cause if type(cause) is Failure else _unencodable(cause)))


def _failed(error: BaseException, cause: StopReason | None, reason: str) -> Outcome | None:
    if cause in (StopReason.LEASE_LOST, StopReason.DROPPED, StopReason.SHUTDOWN):
        return None
    details = _encode_error(error)
    if cause is StopReason.TIMEOUT:
        stopped = isinstance(error, (asyncio.CancelledError, Stopped, TimeoutError))
        message = StopReason.TIMEOUT.value if stopped else f"{StopReason.TIMEOUT.value}: {details['message']}"
        details.pop("base_kinds", None)
        return Outcome({"outcome": "timed_out", "error": {**details, "kind": "timeout", "message": message}})
    if cause is StopReason.CANCELLED:
        return cancelled(reason)
    if isinstance(error, Snooze):
        return Outcome({"outcome": "snoozed", "snooze_ms": seconds_to_ms(error.delay), "error": details})
    if recorded := _find_cause(error):
        details.setdefault("step", recorded.step)
    return Outcome({"outcome": "failed", "error": details})


def cancelled(reason: str) -> Outcome:
    message = f"{StopReason.CANCELLED.value}: {reason}" if reason else StopReason.CANCELLED.value
    message = _text.truncate(message, describe.MAX_MESSAGE)
    return Outcome({"outcome": "cancelled", "error": {"kind": "cancelled", "message": message}})


def seconds_to_ms(seconds: float) -> int:
    """Converts seconds to milliseconds, rounding up. NaN and negative values become zero."""
    return math.ceil(min(max(seconds, 0), _MAX_DELAY_SECONDS) * 1000) if seconds == seconds else 0


def _members(error: BaseException) -> Sequence[BaseException]:
    if isinstance(error, BaseExceptionGroup):  # from an asyncio.TaskGroup
        return error.exceptions
    return ()


def _find_uncaught(error: BaseException) -> RecordedError | None:
    """Returns the error of a step that an exception is, or that an exception group contains."""
    return error if isinstance(error, RecordedError) else next(filter(None, map(_find_uncaught, _members(error))), None)


def _find_cause(error: BaseException) -> RecordedError | None:
    """Returns the nearest error of a step among an exception's members, causes and contexts."""
    queue = [error]
    seen = {id(error)}
    for current in queue:
        if isinstance(current, RecordedError):
            return current
        # An error in cleanup code has the cancellation as its context. Blaming that would hide the error.
        context = None if isinstance(current.__context__, JobCancelled) else current.__context__
        for linked in *_members(current), current.__cause__, context:
            if linked is not None and id(linked) not in seen:
                seen.add(id(linked))
                queue.append(linked)
    return None


def _encode_recorded(error: RecordedError) -> dict[str, Any]:
    details = {"message": describe.message(error), "permanent": True, "step": error.step}
    if isinstance(error, ChildError):
        return {"kind": "child_failed", **details}
    original = {name: error._record[name] for name in ("stack", "exit_code", "http_status") if name in error._record}
    return {"kind": error.kind, **original, **details}


def _encode_error(error: BaseException) -> dict[str, Any]:
    """Converts an exception to the protocol's error object."""
    if recorded := _find_uncaught(error):
        return _encode_recorded(recorded)
    message = describe.message(error)
    if isinstance(error, Snooze):
        return {"kind": "snoozed", "message": message}
    if isinstance(error, Failure):
        # An untyped caller may pass a status code or None, which must not discard `permanent`.
        kind = error.kind if isinstance(error.kind, str) else repr(error.kind) if error.kind else ""
        details: dict[str, Any] = {"kind": _text.truncate(kind.strip(), _MAX_KIND) or "error", "message": message}
        details["base_kinds"] = ["handler_not_started"] if isinstance(error, PayloadRejected) else _class_names(error)
        if error.permanent:
            details["permanent"] = True
        if isinstance(error, RemoteFailure):
            details["stack"] = describe.truncate_stack(error.stack)
        for name, number in ("exit_code", error.exit_code), ("http_status", error.http_status):
            with contextlib.suppress(Exception):  # an invalid number must not hide the failure
                if number is not None and abs(int(number)) <= _text.MAX_INTEGER:
                    details[name] = int(number)
        if error.retry_after is not None:
            # Send at least 1 ms. If the delay were zero, the cluster would use the job's retry
            # policy instead.
            details["retry_after_ms"] = max(1, seconds_to_ms(error.retry_after))
        return details
    if isinstance(error, asyncio.CancelledError):
        return {"kind": "error", "message": "the handler was cancelled by the application"}
    if isinstance(error, SystemExit):
        message = f"the handler called sys.exit({error.code!r})"
        message = _text.truncate(message, describe.MAX_MESSAGE)
    kind, *base_kinds = _class_names(error)
    return {"kind": kind, "base_kinds": base_kinds, "message": message, "stack": describe.stack(error)}


def _class_names(error: BaseException) -> list[str]:
    """Returns the names of an exception's class and base classes, which retry rules match."""
    return [_text.truncate(cls.__name__, _MAX_KIND) for cls in type(error).__mro__ if cls is not object]
