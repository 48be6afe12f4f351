"""Starts a node and three agents with simulated GPUs, and streams a call from the least utilized.

python3 demo.py     (needs the Python SDK, and orrery on the PATH or in ORRERY_BINARY)"""

import asyncio
import contextlib
import os
import socket
import subprocess
import sys
import tempfile
from pathlib import Path

import orrery

HERE = Path(__file__).resolve().parent
UTILIZATION = {"gpu-1": 80, "gpu-2": 15, "gpu-3": 55}


async def generate(client: orrery.AsyncClient, prompt: str) -> None:
    """Prints the response as it is generated. This is all that your own client needs."""
    first = True
    async for part in client.call("llm.generate", {"prompt": prompt}, placement="lowest gpu_utilization"):
        if part.data:
            print(f"{part.agent}: " if first else "", part.data, sep="", end="", flush=True)
            first = False
        elif part.reply and part.reply.outcome != "completed":
            raise orrery.CallFailed(part.reply, None)
    print()


async def wait_for_gauges(client: orrery.AsyncClient) -> None:
    while True:
        with contextlib.suppress(orrery.Error):  # the node is still starting
            agents = await client.request("GET", "/v1/agents")
            if sum("gauges" in agent.get("load", {}) for agent in agents["agents"]) == len(UTILIZATION):
                return
        await asyncio.sleep(0.1)


async def main() -> None:
    with socket.create_server(("127.0.0.1", 0)) as s:
        address = f"127.0.0.1:{s.getsockname()[1]}"
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:

        def start(*argv: str, **env: str) -> None:
            log = stack.enter_context(open(Path(directory, "log"), "ab"))
            process = stack.enter_context(subprocess.Popen(argv, env={**os.environ, **env}, stdout=log, stderr=log))
            stack.callback(process.kill)

        start(os.environ.get("ORRERY_BINARY", "orrery"), "server", "--http", address, "--data", f"{directory}/data")
        smi = Path(directory, "nvidia-smi")
        smi.write_text('#!/bin/sh\necho "$UTILIZATION, 10000, 40000"\n')
        smi.chmod(0o755)
        env = {"ORRERY_ADDR": f"http://{address}", "PATH": f"{directory}:{os.environ['PATH']}"}
        for name, percent in UTILIZATION.items():
            start(sys.executable, str(HERE / "agent.py"), ORRERY_AGENT_ID=name, UTILIZATION=str(percent), **env)
        async with orrery.AsyncClient(f"http://{address}") as client:
            try:
                await asyncio.wait_for(wait_for_gauges(client), 60)
            except asyncio.TimeoutError:
                sys.exit(f"the agents did not start:\n{Path(directory, 'log').read_text()}")
            await generate(client, "Why is the sky blue?")


if __name__ == "__main__":
    asyncio.run(main())
