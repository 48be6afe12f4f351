"""Breaks out of a loop that keeps catching the exception that ends the attempt."""

from __future__ import annotations

import sys
import traceback
from collections.abc import Iterator
from types import FrameType
from typing import Any

# The modules that call a handler or one of its branches. The frames above them are not the job's.
_ENTRY_MODULES = ("orrery._agent.worker.", "asyncio.events", "asyncio.runners", "concurrent.futures.", "threading")
_WRAPPER_MODULE = "orrery._agent.worker.tracking"  # the handler calls into it


def raise_after_lines(error: BaseException, lines: int) -> None:
    """Raises an exception in the calling handler once it has run this many more lines.

    Python has no uncatchable exception, and neither a thread nor a task can be killed. But a trace
    function can raise at any line, including those that the handler's `try` does not cover.
    """

    def trace(frame: FrameType, event: str, argument: Any) -> Any:
        nonlocal lines
        if event == "line":
            lines -= 1
            if lines < 0:
                raise error  # this also turns tracing off
        return trace

    for frame in _handler_frames():
        frame.f_trace = trace
    sys.settrace(lambda *_: None)


def _handler_frames() -> Iterator[FrameType]:
    """Yields the frames of the calling branch, innermost first and without the SDK's own."""
    for frame, _ in traceback.walk_stack(sys._getframe(1)):
        module = frame.f_globals.get("__name__", "")
        if module.startswith(_ENTRY_MODULES) and module != _WRAPPER_MODULE:
            break
        if not module.startswith("orrery."):
            yield frame
