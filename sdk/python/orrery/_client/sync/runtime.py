"""The concurrency primitives of Client. ../aio/runtime.py has the same names for AsyncClient."""

from __future__ import annotations

import os
import threading
import weakref
from collections.abc import Callable
from concurrent.futures import Future as Future
from concurrent.futures import InvalidStateError as InvalidStateError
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


def spawn(function: Callable[[], None]) -> None:
    threading.Thread(target=function, name="orrery-client", daemon=True).start()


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
