"""Keeps the end of an attempt's output, which the agent resends after it reconnects."""

from __future__ import annotations

from collections import deque

from .chunks import CREDIT_WINDOW, MAX_ALLOWANCE

# Resent chunks use the new connection's credit, and the worker may still hold an allowance from the old one.
_MAX_COST = CREDIT_WINDOW - MAX_ALLOWANCE


class RecentOutput:
    """The latest chunk messages of an attempt. `cost` is their total flow control cost, in bytes."""

    def __init__(self) -> None:
        self._chunks: deque[tuple[bytes, int]] = deque()
        self.cost = 0

    def add(self, message: bytes, cost: int) -> None:
        self._chunks.append((message, cost))
        self.cost += cost
        while self.cost > _MAX_COST and len(self._chunks) > 1:
            self.cost -= self._chunks.popleft()[1]

    def messages(self) -> list[bytes]:
        return [message for message, _ in self._chunks]
