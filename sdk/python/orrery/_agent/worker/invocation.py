"""One execution of a handler inside a worker."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import itertools
import subprocess
import threading
from collections.abc import Iterator
from concurrent.futures import CancelledError, Future, InvalidStateError
from typing import Any, Protocol

from ...job import Attempt, BlockingJob, Job, _current_job
from ...outcomes import Stopped, StopReason
from .. import clock, result
from .backend import Backend, current_branch
from .dispatch import build_job
from .handlers import Handler
from .loops import is_ctrl_c

# The requests that save progress. They continue after the handler was asked to stop, and the agent
# limits their duration.
_SAVING = {"save_checkpoint", "steps.record"}

_request_ids = itertools.count(1)


class _Worker(Protocol):
    uninterrupted: contextlib.AbstractContextManager[None]

    @property
    def in_forked_child(self) -> bool: ...

    def exit_if_forked(self, error: BaseException | None) -> None: ...

    def send(self, *message: Any) -> None: ...

    def wait(self, future: Future[Any]) -> None: ...

    def finish(self, invocation: Invocation, outcome: result.Outcome | None) -> None: ...


def current_invocation() -> Invocation | None:
    job = _current_job.get()
    return job._backend if job is not None and isinstance(job._backend, Invocation) else None


class Invocation(Backend):
    """Calls a handler, and forwards the operations of its job to the agent. It is thread-safe."""

    def __init__(self, worker: _Worker, id: int, handler: Handler, message: Any, start_deadline: float | None) -> None:
        self.id, self.handler, self.message = id, handler, message
        self.recorded_steps = message.get("steps") or ()
        # True while the handler is running and has not received Stopped or CancelledError.
        self.interruptible = False
        # True if a signal has raised an exception at an arbitrary point, or a task that outlived the
        # handler was cancelled. Either can leave shared state inconsistent.
        self.interrupted = False
        # What the handler has started. The tracking module maintains these attributes.
        self.tasks: set[asyncio.Future[Any]] = set()
        self.executor_calls: set[asyncio.Future[Any]] = set()
        self.subprocesses: list[subprocess.Popen[Any]] = []
        self.submitted: set[Future[Any]] = set()  # calls in thread pools and process pools
        self.multiprocessing_pids: set[int | None] = set()
        self.has_forked = False
        self.cancelled_task = ""  # the function of a task that outlived the handler and was cancelled
        self._worker, self._start_deadline = worker, start_deadline
        self._task: asyncio.Task[Any] | None = None
        self._stop_detail = ""
        self._started = self._finished = False
        self._requests: dict[int, tuple[str, Future[Any]]] = {}

    # Running the handler.

    def new_context(self, base: contextvars.Context) -> contextvars.Context:
        """Returns the context in which to call run() or run_async()."""
        context = base.copy()
        context.run(_current_job.set, build_job(Job if self.handler.is_async else BlockingJob, self.message, self))
        return context

    def run(self) -> None:
        self.main_branch = threading.get_ident()
        value = error = None
        try:
            try:
                value = self.handler.function(self._begin())
            finally:
                self.interruptible = False
        except BaseException as exc:
            error = exc
        self._finish(self._encode(value, error))

    async def run_async(self) -> None:
        self.main_branch = self._task = asyncio.current_task()
        self.tasks.clear()  # holds only this task
        value = error = None
        try:
            try:
                value = await self.handler.function(self._begin())
            finally:
                self.interruptible = False
        except BaseException as exc:
            if is_ctrl_c(exc):
                self._finish(None)
                raise
            error = exc
        outcome = self._encode(value, error)
        if error is not None and self.tasks:  # for example, the other arguments of a failed asyncio.gather
            self.stop(StopReason.CANCELLED)
        await self._join_branches()
        self._finish(outcome)

    def _begin(self) -> Attempt | None:
        if self._start_deadline is not None:
            in_time = clock.now() <= self._start_deadline
            self.notify("confirm_start", in_time)
            if not in_time:
                raise Stopped(StopReason.DROPPED)
        self.interruptible = True
        self.check()
        self._started = True
        return _current_job.get()

    def _encode(self, value: Any, error: BaseException | None) -> result.Outcome | None:
        self._worker.exit_if_forked(error)
        if self.handler.is_async and not self._started and self.stop_cause is StopReason.TIMEOUT:
            return None  # another handler was blocking the event loop
        return result.build_outcome(value, error, self.stop_cause, self._stop_detail)

    async def _join_branches(self) -> None:
        """Waits for the handler's executor calls. If it was stopped, also cancels and awaits its tasks."""
        while pending := self.executor_calls | (self.tasks if self.stop_cause else set()):
            for task in pending & self.tasks:
                if not getattr(task, "cancelling", bool)():  # a second cancellation would interrupt cleanup
                    self._cancel_leftover(task)
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.wait(pending)

    def _cancel_leftover(self, task: Any) -> None:
        if task.cancel():
            self.interrupted = True
            self.cancelled_task = getattr(task.get_coro(), "__qualname__", task.get_name())

    def _finish(self, outcome: result.Outcome | None) -> None:
        self._finished, self._task, self.main_branch = True, None, None
        for _, future in list(self._requests.values()):
            future.cancel()
        self._worker.finish(self, outcome)

    # Messages from the agent.

    def stop(self, cause: StopReason, detail: str = "") -> None:
        if self.stop_cause is not None:
            return
        self._stop_detail, self.stop_cause = detail, cause
        if (task := self._task) is None:
            self._deliver_stop()
        else:
            task.get_loop().call_soon_threadsafe(self._deliver_stop)

    def _deliver_stop(self) -> None:
        if self._task is not None and self.interruptible:
            self.interruptible = False
            self._task.cancel()
        for method, future in list(self._requests.values()):
            if method not in _SAVING:
                future.cancel()

    def handle_reply(self, request: int, value: Any, error: BaseException | None) -> None:
        with contextlib.suppress(KeyError, InvalidStateError):  # the request was cancelled
            _, future = self._requests.pop(request)
            if error is None:
                future.set_result(value)
            elif isinstance(error, asyncio.CancelledError):
                future.cancel()
            else:
                future.set_exception(error)

    # The remaining methods implement Backend.

    def notify(self, method: str, *args: Any) -> None:
        if not self._finished:
            self._worker.send("notify", self.id, method, args)

    def call(self, method: str, *args: Any) -> Any:
        with self._worker.uninterrupted, self._request(method, args) as future:
            self._worker.wait(future)
            self.check()
            try:
                return future.result()
            except CancelledError:  # this thread has outlived the handler
                raise Stopped(StopReason.DROPPED) from None

    async def call_async(self, method: str, *args: Any) -> Any:
        if not self.handler.is_async:  # the caller is middleware, which has the thread to itself
            return await super().call_async(method, *args)
        with self._request(method, args) as future:
            return await asyncio.wrap_future(future)

    def check(self) -> None:
        if self.stop_cause is not None:
            if self.main_branch in (current_branch(), threading.get_ident()):
                self.interruptible = False  # a second exception would interrupt the cleanup
            raise Stopped(self.stop_cause)

    @contextlib.contextmanager
    def _request(self, method: str, args: tuple[Any, ...]) -> Iterator[Future[Any]]:
        if self._worker.in_forked_child:
            raise RuntimeError("a job's methods cannot be used in a child process; call them in the handler")
        id, future = next(_request_ids), Future[Any]()
        self._requests[id] = method, future
        try:
            if self._finished or (self.stop_cause is not None and method not in _SAVING):
                future.cancel()
            else:
                self._worker.send("request", self.id, id, method, args)
            yield future
        finally:
            if self._requests.pop(id, None):
                self._worker.send("cancel", self.id, id)
