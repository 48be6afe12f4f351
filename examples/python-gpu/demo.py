"""Runs inference and training on three simulated GPU machines, and kills one of them.

python3 demo.py     (needs the Python SDK, and orrery on the PATH or in ORRERY_BINARY)
"""

import contextlib
import os
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import orrery
from training import train

HERE = Path(__file__).resolve().parent
UTILIZATION = {"gpu-1": 80, "gpu-2": 15, "gpu-3": 55}
TRAINING_GPUS = [4, 1, 2, 1, 4, 2]
EPOCHS = 30

type Process = subprocess.Popen[bytes]


def generate(client: orrery.Client, prompt: str) -> None:
    """Prints the response of the least loaded machine as it is generated."""
    first = True
    for part in client.call("llm.generate", {"prompt": prompt}, placement="lowest gpu_utilization"):
        if part.data:
            print(f"{part.agent}: " if first else "", part.data, sep="", end="", flush=True)
            first = False
        elif part.reply and part.reply.outcome != "completed":
            raise orrery.CallFailed(part.reply, None)
    print()


def demonstrate(client: orrery.Client, machines: dict[str, list[Process]]) -> None:
    jobs = [client.submit(train.options(resources={"gpu": gpus}).submission(EPOCHS)) for gpus in TRAINING_GPUS]
    generate(client, "Why is the sky blue?")

    path = f"/v1/jobs/{jobs[0].id}"
    wait_until(lambda: "progress" in client.request("GET", path), "the first checkpoint")
    machine = client.request("GET", path)["agent"].removesuffix("-training")
    for process in machines[machine]:
        process.kill()
    print(f"killed {machine}, which was running job {jobs[0].id}")

    for job in jobs:
        result = client.wait(job.id, timeout=180).result
        resumed = f", resumed after epoch {result['resumed_after']}" if result["resumed_after"] else ""
        print(f"job {job.id}: trained with gpu={result['gpus']}{resumed}")


def wait_until(condition: Callable[[], bool], what: str) -> None:
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        with contextlib.suppress(orrery.Error):  # the node may still be starting
            if condition():
                return
        time.sleep(0.1)
    raise TimeoutError(f"timed out waiting for {what}")


def are_machines_ready(client: orrery.Client) -> bool:
    agents = client.request("GET", "/v1/agents")["agents"]
    with_gauges = sum("gauges" in agent.get("load", {}) for agent in agents)
    return len(agents) == 2 * len(UTILIZATION) and with_gauges == len(UTILIZATION)


@contextlib.contextmanager
def running(directory: Path, *argv: str, **env: str) -> Iterator[Process]:
    with (
        (directory / "log").open("ab") as log,
        subprocess.Popen(argv, cwd=HERE, env={**os.environ, **env}, stdout=log, stderr=log) as process,
    ):
        try:
            yield process
        finally:
            process.kill()


@contextlib.contextmanager
def machine_running(directory: Path, url: str, name: str) -> Iterator[list[Process]]:
    """Simulates a machine with five GPUs. One agent trains on four of them, and another serves the model on the fifth."""
    env = {
        "ORRERY_ADDR": url,
        "MACHINE": name,
        "UTILIZATION": str(UTILIZATION[name]),
        "PATH": f"{directory}:{os.environ['PATH']}",
    }
    trainer = {"ORRERY_AGENT_ID": f"{name}-training", "CUDA_VISIBLE_DEVICES": "0,1,2,3"}
    server = {"ORRERY_AGENT_ID": name, "CUDA_VISIBLE_DEVICES": "4"}
    with (
        running(directory, sys.executable, "training.py", **env, **trainer) as training,
        running(directory, sys.executable, "agent.py", **env, **server) as inference,
    ):
        yield [training, inference]


def main() -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        address = f"127.0.0.1:{listener.getsockname()[1]}"
    url = f"http://{address}"

    with contextlib.ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        smi = directory / "nvidia-smi"
        smi.write_text('#!/bin/sh\necho "$UTILIZATION, 10000, 40000"\n')
        smi.chmod(0o755)

        binary = os.environ.get("ORRERY_BINARY", "orrery")
        stack.enter_context(running(directory, binary, "server", "--http", address, "--data", f"{directory}/data"))
        machines = {name: stack.enter_context(machine_running(directory, url, name)) for name in UTILIZATION}
        client = stack.enter_context(orrery.Client(url))
        try:
            wait_until(lambda: are_machines_ready(client), "the agents")
            demonstrate(client, machines)
        except TimeoutError as error:
            sys.exit(f"{error}:\n{(directory / 'log').read_text()}")


if __name__ == "__main__":
    main()
