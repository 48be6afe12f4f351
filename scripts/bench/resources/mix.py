"""The jobs that every system runs, and the figures that are computed from their records."""

import os
import random
import statistics
import time
from collections.abc import Callable
from dataclasses import dataclass

MACHINES = ("a", "b")
GPUS_PER_MACHINE = 4
GPUS = len(MACHINES) * GPUS_PER_MACHINE
SHARE_BY_WIDTH = {1: 0.6, 2: 0.25, GPUS_PER_MACHINE: 0.15}
# The jobs arrive as fast as the GPUs could run them if none were ever idle, so that some are always waiting.
LOAD = 1.0


@dataclass(frozen=True)
class Run:
    """What a job observed. The times are seconds since the Unix epoch."""

    devices: list[str]
    submitted: float
    started: float
    ended: float


# Submit submits a job with a width and a duration, and returns a function that waits for it.
type Submit = Callable[[int, float], Callable[[], Run]]


def work(machine: str, submitted: float, seconds: float) -> Run:
    """Is the body of every job."""
    started = time.time()
    time.sleep(seconds)
    return Run(
        [f"{machine}/{gpu}" for gpu in os.environ["CUDA_VISIBLE_DEVICES"].split(",")], submitted, started, time.time()
    )


def run(submit: Submit, jobs: int, seed: int) -> list[Run]:
    """Warms up every GPU, and then submits the jobs with Poisson arrivals."""
    for wait in [submit(1, 1.0) for _ in range(GPUS)]:
        wait()

    generator = random.Random(seed)
    widths = generator.choices(list(SHARE_BY_WIDTH), list(SHARE_BY_WIDTH.values()), k=jobs)
    mix = [(width, generator.uniform(1, 3)) for width in widths]
    rate = LOAD * GPUS / statistics.mean(width * seconds for width, seconds in mix)

    waits = []
    due = time.monotonic()
    for width, seconds in mix:
        time.sleep(max(0, due - time.monotonic()))
        waits.append(submit(width, seconds))
        due += generator.expovariate(rate)
    return [wait() for wait in waits]


@dataclass(frozen=True)
class Figures:
    utilization: float
    median_wide_wait: float
    longest_wide_wait: float
    # The median time from the release of a waiting job's last GPU to its start.
    handover: float


def summarize(runs: list[Run]) -> Figures:
    freed: dict[str, float] = {}
    handovers = []
    for job in sorted(runs, key=lambda job: job.started):
        last_freed = max(freed.get(device, 0) for device in job.devices)
        if job.started < last_freed:
            raise ValueError(f"two jobs shared one of {job.devices}")
        if job.submitted < last_freed:
            handovers.append(job.started - last_freed)
        freed.update(dict.fromkeys(job.devices, job.ended))

    busy = sum(len(job.devices) * (job.ended - job.started) for job in runs)
    elapsed = max(job.ended for job in runs) - min(job.submitted for job in runs)
    wide_waits = [job.started - job.submitted for job in runs if len(job.devices) == GPUS_PER_MACHINE]
    return Figures(
        busy / (GPUS * elapsed), statistics.median(wide_waits), max(wide_waits), statistics.median(handovers)
    )
