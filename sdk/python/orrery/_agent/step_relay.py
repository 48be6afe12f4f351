"""The agent's side of durable steps. The steps package, which runs in the worker, makes all decisions."""

from __future__ import annotations

from collections.abc import Callable

from ..outcomes import StopReason
from .pool import Pool
from .result import Outcome
from .run import Run


class StepRelay:
    """Forwards one attempt's step messages, and keeps its outcome even if the worker must be killed."""

    def __init__(self, run: Run, pool: Pool, send: Callable[[int, bytes], int]) -> None:
        self._run = run
        self._pool = pool
        self._send = send
        self._positions: dict[str, int] = {}  # of each step's last message in the send queue
        self._has_children = False
        self._ending: Outcome | None = None

    def send(self, name: str, message: bytes, has_children: bool) -> None:
        self._has_children |= has_children
        self._positions[name] = self._send(self._positions.get(name, -1), message)

    def end(self, cause: StopReason, outcome: Outcome) -> None:
        self._ending = outcome
        self._pool.unwind(self._run, cause)

    def close(self, outcome: Outcome | None) -> Outcome | None:
        """Returns the attempt's outcome, given the handler's outcome."""
        outcome = self._ending or outcome
        if outcome is not None and self._has_children:
            outcome.fields["has_children"] = True
        return outcome
