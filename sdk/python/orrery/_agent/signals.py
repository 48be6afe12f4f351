"""Handles the shutdown signals, and keeps forked children from inheriting the handlers."""

from __future__ import annotations

import contextlib
import functools
import itertools
import os
import signal
import threading
from collections.abc import Callable, Iterator

SHUTDOWN_SIGNALS = signal.SIGTERM, signal.SIGINT


class SignalHandler:
    """A signal handler that the SDK has installed.

    Without an action, it ignores the signal. SIG_IGN is unsuitable because subprocesses inherit it.
    """

    def __init__(self, action: Callable[[], None] = lambda: None) -> None:
        self._action = action

    def __call__(self, *_: object) -> None:
        self._action()


@contextlib.contextmanager
def handle_shutdown(action: Callable[[], None]) -> Iterator[None]:
    """Calls action for the first two SIGTERM or SIGINT signals. The third one ends the process.

    It has no effect outside the main thread.
    """
    received = itertools.count(1)

    def handle() -> None:
        if next(received) == 2:
            for number in SHUTDOWN_SIGNALS:
                signal.signal(number, signal.SIG_DFL)
        action()

    with contextlib.ExitStack() as restore:
        if threading.current_thread() is threading.main_thread():
            reset_in_children()
            for number in SHUTDOWN_SIGNALS:
                restore.callback(signal.signal, number, signal.signal(number, SignalHandler(handle)) or signal.SIG_DFL)
        yield


@functools.cache
def reset_in_children() -> None:
    """Gives forked children the default handlers, on which multiprocessing relies to terminate them.

    The signals are blocked during the fork, because one may arrive before the child has run.
    """
    saved = threading.local()

    def block() -> None:
        saved.mask = signal.pthread_sigmask(signal.SIG_BLOCK, SHUTDOWN_SIGNALS)

    def unblock() -> None:
        signal.pthread_sigmask(signal.SIG_SETMASK, saved.mask)

    def reset() -> None:
        for number in SHUTDOWN_SIGNALS:
            if isinstance(signal.getsignal(number), SignalHandler):
                signal.signal(number, signal.SIG_DFL)
                signal.set_wakeup_fd(-1)
        unblock()

    if hasattr(os, "register_at_fork"):
        os.register_at_fork(before=block, after_in_parent=unblock, after_in_child=reset)


def fork_ignoring_shutdown() -> int:
    """Forks a process that has none of the application's signal handlers and leaves shutdown to the agent."""
    ignored = *SHUTDOWN_SIGNALS, signal.SIGUSR1
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, ignored)
    try:
        if pid := os.fork():
            return pid
        signal.set_wakeup_fd(-1)
        for number in signal.valid_signals():
            if number in ignored:
                signal.signal(number, SignalHandler())
            elif callable(signal.getsignal(number)) or number == signal.SIGCHLD:
                signal.signal(number, signal.SIG_DFL)
        return 0
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)
