"""Attributes tasks, executor calls, threads and child processes to the invocation that started them.

An attempt lasts as long as any of its code runs. asyncio and subprocess have no hooks that reveal
this, so the functions in this module wrap their public methods. Outside a handler, the wrappers
have no effect.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import functools
import importlib
import multiprocessing.process
import os
import subprocess
import sys
import threading
import weakref
from collections.abc import Callable, Iterable
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from typing import Any

from .. import processes
from ..steps import deadline
from . import task_factory
from .invocation import Invocation, current_invocation

_tracked_loops: weakref.WeakSet[asyncio.AbstractEventLoop] = weakref.WeakSet()
_process_pools: weakref.WeakSet[ProcessPoolExecutor] = weakref.WeakSet()

# Functions that framework integrations add. Each runs on a shared thread after a handler's call to
# asyncio.to_thread, anyio.to_thread or the default executor, to release thread-local resources.
thread_cleanups: set[Callable[[], None]] = set()


def track_branches(loop: asyncio.AbstractEventLoop) -> None:
    """Maintains Invocation.tasks and Invocation.executor_calls."""
    if loop not in _tracked_loops:
        _tracked_loops.add(loop)
        if loop.get_task_factory() is None:
            loop.set_task_factory(task_factory.create_task)
        setattr(loop, "create_task", functools.partial(_create_task, loop.create_task))
        setattr(loop, "run_in_executor", functools.partial(_run_in_executor, loop.run_in_executor))
    if "anyio" in sys.modules:
        _track_anyio_threads()


def _track(futures: set[Any], future: asyncio.Future[Any] | concurrent.futures.Future[Any]) -> None:
    futures.add(future)
    future.add_done_callback(futures.discard)


def _track_executor_call(invocation: Invocation, running: concurrent.futures.Future[None]) -> None:
    future = asyncio.wrap_future(running)
    _track(invocation.executor_calls, future)
    if limit := deadline.current.get():
        _track(limit.executor_calls, future)


def _create_task(original: Callable[..., Any], *args: Any, **options: Any) -> Any:
    task = original(*args, **options)
    if invocation := current_invocation():
        _track(invocation.tasks, task)
    return task


def _run_in_executor(original: Callable[..., Any], executor: Any, func: Callable[..., Any], *args: Any) -> Any:
    if (invocation := current_invocation()) is None:
        return original(executor, func, *args)
    # Unlike the asyncio future, `running` cannot be cancelled while the function runs.
    running: concurrent.futures.Future[None] = concurrent.futures.Future()
    if executor is None:
        future = original(None, _call_unless_cancelled, running, func, *args)
        future.add_done_callback(lambda _: running.cancel())
    else:
        submitted = executor.submit(func, *args)
        submitted.add_done_callback(lambda _: running.cancel())
        future = asyncio.wrap_future(submitted)
    _track_executor_call(invocation, running)
    return future


def _call_unless_cancelled(running: concurrent.futures.Future[None], function: Callable[..., Any], *args: Any) -> Any:
    if not running.set_running_or_notify_cancel():
        return None
    with contextlib.ExitStack() as stack:
        stack.callback(running.set_result, None)
        for cleanup in thread_cleanups:
            stack.callback(cleanup)
        return function(*args)


@functools.cache
def _track_anyio_threads() -> None:
    """Treats anyio.to_thread, which has its own thread pool, like run_in_executor."""
    try:
        backend = importlib.import_module("anyio.to_thread").get_async_backend("asyncio")
        original = backend.run_sync_in_worker_thread
    except (ImportError, AttributeError):  # not AnyIO 4
        return

    async def run_sync(func: Callable[..., Any], *args: Any, **options: Any) -> Any:
        invocation = current_invocation()
        if invocation is None or asyncio.get_running_loop() not in _tracked_loops:
            return await original(func, *args, **options)
        running: concurrent.futures.Future[None] = concurrent.futures.Future()
        _track_executor_call(invocation, running)
        try:
            return await original(functools.partial(_call_unless_cancelled, running, func), *args, **options)
        finally:
            running.cancel()

    backend.run_sync_in_worker_thread = staticmethod(run_sync)


def track_executors() -> None:
    """Maintains Invocation.submitted. Use it only in a worker process."""

    def wrap(original: Callable[..., Any]) -> Callable[..., Any]:
        @functools.wraps(original)
        def submit(executor: Any, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
            if isinstance(executor, ProcessPoolExecutor):
                _process_pools.add(executor)
            future = original(executor, function, *args, **kwargs)
            # Skip _call_unless_cancelled, which is already tracked in Invocation.executor_calls.
            if function is not _call_unless_cancelled and (invocation := current_invocation()):
                _track(invocation.submitted, future)
            return future

        return submit

    for cls in ThreadPoolExecutor, ProcessPoolExecutor:
        setattr(cls, "submit", wrap(cls.submit))


def track_threads() -> None:
    """Maintains Invocation.threads. Use it only in a worker process."""
    original = threading.Thread.start

    @functools.wraps(original)
    def start(thread: threading.Thread) -> None:
        original(thread)
        if (invocation := current_invocation()) and not _is_pool_thread(thread):
            invocation.threads -= invocation.threads.copy().difference(threading.enumerate())
            invocation.threads.add(thread)

    setattr(threading.Thread, "start", start)


def _is_pool_thread(thread: threading.Thread) -> bool:
    """Reports whether a thread belongs to a pool whose calls are tracked individually."""
    body = getattr(thread, "_target", None) or type(thread)
    return str(getattr(body, "__module__", "")).startswith(("concurrent.futures.", "anyio."))


def track_processes() -> None:
    """Records the child processes of each invocation. Use it only in a worker process."""
    original = subprocess.Popen.__init__
    original_start = multiprocessing.process.BaseProcess.start

    @functools.wraps(original)
    def start(process: subprocess.Popen[Any], *args: Any, **options: Any) -> None:
        original(process, *args, **options)
        if invocation := current_invocation():
            invocation.subprocesses = [*(p for p in invocation.subprocesses if p.returncode is None), process]

    @functools.wraps(original_start)
    def start_multiprocessing(process: multiprocessing.process.BaseProcess) -> None:
        original_start(process)  # the spawn and forkserver methods use neither Popen nor os.fork
        if invocation := current_invocation():
            invocation.multiprocessing_pids.add(process.pid)

    def note_fork() -> None:
        if invocation := current_invocation():
            invocation.has_forked = True

    setattr(subprocess.Popen, "__init__", start)
    setattr(multiprocessing.process.BaseProcess, "start", start_multiprocessing)
    os.register_at_fork(before=note_fork)


def left_processes(invocation: Invocation, neighbors: Iterable[Invocation], initial: set[int]) -> bool:
    """Reports whether a process that the invocation started may still be running.

    `initial` has the IDs of the processes that the start hooks created.
    """
    # A pool starts its processes on demand, but they run only the calls in Invocation.submitted.
    shared = initial.union(*(getattr(pool, "_processes", None) or () for pool in list(_process_pools)))
    own = invocation.multiprocessing_pids - shared
    if own and any(process.pid in own for process in multiprocessing.active_children()):
        return True
    if sys.platform != "linux":
        return invocation.has_forked or any(process.returncode is None for process in invocation.subprocesses)
    if not (invocation.has_forked or invocation.subprocesses) or not processes.has_children():
        return False
    return bool(processes.children() - shared - {process.pid for other in neighbors for process in other.subprocesses})
