"""Runs the mix on one Orrery node, with a Python worker for each machine. As a program, it is such a worker."""

import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress

import mix
import orrery

# The benchmark has its own network namespace, so the default port is free.
app = orrery.App()


@app.task(name="work")
def work(submitted: float, seconds: float) -> mix.Run:
    return mix.work(os.environ["MACHINE"], submitted, seconds)


def submit(width: int, seconds: float) -> Callable[[], mix.Run]:
    return work.options(resources={"gpu": width}).enqueue(time.time(), seconds).wait


def wait_for_workers() -> None:
    for _ in range(300):
        with suppress(orrery.Unavailable):  # the node may still be starting
            if len(app.client.request("GET", "/v1/agents")["agents"]) == len(mix.MACHINES):
                return
        time.sleep(0.1)
    raise TimeoutError("the workers did not connect")


@contextmanager
def cluster() -> Iterator[mix.Submit]:
    with ExitStack() as stack:

        def start(*argv: str, **env: str) -> None:
            process = stack.enter_context(subprocess.Popen(argv, env={**os.environ, **env}, stderr=subprocess.DEVNULL))
            stack.callback(process.send_signal, signal.SIGINT)

        data = stack.enter_context(tempfile.TemporaryDirectory(dir="/var/tmp"))
        start(os.environ["ORRERY_BINARY"], "server", "--data", data)
        for machine in mix.MACHINES:
            start(sys.executable, __file__, MACHINE=machine)
        wait_for_workers()
        yield submit


if __name__ == "__main__":
    gpus = mix.GPUS_PER_MACHINE
    resources = {"gpu": {"units": gpus, "env": "CUDA_VISIBLE_DEVICES"}}
    app.agent(id=os.environ["MACHINE"], slots=gpus, resources=resources).run()
