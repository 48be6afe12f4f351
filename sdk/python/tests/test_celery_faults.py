"""Kills Celery's workers and the cluster's nodes."""

from __future__ import annotations

import contextlib
import os
import signal
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from celery.exceptions import WorkerLostError
from celery_site import POOLS, TERMINATING_POOLS, Site, eventually
from nodes import TIMEOUT, Cluster

import orrery


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    cluster = Cluster(3)
    yield cluster
    cluster.close()


@pytest.fixture
def site(cluster: Cluster, tmp_path: Path) -> Iterator[Site]:
    site = Site(cluster.addresses, tmp_path)
    yield site
    site.close()


def agent_pid(worker: int) -> int:
    children = Path(f"/proc/{worker}/task/{worker}/children").read_text().split()
    return next(int(pid) for pid in children if "orrery._celery.agent" in Path(f"/proc/{pid}/cmdline").read_text())


def start_nodes(cluster: Cluster, *numbers: int) -> None:
    def is_ready(address: str) -> bool:
        with contextlib.suppress(OSError), urllib.request.urlopen(f"{address}/readyz", timeout=TIMEOUT):
            return True
        return False

    for n in numbers:
        cluster.start(n)
    eventually(lambda: all(map(is_ready, cluster.addresses)))


def restart_leader(cluster: Cluster) -> None:
    def is_leader(address: str) -> bool:
        status = orrery.Client(address).request("GET", "/v1/cluster")
        return bool(status["node"] == status.get("leader"))

    n = cluster.addresses.index(eventually(lambda: next(filter(is_leader, cluster.addresses), None)))
    cluster.kill(n)
    start_nodes(cluster, n)


@pytest.mark.parametrize("with_agent", [False, True], ids=["worker", "machine"])
@pytest.mark.parametrize("pool", POOLS)
def test_killed_worker_and_leader(cluster: Cluster, site: Site, pool: str, with_agent: bool) -> None:
    if with_agent:
        site.app.conf.broker_transport_options = {"lease": 6}
    worker = site.start_worker(pool)
    early, late = site.hold("hold", "early"), site.hold("hold_late", "late")
    unstarted = [site.send("hold", f"unstarted{n}") for n in range(10)]
    eventually(lambda: site.job(early).checkpoint and f"[{unstarted[0].id}] received" in site.log())

    if with_agent:
        os.kill(agent_pid(worker.pid), signal.SIGSTOP)
        os.kill(worker.pid, signal.SIGSTOP)
        os.kill(agent_pid(worker.pid), signal.SIGKILL)
    os.killpg(worker.pid, signal.SIGKILL)
    restart_leader(cluster)
    site.release("early", "late", *(f"unstarted{n}" for n in range(10)))
    site.start_worker(pool)

    assert [site.finished_job(result).state for result in (late, *unstarted)] == ["completed"] * 11
    assert all(site.events(f"unstarted{n}") == ["start", "end"] for n in range(10))
    assert site.events("late") == ["start", "start", "end"]

    job = site.finished_job(early)
    assert job.error and (job.state, job.error.kind) == ("failed", "WorkerLostError")
    with pytest.raises(WorkerLostError):
        early.get(timeout=TIMEOUT)
    assert site.events("early") == ["start"]

    site.client.retry(job.id)
    assert site.finished_job(early).state == "completed"
    assert site.events("early") == ["start", "start", "end"]


@pytest.mark.parametrize("pool", POOLS)
def test_attempt_after_a_retry_does_not_run_the_task(cluster: Cluster, site: Site, pool: str) -> None:
    worker = site.start_worker(pool)
    results = [site.hold("hold_and_retry", "early"), site.hold("hold_and_retry_late", "late")]
    ids = [site.job(result).id for result in results]

    # The pause keeps the second attempts from starting before the kills.
    site.client.request("POST", f"/v1/queues/{site.queue}/pause")
    site.release("early", "late")
    eventually(lambda: all(site.client.get(id).failures == 1 for id in ids))
    os.kill(agent_pid(worker.pid), signal.SIGKILL)
    os.killpg(worker.pid, signal.SIGKILL)
    restart_leader(cluster)

    site.client.request("POST", f"/v1/queues/{site.queue}/resume")
    site.start_worker(pool)
    for id, result in zip(ids, results):
        job = site.client.wait(id, timeout=TIMEOUT)
        assert (job.state, job.failures) == ("completed", 1)
        assert [job.state for job in site.client.jobs(correlation_id=result.id)] == ["scheduled", "completed"]
    assert site.events("early") == site.events("late") == ["start", "end"]


@pytest.mark.parametrize("pool", POOLS)
def test_warm_shutdown(site: Site, pool: str) -> None:
    worker = site.start_worker(pool)
    names = [f"task{n}" for n in range(6)]
    results = [site.send("hold", name) for name in names]
    eventually(lambda: site.events("task0") and site.events("task1"))

    os.kill(agent_pid(worker.pid), signal.SIGTERM)  # as systemd does
    worker.terminate()
    eventually(lambda: "Warm shutdown" in site.log())
    site.release(*names)
    assert worker.wait(TIMEOUT) == 0

    site.start_worker(pool)
    jobs = [site.finished_job(result) for result in results]
    assert [job.state for job in jobs] == ["completed"] * 6
    assert "lost" not in [attempt.outcome for job in jobs for attempt in job.attempts]
    assert [site.events(name) for name in names] == [["start", "end"]] * 6


@pytest.mark.parametrize("pool", POOLS)
def test_stopping_worker_returns_its_unstarted_tasks(site: Site, pool: str) -> None:
    worker = site.start_worker(pool)
    running = [site.hold("hold", "first"), site.hold("hold", "second")]
    names = [f"reserved{n}" for n in range(3)]
    site.release(*names)
    reserved = [site.send("hold", name) for name in names]
    eventually(lambda: f"[{reserved[0].id}] received" in site.log())

    worker.terminate()
    site.start_worker(pool)
    assert [site.finished_job(result).state for result in reserved] == ["completed"] * 3
    assert worker.poll() is None

    site.release("first", "second")
    assert worker.wait(TIMEOUT) == 0
    assert [site.finished_job(result).state for result in running] == ["completed"] * 2
    assert [site.events(name) for name in ("first", "second", *names)] == [["start", "end"]] * 5


def test_cold_shutdown(site: Site) -> None:
    worker = site.start_worker("prefork")
    early, late = site.hold("hold", "early"), site.hold("hold_late", "late")
    eventually(lambda: site.job(early).checkpoint)
    worker.send_signal(signal.SIGQUIT)
    worker.wait(TIMEOUT)

    site.release("early", "late")
    site.start_worker("prefork")
    assert (site.finished_job(early).state, site.finished_job(late).state) == ("failed", "completed")
    assert site.events("early") == ["start"]


def test_worker_stops_with_its_agent(site: Site) -> None:
    drained = site.start_worker("threads")
    agents = site.client.request("GET", "/v1/agents")["agents"]
    id = next(agent["id"] for agent in agents if agent["name"] == f"{site.queue}@0")
    site.client.request("POST", f"/v1/agents/{id}/drain")
    assert drained.wait(TIMEOUT) == 0

    crashed = site.start_worker("prefork")
    site.hold("hold_late", "late")
    os.kill(agent_pid(crashed.pid), signal.SIGKILL)
    assert crashed.wait(TIMEOUT) == 1


def test_results_outlast_a_worker_that_stops_in_an_outage(cluster: Cluster, site: Site) -> None:
    worker = site.start_worker("threads")
    names = [f"task{n}" for n in range(4)]
    results = [site.send("hold", name) for name in names]
    eventually(lambda: all(f"[{result.id}] received" in site.log() for result in results))

    for n in range(3):
        cluster.kill(n)
    site.release(*names)
    eventually(lambda: all(result.ready() for result in results))
    worker.terminate()
    assert worker.wait(TIMEOUT) == 0
    start_nodes(cluster, 0, 1, 2)

    assert [site.finished_job(result).state for result in results] == ["completed"] * 4


def test_outage(cluster: Cluster, tmp_path: Path) -> None:
    """Running tasks outlast an outage of 25 seconds. Only an acks_late task whose lease ends is terminated."""
    sites = []
    try:
        for pool in POOLS:
            (tmp_path / pool).mkdir()
            sites.append(site := Site(cluster.addresses, tmp_path / pool))
            site.start_worker(pool, "-c", "3")
        results = [(site, *start_outage_tasks(site)) for site in sites]

        for n in range(3):
            cluster.kill(n)
        for site in sites:
            site.release("chained")  # its successor must be sent during the outage
        time.sleep(25)
        assert [site.has_stopped("short") for site in sites] == [pool in TERMINATING_POOLS for pool in POOLS]
        start_nodes(cluster, 0, 1, 2)

        for site, chained, late, short in results:
            site.release("late", "short")
            assert chained.get(timeout=TIMEOUT) == len("chained")
            assert (site.finished_job(late).state, site.finished_job(short).state) == ("completed", "completed")
            assert site.events("chained") == site.events("late") == ["start", "end"]
    finally:
        for site in sites:
            site.close()


def start_outage_tasks(site: Site) -> tuple[Any, Any, Any]:
    chained = (site.app.signature("hold", ["chained"]) | site.app.signature("length")).delay()
    eventually(lambda: site.events("chained"))
    late = site.hold("hold_late", "late")
    with site.app.connection_for_write(transport_options={"lease": 6}) as connection:
        return chained, late, site.hold("hold_late", "short", connection=connection)
