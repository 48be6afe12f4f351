"""Warns of handlers and steps that keep running after their timeout or cancellation."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from typing import Any

from ..outcomes import StopReason
from .log import log

_DELAY = 5.0  # seconds


@dataclass
class _Step:
    name: str
    timer: asyncio.TimerHandle | None = None
    reported: bool = False


class Overruns:
    """Watches one run. It uses the agent's event loop, because the handler may be blocking the worker's."""

    def __init__(self, message: dict[str, Any]) -> None:
        self._subject = f"job {message['job']} ({message['type']})" if "job" in message else message["type"]
        self._steps: dict[int, _Step] = {}  # the running functions
        self._stop_timer: asyncio.TimerHandle | None = None
        self._closed = False

    def start_step(self, id: int, name: str, timeout: float | None) -> None:
        step = self._steps[id] = _Step(name)
        if timeout is not None and not self._closed:
            step.timer = asyncio.get_running_loop().call_later(timeout + _DELAY, self._report, [step], "timeout")

    def end_step(self, id: int) -> None:
        if timer := self._steps.pop(id).timer:
            timer.cancel()

    def stop(self, cause: StopReason) -> None:
        """Records that the handler was asked to stop. Only the first request counts."""
        if self._stop_timer is None and not self._closed:
            event = "timeout" if cause is StopReason.TIMEOUT else "cancellation"
            self._stop_timer = asyncio.get_running_loop().call_later(_DELAY, self._report_stop, event)

    def close(self) -> None:
        """Cancels the warnings, because the handler has ended."""
        self._closed = True
        for timer in (self._stop_timer, *(step.timer for step in self._steps.values())):
            if timer:
                timer.cancel()

    def _report_stop(self, event: str) -> None:
        if self._steps:
            self._report(list(self._steps.values()), event)
        else:
            log.warning("a handler is still running %gs after its %s: %s", _DELAY, event, self._subject)

    def _report(self, steps: list[_Step], event: str) -> None:
        names = ", ".join(f"step {step.name!r}" for step in steps if not step.reported)
        for step in steps:
            step.reported = True
        if names:
            log.warning("a step is still running %gs after its %s: %s, %s", _DELAY, event, self._subject, names)
