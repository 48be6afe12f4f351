"""Runs the mix as Ray tasks, with a Ray node for each machine, and prints its figures as a JSON array.

Usage: on_ray.py JOBS SEED new|reused
"""

import json
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import astuple

import mix
import ray
from ray.cluster_utils import Cluster


def work(submitted: float, seconds: float) -> mix.Run:
    return mix.work(ray.get_runtime_context().get_node_id(), submitted, seconds)


@contextmanager
def cluster(*, reuse_workers: bool) -> Iterator[mix.Submit]:
    """Starts Ray. By default, it gives each task with GPUs a new process, as Orrery does."""
    task = ray.remote(num_gpus=1, max_calls=0)(work) if reuse_workers else ray.remote(num_gpus=1)(work)

    def submit(width: int, seconds: float) -> Callable[[], mix.Run]:
        result = task.options(num_gpus=width).remote(time.time(), seconds)
        return lambda: ray.get(result)

    nodes = Cluster()
    try:
        for _ in mix.MACHINES:
            nodes.add_node(num_cpus=mix.GPUS_PER_MACHINE, num_gpus=mix.GPUS_PER_MACHINE, include_dashboard=False)
        ray.init(address=nodes.address, logging_level="error", log_to_driver=False)
        yield submit
    finally:
        ray.shutdown()
        nodes.shutdown()


if __name__ == "__main__":
    jobs, seed, workers = sys.argv[1:]
    with cluster(reuse_workers=workers == "reused") as submit:
        figures = mix.summarize(mix.run(submit, int(jobs), int(seed)))
    print(json.dumps(astuple(figures)))
