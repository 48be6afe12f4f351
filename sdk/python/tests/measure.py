"""Measures how much batching speeds up submissions.

Run it with: PYTHONPATH=.:tests python3 tests/measure.py

The script compares three ways of submitting jobs. It runs each in turn for one warm-up round
and five measured rounds, and reports the median rate of each.
"""

from __future__ import annotations

import asyncio
import http.client
import json
import statistics
import time
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from threading import local

import orrery
from nodes import Cluster

CALLERS = 64
JOBS = 3200


async def measure(submit: Callable[[int], Awaitable[object]]) -> float:
    """Measures throughput in jobs per second.

    It runs CALLERS tasks concurrently. Each task submits one job at a time.
    """

    async def caller() -> None:
        for n in range(JOBS // CALLERS):
            await submit(n)

    started = time.perf_counter()
    await asyncio.gather(*(caller() for _ in range(CALLERS)))
    return JOBS / (time.perf_counter() - started)


async def main() -> None:
    cluster = Cluster()
    client = orrery.AsyncClient(cluster.addresses)
    threads, thread_state = ThreadPoolExecutor(CALLERS), local()

    def in_thread(n: int) -> None:
        if not hasattr(thread_state, "connection"):
            thread_state.connection = http.client.HTTPConnection(cluster.addresses[0].removeprefix("http://"))
        body = json.dumps({"type": "nobody", "payload": n})
        thread_state.connection.request("POST", "/v1/jobs", body, {"Content-Type": "application/json"})
        thread_state.connection.getresponse().read()

    loop = asyncio.get_running_loop()
    methods: dict[str, Callable[[int], Awaitable[object]]] = {
        "batched requests": lambda n: client.submit("nobody", n),
        "one request per job": lambda n: client.request("POST", "/v1/jobs", {"type": "nobody", "payload": n}),
        "http.client in threads": lambda n: loop.run_in_executor(threads, in_thread, n),
    }
    results: dict[str, list[float]] = {method: [] for method in methods}
    try:
        for _ in range(6):
            for method, submit in methods.items():
                results[method].append(await measure(submit))
    finally:
        await client.close()
        cluster.close()
    for method, rates in results.items():
        print(f"{method}: {statistics.median(rates[1:]):.0f} jobs/s ({min(rates[1:]):.0f} to {max(rates[1:]):.0f})")


if __name__ == "__main__":
    asyncio.run(main())
