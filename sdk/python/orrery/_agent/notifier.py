"""Lets the application's coroutines wait for state changes made by the connection thread."""

from __future__ import annotations

import asyncio


class Notifier:
    """Wakes coroutines that are waiting for a state change.

    Call next_change() and notify_all() only while holding the lock that guards the state.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._waiters: dict[asyncio.Future[None], None] = {}  # an ordered set

    def next_change(self) -> asyncio.Future[None]:
        """Returns a future that completes after the next call to notify_all().

        The future belongs to the application's event loop.
        """
        future: asyncio.Future[None] = self._loop.create_future()
        self._waiters[future] = None
        future.add_done_callback(self._waiters.pop)  # cancelled waits must not accumulate
        return future

    def notify_all(self) -> None:
        if self._waiters:
            waiting, self._waiters = self._waiters, {}
            self._loop.call_soon_threadsafe(_resolve_all, waiting)


def _resolve_all(waiting: dict[asyncio.Future[None], None]) -> None:
    for future in waiting:
        if not future.done():
            future.set_result(None)
