"""Lets coroutines of the program wait for what the connection's thread does."""

from __future__ import annotations

import asyncio


class Notifier:
    """Wakes those who wait for a change. Both methods are called under the lock that guards what
    changes."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._waiters: list[asyncio.Future[None]] = []

    def next_change(self) -> asyncio.Future[None]:
        """Returns a future of the program's loop that is done with the next ring."""
        future: asyncio.Future[None] = self._loop.create_future()
        self._waiters.append(future)
        return future

    def notify_all(self) -> None:
        if self._waiters:
            waiting, self._waiters = self._waiters, []
            self._loop.call_soon_threadsafe(_resolve_all, waiting)


def _resolve_all(waiting: list[asyncio.Future[None]]) -> None:
    for future in waiting:
        if not future.done():
            future.set_result(None)
