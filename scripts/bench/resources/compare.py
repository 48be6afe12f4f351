"""Alternates between the systems, and prints the median of each figure. Run it through resources.sh."""

import argparse
import statistics
import sys
from collections import defaultdict
from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import astuple

import mix
import on_orrery
import on_ray

SYSTEMS: dict[str, Callable[[], AbstractContextManager[mix.Submit]]] = {
    "Orrery": on_orrery.cluster,
    "Ray": lambda: on_ray.cluster(reuse_workers=False),
    "Ray, reusing its workers": lambda: on_ray.cluster(reuse_workers=True),
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--jobs", type=int, default=60, help="at least 30, so that some are wide")
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args()

    results: dict[str, list[mix.Figures]] = defaultdict(list)
    for _ in range(options.rounds):
        for name, cluster in SYSTEMS.items():
            with cluster() as submit:
                results[name].append(mix.summarize(mix.run(submit, options.jobs, options.seed)))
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
