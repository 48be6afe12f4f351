"""Attributes tasks, executor calls and child processes to the invocation that started them.

An attempt lasts as long as any of its code runs. asyncio and subprocess have no hooks that reveal
this, so the functions in this module wrap their public methods. Outside a handler, the wrappers
have no effect.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import functools
import os
import subprocess
import sys
import weakref
from collections.abc import Callable, Iterable
from typing import Any

from .. import processes
from ..supervisor import ACTIVE_RUN
from .invocation import Invocation, current_invocation

_tracked_loops: weakref.WeakSet[asyncio.AbstractEventLoop] = weakref.WeakSet()


def track_branches(loop: asyncio.AbstractEventLoop) -> None:
    """Maintains Invocation.tasks and Invocation.executor_calls."""
    if loop not in _tracked_loops:
        _tracked_loops.add(loop)
        setattr(loop, "create_task", functools.partial(_create_task, loop.create_task))
        setattr(loop, "run_in_executor", functools.partial(_run_in_executor, loop.run_in_executor))


def _track(futures: set[asyncio.Future[Any]], future: asyncio.Future[Any]) -> None:
    futures.add(future)
    future.add_done_callback(futures.discard)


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
    _track(invocation.executor_calls, asyncio.wrap_future(running))
    return future


def _call_unless_cancelled(running: concurrent.futures.Future[None], function: Callable[..., Any], *args: Any) -> Any:
    if not running.set_running_or_notify_cancel():
        return None
    try:
        return function(*args)
    finally:
        running.set_result(None)


def track_active_run(loop: asyncio.AbstractEventLoop, status: memoryview[float]) -> None:
    """Publishes which run occupies the loop, so that the pool knows which one crashed or blocked it."""

    def run(callback: Callable[..., object], *args: Any) -> None:
        invocation = current_invocation()
        status[ACTIVE_RUN] = invocation.id if invocation else 0
        try:
            callback(*args)
        finally:
            status[ACTIVE_RUN] = 0

    call_soon: Callable[..., Any] = loop.call_soon  # every step of a task goes through it
    setattr(loop, "call_soon", functools.partial(call_soon, run))


def track_processes() -> None:
    """Maintains Invocation.subprocesses and Invocation.has_forked. Use it only in a worker process."""
    original = subprocess.Popen.__init__

    @functools.wraps(original)
    def start(process: subprocess.Popen[Any], *args: Any, **options: Any) -> None:
        original(process, *args, **options)
        if invocation := current_invocation():
            invocation.subprocesses = [*(p for p in invocation.subprocesses if p.returncode is None), process]

    def note_fork() -> None:
        if invocation := current_invocation():
            invocation.has_forked = True

    setattr(subprocess.Popen, "__init__", start)
    os.register_at_fork(before=note_fork)


def left_processes(invocation: Invocation, neighbors: Iterable[Invocation]) -> bool:
    """Reports whether a process that the invocation started may still be running."""
    if sys.platform != "linux":
        return invocation.has_forked or any(process.returncode is None for process in invocation.subprocesses)
    if not (invocation.has_forked or invocation.subprocesses) or not processes.has_children():
        return False
    return bool(processes.children() - {process.pid for other in neighbors for process in other.subprocesses})
