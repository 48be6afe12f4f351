"""Starts a real node and a real worker for tests."""

from __future__ import annotations

import contextlib
import os
import re
import secrets
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from importlib import metadata
from pathlib import Path

from .. import _test_worker
from .._client import isolation
from ..client import Client

# Time limits in seconds.
_START_TIMEOUT = 120
_STOP_TIMEOUT = 30


@contextlib.contextmanager
def temporary_node() -> Iterator[str]:
    """Runs "orrery dev" on a free port with an empty data directory, and yields the node's URL.

    The binary comes from ORRERY_BINARY, the orrery-io-bin package or PATH, in that order.
    """
    name = os.environ.get("ORRERY_BINARY") or _packaged_binary() or "orrery"
    if not (binary := shutil.which(name)):
        raise FileNotFoundError(f"cannot find {name!r}; install orrery-io-bin, add orrery to PATH or set ORRERY_BINARY")
    env = {key: value for key, value in os.environ.items() if not key.startswith("ORRERY_")}
    with tempfile.TemporaryDirectory(prefix="orrery-node-") as directory:
        output = Path(directory, "stdout")
        command = [binary, "dev", "--http", "127.0.0.1:0", "--data", os.path.join(directory, "data")]

        def urls() -> list[str]:
            return re.findall(r"ready at (\S+)\n", output.read_text(errors="replace"))

        with output.open("wb") as file, subprocess.Popen(command, env=env, stdout=file) as node:
            try:
                _wait_until_ready("node", node, urls)
                isolation.test_nodes.update(urls())
                yield urls()[0]
            finally:
                isolation.test_nodes.difference_update(urls())
                node.kill()


@contextlib.contextmanager
def temporary_worker(app_path: str, address: str, flags: Sequence[str] = ()) -> Iterator[subprocess.Popen[bytes]]:
    """Runs the worker command with this process's import path, and yields once it is ready for jobs.

    With Django, the worker uses this process's test databases. Connecting to any other database fails.
    """
    id = f"test-{secrets.token_hex(4)}"
    command = [sys.executable, "-m", _test_worker.__name__, app_path, "--drain-timeout=0", *flags]
    command += [f"--addr={address}", "--namespace=default", f"--id={id}"]
    env = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path), "ORRERY_ADDR": address, "ORRERY_NAMESPACE": "default"}
    env[_test_worker.DATABASES] = _test_worker.database_names()
    with Client(address, namespace="default") as client, subprocess.Popen(command, env=env) as worker:

        def takes_jobs() -> bool:
            """The agent is listed before its tasks' options are stored, but can receive jobs only afterward."""
            loads = [
                agent.get("load", {}) for agent in client.request("GET", "/v1/agents", selector=f"id={id}")["agents"]
            ]
            return any(load.get("credit") or load.get("assigned") for load in loads)

        try:
            _wait_until_ready("worker", worker, takes_jobs)
            yield worker
        finally:
            worker.terminate()
            with contextlib.suppress(subprocess.TimeoutExpired):
                worker.wait(_STOP_TIMEOUT)
            worker.kill()


def _packaged_binary() -> str | None:
    """Returns the path of orrery-io-bin's binary, which is on PATH only in an activated environment."""
    with contextlib.suppress(metadata.PackageNotFoundError):
        for file in metadata.files("orrery-io-bin") or []:
            if file.stem == "orrery":
                return shutil.which(str(file.locate()))
    return None


def _wait_until_ready(name: str, process: subprocess.Popen[bytes], ready: Callable[[], object]) -> None:
    deadline = time.monotonic() + _START_TIMEOUT
    while not ready():
        if process.poll() is not None:
            raise RuntimeError(f"the {name} exited with status {process.returncode}; see its output on stderr")
        if time.monotonic() > deadline:
            raise TimeoutError(f"the {name} did not start within {_START_TIMEOUT} s; see its output on stderr")
        time.sleep(0.02)
