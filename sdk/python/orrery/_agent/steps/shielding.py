"""Finds out whether the handler is running code that a cancellation must not interrupt."""

from __future__ import annotations

import ast
import contextlib
import enum
import functools
import linecache
from collections.abc import Iterator
from contextvars import ContextVar
from types import FrameType
from typing import TypeVar

from .escape import handler_frames

T = TypeVar("T")

_STEP_METHODS = {"step", "invoke", "map", "detach"}


class Origin(enum.IntEnum):
    """The kind of code that makes a call. A stack has the highest origin of its frames."""

    ORDINARY = enum.auto()
    UNKNOWN = enum.auto()
    EXCEPT = enum.auto()
    FINALLY = enum.auto()  # or the exit of a context manager


explicit = ContextVar("orrery_shield", default=False)  # inside job.shield()
task_origin = ContextVar("orrery_task_origin", default=Origin.ORDINARY)  # of the call that created the task


@contextlib.contextmanager
def setting(variable: ContextVar[T], value: T) -> Iterator[None]:
    token = variable.set(value)
    try:
        yield
    finally:
        variable.reset(token)


def caller_origin() -> Origin:
    return max([task_origin.get(), *map(_frame_origin, handler_frames())])


def find_misplaced_cleanup() -> int | None:
    """Returns the line of an `except CancelledError` clause in which the calling function awaits a step."""
    frame = next(handler_frames(), None)
    if frame is None:
        return None
    clauses = _misplaced_cleanup_lines(frame.f_code.co_filename)
    return next((line for _, _, line in frame.f_code.co_lines() if line in clauses), None)


def _frame_origin(frame: FrameType) -> Origin:
    if frame.f_code.co_name in ("__exit__", "__aexit__"):
        return Origin.FINALLY
    lines = _cleanup_lines(frame.f_code.co_filename)
    if lines is None:
        return Origin.UNKNOWN
    return lines.get(frame.f_lineno, Origin.ORDINARY)


@functools.cache
def _cleanup_lines(filename: str) -> dict[int, Origin] | None:
    """Classifies the lines of a file's except and finally blocks. Returns None if its source is unavailable."""
    nodes = parse(filename)
    if not nodes:
        return None
    lines: dict[int, Origin] = {}
    for node in nodes:  # an inner block comes later
        for field, origin in ("handlers", Origin.EXCEPT), ("finalbody", Origin.FINALLY):
            if block := getattr(node, field, None):
                lines.update(dict.fromkeys(range(block[0].lineno, block[-1].end_lineno + 1), origin))
    return lines


@functools.cache
def _misplaced_cleanup_lines(filename: str) -> set[int]:
    nodes = parse(filename)
    functions = (node for node in nodes if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)))
    steps = _STEP_METHODS | {function.name for function in functions if _calls(function, _STEP_METHODS)}
    return {
        clause.lineno
        for clause in nodes
        if isinstance(clause, ast.ExceptHandler) and _name(clause.type) == "CancelledError"
        if any(isinstance(node, ast.Await) and _calls(node, steps) for node in ast.walk(clause))
    }


def _calls(tree: ast.AST, names: set[str]) -> bool:
    return any(isinstance(node, ast.Call) and _name(node.func) in names for node in ast.walk(tree))


def _name(node: ast.expr | None) -> str:
    return node.attr if isinstance(node, ast.Attribute) else getattr(node, "id", "")


def parse(filename: str) -> list[ast.AST]:
    """Returns all nodes of a file, or none if its source is unavailable."""
    source = "".join(linecache.getlines(filename))
    try:
        return list(ast.walk(ast.parse(source))) if source else []
    except (SyntaxError, ValueError):
        return []
