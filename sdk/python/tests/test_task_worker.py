"""Tests tasks and the worker command against a real node."""

from __future__ import annotations

import asyncio
import contextlib
import os
import pickle
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

import orrery
from nodes import SDK, TIMEOUT, binary
from orrery.testing import temporary_worker
from sample_tasks import ORDER, add, crawl, divide, enqueue_add, enqueue_add_async, pid, repeat, spin

HEADER = "import orrery\napp = orrery.App()\n@app.task\n"


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    binary()
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PYTHONPATH", str(SDK))


@pytest.mark.usefixtures("orrery_worker")
def test_results_are_typed() -> None:
    assert repeat.enqueue(ORDER, times=2).wait(TIMEOUT) == [ORDER, ORDER]
    assert [job.wait(TIMEOUT) for job in add.enqueue_many(add.submission(n) for n in range(3))] == [1, 2, 3]
    assert add.handle(enqueue_add.enqueue(5).wait(TIMEOUT)).wait(TIMEOUT) == 6
    handle = asyncio.run(enqueue_add_async.enqueue_async(6))
    assert add.handle(asyncio.run(handle.wait_async(TIMEOUT))).wait(TIMEOUT) == 7
    handle.cancel()
    assert handle.state() == "completed"


@pytest.mark.usefixtures("orrery_worker")
def test_failures_are_explained(orrery_client: orrery.Client) -> None:
    with pytest.raises(orrery.JobFailed, match="(?s)failed: ZeroDivisionError.*return x / y") as failure:
        divide.enqueue(1, 0).wait(TIMEOUT)
    assert pickle.loads(pickle.dumps(failure.value)).kind == "ZeroDivisionError"
    with pytest.raises(orrery.JobFailed, match="timed out"):
        spin.options(timeout=0.1).enqueue().wait(TIMEOUT)
    payloads = {"JSON object": [1], "missing.*x": None, "unknown.*z": {"x": 1, "z": 1}, "x: .*integer": {"x": "a"}}
    for message, payload in payloads.items():
        job = orrery.Submission(add.name, payload, retry={"except": ["bad_payload"]})
        with pytest.raises(orrery.JobFailed, match=f"bad_payload: .*{message}") as failure:
            add.handle(orrery_client.submit(job).id).wait(TIMEOUT)
        assert failure.value.job["error"].get("permanent", False) == isinstance(payload, list)


@pytest.mark.usefixtures("orrery_worker")
def test_soft_time_limit_is_only_a_timeout() -> None:
    with pytest.raises(orrery.JobFailed, match="timed out.*: TIMEOUT"):
        crawl.enqueue().wait(TIMEOUT)
    assert not isinstance(orrery.Stopped(orrery.StopReason.SHUTDOWN), orrery.SoftTimeLimitExceeded)


def test_handle_of_a_waiting_job(orrery_client: orrery.Client) -> None:
    once = add.options(idempotency_key="k")
    handle = once.enqueue(1)
    assert once.enqueue(1).id == handle.id
    with pytest.raises(TimeoutError):
        handle.wait(0.01)
    with pytest.raises(TimeoutError):
        asyncio.run(handle.wait_async(0))
    with pytest.raises(orrery.NotFound, match="belongs to sample_tasks.add"):
        divide.handle(handle.id).cancel()
    assert handle.state() == "pending"
    handle.cancel()
    with pytest.raises(orrery.JobFailed, match="cancelled"):
        handle.wait(TIMEOUT)
    with pytest.raises(orrery.Invalid):
        add.enqueue_many([add.submission(1), add.options(priority=99).submission(2)])
    assert len(list(orrery_client.jobs())) == 1


def test_flags_configure_the_agent(orrery_node: str) -> None:
    flags = "--queues a,b --slots 1 --label zone=eu --max-jobs-per-worker 1 --max-worker-memory 1GiB".split()
    with temporary_worker("sample_tasks", orrery_node, flags):
        task = pid.options(queue="b", requires="zone=eu")
        assert task.enqueue().wait(TIMEOUT) != task.enqueue().wait(TIMEOUT)


@pytest.mark.parametrize(
    "arguments, message",
    [
        ("absent:app", "cannot find the module 'absent'"),
        ("json:app", "no orrery.App named 'app'"),
        ("broken", "No module named 'dependency'"),
        ("exits", "the module 'exits' called sys.exit(0) during import"),
        ("broken --max-worker-memory 512", "such as 512MiB"),
    ],
)
def test_usage_errors(arguments: str, message: str) -> None:
    Path("broken.py").write_text("import dependency")
    Path("exits.py").write_text("import sys; sys.exit(0)")
    result = subprocess.run([sys.executable, "-m", "orrery", *arguments.split()], capture_output=True, text=True)
    assert result.returncode != 0 and message in result.stderr


@pytest.mark.parametrize("arguments", [["shop/tasks.py"], ["-m", "shop.tasks"]])
def test_name_in_the_main_module_and_lazy_pydantic_import(arguments: list[str]) -> None:
    Path("shop").mkdir()
    Path("shop/__init__.py").touch()
    Path("shop/tasks.py").write_text(HEADER + "def f(): ...\nimport sys\nprint(f.name, 'pydantic' in sys.modules)")
    assert subprocess.check_output([sys.executable, *arguments], text=True) == "shop.tasks.f False\n"


@contextlib.contextmanager
def start_worker(*flags: str) -> Iterator[subprocess.Popen[str]]:
    command = [sys.executable, "-m", "orrery", "tasks", "--slots=1", *flags]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True, start_new_session=True) as worker:
        watchdog = threading.Timer(2 * TIMEOUT, worker.kill)
        watchdog.start()
        try:
            yield worker
        finally:
            watchdog.cancel()
            worker.kill()


def read_until(worker: subprocess.Popen[str], text: str) -> None:
    assert worker.stderr and any(text in line for line in worker.stderr)


@pytest.mark.parametrize("flags", [[], ["--reload"]])
def test_ctrl_c_lets_the_running_job_finish(orrery_client: orrery.Client, flags: list[str]) -> None:
    os.mkfifo("pipe")
    Path("tasks.py").write_text(HEADER + "def read(): return open('pipe').read()")
    job = orrery_client.submit("tasks.read")
    with start_worker(*flags) as worker:
        read_until(worker, "connected")
        with open("pipe", "w") as pipe:  # blocks until the job runs
            os.killpg(worker.pid, signal.SIGINT)
            read_until(worker, "draining")
            pipe.write("done")
        assert "Traceback" not in worker.communicate(timeout=TIMEOUT)[1]
        assert worker.returncode == 0
    assert orrery_client.get(job.id).result == "done"


def test_reload_survives_a_syntax_error(orrery_client: orrery.Client) -> None:
    def version() -> object:
        return orrery_client.wait(orrery_client.submit("tasks.version").id, timeout=TIMEOUT).result

    Path("tasks.py").write_text(HEADER + "def version(): return 1")
    with start_worker("--reload") as worker:
        assert version() == 1
        Path("tasks.py").write_text("def (")
        read_until(worker, "waiting for a file to change")
        Path("tasks.py").write_text(HEADER + "def version(): return 2")
        assert version() == 2
        worker.send_signal(signal.SIGKILL if sys.platform == "linux" else signal.SIGTERM)
        worker.communicate(timeout=TIMEOUT)  # returns once every descendant has closed stderr


def test_plain_agent_uses_the_environment_and_logs_failures(
    orrery_client: orrery.Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    orrery_client.request("PUT", "/v1/namespaces/shop", {})
    monkeypatch.setenv("ORRERY_NAMESPACE", "shop")
    program = "import orrery\nagent = orrery.Agent()\nagent.handler('divide')(lambda job: 1 / 0)\nagent.run()"
    with open("log", "w") as log, subprocess.Popen([sys.executable, "-c", program], stderr=log) as agent:
        try:
            with orrery.Client() as client:
                job = client.wait(client.submit(orrery.Submission("divide", max_attempts=1)).id, timeout=TIMEOUT)
        finally:
            agent.terminate()
    assert f"job {job.id} (divide) failed: ZeroDivisionError: division by zero" in Path("log").read_text()


def test_isolation_is_rejected_without_fork() -> None:
    Path("tasks.py").write_text(HEADER + "def f(): ...\nimport os\ndel os.fork")
    result = subprocess.run([sys.executable, "-m", "orrery", "tasks"], capture_output=True, text=True, timeout=TIMEOUT)
    assert result.returncode == 1 and "orrery-worker: worker processes need Linux or macOS" in result.stderr
