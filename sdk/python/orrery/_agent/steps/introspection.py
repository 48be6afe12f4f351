"""Finds out what a handler's tasks are doing, to time suspensions and to report timeouts around waits.

asyncio has no public API for most of this, so only this module reads its private attributes. Each
function has a conservative result for an implementation that lacks them, such as uvloop.
"""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Iterable, Iterator
from typing import Any


def current_task() -> asyncio.Task[Any] | None:
    try:
        return asyncio.current_task()
    except RuntimeError:  # no event loop is running
        return None


def current_branch() -> object:
    return current_task() or threading.get_ident()


def ready_callbacks(loop: Any) -> list[asyncio.Handle] | None:
    """Returns the callbacks that are about to run, or None if they are unknown."""
    return list(loop._ready) if hasattr(loop, "_ready") else None


def timers(loop: Any) -> list[asyncio.Handle]:
    return [timer for timer in getattr(loop, "_scheduled", ()) if not timer.cancelled()]


def context_value(callback: asyncio.Handle, variable: Any) -> Any:
    return getattr(callback, "_context", {}).get(variable)


def cancel_requests(task: asyncio.Task[Any] | None) -> int | None:
    """Returns Task.cancelling(), or None outside a task."""
    return task.cancelling() if task else None


def is_blocked(task: Any) -> bool:
    awaited = getattr(task, "_fut_waiter", None)
    return awaited is not None and not awaited.done()


def joins(task: Any, tasks: set[Any]) -> bool:
    """Reports whether a task can continue only after one of `tasks` has ended."""
    return is_blocked(task) and (_is_made_of(task._fut_waiter, tasks) or _calls_join(task.get_coro(), tasks))


def _is_made_of(future: Any, tasks: set[Any]) -> bool:
    gathered = [child for child in getattr(future, "_children", ()) if not child.done()]
    return all(_is_made_of(child, tasks) for child in gathered) if gathered else future in tasks


def _calls_join(coroutine: Any, tasks: set[Any]) -> bool:
    """Reports whether a coroutine is leaving a TaskGroup, or is in asyncio.wait without a timeout."""
    while coroutine := getattr(coroutine, "cr_await", None):
        if getattr(coroutine, "__qualname__", "") == "TaskGroup.__aexit__":
            return True
        if getattr(coroutine, "cr_code", None) is asyncio.wait.__code__:
            arguments = coroutine.cr_frame.f_locals
            return arguments["timeout"] is None and all(f.done() or _is_made_of(f, tasks) for f in arguments["fs"])
    return False


def is_timeout_of(timer: Any, task: Any) -> bool:
    """Reports whether a timer belongs to a task's call of asyncio.timeout, wait_for or wait."""
    name = getattr(timer._callback, "__qualname__", "")
    if name == "Timeout._on_timeout":
        return timer._callback.__self__._task is task
    return name == "_release_waiter" and timer._args[0] is getattr(task, "_fut_waiter", None)


def with_dependencies(tasks: Iterable[Any]) -> set[Any]:
    """Returns the tasks, and the futures that they await directly or indirectly."""
    found: set[Any] = set()
    new = set(tasks)
    while new:
        found |= new
        new = {awaited for future in new for awaited in _awaited_futures(future)} - found
    return found


def _awaited_futures(future: Any) -> Iterator[Any]:
    yield from getattr(future, "_children", ())
    if not is_blocked(future):
        return
    yield future._fut_waiter
    coroutine = future.get_coro()
    while frame := getattr(coroutine, "cr_frame", None):
        if frame.f_code is asyncio.wait.__code__:
            yield from frame.f_locals["fs"]
        elif coroutine.__qualname__ == "TaskGroup.__aexit__":
            yield from getattr(frame.f_locals["self"], "_tasks", ())
        coroutine = coroutine.cr_await
