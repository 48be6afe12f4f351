"""The clock that measures leases."""

from __future__ import annotations

import sys
import time
from typing import Callable


def _lease_clock() -> Callable[[], float]:
    # Choose a clock that keeps running while the machine sleeps or the process is stopped. The
    # cluster can reassign jobs during that time, so the time must count against the lease.
    #
    # On Linux, CLOCK_BOOTTIME keeps running during suspend, but CLOCK_MONOTONIC pauses (see
    # clock_gettime(2)). On macOS, CLOCK_MONOTONIC keeps running, but time.monotonic uses a
    # different clock that pauses.
    if sys.platform == "linux":
        return lambda: time.clock_gettime(time.CLOCK_BOOTTIME)
    if sys.platform == "darwin":
        return lambda: time.clock_gettime(time.CLOCK_MONOTONIC)
    return time.monotonic


now = _lease_clock()
