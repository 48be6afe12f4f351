"""An agent with handlers that block the event loop, or ignore their timeout."""

from __future__ import annotations

import asyncio
import contextlib
import os
import time
from pathlib import Path

import orrery
from orrery._agent import overruns

overruns._DELAY = 0.3
ID = os.environ["ORRERY_AGENT_ID"]
agent = orrery.Agent(id=ID, queues=[ID], slots=4, stop_grace=60, isolate=os.environ["MODE"] == "isolated")


def hang(release_file: str) -> None:
    while not Path(release_file).exists():
        with contextlib.suppress(orrery.Stopped):
            time.sleep(0.02)


@agent.handler("block")
async def block(job: orrery.Job) -> None:
    time.sleep(1.1)


@agent.handler("handler")
def handler(job: orrery.BlockingJob) -> None:
    job.step(orrery.Step("quick", timeout=0.1), lambda: None)
    job.log("started")
    hang(job.payload)


@agent.handler("step")
def step(job: orrery.BlockingJob) -> None:
    job.step(orrery.Step("ship", timeout=0.1), hang, job.payload)


@agent.handler("thread")
async def thread(job: orrery.Job) -> None:
    await job.step("ship", asyncio.to_thread, hang, job.payload)


if __name__ == "__main__":
    agent.run()
