"""An agent that tells in a file what its handlers do, for tests that kill it."""

from __future__ import annotations

import asyncio
import logging
import os
import time
from typing import Any

import orrery

agent = orrery.Agent(
    os.environ["ORRERY_ADDR"],
    id=os.environ["ORRERY_AGENT_ID"],
    slots=int(os.environ["ORRERY_AGENT_SLOTS"]),
)


def record_event(job: orrery.Job, what: str) -> None:
    """Writes by the clock that all processes of the machine share."""
    line = f"{time.clock_gettime(time.CLOCK_MONOTONIC):.6f} {job.id} {job.fence} {agent.id} {what}\n"
    with open(os.environ["ORRERY_TEST_DIARY"], "a") as diary:
        diary.write(line)


@agent.handler("test.work")
async def work(job: orrery.Job) -> Any:
    """Works for some seconds, tells how long at 20 Hz, and ends as soon as it is told to."""
    record_event(job, "begin")
    try:
        for _ in range(int(job.payload["seconds"] * 20)):
            await asyncio.sleep(0.05)
            record_event(job, "work")
        return agent.id
    finally:
        record_event(job, "end")


if __name__ == "__main__":
    logging.basicConfig(level=logging.ERROR)
    agent.run()
