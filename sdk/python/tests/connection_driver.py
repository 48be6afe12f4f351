"""The driver for server/connectiontest, which documents its protocol.

Usage: connection_driver.py sync|async client|agent
"""

from __future__ import annotations

import asyncio
import json
import logging
import os
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import orrery


def report(id: int, result: orrery.JobRecord | orrery.Error) -> None:
    if isinstance(result, orrery.Error):
        line = {"id": id, "code": result.code, "request_id": result.request_id, "message": str(result)}
    else:
        line = {"id": id, "job": str(result.id)}
    os.write(sys.stdout.fileno(), json.dumps(line).encode() + b"\n")  # one write, so that threads do not interleave


def run_client() -> None:
    def enqueue(command: dict[str, Any]) -> None:
        try:
            report(command["id"], client.submit("echo", command["payload"]))
        except orrery.Error as exc:
            report(command["id"], exc)
        except Exception:
            logging.exception("unexpected error")
            os._exit(1)

    with orrery.Client() as client, ThreadPoolExecutor(100) as threads:
        print("ready", flush=True)
        for line in sys.stdin:
            threads.submit(enqueue, json.loads(line))


async def run_async_client() -> None:
    async def enqueue(command: dict[str, Any]) -> None:
        try:
            report(command["id"], await client.submit("echo", command["payload"]))
        except orrery.Error as exc:
            report(command["id"], exc)
        except Exception:
            logging.exception("unexpected error")
            os._exit(1)

    async with orrery.AsyncClient() as client:
        print("ready", flush=True)
        tasks = []
        while line := await asyncio.to_thread(sys.stdin.readline):
            tasks.append(asyncio.create_task(enqueue(json.loads(line))))
        await asyncio.gather(*tasks)


def run_agent() -> None:
    agent = orrery.Agent(slots=1, isolate=False)

    @agent.handler("echo")
    async def echo(job: orrery.Job) -> Any:
        return job.payload

    def drain_at_eof() -> None:
        while os.read(sys.stdin.fileno(), 1024):
            pass
        agent.drain()

    threading.Thread(target=drain_at_eof, daemon=True).start()
    agent.run()


if __name__ == "__main__":
    logging.basicConfig()
    kind, mode = sys.argv[1:]
    if mode == "agent":
        run_agent()
    elif kind == "async":
        asyncio.run(run_async_client())
    else:
        run_client()
