"""Runs coroutine handlers on the application's event loop and synchronous handlers in threads.

The connection has its own thread (see the _connection module), so heartbeats continue while a
handler blocks the event loop. The connection thread uses this module and the _notifier module
to schedule work on the application's loop.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextvars
import inspect
import queue
import signal
import threading
import traceback
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any

from ..job import BlockingJob, Job, _current_job
from ..outcomes import Stopped, StopReason
from .log import log

# The common type of all handlers. Synchronous functions and generators are adapted to this type,
# so middleware can treat every handler alike.
Handler = Callable[[Job], Awaitable[Any]]


class HandlerRun:
    """One execution of a handler, for a job or a call."""

    def __init__(
        self,
        handler: Handler,
        job: Job,
        on_finish: Callable[[Any, BaseException | None], None],
        on_stop: Callable[[], None],
    ) -> None:
        self._handler = handler
        self._job = job
        self._on_finish = on_finish
        self._on_stop = on_stop  # wakes the handler's other tasks, which are not cancelled
        # The task that runs the handler. It is set only once execute() has started, so that
        # stop_on_loop() cannot cancel it earlier. A task that is cancelled before it starts never
        # runs, and would never call on_finish.
        self._task: asyncio.Task[None] | None = None
        # Why the handler was asked to stop, and an optional message. If it is asked more than
        # once, only the first request is recorded.
        self.stop_cause: StopReason | None = None
        self.reason = ""

    async def execute(self) -> None:
        loop = asyncio.get_running_loop()
        self._task = asyncio.current_task()
        _current_job.set(self._job)
        value: Any = None
        error: BaseException | None = None
        timeout = self._job.timeout
        timer = loop.call_later(timeout, self.stop_on_loop, StopReason.TIMEOUT, "") if timeout else None
        try:
            if self.stop_cause is not None:  # stopped before the handler started
                raise Stopped(self.stop_cause)
            value = await self._handler(self._job)
        except BaseException as exc:  # the attempt must finish no matter what the handler raises
            if type(exc) is KeyboardInterrupt and _sigint_raises_here():
                raise
            error = exc
        if timer is not None:
            timer.cancel()
        self._on_finish(value, error)

    def stop_on_loop(self, cause: StopReason, reason: str) -> None:
        """Cancels the handler. It must be called on the application's event loop."""
        if self.stop_cause is None:
            self.stop_cause, self.reason = cause, reason
        if self._task is not None:
            self._task.cancel()
        self._on_stop()


def _sigint_raises_here() -> bool:
    """Reports whether a KeyboardInterrupt in this thread may come from Ctrl-C instead of a handler."""
    in_main_thread = threading.current_thread() is threading.main_thread()
    return in_main_thread and signal.getsignal(signal.SIGINT) is signal.default_int_handler


def run_on_new_loop(main: Coroutine[Any, Any, None]) -> None:
    """Like asyncio.run, but keeps running if another task raises SystemExit or KeyboardInterrupt."""
    loop = asyncio.new_event_loop()
    asyncio.set_event_loop(loop)
    try:
        _run_until_done(loop, loop.create_task(main))
    finally:
        try:
            if tasks := asyncio.all_tasks(loop):
                for task in tasks:
                    task.cancel()
                _run_until_done(loop, asyncio.gather(*tasks, return_exceptions=True))
            loop.run_until_complete(loop.shutdown_asyncgens())
            loop.run_until_complete(loop.shutdown_default_executor())
        finally:
            asyncio.set_event_loop(None)
            loop.close()


def _run_until_done(loop: asyncio.AbstractEventLoop, future: asyncio.Future[Any]) -> None:
    # asyncio stores these two exceptions on the task, and then also raises them from the loop. Once
    # the loop resumes, the handler that awaits the task receives the exception.
    while not future.done():
        try:
            loop.run_until_complete(future)
        except (SystemExit, KeyboardInterrupt) as exc:
            if _caused_by_signal(exc):
                raise
            log.warning("a task or callback raised %s; the agent keeps running", type(exc).__name__)
    future.result()


def _caused_by_signal(exc: BaseException) -> bool:
    """Reports whether exc may come from Ctrl-C or from one of the application's signal handlers."""
    if type(exc) is KeyboardInterrupt and _sigint_raises_here():
        return True
    handlers = [getattr(signal.getsignal(number), "__code__", None) for number in signal.valid_signals()]
    return any(frame.f_code in handlers for frame, _ in traceback.walk_tb(exc.__traceback__))


class HandlerRunner:
    """Starts and stops handlers on the application's event loop. Its methods are thread-safe."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.loop = loop
        self._tasks: set[asyncio.Task[None]] = set()

    def start(self, runs: list[HandlerRun]) -> None:
        if runs:
            self.loop.call_soon_threadsafe(self._start, runs)

    def _start(self, runs: list[HandlerRun]) -> None:
        for run in runs:
            task = self.loop.create_task(run.execute())
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)

    def stop(self, run: HandlerRun, cause: StopReason, reason: str = "") -> None:
        self.loop.call_soon_threadsafe(run.stop_on_loop, cause, reason)


class DaemonThreadPool:
    """Runs synchronous handlers.

    The threads are daemon threads, so a handler that never returns does not keep the process
    alive. Threads are reused, so values in threading.local, such as database connections, are
    available to later handlers.
    """

    def __init__(self) -> None:
        self._work: queue.SimpleQueue[tuple[concurrent.futures.Future[Any], Callable[[], Any]]] = queue.SimpleQueue()
        self._lock = threading.Lock()
        self._idle = 0  # number of idle threads minus number of queued functions
        # Set at shutdown, when the agent stops waiting for handlers that have not returned.
        self.abandoned = False

    def submit(self, function: Callable[[], Any]) -> concurrent.futures.Future[Any]:
        future: concurrent.futures.Future[Any] = concurrent.futures.Future()
        future.set_running_or_notify_cancel()
        self._work.put((future, function))
        with self._lock:
            self._idle -= 1
            needs_thread = self._idle < 0
            if needs_thread:
                self._idle += 1
        if needs_thread:
            threading.Thread(target=self._worker_loop, name="orrery-handler", daemon=True).start()
        return future

    def _worker_loop(self) -> None:
        while True:
            future, function = self._work.get()
            value: Any = None
            error: BaseException | None = None
            try:
                value = function()
            except StopIteration as exc:  # an asyncio future cannot hold StopIteration
                error = RuntimeError("the handler raised StopIteration")
                error.__cause__ = exc
            except BaseException as exc:
                error = exc
            with self._lock:
                self._idle += 1
            if error is None:
                future.set_result(value)
            else:
                future.set_exception(error)
            del future, function, value, error


def as_handler(function: Callable[..., Any], threads: DaemonThreadPool) -> Handler:
    """Adapts a registered function to the Handler type. Values yielded by a generator are sent
    as output.
    """
    if inspect.isasyncgenfunction(function):

        async def stream(job: Job) -> None:
            async for part in function(job):
                await job.send(part)

        return stream
    if inspect.iscoroutinefunction(function) or inspect.iscoroutinefunction(getattr(function, "__call__", None)):
        return function
    if inspect.isgeneratorfunction(function):
        return _in_thread(_wrap_generator(function), threads)
    return _in_thread(function, threads)


def _wrap_generator(function: Callable[..., Any]) -> Callable[[BlockingJob], None]:
    def drain(job: BlockingJob) -> None:
        for part in function(job):
            job.send(part)
            job.check()

    return drain


def _in_thread(function: Callable[[BlockingJob], Any], threads: DaemonThreadPool) -> Handler:
    async def handler(job: Job) -> Any:
        blocking = BlockingJob.from_job(job)
        context = contextvars.copy_context()
        running = asyncio.wrap_future(threads.submit(lambda: context.run(_call_with_job, function, blocking)))
        while True:
            try:
                return await asyncio.shield(running)
            except asyncio.CancelledError:
                if running.done():
                    return running.result()
                if threads.abandoned:
                    raise
                # A thread cannot be interrupted, so ask the handler to stop and keep waiting until
                # the handler returns.
                blocking.stop()

    return handler


def _call_with_job(function: Callable[[BlockingJob], Any], job: BlockingJob) -> Any:
    _current_job.set(job)
    return function(job)
