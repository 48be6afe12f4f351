"""A worker process. It starts no threads, so handlers can fork safely."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextvars
import inspect
import io
import logging
import math
import os
import select
import signal
import socket
import sys
import threading
import traceback
from collections.abc import Callable
from typing import Any

from ... import _tracing
from ...outcomes import Failure, Stopped, StopReason
from .. import channel, clock, describe, files, processes, signals
from ..lease import ms_to_seconds
from ..steps.deadline import interrupt as interrupt_overdue_step
from ..steps.introspection import current_task
from ..supervisor import JOB_LEASE, STOP_AT
from . import callbacks, tracking
from .base import Worker, WorkerConfig
from .handlers import Handler
from .invocation import Invocation, current_invocation
from .log_capture import capture_logging
from .loops import run_until_done, thread_loop

# Milliseconds after which a waiting thread checks whether another thread has read its reply.
_REPLY_POLL_MS = 20


class _SignalGate:
    """A signal handler that is deferred while the main thread is inside a `with` block."""

    def __init__(self, action: Callable[[], None]) -> None:
        self._action, self._main_thread = action, threading.get_ident()
        self._depth, self._pending = 0, False

    def __call__(self, *_: object) -> None:
        self._pending = self._depth > 0
        if not self._pending:
            self._action()

    def __enter__(self) -> None:
        if threading.get_ident() == self._main_thread:
            self._depth += 1

    def __exit__(self, *_: object) -> None:
        if threading.get_ident() == self._main_thread:
            self._depth -= 1
            if self._pending:
                self()


class ProcessWorker(Worker):
    """Runs synchronous handlers one at a time, or async handlers on one event loop.

    The pool never sends both kinds to the same worker. The supervisor sends SIGUSR1 if a stop
    message is waiting or a lease has expired.
    """

    def __init__(self, sock: socket.socket, status: memoryview[float], config: WorkerConfig) -> None:
        super().__init__(sock, config)
        self.uninterrupted = self.on_alarm = self._gate = _SignalGate(self._interrupt)
        self._status = status
        self._read_lock = threading.Lock()
        self._next: Invocation | None = None
        self._loop: asyncio.AbstractEventLoop | None = None  # set by the first async handler
        self._start_failed = False

    def run(self) -> None:
        self._prepare_process()
        self._run_start_hooks()
        self._context = contextvars.copy_context()
        self._initial_threads = set(threading.enumerate())
        self._initial_children = processes.children() if processes.has_children() else set()
        signal.signal(signal.SIGUSR1, self._gate)
        with capture_logging(self._config.capture_logging):
            self.send("ready", self._pid)
            while invocation := self._take_next():
                invocation.new_context(self._context).run(invocation.run)
            if self._loop is not None:
                run_until_done(self._loop, self._loop.create_task(self._serve_async(self._loop)))
        for hook in self._run_exit_hooks():
            thread_loop().run_until_complete(hook)
        _tracing.hooks.flush()
        logging.shutdown()
        files.flush()

    def _prepare_process(self) -> None:
        self._socket.setblocking(True)
        os.register_at_fork(after_in_child=self._socket.close)
        signals.reset_in_children()
        tracking.track_processes()
        tracking.track_executors()
        if isinstance(sys.stdout, io.TextIOWrapper):
            sys.stdout.reconfigure(line_buffering=True)  # a killed worker cannot flush its output

    def _run_start_hooks(self) -> None:
        try:
            for hook in self._config.start_hooks:
                if inspect.isawaitable(started := hook()):
                    thread_loop().run_until_complete(started)
        except Exception as exc:
            traceback.print_exc()
            message = f"on_worker_start raised {type(exc).__name__}: {describe.message(exc)}"

            def fail(_: object) -> None:
                raise Failure(message, kind="worker_start_failed")

            self._handlers = {name: Handler(fail, handler.is_async) for name, handler in self._handlers.items()}
            self._start_failed = True

    def _start(self, invocation: Invocation) -> None:
        self._check_lease()
        if not invocation.handler.is_async:
            self._next = invocation
            return
        if self._loop is None:
            self._loop = thread_loop()
            tracking.track_threads()
            tracking.track_branches(self._loop)
            callbacks.watch(self._loop, self._status)
        self._start_task(self._loop, invocation)

    def _take_next(self) -> Invocation | None:
        """Waits for a synchronous invocation. Returns None if none will follow."""
        with self._gate, self._read_lock:
            while self._next is None and self._loop is None and self._receive():
                pass
            invocation, self._next = self._next, None
        return invocation

    async def _serve_async(self, loop: asyncio.AbstractEventLoop) -> None:
        closed = asyncio.Event()

        def read() -> None:
            self.poll()
            if self.closed:
                loop.remove_reader(self._socket)
                closed.set()

        loop.add_reader(self._socket, read)
        await closed.wait()
        while self._invocations:  # the agent has died, and the supervisor limits this wait
            await asyncio.sleep(_REPLY_POLL_MS / 1000)

    def poll(self) -> None:
        """Handles the messages that have arrived, unless another thread is already reading them."""
        with self._gate:
            if self._read_lock.acquire(blocking=False):
                try:
                    while self._receive(socket.MSG_DONTWAIT):
                        pass
                finally:
                    self._read_lock.release()
            self._check_lease()

    def wait(self, future: concurrent.futures.Future[Any], timeout: float = math.inf) -> None:
        if self._loop is not None:
            return super().wait(future, timeout)
        readable = select.poll()
        readable.register(self._socket, select.POLLIN)
        deadline = clock.now() + timeout
        while not future.done() and (remaining := deadline - clock.now()) > 0:
            readable.poll(min(_REPLY_POLL_MS, remaining * 1000))
            self.poll()

    def _check_lease(self) -> None:
        """Stops the jobs whose lease has expired, in case the main process is dead or frozen."""
        if self.closed or clock.now() >= self._status[STOP_AT]:
            for invocation in list(self._invocations.values()):
                message = invocation.message
                if self.closed or (
                    "job" in message and ms_to_seconds(message.get("lease_ms")) <= self._status[JOB_LEASE]
                ):
                    invocation.stop(StopReason.LEASE_LOST)

    def _interrupt(self) -> None:
        """Raises an exception in the handler that occupies the main thread, if it or its step must stop."""
        if self.in_forked_child:
            return
        self.poll()
        invocation = current_invocation()
        if invocation is None or not invocation.interruptible:
            return

        if invocation.stop_cause is None:
            try:
                interrupt_overdue_step()
            except Stopped:
                invocation.interrupted = True
                raise
        elif self._loop is None or current_task() is invocation.main_branch:
            invocation.interruptible, invocation.interrupted = False, True
            raise asyncio.CancelledError if self._loop else Stopped(invocation.stop_cause)

    def must_linger(self, invocation: Invocation) -> bool:
        return "job" in invocation.message and self._has_leftovers(invocation)

    def _state_after(self, invocation: Invocation, completed: bool) -> int:
        if not completed and self._has_leftovers(invocation):
            # A call has no retry, so its response does not have to wait until the worker is dead.
            return channel.TAINTED if "job" in invocation.message else channel.EXHAUSTED
        limit = self._config.max_memory
        if invocation.interrupted or self._start_failed or (limit is not None and processes.resident_bytes() > limit):
            return channel.EXHAUSTED
        # Orphans that this worker has adopted become zombies. Reaping them could consume an exit
        # status that the application is waiting for, so the worker is replaced instead.
        if not self._invocations and processes.has_children(zombies_only=True):
            return channel.EXHAUSTED
        return channel.REUSABLE

    def _has_leftovers(self, invocation: Invocation) -> bool:
        if invocation.tasks or not all(call.done() for call in invocation.submitted.copy()):
            return True
        threads = invocation.threads.copy() if self._loop else set(threading.enumerate()) - self._initial_threads
        # Libraries such as error reporters use daemon threads, which an ordinary failure must not kill.
        if any((invocation.aborted or not thread.daemon) and thread in threading.enumerate() for thread in threads):
            return True
        # has_children also finds the processes that os.system and native code have started.
        if self._loop is None and (invocation.interrupted or processes.has_children()):
            return True
        return tracking.left_processes(invocation, self._invocations.values(), self._initial_children)
