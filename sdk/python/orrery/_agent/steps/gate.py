"""Decides which steps may start after a failure or a cancellation.

A step is held while a function that was called before an earlier failure has no outcome, because
the step may be that function's compensation. A step is parked while the job's cancellation waits to
be delivered, unless the step is shielded because it may be the cleanup.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping

from .history import JOB_CANCELLED, STEP_CANCELLED, History, Message, has_error
from .step import StepState


class Gate:
    """Holds, parks and shields the steps of one attempt. `active` is the coordinator's live collection."""

    def __init__(self, dispatch: Message, history: History, active: Mapping[str, StepState]) -> None:
        self.cleanup_ms: int = dispatch.get("cleanup_ms", 0)
        self.cancel_requested = bool(dispatch.get("cancel_requested"))
        self.cleaning_up = False  # the handler has received the cancellation
        self.uses_shield = False  # the handler has entered job.shield() or called a shielded step
        self._history = history
        self._active = active
        self._failures = 0  # of functions and children
        self._may_have_cancelled_cleanup = False

    @property
    def spared_cleanup(self) -> bool:
        """Whether the cluster may assume that a cancellation has not stopped a cleanup step."""
        return self.uses_shield or (self.cleaning_up and not self._may_have_cancelled_cleanup)

    @property
    def must_cancel(self) -> bool:
        """Whether the job was cancelled, and its history does not record that yet."""
        return self.cancel_requested and not self._history.has_job_cancellation

    def reach(self, step: StepState) -> None:
        self.uses_shield |= step.shielded
        step.earlier_failures = self._failures
        if step.shielded and step.has_effects and self.cleanup_ms:
            for function in self._functions():  # if it were parked, it would hold the step forever
                function.shielded |= function.earlier_failures < step.earlier_failures

    def deliver(self, step: StepState, outcome: Message) -> None:
        if has_error(outcome, JOB_CANCELLED):
            self.cleaning_up = True
            self._may_have_cancelled_cleanup |= step.may_be_cleanup
        elif outcome.get("error") and not has_error(outcome, STEP_CANCELLED) and not step.returns_results(outcome):
            if step.has_effects:
                self._failures += 1

    def admitted(self, steps: Iterable[StepState]) -> list[StepState]:
        """Returns the steps that are neither parked nor held."""
        oldest = min((function.earlier_failures for function in self._functions()), default=math.inf)
        return [step for step in steps if not self._is_parked(step) and not self._is_held(step, oldest)]

    def _is_parked(self, step: StepState) -> bool:
        return self.must_cancel and step.has_effects and not step.shielded and not step.has_all_children

    def _is_held(self, step: StepState, oldest: float) -> bool:
        is_new = not step.started and step.name not in self._history.resumed
        return is_new and step.has_effects and step.earlier_failures > oldest

    def _functions(self) -> Iterable[StepState]:
        return (step for step in self._active.values() if step.kind == "step")
