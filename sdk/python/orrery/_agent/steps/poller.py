"""Asks the cluster to end the sleeps, waits and child steps that are due."""

from __future__ import annotations

import math

from .. import clock
from .history import History, Message
from .requests import JOB, Requests
from .step import StepState

POLL_INTERVAL = 0.5  # seconds
_MIN_POLL_INTERVAL = 0.01


class Poller:
    """Sends the polls of one attempt. Its methods return the time at which to call them again."""

    def __init__(self, history: History, requests: Requests) -> None:
        self._history = history
        self._requests = requests
        self._answered: Message = {}
        self._answered_at = clock.now()

    def handle_answer(self, poll: Message) -> None:
        self._answered = poll
        self._answered_at = clock.now()

    def is_current(self, steps: list[StepState]) -> bool:
        """Reports whether the cluster has checked these steps since the last change."""
        outcomes_are_pushed = not any(step.is_wait for step in steps)
        return outcomes_are_pushed or self._answered == self._build(steps)

    def poll(self, steps: list[StepState]) -> float:
        if not steps:
            return math.inf
        if not self.is_current(steps):
            return self._send(self._build(steps), 0)
        # Before the deadline, this is the time that remains. After it, the delay doubles with each poll.
        delay = abs(min(step.due_at for step in steps) - self._answered_at)
        return self._send(self._build(steps), min(max(delay, _MIN_POLL_INTERVAL), POLL_INTERVAL))

    def cancel(self, steps: list[StepState]) -> float:
        """Asks the cluster to record the job's cancellation as the outcome of these steps."""
        poll = {**self._build(steps), "cancel": True}
        return self._send(poll, POLL_INTERVAL if poll == self._answered else 0)

    def _build(self, steps: list[StepState]) -> Message:
        return {"seen": self._history.seen, "waits": [step.name for step in steps]}

    def _send(self, poll: Message, delay: float) -> float:
        if clock.now() < self._answered_at + delay:
            return self._answered_at + delay
        if not self._requests.get(JOB):
            self._requests.send(JOB, {"poll": poll})
        return math.inf
