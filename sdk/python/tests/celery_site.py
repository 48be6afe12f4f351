"""Runs the workers of celery_app.py, and sends them tasks."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys
import time
import uuid
from collections.abc import Callable
from pathlib import Path
from typing import Any, TypeVar

from celery import Celery
from nodes import SDK, TIMEOUT

import orrery
import orrery.celery

T = TypeVar("T")

POOLS = ["prefork", "threads", "gevent"]
TERMINATING_POOLS = ["prefork", "gevent"]


def eventually(condition: Callable[[], T | None]) -> T:
    deadline = time.monotonic() + TIMEOUT
    while not (value := condition()):
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.05)
    return value


class Site:
    """One deployment of the application, with its own queue and result database."""

    def __init__(self, addresses: list[str], directory: Path, **client_options: Any) -> None:
        self.directory = directory
        self.queue = f"q-{uuid.uuid4().hex[:8]}"
        self.client = orrery.Client(addresses, **client_options)
        self.broker = ";".join(address.replace("http", "orrery", 1) for address in addresses)
        self._backend = f"db+sqlite:///{directory}/results.db"
        self._workers: list[subprocess.Popen[bytes]] = []

        self.app = Celery("tests", broker=self.broker, backend=self._backend)
        self.app.conf.update(task_default_queue=self.queue, accept_content=["json", "pickle"])

        # Create the tables before the workers race to do so.
        self.app.backend.ResultSession().close()

    def start_worker(self, pool: str, *arguments: str, wait: bool = True, **env: str) -> subprocess.Popen[bytes]:
        name = f"{self.queue}@{len(self._workers)}"
        command = [sys.executable, "-m", "celery", "-A", "celery_app", "worker", "-P", pool, "-c", "2", "-n", name]
        environment = {
            **os.environ,
            "PYTHONPATH": f"{SDK}:{SDK}/tests",
            "C_FORCE_ROOT": "1",
            "TEST_BROKER": self.broker,
            "TEST_BACKEND": self._backend,
            "TEST_DIRECTORY": str(self.directory),
            "TEST_QUEUE": self.queue,
            **env,
        }
        with open(self.directory / "workers.log", "ab") as log:
            command += ["-l", "info", *arguments]
            worker = subprocess.Popen(command, env=environment, stdout=log, stderr=log, start_new_session=True)
        self._workers.append(worker)

        if wait:
            eventually(lambda: f"{name} ready" in self.log() or worker.poll() is not None)
            assert worker.poll() is None, self.log()
        return worker

    def log(self) -> str:
        return (self.directory / "workers.log").read_text()

    def send(self, task: str, *args: Any, **options: Any) -> Any:
        return self.app.send_task(task, args, **options)

    def job(self, result: Any) -> orrery.JobRecord:
        """Returns the newest job of a Celery task."""
        return eventually(lambda: self.client.find(result.id))

    def finished_job(self, result: Any) -> orrery.JobRecord:
        return self.client.wait(self.job(result).id, timeout=TIMEOUT)

    def events(self, name: str) -> list[str]:
        path = self.directory / f"{name}.events"
        return path.read_text().split() if path.exists() else []

    def hold(self, task: str, name: str, **options: Any) -> Any:
        """Sends a task that runs until release(name), and waits for it to start."""
        result = self.send(task, name, **options)
        eventually(lambda: self.events(name))
        return result

    def release(self, *names: str) -> None:
        for name in names:
            (self.directory / f"{name}.release").touch()

    def has_stopped(self, name: str) -> bool:
        """Reports whether a task from hold() has not run its loop for a second."""
        return time.time() - (self.directory / f"{name}.alive").stat().st_mtime > 1

    def close(self) -> None:
        for worker in self._workers:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(worker.pid, signal.SIGKILL)
            worker.wait()
        self.app.close()
        self.client.close()
        if self._workers:
            print(self.log())  # pytest shows it if the test has failed
