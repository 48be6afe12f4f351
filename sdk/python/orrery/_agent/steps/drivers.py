"""Advances the coordinator, and blocks the handler's tasks and threads."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import functools
import math
import threading
from concurrent.futures import Future
from typing import Any

from .. import clock
from . import introspection
from .coordinator import Coordinator
from .host import Host
from .introspection import current_task
from .step import Waiter

# A task that never blocks can delay an outcome by this many iterations of the event loop.
_MAX_SETTLE_ITERATIONS = 64

# A timer keeps the context in which it was set, so this distinguishes middleware's timeouts from the handler's.
in_middleware = contextvars.ContextVar("orrery_in_middleware", default=False)


class Driver:
    """The base class of the drivers. It implements coordinator.Branches."""

    cancellable = False

    def __init__(self, host: Host) -> None:
        self.lock = threading.RLock()
        self.concurrent = False
        self.coordinator = Coordinator(host, self)
        self._host = host
        self._blocked: dict[Waiter, object] = {}  # the values are tasks, or None for threads

    def wake(self) -> None:
        """Makes the coordinator advance soon. Any thread may call it."""
        raise NotImplementedError

    async def block(self, waiter: Waiter) -> None:
        """Waits until the waiter is released. Outside the tasks of an async handler, it blocks the thread."""
        raise NotImplementedError

    def release_all(self) -> None:
        with self.lock:
            for waiter in list(self._blocked):
                waiter.release()

    def close(self) -> None:
        self.release_all()

    def expect(self, waiter: Waiter) -> None:
        """Registers a waiter for release_all(). The caller must then call block()."""
        self._blocked[waiter] = current_task()

    def idle(self) -> bool:
        return not self.concurrent

    def has_timers(self) -> bool:
        return False

    def waiters_under_timeout(self) -> set[Waiter]:
        return set()

    async def settle(self) -> None:
        """Lets the handler's other tasks run until they block."""


class ThreadDriver(Driver):
    """Drives a synchronous handler. A worker process has no spare thread, so the blocked threads do the work."""

    def __init__(self, host: Host) -> None:
        super().__init__(host)
        self._alarms: set[Future[None]] = set()

    def wake(self) -> None:
        with contextlib.suppress(KeyError):
            while True:
                self._alarms.pop().set_result(None)

    async def block(self, waiter: Waiter) -> None:
        waiter.wake = self.wake
        while not waiter.released:
            with self.lock:
                wake_at = self.coordinator.advance()
                if waiter.released:
                    break
                alarm: Future[None] = Future()
                self._alarms.add(alarm)
            if not self._host.step_acks:
                self._host.wait(alarm, wake_at - clock.now())
            self._alarms.discard(alarm)
        self._blocked.pop(waiter, None)
        self.wake()  # another thread takes over the timers


class LoopDriver(Driver):
    """Drives an async handler. The coordinator advances only when none of the handler's tasks can run."""

    cancellable = True

    def __init__(self, host: Host, main: asyncio.Task[Any]) -> None:
        super().__init__(host)
        self._main = main
        self._loop = main.get_loop()
        self._context = contextvars.Context()  # distinguishes the driver's callbacks from the handler's
        self._timer: asyncio.TimerHandle | None = None
        self._scheduled = False
        self._closed = False

    def wake(self) -> None:
        if not self._scheduled and not self._closed:
            self._scheduled = True
            on_loop = asyncio._get_running_loop() is self._loop
            schedule = self._loop.call_soon if on_loop else self._loop.call_soon_threadsafe
            schedule(self._advance_when_settled, _MAX_SETTLE_ITERATIONS, context=self._context)

    async def block(self, waiter: Waiter) -> None:
        task = current_task()
        try:
            if task is self._main and not self._host.tasks:  # a sequential replay never yields
                self._advance()
            else:
                self.wake()
            await (self._block_task(waiter) if task else self._block_thread(waiter))
        finally:
            self._blocked.pop(waiter, None)

    async def _block_task(self, waiter: Waiter) -> None:
        loop = asyncio.get_running_loop()
        event = asyncio.Event()
        waiter.wake = event.set if loop is self._loop else functools.partial(loop.call_soon_threadsafe, event.set)
        if not waiter.released:
            await event.wait()

    async def _block_thread(self, waiter: Waiter) -> None:
        event = threading.Event()
        waiter.wake = event.set
        if not waiter.released:
            event.wait()

    def close(self) -> None:
        super().close()
        self._closed = True
        if self._timer is not None:
            self._timer.cancel()

    def idle(self) -> bool:
        tasks = {self._main, *self._host.tasks}
        return all(introspection.joins(task, tasks) for task in tasks.difference(self._blocked.values()))

    def has_timers(self) -> bool:
        return any(map(self._host.owns, introspection.timers(self._loop)))

    def waiters_under_timeout(self) -> set[Waiter]:
        owned = filter(self._host.owns, introspection.timers(self._loop))
        timers = [timer for timer in owned if not introspection.context_value(timer, in_middleware)]
        tasks = {self._main, *self._host.tasks}
        callers = [task for timer in timers for task in tasks if introspection.is_timeout_of(timer, task)]
        limited = introspection.with_dependencies(callers)
        return {waiter for waiter, task in list(self._blocked.items()) if task in limited}

    async def settle(self) -> None:
        for _ in range(_MAX_SETTLE_ITERATIONS):
            if not self._host.tasks or self._is_settled():
                return
            await asyncio.sleep(0)

    def _is_settled(self) -> bool:
        if not self._host.tasks and introspection.is_blocked(self._main):
            return True
        ready = introspection.ready_callbacks(self._loop)
        return ready is not None and not any(map(self._host.owns, ready))

    def _advance_when_settled(self, iterations: int) -> None:
        if iterations and not self._is_settled():
            self._loop.call_soon(self._advance_when_settled, iterations - 1, context=self._context)
            return
        self._scheduled = False
        if not self._closed:
            self._advance()

    def _advance(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        with self._host.uninterrupted, self.lock:
            delay = self.coordinator.advance() - clock.now()
        if delay <= 0:
            self.wake()
        elif not math.isinf(delay):
            self._timer = self._loop.call_later(delay, self.wake, context=self._context)
