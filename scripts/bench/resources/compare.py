"""Alternates between the systems, and prints the median of each figure. Run it through resources.sh."""

import argparse
import json
import os
import statistics
import subprocess
import sys
from collections import defaultdict
from collections.abc import Callable
from dataclasses import astuple
from functools import partial
from pathlib import Path

import mix
import on_orrery


def run_on_orrery(jobs: int, seed: int) -> mix.Figures:
    with on_orrery.cluster() as submit:
        return mix.summarize(mix.run(submit, jobs, seed))


def run_on_ray(jobs: int, seed: int, *, workers: str) -> mix.Figures:
    """Uses another interpreter, because Ray and Orrery's SDK support no common version of Python."""
    argv = [os.environ["RAY_PYTHON"], str(Path(__file__).with_name("on_ray.py")), str(jobs), str(seed), workers]
    return mix.Figures(*json.loads(subprocess.check_output(argv).splitlines()[-1]))


SYSTEMS: dict[str, Callable[[int, int], mix.Figures]] = {
    "Orrery": run_on_orrery,
    "Ray": partial(run_on_ray, workers="new"),
    "Ray, reusing its workers": partial(run_on_ray, workers="reused"),
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--jobs", type=int, default=60, help="at least 30, so that some are wide")
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args()

    results: dict[str, list[mix.Figures]] = defaultdict(list)
    for _ in range(options.rounds):
        for name, run in SYSTEMS.items():
            results[name].append(run(options.jobs, options.seed))
            print(name, results[name][-1], file=sys.stderr)

    print(
        "| System | Utilization | Wide job's wait, median | Longest | Freed GPU to next start |\n|---|---|---|---|---|"
    )
    for name, rounds in results.items():
        medians = mix.Figures(*map(statistics.median, zip(*map(astuple, rounds), strict=True)))
        waits = f"{medians.median_wide_wait:.1f} s | {medians.longest_wide_wait:.1f} s"
        print(f"| {name} | {medians.utilization:.0%} | {waits} | {1000 * medians.handover:.0f} ms |")


if __name__ == "__main__":
    main()
