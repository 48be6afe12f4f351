"""Converts a handler's return value or exception into the outcome that is sent to the cluster."""

from __future__ import annotations

import asyncio
import base64
import builtins
import contextlib
import itertools
import math
import traceback
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Any

from . import _text
from .outcomes import Failure, Snooze, Stopped, StopReason

# Size limits for the fields of an error, in bytes.
_MAX_KIND = 100
_MAX_MESSAGE = 8 << 10
_MAX_STACK = 32 << 10

# A traceback that would contain more than _MAX_EXCEPTIONS exceptions lists only _KEPT_EXCEPTIONS.
_MAX_EXCEPTIONS = 1000
_KEPT_EXCEPTIONS = 10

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

    def message(self, kind: str, key: dict[str, Any]) -> bytes:
        text = _text.encode_json({kind: {**key, **self.fields}})
        return text[:-2] + b',"result":' + self.result + b"}}" if self.result else text


def rejected(kind: str, message: str) -> Outcome:
    return Outcome({"outcome": "failed", "error": {"kind": kind, "message": message}})


def completed(value: Any) -> Outcome:
    """Returns the outcome for a handler's return value. Raises Failure if it cannot be encoded.

    None means no result, bytes are sent as binary data, and other values are sent as JSON.
    """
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
        # The encoder holds the interpreter lock until it is done, which would delay heartbeats.
        text = _text.encode_json(value) if _space_left(value, _text.MAX_PAYLOAD, 0) >= 0 else None
    except Exception as exc:
        raise _unencodable(exc) from exc
    if text is None:
        message = f"the result is larger than the limit of {_text.MAX_PAYLOAD} bytes"
        raise Failure(message, kind="result_too_large", permanent=True)
    check_size(len(text))
    if _text.too_deep(text):
        raise Failure(f"the result is nested deeper than {_text.MAX_DEPTH} levels", kind="bad_result", permanent=True)
    return text


def _space_left(value: Any, space: int, depth: int) -> int:
    """Subtracts a lower bound for the size of a value's JSON from `space`, in bytes.

    It stops as soon as the difference is negative. Raises ValueError if the value is nested too
    deeply.
    """
    if isinstance(value, (str, bytes, bytearray)):
        return space - len(value) - 2
    if isinstance(value, int):
        return space - 1 - value.bit_length() // 4
    if not isinstance(value, (dict, list, tuple, set, frozenset)):
        return space - 1
    if depth > _text.MAX_DEPTH:
        raise ValueError(f"the value is nested deeper than {_text.MAX_DEPTH} levels or contains itself")
    space -= 1 + len(value)
    items: Iterable[Any] = itertools.chain.from_iterable(value.items()) if isinstance(value, dict) else value
    for item in items:
        if space < 0:
            break
        space = _space_left(item, space, depth + 1)
    return space


def _unencodable(cause: BaseException) -> Failure:
    return Failure(f"the result cannot be encoded as JSON: {_describe(cause)}", kind="bad_result", permanent=True)


def _is_huge(value: Any) -> bool:
    """Reports whether repr(value) would hold the interpreter lock long enough to delay heartbeats."""
    try:
        return _space_left(value, _text.MAX_PAYLOAD, 0) < 0
    except ValueError:  # repr() detects cycles and excessive nesting itself
        return False


def _has_huge_arguments(error: BaseException) -> bool:
    # str() returns a single string argument without copying it.
    return not (len(error.args) == 1 and isinstance(error.args[0], str)) and _is_huge(error.args)


def _safe_repr(value: Any) -> str:
    return f"<{type(value).__name__} too large to display>" if _is_huge(value) else repr(value)


def _describe(error: BaseException) -> str:
    """Returns an exception's message, or its class name if it has no readable message."""
    try:
        if type(error).__str__ in (BaseException.__str__, KeyError.__str__) and _has_huge_arguments(error):
            return _text.truncate(", ".join(map(_safe_repr, error.args[:10])), _MAX_MESSAGE)
        return _text.truncate(str(error) or type(error).__name__, _MAX_MESSAGE)
    except BaseException as exc:
        return f"the message of {type(error).__name__} cannot be read: str() raised {type(exc).__name__}"


def check_size(size: int) -> None:
    if size > _text.MAX_PAYLOAD:
        message = f"the result is {size} bytes; the limit is {_text.MAX_PAYLOAD}"
        raise Failure(message, kind="result_too_large", permanent=True)


def build_outcome(value: Any, error: BaseException | None, cause: StopReason | None, reason: str) -> Outcome | None:
    """Returns the outcome of a handler's execution, or None if no result should be sent.

    If the handler returned normally, the outcome is "completed" even if the handler had been
    asked to stop. The cluster uses the fencing token to decide whether to accept the result.

    Returns None if the handler raised an exception after the lease was lost, the attempt was
    revoked, or the agent began to shut down. The agent then omits the attempt from its next
    heartbeat, and the cluster records the attempt as lost. A lost attempt does not count
    toward the job's max_attempts.

    The methods of `value` and `error` may raise anything. This function reports that as a failure.
    """
    try:
        return completed(value) if error is None else _failed(error, cause, reason)
    except BaseException as exc:
        if error is None:
            return _failed(exc if type(exc) is Failure else _unencodable(exc), None, "")
        return _failed(
            Failure(f"{_describe(error)} (the exception has an invalid field: {_describe(exc)})"), cause, reason
        )


def _failed(error: BaseException, cause: StopReason | None, reason: str) -> Outcome | None:
    if cause in (StopReason.LEASE_LOST, StopReason.DROPPED, StopReason.SHUTDOWN):
        return None
    details = _encode_error(error)
    if cause is StopReason.TIMEOUT:
        stopped = isinstance(error, (asyncio.CancelledError, Stopped, TimeoutError, asyncio.TimeoutError))
        message = StopReason.TIMEOUT.value if stopped else f"{StopReason.TIMEOUT.value}: {details['message']}"
        return Outcome({"outcome": "timed_out", "error": {**details, "kind": "timeout", "message": message}})
    if cause is StopReason.CANCELLED:
        return cancelled(reason)
    if isinstance(error, Snooze):
        return Outcome({"outcome": "snoozed", "snooze_ms": _seconds_to_ms(error.delay), "error": details})
    return Outcome({"outcome": "failed", "error": details})


def cancelled(reason: str) -> Outcome:
    message = f"{StopReason.CANCELLED.value}: {reason}" if reason else StopReason.CANCELLED.value
    return Outcome(
        {"outcome": "cancelled", "error": {"kind": "cancelled", "message": _text.truncate(message, _MAX_MESSAGE)}}
    )


def _seconds_to_ms(seconds: float) -> int:
    """Converts seconds to milliseconds, rounding up. NaN and negative values become zero."""
    return math.ceil(min(max(seconds, 0), _MAX_DELAY_SECONDS) * 1000) if seconds == seconds else 0


def _encode_error(error: BaseException) -> dict[str, Any]:
    """Converts an exception to the protocol's error object."""
    message = _describe(error)
    if isinstance(error, Snooze):
        return {"kind": "snoozed", "message": message}
    if isinstance(error, Failure):
        details: dict[str, Any] = {"kind": _text.truncate(error.kind.strip(), _MAX_KIND) or "error", "message": message}
        if error.permanent:
            details["permanent"] = True
        for name, number in ("exit_code", error.exit_code), ("http_status", error.http_status):
            with contextlib.suppress(Exception):  # an invalid number must not hide the failure
                if number is not None and abs(int(number)) <= _text.MAX_INTEGER:
                    details[name] = int(number)
        if error.retry_after is not None:
            # Send at least 1 ms. If the delay were zero, the cluster would use the job's retry
            # policy instead.
            details["retry_after_ms"] = max(1, _seconds_to_ms(error.retry_after))
        return details
    if isinstance(error, asyncio.CancelledError):
        return {"kind": "error", "message": "the handler was cancelled by the application"}
    if isinstance(error, SystemExit):
        message = _text.truncate(f"the handler called sys.exit({_safe_repr(error.code)})", _MAX_MESSAGE)
    return {
        "kind": _text.truncate(type(error).__name__, _MAX_KIND),
        "message": message,
        "stack": _format_traceback(error),
    }


def _format_traceback(error: BaseException) -> str:
    """Formats a traceback.

    If the traceback is too long, only its end is kept, because the end shows where the error
    was raised.
    """
    related = list(itertools.islice(_related_exceptions(error), _MAX_EXCEPTIONS + 1))
    if len(related) > _MAX_EXCEPTIONS or any(map(_has_huge_arguments, related)):
        lines = ["The full traceback is too large. The last exception below is the one that the handler raised.\n"]
        for exc in reversed(related[:_KEPT_EXCEPTIONS]):
            lines += ["\n", *traceback.format_tb(exc.__traceback__), f"{type(exc).__name__}: {_describe(exc)}\n"]
    else:
        lines = _full_traceback(error)
    return "".join(lines).encode("utf-8", "replace")[-_MAX_STACK:].decode("utf-8", "ignore")


def _related_exceptions(error: BaseException) -> Iterator[BaseException]:
    """Yields an exception and the others in its traceback, nearest first.

    Like the traceback module, it visits a cause once, but a group's member each time it occurs.
    """
    pending, seen = [error], {id(error)}
    for exc in pending:
        yield exc
        for cause in exc.__cause__, exc.__context__:
            if cause is not None and id(cause) not in seen:
                seen.add(id(cause))
                pending.append(cause)
        if isinstance(exc, getattr(builtins, "BaseExceptionGroup", ())):  # new in Python 3.11
            pending += getattr(exc, "exceptions")[:_MAX_EXCEPTIONS]


def _full_traceback(error: BaseException) -> list[str]:
    report = traceback.TracebackException(type(error), error, error.__traceback__, compact=True)
    # Formatting splits each message into lines, so shorten the messages first. There is no public
    # attribute for them.
    pending = [report]
    while pending:
        fields = vars(pending.pop())
        fields["_str"] = _text.truncate(fields.get("_str", ""), _MAX_MESSAGE)
        if isinstance(notes := fields.get("__notes__"), list):
            fields["__notes__"] = [_text.truncate(n, _MAX_MESSAGE) if isinstance(n, str) else n for n in notes[-100:]]
        pending += filter(None, [fields.get("__cause__"), fields.get("__context__"), *(fields.get("exceptions") or ())])
    return list(report.format())
