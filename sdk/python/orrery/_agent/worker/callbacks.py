"""Observes the callbacks of the event loop that async handlers share."""

from __future__ import annotations

import asyncio
import functools
import logging
import math
import time
import weakref
from collections.abc import Callable
from typing import Any

from .. import describe
from ..supervisor import ACTIVE_RUN
from .invocation import Invocation, current_invocation

_SLOW_CALLBACK = 1.0  # seconds
_WARNING_INTERVAL = 60.0  # seconds

_watched_loops: weakref.WeakSet[asyncio.AbstractEventLoop] = weakref.WeakSet()


def watch(loop: asyncio.AbstractEventLoop, status: memoryview[float] | None = None) -> None:
    """Warns of callbacks that block the loop. `status` is that of the worker process, if there is one."""
    if loop not in _watched_loops:
        _watched_loops.add(loop)
        call_soon: Callable[..., Any] = loop.call_soon  # every step of a task goes through it
        setattr(loop, "call_soon", functools.partial(call_soon, _Watcher(status).run))


class _Watcher:
    def __init__(self, status: memoryview[float] | None) -> None:
        self._status = status
        self._warned_at = -math.inf

    def run(self, callback: Callable[..., object], *args: Any) -> None:
        invocation = current_invocation()
        if invocation is None and self._status is None:  # the application's own code, on its own loop
            callback(*args)
            return

        self._publish(invocation.id if invocation else 0)
        started_at = time.monotonic()
        try:
            callback(*args)
        finally:
            self._publish(0)
            if (seconds := time.monotonic() - started_at) > _SLOW_CALLBACK:
                self._warn(invocation, seconds)

    def _publish(self, run_id: int) -> None:
        """Records which run occupies the loop, so that the pool can tell which one crashed or blocked it."""
        if self._status is not None:
            self._status[ACTIVE_RUN] = run_id

    def _warn(self, invocation: Invocation | None, seconds: float) -> None:
        if time.monotonic() < self._warned_at + _WARNING_INTERVAL:
            return

        self._warned_at = time.monotonic()
        # The queued logger would start a thread in a worker process.
        logging.getLogger("orrery.agent").warning(
            "%s blocked the event loop for %.1fs, which delays all async handlers; "
            "define the handler with def instead of async def, or move blocking calls to asyncio.to_thread",
            describe.handler(invocation.message) if invocation else "a background task",
            seconds,
        )
