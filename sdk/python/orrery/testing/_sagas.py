"""The cluster's record of a job's saga blocks."""

from __future__ import annotations

from .._agent.steps.history import Message
from ._effects import StepEffect

UNDECIDED = "saga_undecided"
COMPENSATION_FAILED = "compensation_failed"


class SagaLedger:
    """A job's saga blocks, and the effects of all its steps."""

    def __init__(self) -> None:
        self.steps: dict[str, StepEffect] = {}  # of the unfinished blocks, in the order in which they began
        self.was_left = False  # in the latest attempt
        self.abandoned: list[str] = []
        self.overtaken: set[str] = set()  # blocks that ended after a cancellation, and roll back when the job ends
        self.undone: list[str] = []
        self._rolled_back: list[str] = []
        self._effects: dict[str, StepEffect] = {}
        self._continued_unsettled = False  # the job was unsettled when it continued as new

    @property
    def standing(self) -> list[str]:
        return [step.name for step in self._effects.values() if step.saga and step.stands]

    @property
    def unknown(self) -> list[str]:
        return [step.name for step in self._effects.values() if step.saga and step.is_unknown]

    @property
    def is_unsettled(self) -> bool:
        """Whether a block is unfinished, one has finished and stands, or a step has an unknown outcome."""
        has_open_work = any(step.is_unknown or (step.is_final and step.stands) for step in self._effects.values())
        return self._continued_unsettled or bool(self.steps) or has_open_work

    def effect(self, name: str) -> StepEffect:
        return self._effects.setdefault(name, StepEffect(name))

    def dispatch(self) -> Message:
        self.was_left = False
        uncompensated = [step.name for step in self.steps.values() if step.expected and not step.has_returned]
        return {"saga_steps": list(self.steps), "uncompensated": uncompensated, "rolled_back": self._rolled_back}

    def handle(self, request: Message, *, is_cancelling: bool) -> None:
        """Applies a request. The job is cancelling from its cancellation until the handler receives that."""
        match request["action"]:
            case "begin" | "compensate":
                self.steps.setdefault(request["step"], self.effect(request["step"])).join(request)
            case "finish":
                self._finish(request["name"], is_cancelling=is_cancelling)
            case "leave":
                self.was_left = True
            case "abandon":
                self.abandoned.append(request["name"])

    def _finish(self, saga: str, *, is_cancelling: bool) -> None:
        """Ends a block, unless a cancellation came first and a rollback can reverse all its work."""
        steps = [step for step in self.steps.values() if step.saga == saga]
        is_reversible = bool(steps) and all(step.job or not step.stands for step in steps)
        if saga in self.overtaken or (is_cancelling and is_reversible):
            self.overtaken.add(saga)
            return

        for step in steps:
            step.is_final = True
            del self.steps[step.name]

    def covered(self, job_has_ended: bool) -> list[StepEffect]:
        """Returns the steps that a rollback includes."""
        return [step for step in self.steps.values() if job_has_ended or step.saga in self.abandoned]

    def finish_rollback(self, steps: list[StepEffect]) -> None:
        for step in steps:
            del self.steps[step.name]
        self._rolled_back += self.abandoned
        self.abandoned = []

    def reset(self) -> None:
        self._continued_unsettled = self.is_unsettled
        self._rolled_back = []
        self._effects = {}
