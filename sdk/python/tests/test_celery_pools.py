"""Tests Celery's pool processes when they are killed, and when they are spawned instead of forked."""

from __future__ import annotations

import json
import os
import signal
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from celery_site import Site, eventually
from nodes import SDK, TIMEOUT, Cluster

SPAWN = ("-c", "1", "--pool-start-method", "spawn")
SETTINGS = {"worker_lost_wait": 1, "worker_proc_alive_timeout": TIMEOUT}


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    cluster = Cluster()
    yield cluster
    cluster.close()


@pytest.fixture
def site(cluster: Cluster, tmp_path: Path) -> Iterator[Site]:
    site = Site(cluster.addresses, tmp_path)
    yield site
    site.close()


def final_states(site: Site, result: Any) -> list[str]:
    """Waits for a task to succeed, and returns the states in which its jobs finish."""
    result.get(timeout=TIMEOUT)
    return [site.client.wait(job.id, timeout=TIMEOUT).state for job in site.client.jobs(correlation_id=result.id)]


def test_job_follows_celery_when_a_pool_process_is_killed(site: Site) -> None:
    site.start_worker("prefork", "-c", "6", TEST_SETTINGS=json.dumps(SETTINGS))
    retried = {task: site.send(task, task) for task in ("crash_once", "crash_once_late", "crash_once_with_bad_hook")}
    succeeded = {task: site.send(task, task) for task in ("crash_after_success", "crash_after_success_late")}
    exhausted = site.send("crash_without_retries", "exhausted")

    for task, result in retried.items():
        assert final_states(site, result) == ["completed", "completed"], task
        assert site.events(task) == ["start", "start"]
    for task, result in succeeded.items():
        assert final_states(site, result) == ["completed"], task
        assert (site.job(result).result, site.events(task)) == ("'ok'", ["start"])

    job = site.finished_job(exhausted)
    assert job.error and (job.state, job.error.kind) == ("failed", "WorkerLostError")


def test_job_follows_celery_when_the_whole_worker_is_killed(site: Site) -> None:
    worker = site.start_worker("prefork")
    retried, succeeded = site.hold("hold_retried", "retried"), site.hold("hold_after_success", "succeeded")
    eventually(lambda: site.events("hook") and site.job(retried).checkpoint and site.job(succeeded).checkpoint)
    os.killpg(worker.pid, signal.SIGKILL)

    site.release("retried", "hook")
    site.start_worker("prefork")
    assert final_states(site, retried) == ["completed", "completed"]
    assert final_states(site, succeeded) == ["completed"]
    assert (site.events("retried"), site.events("succeeded")) == (["start", "start", "end"], ["start"])


def test_log_records_of_a_spawned_process_reach_the_job(site: Site) -> None:
    site.start_worker("prefork", *SPAWN, TEST_SETTINGS=json.dumps(SETTINGS))
    job = site.finished_job(site.send("chatty"))
    assert [line.text for line in site.client.logs(job.id)] == ["from the task's logger", "from a library"]


SHARED_APP = """
import os, celery, orrery.celery
app = celery.Celery("tests", broker=os.environ["TEST_BROKER"], include=["shared"])
app.conf.update(task_default_queue=os.environ["TEST_QUEUE"], worker_proc_alive_timeout=60)
"""
SHARED_TASK = """
import logging, celery
@celery.shared_task(name="talk")
def talk():
    logging.warning("hello")
"""


def test_spawned_process_need_not_import_the_app(site: Site, tmp_path: Path) -> None:
    (tmp_path / "celery_app.py").write_text(SHARED_APP)
    (tmp_path / "shared.py").write_text(SHARED_TASK)
    site.start_worker("prefork", *SPAWN, PYTHONPATH=f"{tmp_path}:{SDK}")
    job = site.finished_job(site.send("talk"))
    assert [line.text for line in site.client.logs(job.id)] == ["hello"]


def test_spawned_process_continues_a_chain_after_an_outage(cluster: Cluster, site: Site) -> None:
    # Without Celery's own retries, a process that is not part of a worker gives up after 5 seconds.
    site.start_worker("prefork", *SPAWN, TEST_SETTINGS=json.dumps(SETTINGS | {"task_publish_retry": False}))
    chained = (site.app.signature("hold", ["chained"]) | site.app.signature("length")).delay()
    eventually(lambda: site.events("chained"))

    cluster.kill(0)
    site.release("chained")
    time.sleep(10)
    cluster.start(0)

    assert chained.get(timeout=TIMEOUT) == len("chained")
    assert site.events("chained") == ["start", "end"]
