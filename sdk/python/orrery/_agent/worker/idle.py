"""Detects that all of an async handler's tasks are blocked, so that a parent can free its slot early."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Iterator
from typing import Any

from .backend import Backend, current_task

_CHECK_DELAY = 0.01  # seconds for a task to reach its next step or end


class IdleDetector:
    """Notifies the agent when each task is in a step, or only waits for the handler's other tasks."""

    def __init__(self, backend: Backend) -> None:
        self.enabled = False
        self._backend = backend
        self._in_steps: set[object] = set()
        self._timer: asyncio.TimerHandle | None = None

    @contextlib.contextmanager
    def in_step(self) -> Iterator[None]:
        self._in_steps.add(task := current_task())
        self._schedule_check()
        try:
            yield
        finally:
            self._in_steps.discard(task)
            self._schedule_check()

    def _schedule_check(self) -> None:
        main = self._backend.main_branch
        if self.enabled and isinstance(main, asyncio.Task) and current_task():
            if self._timer is not None:
                self._timer.cancel()
            self._timer = asyncio.get_running_loop().call_later(_CHECK_DELAY, self._check, main)

    def _check(self, main: asyncio.Task[Any]) -> None:
        tasks = {main, *self._backend.other_tasks()}
        if all(_joins(task, tasks) for task in tasks if task not in self._in_steps):
            self._backend.notify("steps.note_idle")


# asyncio has no public way to find out what a task awaits. Without the private attributes below, a
# handler never counts as idle, and its job is suspended after the usual grace period.


def _joins(task: Any, tasks: set[Any]) -> bool:
    """Reports whether a task can continue only after one of `tasks` has ended."""
    awaited = getattr(task, "_fut_waiter", None)
    if awaited is None or awaited.done():
        return False
    return _is_made_of(awaited, tasks) or _is_leaving_task_group(task.get_coro())


def _is_made_of(future: Any, tasks: set[Any]) -> bool:
    gathered = [child for child in getattr(future, "_children", ()) if not child.done()]
    return all(_is_made_of(child, tasks) for child in gathered) if gathered else future in tasks


def _is_leaving_task_group(coroutine: Any) -> bool:
    while coroutine := getattr(coroutine, "cr_await", None):
        if getattr(coroutine, "__qualname__", "") == "TaskGroup.__aexit__":
            return True
    return False
