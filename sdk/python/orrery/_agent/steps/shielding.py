"""Finds out whether the handler is running code that a cancellation must not interrupt."""

from __future__ import annotations

import ast
import contextlib
import functools
import linecache
from collections.abc import Iterator
from contextvars import ContextVar

from .escape import handler_frames

explicit = ContextVar("orrery_shield", default=False)  # inside job.shield()
inherited = ContextVar("orrery_finalizer", default=False)  # in a task that a finalizer created


@contextlib.contextmanager
def enable(flag: ContextVar[bool]) -> Iterator[None]:
    token = flag.set(True)
    try:
        yield
    finally:
        flag.reset(token)


def in_finalizer() -> bool:
    """Reports whether the caller runs on behalf of a finally block or the exit of a context manager."""
    return inherited.get() or any(
        frame.f_code.co_name in ("__exit__", "__aexit__") or frame.f_lineno in _finally_lines(frame.f_code.co_filename)
        for frame in handler_frames()
    )


@functools.cache
def _finally_lines(filename: str) -> set[int]:
    """Returns the line numbers of a file's finally blocks, or none if its source is unavailable."""
    try:
        tree = ast.parse("".join(linecache.getlines(filename)))
    except (SyntaxError, ValueError):
        return set()
    blocks = filter(None, (getattr(node, "finalbody", None) for node in ast.walk(tree)))
    return {line for block in blocks for line in range(block[0].lineno, block[-1].end_lineno + 1)}
