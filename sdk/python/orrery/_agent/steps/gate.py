"""Decides which steps may start while a failure or the job's cancellation waits to be delivered."""

from __future__ import annotations

from collections.abc import Iterable

from .history import History, Message
from .step import StepState


class Gate:
    """The cancellation state of one attempt."""

    def __init__(self, dispatch: Message, history: History) -> None:
        self.cleanup_ms: int = dispatch.get("cleanup_ms", 0)
        self.cancel_requested = bool(dispatch.get("cancel_requested"))
        self.cleaning_up = False  # the handler has received the cancellation
        self.uses_shield = False
        self._history = history

    @property
    def spared_cleanup(self) -> bool:
        """Whether the cluster may assume that a cancellation has not stopped a cleanup step."""
        return self.uses_shield and self.cleanup_ms > 0

    @property
    def must_cancel(self) -> bool:
        """Whether the job was cancelled, and its history does not record that yet."""
        return self.cancel_requested and not self._history.has_job_cancellation

    def admitted(self, steps: Iterable[StepState]) -> list[StepState]:
        """Returns the steps that may start or be retried."""
        steps = (step for step in steps if not step.parked)
        if self.must_cancel:
            # The cancellation waits for a shielded step, so that step starts even if it was deferred.
            return [step for step in steps if step.shielded or not step.has_effects or step.has_all_children]
        return [step for step in steps if not step.deferred]
