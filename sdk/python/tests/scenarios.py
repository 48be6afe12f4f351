"""Runs scenario_agent.py against a real node."""

from __future__ import annotations

import fcntl
import json
import time
import uuid
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path
from typing import Any, TypeVar

import orrery
import pytest
from nodes import TIMEOUT, AgentProcess, Cluster

T = TypeVar("T")


def until(condition: Callable[[], T]) -> T:
    end = time.monotonic() + TIMEOUT
    while not (value := condition()):
        assert time.monotonic() < end, "timed out waiting for the condition"
        time.sleep(0.02)
    return value


class Scenario:
    """An agent with its own queue, and a directory through which its handlers report events."""

    def __init__(self, cluster: Cluster, directory: Path) -> None:
        self.cluster, self.directory, self.id = cluster, directory, uuid.uuid4().hex
        self.client = orrery.Client(cluster.addresses)

    def start(self, **options: Any) -> None:
        environment: Any = {"SCENARIO_DIRECTORY": str(self.directory), "SCENARIO_OPTIONS": json.dumps(options)}
        self.agent = AgentProcess(self.cluster.addresses, self.id, "scenario_agent.py", **environment)

    def submit(self, type: str, payload: Any = None, **options: Any) -> int:
        return self.client.submit(orrery.Submission(type, payload, queue=self.id, **{"max_attempts": 1, **options})).id

    def wait(self, id: int) -> Any:
        """Waits for a job to finish, and returns it as the HTTP API does."""
        return self.client.wait(id, timeout=TIMEOUT).to_json()

    def run(self, type: str, payload: Any = None, **options: Any) -> Any:
        return self.wait(self.submit(type, payload, **options))

    def events(self) -> list[str]:
        file = self.directory / "events"
        return file.read_text().splitlines() if file.exists() else []

    def wait_for(self, event: str, count: int = 1) -> None:
        until(lambda: self.events().count(event) >= count)

    def release(self) -> None:
        (self.directory / "release").touch()

    def is_running(self) -> bool:
        """Reports whether a handler, or any process that it started, still holds the lock file."""
        with open(self.directory / "lock") as file:
            try:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                return True
        return False

    def close(self) -> None:
        self.client.close()
        self.agent.close()


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with closing(Cluster()) as cluster:
        cluster.request("PATCH", "/v1/settings", {"lease": "30s"})
        yield cluster


@pytest.fixture
def scenario(cluster: Cluster, tmp_path: Path) -> Iterator[Scenario]:
    with closing(Scenario(cluster, tmp_path)) as scenario:
        yield scenario
