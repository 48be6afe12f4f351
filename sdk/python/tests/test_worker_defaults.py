"""Tests the default number of slots, and the random state of forked workers."""

from __future__ import annotations

import contextlib
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from nodes import SDK, TIMEOUT, binary

import orrery
from orrery._agent import cpus

TASKS = """
import os, numpy.random, orrery
if hasattr(os, "sched_setaffinity"):
    os.sched_setaffinity(0, [min(os.sched_getaffinity(0))])
app = orrery.App()

@app.task(name="draw")
def draw():
    return numpy.random.random()
"""
AGENT = """
import orrery, tasks
agent = orrery.Agent(id="worker", max_jobs_per_worker=1)
agent.handler("draw")(lambda job: tasks.draw())
"""
ROUTES = {
    "command": ["-m", "orrery", "tasks:app", "--id=worker", "--max-jobs-per-worker=1"],
    "agent": ["-c", AGENT + "agent.run()"],
}


@pytest.fixture(autouse=True)
def built() -> None:
    binary()


@contextlib.contextmanager
def start_worker(directory: Path, arguments: list[str]) -> Iterator[None]:
    (directory / "tasks.py").write_text(TASKS)
    environment = {**os.environ, "PYTHONPATH": str(SDK)}
    with subprocess.Popen([sys.executable, *arguments], cwd=directory, env=environment) as process:
        try:
            yield
        finally:
            process.terminate()


def draw(client: orrery.Client) -> float:
    return float(client.wait(client.submit("draw").id, timeout=TIMEOUT).result)


@pytest.mark.parametrize("route", ROUTES)
def test_forked_workers_draw_different_numbers(orrery_client: orrery.Client, tmp_path: Path, route: str) -> None:
    with start_worker(tmp_path, ROUTES[route]):
        assert draw(orrery_client) != draw(orrery_client)


def test_start_hook_can_seed_numpy(orrery_client: orrery.Client, tmp_path: Path) -> None:
    program = AGENT + "agent.on_worker_start(lambda: tasks.numpy.random.seed(1))\nagent.run()"
    with start_worker(tmp_path, ["-c", program]):
        assert draw(orrery_client) == draw(orrery_client)


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has CPU affinity")
@pytest.mark.parametrize("route", ROUTES)
def test_default_slots_respect_affinity(orrery_client: orrery.Client, tmp_path: Path, route: str) -> None:
    with start_worker(tmp_path, ROUTES[route]):
        draw(orrery_client)
        assert orrery_client.request("GET", "/v1/agents/worker")["slots"] == 1


V1 = "4:memory:/other\n3:cpu,cpuacct:/docker/a\n0::/\n"


@pytest.mark.parametrize(
    "membership, files, expected",
    [
        pytest.param(None, {}, 64, id="no cgroups"),
        pytest.param("0::/\n", {"cpu.max": "max 100000\n"}, 64, id="no quota"),
        pytest.param("0::/\n", {"cpu.max": "250000 100000\n"}, 3, id="container"),
        pytest.param("0::/\n", {"cpu.max": "10000 100000\n"}, 2, id="minimum"),
        pytest.param("0::/\n", {"cpu.max": "9000000 100000\n"}, 64, id="more than the affinity"),
        pytest.param(
            "0::/a/b:c\n", {"a/cpu.max": "200000 50000\n", "a/b:c/cpu.max": "800000 100000\n"}, 4, id="parent"
        ),
        pytest.param(V1, {"cpu/cpu.cfs_quota_us": "400000\n", "cpu/cpu.cfs_period_us": "100000\n"}, 4, id="v1"),
        pytest.param(V1, {"cpu/cpu.cfs_quota_us": "-1\n", "cpu/cpu.cfs_period_us": "100000\n"}, 64, id="v1, no quota"),
    ],
)
def test_quota_limits_the_cpus(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, membership: str | None, files: dict[str, str], expected: int
) -> None:
    monkeypatch.setattr(os, "process_cpu_count", lambda: 64)
    contents = {f"sys/fs/cgroup/{name}": text for name, text in files.items()}
    if membership:
        contents["proc/self/cgroup"] = membership
    for name, text in contents.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)

    assert cpus.available(tmp_path) == expected
