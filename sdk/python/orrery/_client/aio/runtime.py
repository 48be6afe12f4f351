"""The concurrency primitives of AsyncClient. ../sync/runtime.py has the same names for Client."""

from __future__ import annotations

import asyncio
import contextvars
import importlib
import os
from asyncio import Future as Future
from asyncio import InvalidStateError as InvalidStateError
from asyncio import sleep as sleep
from collections import deque
from collections.abc import AsyncGenerator, Callable, Coroutine
from contextlib import suppress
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


async def wait(future: Future[T], timeout: float) -> None:
    """Waits for up to `timeout` seconds. It never cancels the future."""
    await asyncio.wait([future], timeout=timeout)


def spawn(function: Callable[[], Coroutine[Any, Any, None]]) -> asyncio.Task[None]:
    # The task may serve other callers. In a handler's context, it would be cancelled with that handler.
    task = contextvars.Context().run(asyncio.create_task, function())
    _tasks.add(task)
    task.add_done_callback(_tasks.discard)
    return task


class Group(Generic[T]):
    """Runs functions concurrently, and returns their results as they finish. The functions must not raise."""

    def __init__(self) -> None:
        self._tasks: list[asyncio.Task[None]] = []
        self._results: deque[T] = deque()
        self._wakeup = asyncio.Event()

    def start(self, function: Callable[[], Coroutine[Any, Any, T]]) -> None:
        async def run() -> None:
            self._results.append(await function())
            self._wakeup.set()

        self._tasks.append(spawn(run))

    async def result(self, timeout: float) -> T | None:
        """Returns the next result, or None after `timeout` seconds."""
        if not self._results:
            self._wakeup.clear()
            timer = asyncio.get_running_loop().call_later(timeout, self._wakeup.set)
            try:
                await self._wakeup.wait()
            finally:
                timer.cancel()
        return self._results.popleft() if self._results else None

    def close(self) -> list[T]:
        """Cancels the unfinished functions, and returns the results that were not taken."""
        for task in self._tasks:
            task.cancel()
        return list(self._results)


def choose(blocking: object, asynchronous: T) -> T:
    """Returns the argument for this kind of client."""
    return asynchronous


class Local(Generic[C]):
    """Holds one value for each process and event loop, because a socket belongs to one of each."""

    def __init__(self, create: Callable[[], C]) -> None:
        # httpcore2 imports this on first use. If another thread forked during that import, the child would deadlock.
        with suppress(ImportError):
            importlib.import_module("anyio._backends._asyncio")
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
