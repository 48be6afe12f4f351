"""Encodes what a step's function returned or raised."""

from __future__ import annotations

import inspect
from typing import Any

from ... import _text
from ...outcomes import Failure
from .. import describe, result
from . import discarded
from .history import Message
from .return_type import ReturnType


def success(name: str, value: Any, returns: ReturnType) -> Message:
    """Returns the fields that report a result. Raises Failure if the value shows that the work is unfinished."""
    if inspect.iscoroutine(value):
        value.close()
        raise Failure(
            f"step {name!r} returned a coroutine that was never awaited; "
            "await it in an async def handler, or call asyncio.run in the step's function"
        )
    try:
        return {"result": _text.decode_json(result.encode_result(returns.encode(value)))}
    except Exception as exc:  # the value's own methods may raise anything
        result.check_finished(value, f"step {name!r}")
        hint = f"; {returns.mismatch}" if returns.mismatch else ""
        if isinstance(exc, Failure) and exc.kind == "result_too_large":
            hint = "; store it elsewhere and return a reference"
        return {"result": discarded.marker(value, describe.message(exc) + hint)}


def failure(error: BaseException) -> Message:
    """Returns the fields that report an exception."""
    outcome = result.build_outcome(None, error, None, "")
    assert outcome is not None
    report = {"error": outcome.fields["error"]}
    report["error"].pop("step", None)  # in an except block, the earlier failure is only the context
    if "snooze_ms" in outcome.fields:
        report["snooze_ms"] = max(1, outcome.fields["snooze_ms"])
    return report
