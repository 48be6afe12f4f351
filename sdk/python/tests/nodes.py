"""Real nodes and agent processes for the tests."""

from __future__ import annotations

import atexit
import contextlib
import json
import logging
import os
import random
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[3]
SDK = ROOT / "sdk" / "python"

# Nothing in the tests depends on how fast something is: they wait for it, for so many seconds at most.
TIMEOUT = 60.0

# In its debug mode, in which tests run, asyncio tells about everything that takes long.
logging.getLogger("asyncio").setLevel(logging.ERROR)


def binary() -> str:
    """Returns the program to test, which is built unless ORRERY_BINARY names one."""
    if "ORRERY_BINARY" not in os.environ:
        folder = tempfile.mkdtemp(prefix="orrery-binary-")
        atexit.register(shutil.rmtree, folder, ignore_errors=True)
        built = Path(folder) / "orrery"
        build = ["go", "build", "-trimpath", "-o", str(built), "."]
        subprocess.run(build, cwd=ROOT, env={**os.environ, "CGO_ENABLED": "0"}, check=True)
        os.environ["ORRERY_BINARY"] = str(built)
    return os.environ["ORRERY_BINARY"]


def free_ports(count: int) -> list[int]:
    """Returns ports that a node can have again after it was killed: not those that the system gives to
    outgoing connections."""
    free: set[int] = set()
    while len(free) < count:
        port = random.randrange(10_000, 32_000)
        with contextlib.suppress(OSError), socket.create_server(("127.0.0.1", port)):
            free.add(port)
    return list(free)


class Cluster:
    """Some nodes on this machine, with a short lease."""

    def __init__(self, size: int = 1) -> None:
        self.folder = Path(tempfile.mkdtemp(prefix="orrery-test-"))
        self._nodes: list[subprocess.Popen[bytes] | None] = [None] * size
        if size > 1:
            key = [binary(), "cluster", "key", "--out", str(self.folder / "key")]
            subprocess.run(key, check=True, stdout=subprocess.DEVNULL)
        try:
            while not self._try_start(size):
                pass  # somebody else was faster at a port
        except BaseException:
            self.close()
            raise

    def _try_start(self, size: int) -> bool:
        """Starts the nodes, and reports whether all of them run when they answer."""
        ports = free_ports(2 * size)
        self._http, self._cluster = ports[:size], ports[size:]
        self.addresses = [f"http://127.0.0.1:{port}" for port in self._http]
        for n in range(size):
            self.start(n)
        end = time.monotonic() + 2 * TIMEOUT
        while all(node is not None and node.poll() is None for node in self._nodes):
            if time.monotonic() > end:
                raise TimeoutError(f"the nodes don't begin: {(self.folder / 'n0.log').read_text()[-2000:]}")
            with contextlib.suppress(OSError):
                self._request_once("PATCH", "/v1/settings", {"lease": "2s"})
                return True
            time.sleep(0.05)
        for n in range(size):
            self.kill(n)
            shutil.rmtree(self.folder / f"n{n}", ignore_errors=True)
        return False

    def start(self, n: int) -> None:
        command = [binary(), "server", "--data", str(self.folder / f"n{n}"), "--http", f"127.0.0.1:{self._http[n]}"]
        if len(self.addresses) > 1:
            others = ",".join(f"127.0.0.1:{port}" for port in self._cluster)
            command += ["--cluster", f"127.0.0.1:{self._cluster[n]}", "--cluster-key-file", str(self.folder / "key")]
            command += ["--bootstrap-expect", str(len(self.addresses)), "--join", others]
        with open(self.folder / f"n{n}.log", "ab") as log:
            self._nodes[n] = subprocess.Popen(command, stdout=log, stderr=log)

    def kill(self, n: int, how: signal.Signals = signal.SIGKILL) -> None:
        node, self._nodes[n] = self._nodes[n], None
        if node is not None:
            node.send_signal(how)
            node.wait()

    def request(self, method: str, path: str, body: Any = None) -> Any:
        """Does a request without the SDK, for what a node takes a moment to be ready for."""
        end = time.monotonic() + TIMEOUT
        while True:
            try:
                return self._request_once(method, path, body)
            except OSError:
                if time.monotonic() > end:
                    raise
            time.sleep(0.05)

    def _request_once(self, method: str, path: str, body: Any) -> Any:
        request = urllib.request.Request(self.addresses[0] + path, method=method)
        request.add_header("Content-Type", "application/json")
        data = json.dumps(body).encode() if body is not None else None
        with urllib.request.urlopen(request, data, timeout=10) as answer:
            return json.load(answer)

    def close(self) -> None:
        for n in range(len(self._nodes)):
            self.kill(n)
        shutil.rmtree(self.folder, ignore_errors=True)


class AgentProcess:
    """An agent in a process of its own, so that it can be killed and stopped."""

    def __init__(self, addresses: list[str], id: str, script: str = "worker.py", slots: int = 1, **more: str) -> None:
        environment = {
            **os.environ,
            "PYTHONPATH": str(SDK),
            "ORRERY_ADDR": ",".join(addresses),
            "ORRERY_AGENT_ID": id,
            "ORRERY_AGENT_SLOTS": str(slots),
            **more,
        }
        self._process = subprocess.Popen([sys.executable, str(SDK / "tests" / script)], env=environment)

    def signal(self, how: signal.Signals) -> None:
        self._process.send_signal(how)

    def wait(self) -> int:
        return self._process.wait(TIMEOUT)

    def close(self) -> None:
        if self._process.poll() is None:
            self._process.send_signal(signal.SIGCONT)
            self._process.kill()
            self._process.wait()
