"""Tests that handlers can be stopped, and cannot harm the agent or each other."""

from __future__ import annotations

import os
import signal
import socket
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import orrery
import pytest
from nodes import Cluster
from scenarios import Scenario, cluster, scenario, until

KINDS = "sync", "async"


@pytest.fixture
def short_lease(cluster: Cluster) -> Iterator[None]:
    cluster.request("PATCH", "/v1/settings", {"lease": "3s"})
    yield
    cluster.request("PATCH", "/v1/settings", {"lease": "30s"})


def cancel(scenario: Scenario, type: str, action: str) -> None:
    starts = scenario.events().count("started")
    job = scenario.submit(type, action)
    scenario.wait_for("started", starts + 1)
    scenario.client.cancel(job)
    assert scenario.wait(job)["state"] == "cancelled"


def test_failure_is_reported_after_descendants_are_dead(scenario: Scenario) -> None:
    scenario.start()
    for type in KINDS:
        for action, kind, message in [
            ("segfault", "worker_crashed", "SIGSEGV"),
            ("exit", "worker_crashed", "code 7"),
            ("raise", "ZeroDivisionError", "zero"),
        ]:
            error = scenario.run(type, action)["error"]
            assert error["kind"] == kind and message in error["message"]
            assert not scenario.is_running()


def test_stopped_handler_can_clean_up(scenario: Scenario) -> None:
    scenario.start(stop_grace=30)
    for type in *KINDS, "busy":
        cancel(scenario, type, "sleep")
        assert scenario.events()[-1] == "cleaned up", type


def test_stuck_handler_is_dead_before_its_result(scenario: Scenario) -> None:
    scenario.start(stop_grace=0.1)
    for type, action in ("sync", "hold_gil"), ("async", "hold_gil"), ("thread", "sleep"):
        cancel(scenario, type, action)
        assert not scenario.is_running()
    assert scenario.run("sync", "hold_gil", timeout=0.2)["state"] == "timed_out"
    assert not scenario.is_running()


@pytest.mark.parametrize("type, action", [("async", "hold_gil"), ("thread", "sleep"), ("async", "segfault")])
def test_neighbor_is_not_charged_a_failure(scenario: Scenario, type: str, action: str) -> None:
    scenario.start(stop_grace=0.1)
    neighbor = scenario.submit("neighbor", max_attempts=2)  # with 1, a lost attempt is never repeated
    scenario.wait_for("neighbor")
    if action == "segfault":
        assert scenario.run(type, action)["error"]["kind"] == "worker_crashed"
    else:
        cancel(scenario, type, action)
    scenario.release()
    job = scenario.wait(neighbor)
    assert (job["state"], job["failures"]) == ("completed", 0)


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGSTOP])
def test_workers_die_without_the_main_process(scenario: Scenario, short_lease: None, number: signal.Signals) -> None:
    scenario.start()
    for type in KINDS:
        scenario.submit(type, "hold_gil")
    scenario.wait_for("started", 2)
    scenario.agent.signal(number)
    until(lambda: not scenario.is_running())


def test_agent_exits_if_the_supervisor_dies(scenario: Scenario) -> None:
    scenario.start()
    supervisor = scenario.run("sync", "supervisor")["result"]
    scenario.submit("sync", "sleep")
    scenario.wait_for("started")
    os.kill(supervisor, signal.SIGKILL)
    assert scenario.agent.wait() == 1
    until(lambda: not scenario.is_running())


def test_handlers_can_fork(scenario: Scenario) -> None:
    scenario.start()
    for type in KINDS:
        assert scenario.run(type, "fork")["result"] == [1, 3, -signal.SIGTERM, [1]]


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_signal_to_every_process_drains(scenario: Scenario, number: signal.Signals) -> None:
    scenario.start()
    pids = [scenario.run(*job)["result"] for job in [("sync", "pid"), ("async", "pid"), ("sync", "supervisor")]]
    jobs = [scenario.submit(type, "sleep") for type in KINDS]
    scenario.wait_for("started", 2)
    for pid in *pids, scenario.agent.pid:
        os.kill(pid, number)
    scenario.release()
    assert scenario.agent.wait() == 0
    assert [scenario.wait(job)["state"] for job in jobs] == ["completed"] * 2


def test_drain_timeout_kills_stuck_handlers(scenario: Scenario) -> None:
    scenario.start(drain_timeout=0.1, stop_grace=0.1)
    scenario.submit("sync", "hold_gil")
    scenario.wait_for("started")
    scenario.submit("sync", "drain")
    assert scenario.agent.wait() == 0
    assert not scenario.is_running()


@pytest.mark.parametrize("limit, workers", [({"max_jobs_per_worker": 2}, 2), ({"max_worker_memory": 1}, 4)])
def test_workers_are_recycled(scenario: Scenario, limit: dict[str, int], workers: int) -> None:
    scenario.start(**limit)
    for type in KINDS:
        assert len({scenario.run(type, "pid")["result"] for _ in range(4)}) == workers
    assert scenario.events() == ["worker"] * 2 * workers


def test_number_of_workers_is_bounded(scenario: Scenario) -> None:
    scenario.start(slots=500, max_blocking_calls=1)
    for _ in range(20):
        scenario.submit("neighbor")
    scenario.wait_for("neighbor", 20)
    with ThreadPoolExecutor(8) as threads:
        list(threads.map(lambda _: scenario.client.invoke("sync", "pid", agent=scenario.id), range(16)))
    assert scenario.events().count("worker") == 2


def test_failed_start_hook_runs_again(scenario: Scenario) -> None:
    (scenario.directory / "broken").touch()
    scenario.start()
    for type in KINDS:
        assert scenario.run(type, "pid")["error"]["kind"] == "worker_start_failed"
    (scenario.directory / "broken").unlink()
    assert scenario.run("sync", "pid")["state"] == "completed"


def test_worker_with_hanging_start_hook_is_replaced(scenario: Scenario) -> None:
    (scenario.directory / "hang").touch()
    scenario.start(worker_start_timeout=2)
    assert scenario.run("async", "pid")["error"]["kind"] == "worker_start_failed"
    until(lambda: scenario.run("async", "pid")["state"] == "completed")


def test_anyio_thread_ends_before_the_result(scenario: Scenario) -> None:
    scenario.start(stop_grace=0.5)
    assert scenario.run("anyio", "pid")["result"] > 0
    cancel(scenario, "anyio", "sleep")
    assert not scenario.is_running()


def test_logging_is_captured(scenario: Scenario) -> None:
    scenario.start()
    for type in *KINDS, "thread":
        lines = scenario.client.logs(scenario.run(type, "log")["id"])
        assert [(line["level"], line["text"]) for line in lines] == [("info", "order 7")]


def test_agent_without_isolation_exits_if_a_thread_outlives_its_lease(scenario: Scenario, short_lease: None) -> None:
    scenario.start(isolate=False, exit_on_stuck_handler=True)
    scenario.submit("thread", "sleep")
    scenario.wait_for("started")
    scenario.cluster.kill(0)
    try:
        assert scenario.agent.wait() == 70
    finally:
        scenario.cluster.start(0)


@pytest.mark.parametrize("library", ["gevent", "eventlet"])
def test_agent_refuses_to_run_when_monkey_patched(monkeypatch: pytest.MonkeyPatch, library: str) -> None:
    monkeypatch.setattr(socket.socket, "__module__", f"{library}.socket")
    agent = orrery.Agent()
    agent.handler("noop")(lambda job: None)
    with pytest.raises(RuntimeError, match=f"{library} has monkey-patched"):
        agent.run()
