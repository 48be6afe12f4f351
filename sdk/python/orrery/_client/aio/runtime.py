"""The concurrency primitives of AsyncClient. ../sync/runtime.py has the same names for Client."""

from __future__ import annotations

import asyncio
import contextvars
import os
from asyncio import Future as Future
from asyncio import InvalidStateError as InvalidStateError
from asyncio import sleep as sleep
from collections.abc import AsyncGenerator, Callable, Coroutine
from typing import Any, Generic, Protocol, TypeVar


class _Closable(Protocol):
    async def close(self) -> None: ...


T = TypeVar("T")
C = TypeVar("C", bound=_Closable)

# An event loop keeps only weak references to its tasks.
_tasks: set[asyncio.Task[None]] = set()

run_blocking = asyncio.to_thread


async def result_of(future: Future[T]) -> T:
    return await future


def spawn(function: Callable[[], Coroutine[Any, Any, None]]) -> None:
    # The task serves all callers. In a handler's context, it would be cancelled with that handler.
    task = contextvars.Context().run(asyncio.create_task, function())
    _tasks.add(task)
    task.add_done_callback(_tasks.discard)


class Local(Generic[C]):
    """Holds one value for each process and event loop, because a socket belongs to one of each."""

    def __init__(self, create: Callable[[], C]) -> None:
        self._create = create
        self._values: dict[tuple[int, asyncio.AbstractEventLoop], tuple[C, AsyncGenerator[None, None]]] = {}

    async def get(self) -> C:
        key = os.getpid(), asyncio.get_running_loop()
        if entry := self._values.get(key):
            return entry[0]
        for pid, loop in list(self._values):
            if loop.is_closed():
                self._values.pop((pid, loop), None)
        value = self._create()
        finalizer = _close_with_loop(value)
        self._values[key] = value, finalizer
        await anext(finalizer)
        return value

    async def close(self) -> None:
        if entry := self._values.pop((os.getpid(), asyncio.get_running_loop()), None):
            await entry[1].aclose()


async def _close_with_loop(value: _Closable) -> AsyncGenerator[None, None]:
    """Closes a value when the loop shuts down or this generator is garbage collected.

    asyncio has no shutdown hook, but it closes suspended generators in both cases.
    """
    pid, loop = os.getpid(), asyncio.get_running_loop()
    try:
        yield
    finally:
        if pid == os.getpid() and not loop.is_closed():
            await value.close()
