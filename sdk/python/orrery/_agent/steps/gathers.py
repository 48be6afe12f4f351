"""Makes asyncio.gather wait for the work of its other branches before it raises.

Otherwise, an except block would choose its compensation while a sibling was still in progress.
"""

from __future__ import annotations

import asyncio
import functools
from collections.abc import Callable, Mapping
from typing import Any

from . import introspection
from .introspection import Gather
from .step import StepState

Branch = asyncio.Future[Any]


class Gathers:
    """The gathers that contain steps. `active` is the coordinator's live collection."""

    def __init__(self, active: Mapping[str, StepState], wake: Callable[[], None]) -> None:
        self.discarded: set[Branch] = set()  # the failed branches whose exceptions no gather has raised
        self._active = active
        self._wake = wake
        self._withheld: dict[Branch, tuple[Gather, list[Branch]]] = {}  # by the gather's future
        self._closed = False
        self._has_withheld = False
        # The numbers of the delivered failures that no step can have reacted to, and their tasks.
        self._fresh: dict[int, Branch | None] = {}
        self._hidden: dict[int, Branch | None] = {}
        self._handled = 0

    @property
    def withholding(self) -> bool:
        return bool(self._withheld)

    @property
    def unhandled(self) -> int:
        """The `unhandled` field of a failed result."""
        numbers = [number for number in (*self._fresh, *self._hidden) if number > self._handled]
        return min(numbers, default=0) if self._has_withheld else 0

    def watch(self, task: Branch | None) -> None:
        """Intercepts the failures of the gathers that contain a task. They are found only once."""
        for gather in list(introspection.enclosing_gathers(task)):
            intercept = functools.partial(self._intercept, gather)
            for branch in gather.branches:
                if branch.remove_done_callback(gather.callback):
                    branch.add_done_callback(intercept)

    def note_failure(self, number: int, task: Branch | None) -> None:
        self._fresh[number] = task

    def note_step(self) -> None:
        self._handled = max([self._handled, *self._fresh])
        self._fresh.clear()

    def release(self) -> bool:
        """Lets one gather raise, if none of its branches has a function or child in progress."""
        for future in self._withheld:
            branches = introspection.with_dependencies([future])
            if not any(step.has_effects and step.task in branches for step in self._active.values()):
                self._raise(future)
                return True
        return False

    def close(self) -> None:
        """Cancels the gathers that are withholding a failure, so that a stopped handler can end."""
        self._closed = True
        for future in self._withheld:
            if not future.done():
                future.set_exception(asyncio.CancelledError())
                future.exception()  # asyncio would log it if nothing awaits the gather
        self._withheld.clear()

    def _intercept(self, gather: Gather, branch: Branch) -> None:
        if self._closed or branch.cancelled() or branch.exception() is None:
            gather.callback(branch)
            return
        self._has_withheld = True
        self._withheld.setdefault(gather.future, (gather, []))[1].append(branch)
        for number, task in list(self._fresh.items()):
            if task and task.done():
                self._hidden[number] = self._fresh.pop(number)
        self._wake()

    def _raise(self, future: Branch) -> None:
        gather, failed = self._withheld.pop(future)
        self.discarded.update(failed if future.done() else failed[1:])
        self._fresh |= self._hidden
        self._hidden.clear()
        for branch in failed:
            gather.callback(branch)
