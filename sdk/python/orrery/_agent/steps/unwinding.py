"""Finds context managers whose closing code is skipped while an exception unwinds a handler.

An exception skips the code after a context manager's bare `yield`. Python does not list a frame's
active context managers, so a profile function observes each one as it exits.
"""

from __future__ import annotations

import ast
import functools
import inspect
import sys
import threading
from collections.abc import Iterator
from types import FrameType
from typing import Any

from . import shielding
from .introspection import current_branch

_GENERATOR = inspect.CO_GENERATOR | inspect.CO_ASYNC_GENERATOR


class _Thread(threading.local):
    def __init__(self) -> None:
        self.watchers: list[ExitWatcher] = []  # several handlers can share an event loop


_thread = _Thread()


class ExitWatcher:
    """Watches branches of a handler. It does nothing while a profiler is running in the same thread."""

    def __init__(self) -> None:
        self.skipped_call: str | None = None  # the location of the first one
        self.branches: set[object] = set()

    def start(self, *branches: object) -> None:
        if sys.getprofile() in (None, _observe):
            self.branches.update(branches)
            _thread.watchers.append(self)
            sys.setprofile(_observe)

    def stop(self) -> None:
        self.branches.clear()  # _observe removes the watcher, because it may be in another thread


def _observe(frame: FrameType, event: str, argument: Any) -> None:
    _thread.watchers = [watcher for watcher in _thread.watchers if watcher.branches]
    if not _thread.watchers:
        sys.setprofile(None)
    elif event == "call" and _is_exiting_generator(frame):
        filename = frame.f_code.co_filename
        for watcher in _thread.watchers:
            if current_branch() in watcher.branches and (line := _calls_after_yields(filename).get(frame.f_lineno)):
                watcher.skipped_call = watcher.skipped_call or f"{filename}:{line}"


def _is_exiting_generator(frame: FrameType) -> bool:
    caller = frame.f_back.f_code.co_name if frame.f_back else ""
    return bool(frame.f_code.co_flags & _GENERATOR) and caller in ("__exit__", "__aexit__")


@functools.cache
def _calls_after_yields(filename: str) -> dict[int, int]:
    """Maps the line of each yield to the line of the first call that an exception at the yield would skip."""
    return {
        line: skipped
        for node in shielding.parse(filename)
        if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef))
        for line, skipped in _scan_block(node.body, None)
        if skipped
    }


def _scan_block(block: list[ast.stmt], next_call: int | None) -> Iterator[tuple[int, int | None]]:
    for statement in reversed(block):
        if isinstance(statement, (ast.FunctionDef, ast.AsyncFunctionDef)):
            continue
        if isinstance(statement, ast.Return):
            next_call = None
        if isinstance(getattr(statement, "value", None), ast.Yield):
            yield statement.lineno, next_call
        orelse = getattr(statement, "orelse", [])
        on_success = _first_call(orelse) if isinstance(statement, ast.Try) else None
        yield from _scan_block(getattr(statement, "body", []), on_success or next_call)
        clauses = [*getattr(statement, "handlers", []), *getattr(statement, "cases", [])]
        for other in orelse, getattr(statement, "finalbody", []), *(clause.body for clause in clauses):
            yield from _scan_block(other, next_call)
        next_call = _first_call([statement]) or next_call


def _first_call(block: list[ast.stmt]) -> int | None:
    lines = (node.lineno for statement in block for node in ast.walk(statement) if isinstance(node, ast.Call))
    return min(lines, default=None)
