"""The systems under comparison, and their servers.

Each system has a program with two roles. "work" runs a worker. "produce" reads commands from
standard input; see workload.py.
"""

import json
import os
import urllib.request
from argparse import Namespace
from dataclasses import dataclass
from pathlib import Path

import redis


class OrreryServer:
    def __init__(self, port: int, data: Path) -> None:
        self.command = [os.environ["ORRERY_BINARY"], "server", "--data", f"{data}/node", "--http", f"127.0.0.1:{port}"]
        self.url = f"http://127.0.0.1:{port}"

    def ready(self) -> bool:
        try:
            with urllib.request.urlopen(f"{self.url}/readyz", timeout=30):
                return True
        except OSError:
            return False

    def recorded(self, jobs: int) -> bool:
        """Reports whether the server has recorded the completion of this many jobs."""
        with urllib.request.urlopen(f"{self.url}/v1/queues/default", timeout=30) as response:
            return json.load(response)["counts"].get("completed") == jobs


class RedisServer:
    def __init__(self, port: int, data: Path) -> None:
        self.command = ["redis-server", "--bind", "127.0.0.1", "--port", str(port), "--dir", str(data)]
        self.client = redis.Redis("127.0.0.1", port, retry=None)

    def ready(self) -> bool:
        try:
            return self.client.ping()
        except redis.ConnectionError:
            return False


class CeleryBroker(RedisServer):
    def recorded(self, jobs: int) -> bool:
        # Without a result backend, Celery records no completions, so only the handlers' log counts.
        return self.client.llen("celery") == 0


class CeleryBackend(RedisServer):
    def recorded(self, jobs: int) -> bool:
        return self.client.info("keyspace").get("db1", {}).get("keys") == jobs


class BullMQServer(RedisServer):
    def recorded(self, jobs: int) -> bool:
        return self.client.zcard("bull:bench:completed") == jobs


@dataclass(frozen=True)
class System:
    name: str
    program: str
    server: type
    description: str
    compared_with: str | None = None
    isolated: bool = True

    @property
    def language(self) -> str:
        return "python" if self.program.endswith(".py") else "node"

    def concurrency(self, options: Namespace) -> int:
        return options.processes if self.isolated else options.concurrency

    def jobs(self, options: Namespace) -> int:
        return options.jobs or (2_500 if self.language == "python" else 10_000)


PREFORK = "prefork, early acks, prefetch multiplier 64"

SYSTEMS = [
    System("orrery-python", "orrery_app.py", OrreryServer, "synchronous tasks in worker processes"),
    System("celery-results", "celery_app.py", CeleryBackend, f"{PREFORK}, results in Redis", "orrery-python"),
    System("celery-no-results", "celery_app.py", CeleryBroker, f"{PREFORK}, no result backend", "orrery-python"),
    System("orrery-function", "orrery-app.mjs", OrreryServer, "in-process", isolated=False),
    System("bullmq", "bullmq-app.mjs", BullMQServer, "in-process", "orrery-function", isolated=False),
    System("orrery-module", "orrery-app.mjs", OrreryServer, "child processes"),
    System("bullmq-sandboxed", "bullmq-app.mjs", BullMQServer, "child processes", "orrery-module"),
]
