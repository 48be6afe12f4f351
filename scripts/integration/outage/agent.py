"""An agent for scripts/integration/outage/outage.sh. Its argument is "isolated" or "embedded"."""

import asyncio
import sys
import time

import orrery

mode = sys.argv[1]
agent = orrery.Agent(slots=4, isolate=mode == "isolated")


def seconds(job):
    return int(job.payload["for"].rstrip("s")) if job.attempt == 1 else 0


@agent.handler(f"python.{mode}.sync")
def block(job):
    time.sleep(seconds(job))


@agent.handler(f"python.{mode}.async")
async def wait(job):
    await asyncio.sleep(seconds(job))


agent.run()
