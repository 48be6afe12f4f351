"""The behavior that worker processes and the in-process worker share."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import contextvars
import inspect
import math
import os
import socket
import threading
import traceback
from collections.abc import Awaitable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from .. import channel, processes
from ..result import Outcome
from .handlers import Function, Handler
from .invocation import Invocation

_MESSAGE_HANDLERS: dict[str, Function] = {
    "stop": Invocation.stop,
    "reply": Invocation.handle_reply,
    "step_ack": Invocation.handle_step_ack,
    "lease": Invocation.handle_lease,
    "drained": Invocation.handle_drained,
}


@dataclass(frozen=True)
class WorkerConfig:
    handlers: Mapping[str, Handler]
    start_hooks: Sequence[Function]
    capture_logging: bool
    max_memory: int | None
    exit_hooks: Sequence[Function] = ()


@contextlib.contextmanager
def _print_errors() -> Iterator[None]:
    try:
        yield
    except Exception:
        traceback.print_exc()


class Worker:
    """Exchanges messages with the pool. Subclasses decide which threads read and run them."""

    # Defers the exception that interrupts a handler, so that it cannot corrupt a message.
    uninterrupted: contextlib.AbstractContextManager[None] = contextlib.nullcontext()
    on_alarm: Function | None = None  # see Backend

    def __init__(self, sock: socket.socket, config: WorkerConfig) -> None:
        self.closed = False
        self._socket, self._config, self._handlers = sock, config, config.handlers
        self._pid = os.getpid()
        self._decoder = channel.Decoder()
        self._write_lock = threading.RLock()  # a finalizer may log while its thread holds the lock
        self._context = contextvars.copy_context()
        self._invocations: dict[int, Invocation] = {}

    @property
    def in_forked_child(self) -> bool:
        return os.getpid() != self._pid

    def exit_if_forked(self, error: BaseException | None) -> None:
        """Ends a child of os.fork that has returned from the handler."""

        def reraise() -> None:
            if error is not None:
                raise error

        if self.in_forked_child:
            processes.run_and_exit(reraise)

    def send(self, *message: Any) -> None:
        if self.in_forked_child:
            return
        with self.uninterrupted, self._write_lock:
            try:
                self._socket.sendall(channel.encode(message))
            except OSError:
                pass  # the agent is gone, which _receive detects

    def poll(self) -> None:
        """Handles the messages that have arrived, if no thread is dedicated to reading them."""

    def wait(self, future: concurrent.futures.Future[Any], timeout: float = math.inf) -> None:
        """Blocks until a future is done, or for `timeout` seconds."""
        with contextlib.suppress(concurrent.futures.CancelledError, concurrent.futures.TimeoutError):
            future.exception(min(timeout, threading.TIMEOUT_MAX))

    def finish(self, invocation: Invocation, outcome: Outcome | None) -> None:
        del self._invocations[invocation.id]
        state = self._state_after(invocation, invocation.has_completed(outcome))
        self.send("done", invocation.id, *channel.split_outcome(outcome), state)

    def must_linger(self, invocation: Invocation) -> bool:
        """Reports whether a failed async handler has leftovers that other jobs may depend on."""
        raise NotImplementedError

    def _state_after(self, invocation: Invocation, completed: bool) -> int:
        """Returns one of the worker states that the channel module defines."""
        raise NotImplementedError

    def _start(self, invocation: Invocation) -> None:
        raise NotImplementedError

    def _run_exit_hooks(self) -> Iterator[Awaitable[None]]:
        """Calls the exit hooks in reverse order. It yields the async ones, which the caller must await."""

        async def finish(hook: Awaitable[object]) -> None:
            with _print_errors():
                await hook

        for hook in reversed(self._config.exit_hooks):
            with _print_errors():
                if inspect.isawaitable(pending := hook()):
                    yield finish(pending)

    def _start_task(self, loop: asyncio.AbstractEventLoop, invocation: Invocation) -> None:
        loop.call_soon_threadsafe(
            loop.create_task, invocation.run_async(), context=invocation.new_context(self._context)
        )

    def _receive(self, flags: int = 0) -> bool:
        """Handles the messages of one read, and reports whether there was any data."""
        try:
            data = self._socket.recv(channel.READ_BYTES, flags)
        except BlockingIOError:
            return False
        except OSError:
            data = b""
        self.closed = not data
        for kind, id, *body in self._decoder.feed(data):
            if kind == "start":
                self._invocations[id] = Invocation(self, id, self._handlers[body[0]["type"]], *body)
                self._start(self._invocations[id])
            elif invocation := self._invocations.get(id):
                _MESSAGE_HANDLERS[kind](invocation, *body)
        return bool(data)
