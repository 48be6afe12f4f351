"""What the cluster knows about the work of a step.

A step that did not complete had no effect only if each of its attempts ended in a permanent error or a snooze.
"""

from __future__ import annotations

from dataclasses import dataclass

from .._agent.steps.history import STEP_CANCELLED, Message

# These errors can follow work, even if they are permanent.
_INCONCLUSIVE_KINDS = ("timeout", STEP_CANCELLED, "diverged", "result_discarded", "bad_result")

_REMEDIES = "raise Failure(permanent=True) if no work was done, or give the step the option always or no_effect"


def is_conclusive(error: Message) -> bool:
    """Reports whether an error shows that its attempt had no effect."""
    return bool(error.get("permanent")) and error["kind"] not in _INCONCLUSIVE_KINDS


@dataclass(eq=False)
class StepEffect:
    """A step inside or outside a saga block."""

    name: str
    saga: str = ""  # the name of its block
    expected: bool = False
    no_effect: bool = False
    job: Message | None = None  # the compensation
    has_returned: bool = False  # the compensation was built from the step's result
    is_calling: bool = False  # the function has not reported yet
    has_completed: bool = False  # through its function or its children, and not through a timer or signal
    has_completed_child: bool = False
    has_failed: bool = False
    may_have_worked: bool = False  # a call or a child may have done its work without succeeding
    is_final: bool = False  # its block has finished
    is_undone: bool = False

    @property
    def stands(self) -> bool:
        """Whether some of its work is done, and has not been undone."""
        return self._can_remain and (self.has_completed or self.has_completed_child)

    @property
    def is_unknown(self) -> bool:
        """Whether it may have done work that it has not reported, and that has not been undone."""
        return self._can_remain and not self.has_completed and (self.may_have_worked or self.is_calling)

    @property
    def _can_remain(self) -> bool:
        return not self.no_effect and not self.is_undone

    def join(self, request: Message) -> None:
        """Applies a "begin" or "compensate" request."""
        if request["action"] == "compensate" and self.has_failed and self.may_have_worked and self.job is None:
            return  # the results of a settled map omit the work of its unknown child

        self.saga = request["name"]
        self.expected = request["expected"]
        self.no_effect = request["no_effect"]
        self.job = request.get("job", self.job)
        self.has_returned = request["action"] == "compensate"
        self.has_completed |= self.has_returned
        self.is_calling = bool(request.get("attempt"))

    def note_report(self, report: Message) -> None:
        """Records how a call of the step's function has ended."""
        if (error := report.get("error")) and "snooze_ms" not in report and not is_conclusive(error):
            was_idle = error["kind"] == STEP_CANCELLED and bool(self.saga) and not self.is_calling
            self.may_have_worked |= not was_idle
        self.is_calling = False

    def doubt(self, *, has_outcome: bool) -> str | None:
        """Returns the reason why an operator must decide on the rollback, if there is one."""
        if self.job is not None:
            return None
        if self.stands and self.expected:
            return f"step {self.name!r} has done work for which no compensation is stored"
        if self.stands and not has_outcome:
            return f"step {self.name!r} completed, and may have been the last step of its saga"
        return f"step {self.name!r} may have done its work; {_REMEDIES}" if self.is_unknown else None
