"""The concurrency primitives of Client. ../aio/runtime.py has the same names for AsyncClient."""

from __future__ import annotations

import concurrent.futures
import contextvars
import os
import queue
import threading
import weakref
from collections.abc import Callable
from concurrent.futures import Future as Future
from concurrent.futures import InvalidStateError as InvalidStateError
from contextlib import suppress
from time import sleep as sleep
from typing import Any, Generic, Protocol, TypeVar


class _Closable(Protocol):
    def close(self) -> None: ...


T = TypeVar("T")
C = TypeVar("C", bound=_Closable)


def run_blocking(function: Callable[..., T], *args: Any) -> T:
    return function(*args)


def result_of(future: Future[T]) -> T:
    return future.result()


def wait(future: Future[T], timeout: float) -> None:
    """Waits for up to `timeout` seconds. It never cancels the future."""
    with suppress(concurrent.futures.TimeoutError):
        future.exception(timeout)


def spawn(function: Callable[[], None]) -> None:
    _start(threading.Thread(target=function, name="orrery-client", daemon=True))


def _start(thread: threading.Thread) -> None:
    try:
        contextvars.Context().run(thread.start)  # in a handler's context, the thread would prolong its attempt
    except RuntimeError:  # the interpreter is finalizing, or the process has reached its thread limit
        thread.run()


class Group(Generic[T]):
    """Runs functions concurrently, and returns their results as they finish. The functions must not raise."""

    def __init__(self) -> None:
        self._results: queue.SimpleQueue[tuple[threading.Thread, T]] = queue.SimpleQueue()

    def start(self, function: Callable[[], T]) -> None:
        thread: threading.Thread = threading.Thread(
            target=lambda: self._results.put((thread, function())), name="orrery-client", daemon=True
        )
        _start(thread)

    def result(self, timeout: float) -> T | None:
        """Returns the next result, or None after `timeout` seconds."""
        try:
            thread, result = self._results.get(timeout=timeout)
        except queue.Empty:
            return None
        if thread.is_alive():
            thread.join()  # the caller may fork next
        return result

    def close(self) -> list[T]:
        """Returns the results that were not taken. The caller must make the unfinished functions return."""
        return [self._results.get()[1] for _ in range(self._results.qsize())]


def choose(blocking: T, asynchronous: object) -> T:
    """Returns the argument for this kind of client."""
    return blocking


class Local(Generic[C]):
    """Holds one value for each process, so that a forked child never uses its parent's sockets."""

    def __init__(self, create: Callable[[], C]) -> None:
        self._create = create
        self._values: dict[int, C] = {}
        weakref.finalize(self, _close_current, self._values)

    def get(self) -> C:
        pid = os.getpid()
        if (value := self._values.get(pid)) is None:
            for ancestor in set(self._values) - {pid}:
                if inherited := self._values.pop(ancestor, None):
                    inherited.close()  # closes only this process's copies of the idle sockets
            value = self._values.setdefault(pid, self._create())
        return value

    def close(self) -> None:
        _close_current(self._values)


def _close_current(values: dict[int, C]) -> None:
    if value := values.pop(os.getpid(), None):
        value.close()
