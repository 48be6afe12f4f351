"""Platform-specific process control."""

from __future__ import annotations

import contextlib
import logging
import os
import signal
import sys
import traceback
from collections.abc import Callable
from typing import NoReturn

# Options of prctl(2).
_PR_SET_PDEATHSIG = 1
_PR_SET_CHILD_SUBREAPER = 36


def _prctl(option: int, value: int) -> None:
    if sys.platform == "linux":
        import ctypes

        ctypes.CDLL(None).prctl(option, *map(ctypes.c_ulong, (value, 0, 0, 0)))


def adopt_orphans() -> None:
    """Makes orphaned descendants become children of this process. It works only on Linux."""
    _prctl(_PR_SET_CHILD_SUBREAPER, 1)


def die_with_parent() -> None:
    """Makes the kernel kill this process when its parent dies. It works only on Linux."""
    _prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)


def children() -> set[int]:
    """Returns the IDs of this process's children, including zombies. It finds them only on Linux."""
    found, parent = set(), os.getpid()
    for name in filter(str.isdigit, os.listdir("/proc") if sys.platform == "linux" else ()):
        with contextlib.suppress(OSError, IndexError), open(f"/proc/{name}/stat", "rb", buffering=0) as stat:
            if int(stat.read(1024).rpartition(b")")[2].split()[1]) == parent:
                found.add(int(name))
    return found


def has_children(zombies_only: bool = False) -> bool:
    """Reports whether this process has children, without reaping any. It works only on Linux."""
    if sys.platform != "linux":
        return False
    try:
        return os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT) is not None or not zombies_only
    except ChildProcessError:
        return False


def kill_group(leader: int) -> bool:
    """Kills a process group, and reports whether it had any members."""
    try:
        os.killpg(leader, signal.SIGKILL)
    except OSError:
        return False
    return True


def resident_bytes() -> int:
    """Returns this process's resident memory on Linux, and its peak resident memory elsewhere."""
    import resource

    if sys.platform == "linux":
        with open("/proc/self/statm", "rb", buffering=0) as statm:
            return int(statm.read(256).split()[1]) * resource.getpagesize()
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * (1 if sys.platform == "darwin" else 1024)


def describe_exit(code: int) -> str:
    """Describes an exit code, which is negative for a signal."""
    if code >= 0:
        return f"exited with code {code}"
    name = next((s.name for s in signal.Signals if s == -code), f"signal {-code}")
    return f"was killed by {name}" + ("; it may have run out of memory" if name == "SIGKILL" else "")


def flush_output() -> None:
    for stream in sys.stdout, sys.stderr:
        with contextlib.suppress(Exception):
            stream.flush()


def logging_handlers() -> list[logging.Handler]:
    loggers = logging.root, *logging.root.manager.loggerDict.values()
    return [handler for logger in loggers for handler in getattr(logger, "handlers", ())]


def flush_logging() -> None:
    """Writes buffered log records, which each forked worker would otherwise write again."""
    for handler in logging_handlers():
        with contextlib.suppress(Exception):
            handler.flush()


def reseed_numpy() -> None:
    """Gives a forked process its own global NumPy generator state. The random module does so by itself."""
    if numpy_random := sys.modules.get("numpy.random"):
        numpy_random.seed()


def run_and_exit(main: Callable[[], object]) -> NoReturn:
    """Runs the body of a forked process, which must never return into its parent's code."""
    code = 1
    try:
        main()
        code = 0
    except SystemExit as exc:
        code = exc.code if isinstance(exc.code, int) else int(exc.code is not None)
    except BaseException:
        traceback.print_exc()
    finally:
        flush_output()
        os._exit(code)
