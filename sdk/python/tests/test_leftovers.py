"""Tests handlers that leave tasks, threads or processes running."""

from __future__ import annotations

import sys

import pytest
from scenarios import Scenario, cluster, scenario, until


def start_neighbor(scenario: Scenario, type: str = "neighbor") -> int:
    job = scenario.submit(type, max_attempts=2)
    scenario.wait_for("neighbor")
    return job


def finish_neighbor(scenario: Scenario, id: int, lost: int) -> None:
    scenario.release()
    assert scenario.wait(id)["state"] == "completed"
    job = scenario.client.get(id)
    assert (job.failures, job.lost) == (0, lost)


def wait_for_new_worker(scenario: Scenario) -> None:
    until(lambda: scenario.run("async", "pid") and scenario.events().count("worker") == 2)


def test_failure_is_reported_after_other_tasks_have_ended(scenario: Scenario) -> None:
    scenario.start()
    assert scenario.run("gather")["error"]["kind"] == "ValueError"
    assert "cleaned up" in scenario.events()


@pytest.mark.parametrize(
    "type, work",
    [("sync", "thread"), ("async", "thread"), ("async", "raw_thread"), ("async", "spawn"), ("async", "forkserver")],
)
def test_abandoned_work_ends_before_the_failure(scenario: Scenario, type: str, work: str) -> None:
    (scenario.directory / "threads").touch()
    scenario.start()
    assert scenario.run(type, f"abandon_{work}")["error"]["kind"] == "ValueError"
    assert not scenario.is_running()


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux lists the children of a process")
def test_shared_processes_belong_to_no_attempt(scenario: Scenario) -> None:
    (scenario.directory / "processes").touch()
    scenario.start()
    worker = scenario.run("async", "pid")["result"]
    for action in "fail_in_pool", "fail_in_command":
        assert scenario.run("async", action)["state"] == "failed"
        assert scenario.run("async", "pid")["result"] == worker


@pytest.mark.parametrize("ending, state", [("fail", "failed"), ("suspend", "scheduled")])
def test_shared_client_outlives_the_job_that_created_it(scenario: Scenario, ending: str, state: str) -> None:
    scenario.start()
    neighbor = start_neighbor(scenario, "client.use")
    creator = scenario.submit("client.create", ending)
    wait_for_new_worker(scenario)
    assert scenario.client.get(creator).state == "running"
    finish_neighbor(scenario, neighbor, lost=0)
    until(lambda: scenario.client.get(creator).state == state)
    assert not scenario.is_running()


def test_failure_is_reported_as_soon_as_leftovers_end(scenario: Scenario) -> None:
    scenario.start(stop_grace=0.1)
    neighbor = start_neighbor(scenario)
    job = scenario.submit("gather")
    wait_for_new_worker(scenario)
    assert scenario.client.get(job).state == "running"
    (scenario.directory / "sibling").touch()
    assert scenario.wait(job)["error"]["kind"] == "ValueError"
    assert not scenario.is_running()
    finish_neighbor(scenario, neighbor, lost=0)


@pytest.mark.parametrize("limit", ["worker_drain_timeout", "stop_grace"])
def test_leftovers_cannot_delay_an_outcome_forever(scenario: Scenario, limit: str) -> None:
    scenario.start(**{limit: 0.1})
    neighbor = start_neighbor(scenario, "client.use")
    job = scenario.submit("client.create")
    if limit == "stop_grace":
        scenario.wait_for("declined")
        scenario.client.cancel(job)
    scenario.wait(job)
    assert not scenario.is_running()
    finish_neighbor(scenario, neighbor, lost=1)


@pytest.mark.parametrize("action, lost", [("raise", 0), ("segfault", 1)])
def test_task_of_a_completed_job_cannot_fail_another_job(scenario: Scenario, action: str, lost: int) -> None:
    scenario.start()
    scenario.run("detach", action)
    neighbor = start_neighbor(scenario)
    (scenario.directory / "detached").touch()
    scenario.wait_for("started")
    finish_neighbor(scenario, neighbor, lost)


def test_worker_blocked_by_a_completed_job_is_replaced(scenario: Scenario) -> None:
    scenario.start(stop_grace=0.1)
    scenario.run("detach", "hold_gil")
    (scenario.directory / "detached").touch()
    scenario.wait_for("started")
    job = scenario.run("async", "pid", timeout=2, max_attempts=5)
    assert (job["state"], job["lost"]) == ("completed", 1)
