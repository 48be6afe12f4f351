"""The interface between a job object and whatever runs it."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Collection, Sequence
from typing import Any

from ...outcomes import Stopped, StopReason


class Backend:
    """Performs a job's operations. `method` names a method of run.Sink or a service of the pool."""

    stop_cause: StopReason | None = None
    recorded_steps: Sequence[dict[str, Any]] = ()
    main_branch: object = None  # the handler's own task or thread, as returned by current_branch()

    def notify(self, method: str, *args: Any) -> None:
        """Starts an operation that has no reply."""
        raise NotImplementedError

    def call(self, method: str, *args: Any) -> Any:
        """Blocks until an operation ends. Raises Stopped if the handler must stop."""
        raise NotImplementedError

    async def call_async(self, method: str, *args: Any) -> Any:
        """Waits until an operation ends. Raises CancelledError if the handler must stop."""
        try:
            return self.call(method, *args)
        except Stopped:
            raise asyncio.CancelledError from None

    def other_tasks(self) -> Collection[asyncio.Future[Any]]:
        """Returns the unfinished tasks that an async handler may have started."""
        return asyncio.all_tasks() - {asyncio.current_task()}

    def check(self) -> None:
        if self.stop_cause is not None:
            raise Stopped(self.stop_cause)


def current_task() -> asyncio.Task[Any] | None:
    try:
        return asyncio.current_task()
    except RuntimeError:  # no event loop is running
        return None


def current_branch() -> object:
    return current_task() or threading.get_ident()
