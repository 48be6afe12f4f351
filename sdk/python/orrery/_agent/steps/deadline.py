"""Enforces a step's timeout by cancelling its function.

A function is never abandoned, because it could then finish its work after the handler had compensated.
"""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import signal
import threading
from collections.abc import Awaitable, Callable, Iterator
from contextvars import ContextVar
from typing import Any

from ...outcomes import Failure, SoftTimeLimitExceeded
from .. import clock
from .introspection import cancel_requests, current_task

# Seconds for an overdue function to return the result of a thread that has just finished.
_THREAD_GRACE = 0.1

current: ContextVar[Deadline | None] = ContextVar("orrery_step_deadline", default=None)


class Deadline:
    """The time limit of one call of a step's function."""

    def __init__(self, step: str, seconds: float) -> None:
        self.executor_calls: set[asyncio.Future[Any]] = set()  # the tracking module maintains it
        self._message = f'step "{step}" exceeded its timeout of {seconds:g}s'
        self._at = clock.now() + seconds
        self._interruptible = False

    @property
    def remaining(self) -> float:
        return max(0.0, self._at - clock.now())

    @contextlib.contextmanager
    def applied(self) -> Iterator[None]:
        """Reports an error after the deadline as a timeout, unless the error is permanent."""
        token = current.set(self)
        try:
            yield
        except (Exception, SoftTimeLimitExceeded) as exc:
            if self.remaining or (isinstance(exc, Failure) and exc.permanent):
                raise
            raise Failure(self._message, kind="timeout") from exc
        finally:
            current.reset(token)

    def call(self, function: Callable[[], Any], on_alarm: Callable[..., None] | None) -> Any:
        """Calls a function. On the main thread, a signal at the deadline runs on_alarm, which calls interrupt()."""
        if on_alarm is None or threading.current_thread() is not threading.main_thread():
            return function()
        if inspect.iscoroutinefunction(function):  # wait() cancels it; a signal could only keep it from starting
            return function()

        started_at = clock.now()
        handler = signal.signal(signal.SIGALRM, on_alarm)
        delay, interval = signal.getitimer(signal.ITIMER_REAL)
        try:
            try:
                self._interruptible = True
                signal.setitimer(signal.ITIMER_REAL, self.remaining + 0.001)  # zero would disarm the timer
                return function()
            finally:
                self._interruptible = False
        finally:
            # The application or its test runner may have an alarm of its own.
            signal.setitimer(signal.ITIMER_REAL, 0)
            signal.signal(signal.SIGALRM, handler or signal.SIG_DFL)
            if delay:
                signal.setitimer(signal.ITIMER_REAL, max(0.001, delay - (clock.now() - started_at)), interval)

    async def wait(self, awaitable: Awaitable[Any]) -> Any:
        """Awaits what an async function has returned, and cancels it at the deadline."""
        earlier_requests = cancel_requests(current_task())
        task = asyncio.ensure_future(awaitable)
        watchdog = asyncio.ensure_future(self._cancel_when_due(task))
        try:
            return await task
        except asyncio.CancelledError as exc:
            if not watchdog.done() or cancel_requests(current_task()) != earlier_requests:
                raise  # the step itself was cancelled
            raise Failure(self._message, kind="timeout") from exc
        finally:
            watchdog.cancel()
            if self.executor_calls and not self.remaining:
                await asyncio.wait(self.executor_calls)

    async def _cancel_when_due(self, task: asyncio.Future[Any]) -> None:
        while self.remaining:  # a loop's timers can fire early
            await asyncio.sleep(self.remaining)

        # Cancelling asyncio.to_thread would not stop its thread, and would lose the result of finished work.
        if self.executor_calls:
            await asyncio.wait(self.executor_calls)
            await asyncio.sleep(_THREAD_GRACE)
        task.cancel()


def check() -> None:
    """Raises SoftTimeLimitExceeded in a step's function that has exceeded its timeout."""
    if (deadline := current.get()) and not deadline.remaining:
        deadline._interruptible = False  # a second exception would interrupt the function's cleanup
        raise SoftTimeLimitExceeded


def interrupt(*_: object) -> None:
    """Like check, but for a signal handler: it raises at most once, and only inside Deadline.call."""
    if (deadline := current.get()) and deadline._interruptible:
        check()
