"""Withholds a step's failure from the handler while other work is in progress.

The rule: a handler receives a failure only when no other function or child of its job is in progress.
An except block therefore knows all the work that it must compensate, however the branches are joined.
"""

from __future__ import annotations

from collections.abc import Mapping

from .history import Message
from .step import StepState

# A branch may loop until the handler reacts to the failure. Steps beyond this many start after its delivery.
_MAX_STEPS_AFTER_FAILURE = 25


class Failures:
    """The failed outcomes of one attempt. `active` is the coordinator's live collection."""

    def __init__(self, active: Mapping[str, StepState]) -> None:
        self.withheld: dict[StepState, Message] = {}  # in the order of the history
        self.received: list[Message] = []  # the delivered errors, including cancellations
        self.unhandled = 0  # the first failure that the handler has received since it last called a step
        self._active = active
        self._allowance = _MAX_STEPS_AFTER_FAILURE
        self._releasing = False

    def reach(self, step: StepState) -> None:
        self.unhandled = 0
        step.earlier_failures = len(self.received)
        if self.withheld and step.delays_failures:
            self._allowance -= 1
            step.deferred = self._allowance < 0

    def due(self) -> tuple[StepState, Message] | None:
        """Returns the failure that the handler may receive now, if any."""
        if not self.withheld:
            return None
        if not self._releasing and any(step.delays_failures and not step.deferred for step in self._active.values()):
            return None
        return next(iter(self.withheld.items()))

    def release(self, step: StepState) -> None:
        outcome = self.withheld[step]
        if step.is_failure(outcome):
            self.unhandled = self.unhandled or outcome.get("number", 0)

        self._releasing = True  # one branch's fallback must not delay the other failures
        self.discard(step)

    def discard(self, step: StepState) -> None:
        if self.withheld.pop(step, None) and not self.withheld:
            self._releasing = False
            self._allowance = _MAX_STEPS_AFTER_FAILURE
            for other in self._active.values():
                other.deferred = False

    def cancel(self, cancellation: Message) -> None:
        """Replaces the failures with the job's cancellation, so that no branch runs a fallback in a cancelled job."""
        for step in self.withheld:
            self._releasing = True
            if not step.shielded:
                self.withheld[step] = cancellation
