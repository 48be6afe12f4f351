"""Lets coroutines wait for changes to the runtime's state."""

from __future__ import annotations

import asyncio
from collections.abc import Callable


class Notifier:
    """A condition variable for one event loop."""

    def __init__(self) -> None:
        self._waiters: dict[asyncio.Future[bool], Callable[[], object]] = {}

    async def wait_until(self, condition: Callable[[], object], timeout: float | None = None) -> bool:
        """Waits until condition() is true. Returns False if that takes more than `timeout` seconds."""
        loop = asyncio.get_running_loop()
        end = None if timeout is None else loop.time() + timeout
        while not condition():
            future: asyncio.Future[bool] = loop.create_future()
            self._waiters[future] = condition
            try:
                await asyncio.wait([future], timeout=None if end is None else end - loop.time())
            finally:
                del self._waiters[future]
            if not future.done():
                return bool(condition())
        return True

    def notify_all(self) -> None:
        for future, condition in self._waiters.items():
            if not future.done() and condition():
                future.set_result(True)
