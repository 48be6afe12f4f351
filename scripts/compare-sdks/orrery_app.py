"""The Orrery worker and producer in Python."""

import asyncio
import os
import sys
import threading

import orrery

import workload

agent = orrery.Agent(os.environ["ORRERY_ADDR"], slots=workload.CONCURRENCY)


@agent.handler("bench")
def task(job: orrery.BlockingJob) -> int:
    return workload.handle(job.payload)


def produce() -> None:
    client, loop = orrery.AsyncClient(os.environ["ORRERY_ADDR"]), asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, daemon=True).start()

    def wait(result: object) -> None:
        if asyncio.iscoroutine(result):
            asyncio.run_coroutine_threadsafe(result, loop).result()

    workload.produce(
        lambda data: wait(client.submit("bench", data)),
        lambda paused: wait(client.request("POST", f"/v1/queues/default/{'pause' if paused else 'resume'}")),
    )


if __name__ == "__main__":
    agent.run() if sys.argv[1] == "work" else produce()
