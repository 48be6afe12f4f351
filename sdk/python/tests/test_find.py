"""Tests finding a job by its correlation ID."""

from __future__ import annotations

import asyncio
import contextlib
from typing import Any

import pytest
from nodes import Cluster

import orrery
from orrery.testing import JobRecorder


def double(x: int) -> int:
    return 2 * x


def check_lookups(app: orrery.App, task: orrery.Task[[int], int], newest: int, other: int) -> None:
    def id_of(found: Any) -> int | None:
        return found.id if found else None

    async def find_async() -> list[int | None]:
        return [id_of(await task.find_async("order-7")), id_of(await app.find_async("order-7"))]

    assert id_of(task.find("order-7")) == newest
    assert id_of(app.find("order-7")) == other
    assert id_of(app.find("order-7", type=task.name, queue="default")) == newest
    assert asyncio.run(find_async()) == [newest, other]
    assert task.find("order-8") is None
    assert task.find("order-7", queue="mail") is None
    with pytest.raises(ValueError, match="correlation ID"):
        task.find("")


def enqueue_jobs(app: orrery.App) -> tuple[orrery.Task[[int], int], int, int]:
    task = app.task(name="double", correlation_id="order-7")(double)
    other = app.task(name="other", correlation_id="order-7", queue="mail")(double)
    task.enqueue(1)
    return task, task.enqueue(2).id, other.enqueue(3).id


def test_recorder_finds_the_newest_job() -> None:
    app = orrery.App()
    with JobRecorder(app):
        task, newest, other = enqueue_jobs(app)
        check_lookups(app, task, newest, other)
        found = task.find("order-7")
        assert found is not None and found.wait() == 4


def test_skips_a_failure_handler_without_asking_for_a_full_page(monkeypatch: pytest.MonkeyPatch) -> None:
    jobs = [{"id": 2, "failure_of": {"id": 1, "state": "failed"}}, {"id": 1}]
    limits = []

    def send(method: str, path: str, query: dict[str, Any]) -> dict[str, Any]:
        limits.append(query["limit"])
        start = int(query.get("cursor", 0))
        return {"jobs": jobs[start : start + query["limit"]], "next_cursor": str(start + query["limit"])}

    client = orrery.Client("127.0.0.1:1")
    monkeypatch.setattr(client, "_send", send)
    found = client._find("order-7", None, None)
    assert found and found.id == 1
    assert limits == [1, 1]


def test_skips_children_after_a_leader_kill() -> None:
    with contextlib.closing(Cluster(3)) as cluster:
        app = orrery.App(cluster.addresses)
        task, newest, other = enqueue_jobs(app)
        agent = orrery.Agent(cluster.addresses, queues=["default"])

        @agent.handler("double")
        async def start_children(job: orrery.Job) -> None:
            await job.map("parts", [orrery.Submission("double", queue="idle") for _ in range(60)])

        async def await_children() -> None:
            serving = asyncio.create_task(agent.serve(signals=False))
            while len([job async for job in app.async_client.jobs(queue="idle")]) < 120:  # more than a page
                await asyncio.sleep(0.1)
            serving.cancel()
            await asyncio.gather(serving, return_exceptions=True)

        asyncio.run(asyncio.wait_for(await_children(), 60))
        leader = next(node for node in cluster.request("GET", "/v1/cluster")["members"] if node["leader"])
        cluster.kill(cluster.addresses.index(leader["http"]))

        check_lookups(app, task, newest, other)
        job = app.client.find("order-7", queue="mail")
        assert job is not None and job.payload == {"x": 3}
