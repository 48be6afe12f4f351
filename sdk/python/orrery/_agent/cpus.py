"""Counts the CPUs that this process may use."""

from __future__ import annotations

import contextlib
import math
import os
from collections.abc import Iterator
from pathlib import Path, PurePosixPath

# Go's runtime has the same minimum, so the built-in agent does too.
_MIN_CPUS_UNDER_QUOTA = 2


def available(root: Path = Path("/")) -> int:
    """Returns the number of CPUs that the process's affinity and its cgroup's quota allow."""
    limits = [max(math.ceil(quota), _MIN_CPUS_UNDER_QUOTA) for quota in _quotas(root)]
    return min([os.process_cpu_count() or 1, *limits])


def _quotas(root: Path) -> Iterator[float]:
    """Yields the quotas of the process's cgroup and its ancestors, in CPUs."""
    try:
        lines = os.fsdecode((root / "proc/self/cgroup").read_bytes()).splitlines()
    except OSError:  # the system is not Linux
        return

    for line in lines:
        _, controllers, path = line.split(":", 2)
        if not controllers:  # cgroup v2
            mount, files = root / "sys/fs/cgroup", ["cpu.max"]
        elif "cpu" in controllers.split(","):
            mount, files = root / "sys/fs/cgroup/cpu", ["cpu.cfs_quota_us", "cpu.cfs_period_us"]
        else:
            continue

        # A container may see its own cgroup at the mount point, which is the last of the parents.
        cgroup = PurePosixPath(path.lstrip("/"))
        for directory in cgroup, *cgroup.parents:
            with contextlib.suppress(OSError):
                quota, period = " ".join((mount / directory / file).read_text() for file in files).split()
                if quota not in ("max", "-1"):
                    yield int(quota) / int(period)
