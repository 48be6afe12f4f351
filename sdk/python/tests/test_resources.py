"""Tests that a job with resources gets its own units, in a process that ends before they are freed."""

from __future__ import annotations

import contextlib
import os
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from nodes import SDK, TIMEOUT, binary
from scenarios import until

import orrery
from orrery.testing import run_handler

# Like CUDA, a process selects its devices once, and holds them until it dies.
TASKS = """
import fcntl, os, socket, subprocess, time, orrery
app = orrery.App()
if port := os.environ.get("SERVER_PORT"):  # makes each worker import the app again
    connection = socket.create_connection(("127.0.0.1", int(port)))
at_import, locks = os.environ.get("GPUS"), []
os.environ["GPUS"] = "a,b,c,d"

@app.on_worker_start
def select():
    global selected
    selected = os.environ["GPUS"]
    for device in filter(None, selected.split(",")) if not os.path.exists("shared") else ():
        locks.append(open(device, "w"))
        fcntl.flock(locks[-1], fcntl.LOCK_EX | fcntl.LOCK_NB)
    if os.path.exists("delay"):
        open("starting", "w").close()
        time.sleep(float(open("delay").read()))

@app.on_worker_exit
def linger():
    time.sleep(0.05)

def report():
    ids = orrery.current_job().resources
    return {"ids": ids, "selected": selected, "at_import": at_import, "pid": os.getpid()}

app.task(name="plain")(report)

@app.task(name="train", resources={"gpu": 2}, max_attempts=1)
def train():
    subprocess.Popen(["sleep", "60"], pass_fds=[lock.fileno() for lock in locks], start_new_session=True)
    return report()

@app.task(name="shared", resources={"gpu": 1})
async def shared():
    return report()

@app.task(name="parent", resources={"gpu": 4})
def parent():
    return parent.current_job().invoke("child", train.options(resources={"gpu": 3}).submission())
"""


@pytest.fixture(autouse=True)
def directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    binary()
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PYTHONPATH", str(SDK))
    monkeypatch.setenv("GPUS", "a,b,c,d")
    Path("tasks.py").write_text(TASKS)


@contextlib.contextmanager
def worker(client: orrery.Client) -> Iterator[None]:
    flags = ["--id=w", "--slots=8", "--resource=gpu=4,env=GPUS", "--resource=memory_mb=4096"]
    with open("log", "w") as log, subprocess.Popen([sys.executable, "-m", "orrery", "tasks", *flags], stderr=log) as p:
        try:
            run(client, "plain")
            yield
        finally:
            p.terminate()


def result_of(client: orrery.Client, id: int) -> Any:
    job = client.wait(id, timeout=TIMEOUT)
    assert job.state == "completed", job
    return job.result


def run(client: orrery.Client, type: str, **options: Any) -> Any:
    return result_of(client, client.submit(orrery.Submission(type, max_attempts=1, **options)).id)


def test_no_device_is_shared(orrery_client: orrery.Client) -> None:
    widths = [1, 1, 2, 4, 1, 2, 1, 4, 3, 1]
    with worker(orrery_client):
        jobs = orrery_client.submit_many([orrery.Submission("train", resources={"gpu": n}) for n in widths])
        reports = [result_of(orrery_client, job.id) for job in jobs]

    assert [len(report["ids"]["gpu"]) for report in reports] == widths
    assert all(report["selected"] == ",".join(report["ids"]["gpu"]) for report in reports)
    assert len({report["pid"] for report in reports}) == len(widths)


def test_task_declares_its_resources(orrery_client: orrery.Client) -> None:
    with worker(orrery_client):
        assert run(orrery_client, "train")["ids"] == {"gpu": ["a", "b"]}
        assert run(orrery_client, "parent")["selected"] == "a,b,c"

        counted = run(orrery_client, "train", resources={"gpu": 0, "memory_mb": 2000})
        assert (counted["ids"], counted["selected"]) == ({"memory_mb": []}, "")


def test_other_jobs_reuse_a_worker_without_devices(orrery_client: orrery.Client) -> None:
    with worker(orrery_client):
        first = run(orrery_client, "plain")
        run(orrery_client, "train")
        assert run(orrery_client, "plain") == first
        assert (first["ids"], first["selected"]) == ({}, "")


def test_variable_precedes_a_second_import(orrery_client: orrery.Client, monkeypatch: pytest.MonkeyPatch) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        monkeypatch.setenv("SERVER_PORT", str(server.getsockname()[1]))
        with worker(orrery_client):
            report = run(orrery_client, "train")
    assert (report["at_import"], report["selected"]) == ("a,b", "a,b")


def test_cancelled_start_keeps_units_until_the_worker_is_dead(orrery_client: orrery.Client) -> None:
    with worker(orrery_client):
        Path("delay").write_text("60")
        slow = orrery_client.submit(orrery.Submission("train", resources={"gpu": 4}))
        until(Path("starting").exists)
        os.remove("delay")

        following = orrery_client.submit("train")
        orrery_client.cancel(slow.id)
        assert result_of(orrery_client, following.id)["selected"] == "a,b"
        assert orrery_client.get(slow.id).state == "cancelled"


def test_slow_start_does_not_miss_a_rate_limit(orrery_client: orrery.Client) -> None:
    with worker(orrery_client):
        Path("delay").write_text("3")
        job = orrery_client.submit(orrery.Submission("train", rate=[{"key": "api", "n": 10, "per": "1s"}]))
        result_of(orrery_client, job.id)
        assert len(orrery_client.get(job.id).attempts) == 1


def test_async_handler_and_call_warn_once(orrery_client: orrery.Client) -> None:
    Path("shared").touch()
    with worker(orrery_client):
        for _ in range(2):
            report = run(orrery_client, "shared")
            assert (report["ids"], report["selected"]) == ({"gpu": ["a"]}, "a,b,c,d")
            assert orrery_client.invoke("train")["selected"] == ""

    log = Path("log").read_text()
    assert log.count("shared shares its process with other jobs, so GPUS is not set") == 1
    assert log.count("train declares resources, but a call receives none") == 1


@pytest.mark.parametrize(
    "flags, message",
    [
        ("gpu", "expected NAME=N"),
        ("gpu=0.5", "expected NAME=N"),
        ("gpu=4,device=x{}", "expected NAME=N"),
        ("GPU=1", "invalid resource name"),
        ("gpu=1 gpu=2", "declared twice"),
        ("gpu=5,env=GPUS", "GPUS='a,b,c,d' lists 4"),
        ("a=1,env=V b=1,env=V", "its own variable"),
        ("memory_mb=1025,env=MB", "can list only 1024"),
    ],
)
def test_invalid_flag(flags: str, message: str) -> None:
    command = [sys.executable, "-m", "orrery", "tasks", "--addr=http://127.0.0.1:1"]
    command += [f"--resource={flag}" for flag in flags.split()]
    process = subprocess.run(command, check=False, capture_output=True, text=True, timeout=TIMEOUT)
    assert process.returncode != 0
    assert message in process.stderr and "Traceback" not in process.stderr


@pytest.mark.parametrize("resources", [["gpu"], {"gpu": "4"}, {"gpu": True}, {"gpu": {"count": 4}}, {"gpu": {}}])
def test_invalid_option(resources: Any) -> None:
    with pytest.raises((TypeError, ValueError), match="resource"):
        orrery.Agent(resources=resources)


def test_options_merge_resources_by_name() -> None:
    @orrery.App(task_defaults={"resources": {"disk": 1}}).task(resources={"gpu": 2})
    def train() -> None: ...

    larger = train.options(resources={"memory_gb": 3})
    assert larger.submission().resources == {"disk": 1, "gpu": 2, "memory_gb": 3}
    assert larger.options(resources={"gpu": 0}).submission().resources == {"disk": 1, "gpu": 0, "memory_gb": 3}
    assert train.submission().resources == {"disk": 1, "gpu": 2}


def test_run_handler_supplies_the_tasks_units() -> None:
    @orrery.App().task(resources={"gpu": 2})
    def train() -> list[str]:
        return train.current_job().resources["gpu"]

    assert run_handler(train).result == ["0", "1"]
    assert run_handler(train, resources={"gpu": ["7"]}).result == ["7"]
