"""Makes asyncio.gather and TaskGroup wait for the work of their other branches before they raise.

Otherwise, an except block would choose its compensation while a sibling was still in progress, or after
the sibling was cancelled with its effect unknown.
"""

from __future__ import annotations

import asyncio
import functools
from collections.abc import Callable, Mapping
from typing import Any

from . import introspection
from .escape import handler_frames
from .gate import Gate
from .introspection import Gather
from .step import StepState

Branch = asyncio.Future[Any]

# A branch may loop until its TaskGroup cancels it, so a group waits for only this many further steps.
_MAX_STEPS_AFTER_FAILURE = 25


class Gathers:
    """The gathers that contain steps. `active` is the coordinator's live collection."""

    def __init__(self, active: Mapping[str, StepState], gate: Gate, main: object, wake: Callable[[], None]) -> None:
        self.late_steps: list[str] = []  # those that a gather left behind, or a TaskGroup interrupted
        self._active = active
        self._gate = gate
        self._main = main
        self._wake = wake
        self._withheld: dict[object, tuple[Gather, list[Branch]]] = {}  # by Gather.future
        self._left_behind: set[Branch] = set()
        self._task_groups: dict[object, Gather] = {}  # by Gather.future
        self._interrupted = False
        self._steps_while_withholding = 0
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

    def describe_late_steps(self) -> str:
        if self._interrupted:
            return (
                f"an error in a TaskGroup cancelled the steps {self.late_steps[:5]}, so their work may be "
                "incomplete or not compensated; use asyncio.gather, which lets its branches finish"
            )
        return (
            f"asyncio.gather raised before its branches with the steps {self.late_steps[:5]} had ended, so their "
            "work may be incomplete or not compensated; pass return_exceptions=True"
        )

    def reach(self, step: StepState) -> None:
        self._watch(step)
        if self.withholding and not self._gate.cleaning_up:
            self._steps_while_withholding += 1
        for number, task in list(self._fresh.items()):
            if not introspection.has_unretrieved_exception(task):
                self._handled = max(self._handled, number)
                del self._fresh[number]

    def deliver(self, step: StepState, number: int, failed: bool) -> None:
        self._watch(step)  # a gather can be created after its tasks have reached their steps
        if failed:
            self._fresh[number] = step.task
        elif step.has_effects and self._is_left_behind(step):
            self.late_steps.append(step.name)

    def cancel(self, step: StepState) -> None:
        """Notes a step that a TaskGroup has interrupted. An error in the group's body cannot be withheld."""
        groups = [*self._task_groups.values(), *introspection.task_groups_in(handler_frames())]
        aborted = filter(introspection.is_aborted_by_error, groups)
        branches = (branch for group in aborted for branch in (*group.branches, introspection.body_task(group)))
        if step.has_effects and (step.task or self._main) in introspection.with_dependencies(branches):
            self.late_steps.append(step.name)
            self._interrupted = True

    def release(self) -> bool:
        """Lets one gather raise, if none of its branches has a function or child in progress."""
        for key, (gather, failed) in self._withheld.items():
            tasks = introspection.with_dependencies(filter(None, [*gather.branches, introspection.body_task(gather)]))
            steps = [step for step in self._active.values() if (step.task or self._main) in tasks]
            overdue = introspection.body_task(gather) and self._steps_while_withholding > _MAX_STEPS_AFTER_FAILURE
            if not overdue and any(step.has_effects or self._gate.cleaning_up for step in steps):
                continue
            self._steps_while_withholding = 0
            del self._withheld[key]
            if not self._gate.cleaning_up and not introspection.body_task(gather):  # a TaskGroup awaits its tasks
                self._left_behind.update(branch for branch in gather.branches if not branch.done())
            self._fresh |= self._hidden
            self._hidden.clear()
            for branch in failed:
                gather.callback(branch)
            return True
        return False

    def close(self) -> None:
        """Ends the gathers that are withholding a failure, so that a stopped handler can end."""
        self._closed = True
        for gather, failed in self._withheld.values():
            if asyncio.isfuture(gather.future) and not gather.future.done():
                gather.future.set_exception(asyncio.CancelledError())
                gather.future.exception()  # asyncio would log it if nothing awaits the gather
            for branch in failed:
                gather.callback(branch)
        self._withheld.clear()

    def _watch(self, step: StepState) -> None:
        """Intercepts the failures of the gathers that contain a step. Each is found only once."""
        for gather in list(introspection.enclosing_gathers(step.task)):
            if introspection.body_task(gather):
                self._task_groups[gather.future] = gather
            intercept = functools.partial(self._intercept, gather)
            for branch in gather.branches:
                if branch.remove_done_callback(gather.callback):
                    branch.add_done_callback(intercept)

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

    def _is_left_behind(self, step: StepState) -> bool:
        if not self._left_behind or step.task not in introspection.with_dependencies(self._left_behind):
            return False
        return step.task not in introspection.with_dependencies([self._main])  # the handler may await it again
