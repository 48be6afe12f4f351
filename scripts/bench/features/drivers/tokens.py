"""An agent whose handler streams tokens at the pace of a language model."""

import asyncio

import orrery

TOKENS_PER_SECOND = 50

agent = orrery.Agent(slots=1000, isolate=False)


@agent.handler("bench.tokens")
async def tokens(job: orrery.Job) -> None:
    for i in range(job.payload["n"]):
        await job.send(f"token {i}")
        await asyncio.sleep(1 / TOKENS_PER_SECOND)


if __name__ == "__main__":
    agent.run()
