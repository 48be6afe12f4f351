"""Limits the states of a progress bar that reach a job's log. Celery logs each write to stdout as a record."""

from __future__ import annotations

import time
from collections.abc import Callable

_REDRAW_INTERVAL = 5.0  # seconds


class RedrawFilter:
    """Passes on a task's writes, but only the latest state of a line that carriage returns redraw."""

    def __init__(self, send: Callable[[str, str], None]) -> None:
        self._send = send
        self._line = ""  # the latest state with its carriage returns, or "" if the line is not being redrawn
        self._level = ""
        self._sent = ""
        self._due = 0.0

    def write(self, text: str, level: str) -> None:
        if "\n" in text:
            self.end_line()
        if "\n" in text or not (self._line or text.startswith("\r") or text.endswith("\r")):
            self._send(text, level)
            return

        line = self._line + text
        if text.startswith("\r") or self._line.endswith("\r"):
            line = line[max(line.rstrip("\r").rfind("\r"), 0) :]
        self._line, self._level = line, level
        if time.monotonic() >= self._due:
            self._send_state()

    def end_line(self) -> None:
        self._send_state()
        self._line = self._sent = ""

    def _send_state(self) -> None:
        state = self._line.strip("\r")
        if state.strip() and state != self._sent:
            self._send(state, self._level)
            self._sent, self._due = state, time.monotonic() + _REDRAW_INTERVAL
