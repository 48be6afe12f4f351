"""The cluster's record of a job's saga blocks."""

from __future__ import annotations

from dataclasses import dataclass

from .._agent.steps.history import STEP_CANCELLED, Message

UNDECIDED = "saga_undecided"
COMPENSATION_FAILED = "compensation_failed"


@dataclass
class SagaStep:
    """A function or child step that has begun in a block."""

    name: str
    saga: str
    expected: bool = False
    always: bool = False
    no_effect: bool = False
    job: Message | None = None  # the compensation
    has_returned: bool = False  # the compensation was built from the step's result
    is_calling: bool = False  # the function has not reported yet
    was_interrupted: bool = False

    def doubt(self, is_done: bool, has_unknown_child: bool) -> str | None:
        """Returns the reason why an operator must decide on the rollback, if there is one."""
        if self.always or self.no_effect or self.has_returned:
            return None
        if is_done and self.expected:
            return f"step {self.name!r} has done work for which no compensation is stored"
        if has_unknown_child or (not is_done and (self.is_calling or self.was_interrupted)):
            return f"step {self.name!r} was interrupted, and may have done its work"
        return None


class SagaLedger:
    """The steps of a job's unfinished blocks, in the order in which they began."""

    def __init__(self) -> None:
        self.steps: dict[str, SagaStep] = {}
        self.was_left = False  # in the latest attempt
        self.abandoned: list[str] = []
        self.undone: list[str] = []
        self._rolled_back: list[str] = []

    def dispatch(self) -> Message:
        self.was_left = False
        uncompensated = [step.name for step in self.steps.values() if step.expected and not step.has_returned]
        return {"saga_steps": list(self.steps), "uncompensated": uncompensated, "rolled_back": self._rolled_back}

    def handle(self, request: Message) -> None:
        saga = request["name"]
        match request["action"]:
            case "begin" | "compensate" as action:
                step = self.steps.setdefault(request["step"], SagaStep(request["step"], saga))
                step.expected, step.always, step.no_effect = (
                    request["expected"],
                    request["always"],
                    request["no_effect"],
                )
                step.job = request.get("job", step.job)
                step.has_returned = action == "compensate"
                step.is_calling = bool(request.get("attempt"))
            case "finish":
                self.steps = {name: step for name, step in self.steps.items() if step.saga != saga}
            case "leave":
                self.was_left = True
            case "abandon":
                self.abandoned.append(saga)

    def note_report(self, name: str, error: Message | None) -> None:
        if step := self.steps.get(name):
            step.was_interrupted |= (
                step.is_calling and error is not None and error["kind"] in ("timeout", STEP_CANCELLED)
            )
            step.is_calling = False

    def covered(self, job_has_ended: bool) -> list[SagaStep]:
        """Returns the steps that a rollback includes."""
        return [step for step in self.steps.values() if job_has_ended or step.saga in self.abandoned]

    def finish_rollback(self, steps: list[SagaStep]) -> None:
        for step in steps:
            del self.steps[step.name]
        self._rolled_back += self.abandoned
        self.abandoned = []

    def reset(self) -> None:
        self._rolled_back = []
