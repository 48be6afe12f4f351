"""An agent that logs its handler's activity to a file, for the tests that kill or suspend it."""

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


def record_event(job: orrery.Job, event: str) -> None:
    """Appends an event to the log, with a timestamp that is comparable across processes."""
    line = f"{time.clock_gettime(time.CLOCK_MONOTONIC):.6f} {job.id} {job.fence} {agent.id} {event}\n"
    with open(os.environ["ORRERY_TEST_EVENT_LOG"], "a") as event_log:
        event_log.write(line)


@agent.handler("test.work")
async def work(job: orrery.Job) -> Any:
    """Runs for payload["seconds"] or until it is cancelled, logging 20 events per second.

    If payload["until"] is set, the handler then waits until that file exists.
    """
    record_event(job, "begin")
    try:
        for _ in range(int(job.payload["seconds"] * 20)):
            await asyncio.sleep(0.05)
            record_event(job, "work")
        while "until" in job.payload and not os.path.exists(job.payload["until"]):
            await asyncio.sleep(0.02)
        return agent.id
    finally:
        record_event(job, "end")


@agent.handler("test.exit")
async def exit_in_task(job: orrery.Job) -> None:
    """Awaits a task that raises SystemExit if the payload is "exit", and KeyboardInterrupt otherwise."""

    async def child() -> None:
        raise SystemExit(2) if job.payload == "exit" else KeyboardInterrupt()

    await asyncio.gather(child())


if __name__ == "__main__":
    logging.basicConfig(level=logging.ERROR)
    agent.run()
