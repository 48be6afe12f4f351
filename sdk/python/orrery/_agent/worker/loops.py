"""Event loops that survive a handler's SystemExit or KeyboardInterrupt."""

from __future__ import annotations

import asyncio
import signal
import threading
import traceback
import weakref
from collections.abc import Coroutine
from typing import Any

from ..log import log

_local = threading.local()


def thread_loop() -> asyncio.AbstractEventLoop:
    """Returns an event loop that lasts as long as the current thread."""
    loop: asyncio.AbstractEventLoop | None = getattr(_local, "loop", None)
    if loop is None:
        loop = _local.loop = asyncio.new_event_loop()
        weakref.finalize(threading.current_thread(), loop.close)
    return loop


def is_ctrl_c(exc: BaseException) -> bool:
    """Reports whether an exception in this thread may come from Ctrl-C instead of a handler."""
    return (
        type(exc) is KeyboardInterrupt
        and threading.current_thread() is threading.main_thread()
        and signal.getsignal(signal.SIGINT) is signal.default_int_handler
    )


def run_on_new_loop(main: Coroutine[Any, Any, None]) -> None:
    """Like asyncio.run, but keeps running if another task raises SystemExit or KeyboardInterrupt."""
    loop = asyncio.new_event_loop()
    asyncio.set_event_loop(loop)
    try:
        run_until_done(loop, loop.create_task(main))
    finally:
        try:
            if tasks := asyncio.all_tasks(loop):
                for task in tasks:
                    task.cancel()
                run_until_done(loop, asyncio.gather(*tasks, return_exceptions=True))
            loop.run_until_complete(loop.shutdown_asyncgens())
            loop.run_until_complete(loop.shutdown_default_executor())
        finally:
            asyncio.set_event_loop(None)
            loop.close()


def run_until_done(loop: asyncio.AbstractEventLoop, future: asyncio.Future[Any]) -> None:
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
    if is_ctrl_c(exc):
        return True
    handlers = [getattr(signal.getsignal(number), "__code__", None) for number in signal.valid_signals()]
    return any(frame.f_code in handlers for frame, _ in traceback.walk_tb(exc.__traceback__))
