"""Starts real nodes and agent processes for the tests."""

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
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[3]
SDK = ROOT / "sdk" / "python"

# The maximum time that a test waits for a condition, in seconds. It is generous so that tests pass
# on slow machines.
TIMEOUT = 60.0

# Whether to also run the combinations that mostly repeat other tests.
LONG = os.getenv("ORRERY_TEST_LONG") == "1"

# Silence asyncio's warnings. The tests run in asyncio's debug mode, which logs a warning for every
# slow callback.
logging.getLogger("asyncio").setLevel(logging.ERROR)


def binary() -> str:
    """Returns the path of the orrery binary. If ORRERY_BINARY is not set, the binary is built
    first.
    """
    if "ORRERY_BINARY" not in os.environ:
        directory = tempfile.mkdtemp(prefix="orrery-binary-")
        atexit.register(shutil.rmtree, directory, ignore_errors=True)
        built = Path(directory) / "orrery"
        build = ["go", "build", "-trimpath", "-o", str(built), "."]
        subprocess.run(build, cwd=ROOT, env={**os.environ, "CGO_ENABLED": "0"}, check=True)
        os.environ["ORRERY_BINARY"] = str(built)
    return os.environ["ORRERY_BINARY"]


def free_ports(count: int) -> list[int]:
    """Returns `count` unused ports. They are below the ephemeral range, so the OS will not assign
    them to other sockets.
    """
    free: set[int] = set()
    while len(free) < count:
        port = random.randrange(10_000, 32_000)
        with contextlib.suppress(OSError), socket.create_server(("127.0.0.1", port)):
            free.add(port)
    return list(free)


class Cluster:
    """A local cluster with a short lease."""

    def __init__(self, size: int = 1) -> None:
        self.directory = Path(tempfile.mkdtemp(prefix="orrery-test-"))
        self._nodes: list[subprocess.Popen[bytes] | None] = [None] * size
        try:
            while not self._try_start(size):
                pass  # another process probably took one of the ports, so try again
        except BaseException:
            self.close()
            raise

    def _try_start(self, size: int) -> bool:
        """Starts the nodes and waits for the cluster to accept a write. Returns False if a node
        exits.
        """
        data = tempfile.mkdtemp(dir=self.directory)
        built = os.getenv("ORRERY_TEST_CLUSTER_PLAN")
        command = [*([built] if built else ["go", "run", "scripts/lib/cluster-plan.go"]), binary(), data, str(size)]
        plan = [line.split("\t") for line in subprocess.check_output(command, cwd=ROOT, text=True).splitlines()]
        self.addresses = [node[0] for node in plan]
        self._arguments = [node[1:] for node in plan]
        for n in range(size):
            self.start(n)
        end = time.monotonic() + 2 * TIMEOUT
        while all(node is not None and node.poll() is None for node in self._nodes):
            if time.monotonic() > end:
                raise TimeoutError(
                    f"the nodes did not start in time: {(self.directory / 'n0.log').read_text()[-2000:]}"
                )
            with contextlib.suppress(OSError):
                self._request_once("PATCH", "/v1/settings", {"lease": "2s"})
                return True
            time.sleep(0.05)
        for n in range(size):
            self.kill(n)
        return False

    def start(self, n: int) -> None:
        with open(self.directory / f"n{n}.log", "ab") as log:
            self._nodes[n] = subprocess.Popen([binary(), *self._arguments[n]], stdout=log, stderr=log)

    def kill(self, n: int, sig: signal.Signals = signal.SIGKILL) -> None:
        node, self._nodes[n] = self._nodes[n], None
        if node is not None:
            node.send_signal(sig)
            node.wait()

    def request(self, method: str, path: str, body: Any = None) -> Any:
        """Sends a request without the SDK, retrying until the node is ready."""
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
        with urllib.request.urlopen(request, data, timeout=10) as response:
            return json.load(response)

    def close(self) -> None:
        for n in range(len(self._nodes)):
            self.kill(n)
        shutil.rmtree(self.directory, ignore_errors=True)


@contextlib.contextmanager
def secure_node(directory: Path) -> Iterator[tuple[str, Callable[..., str]]]:
    """Runs a node with TLS and tokens, and writes its CA to ca.pem.

    It yields the node's address, and a function that runs the CLI as an administrator of the namespace "team".
    """
    host = f"127.0.0.1:{free_ports(1)[0]}"
    env = {**os.environ, "ORRERY_ADDR": f"https://{host}", "ORRERY_TOKEN": "0123456789abcdef" * 2}

    def cli(*args: str) -> str:
        return subprocess.check_output([binary(), *args], cwd=directory, env=env, text=True, timeout=TIMEOUT).strip()

    cli("cluster", "key", "--out", "cluster.key")
    (directory / "ca.pem").write_text(cli("cluster", "ca", "cluster.key"))
    command = [binary(), "server", "--http", host, "--tls-auto", "--cluster-key-file", "cluster.key"]
    with subprocess.Popen(command, cwd=directory, env=env, stdout=subprocess.PIPE, text=True) as server:
        try:
            assert server.stdout is not None and server.stdout.readline().startswith("node ready")
            env["ORRERY_CA_FILE"] = "ca.pem"
            cli("namespace", "create", "team")
            env["ORRERY_NAMESPACE"] = "team"
            yield f"https://{host}", cli
        finally:
            server.kill()


class AgentProcess:
    """An agent in a separate process, so that tests can kill or suspend it."""

    def __init__(
        self, addresses: list[str], id: str, script: str = "worker.py", slots: int = 1, **extra_env: str
    ) -> None:
        environment = {
            **os.environ,
            "PYTHONPATH": str(SDK),
            "ORRERY_ADDR": ",".join(addresses),
            "ORRERY_AGENT_ID": id,
            "ORRERY_AGENT_SLOTS": str(slots),
            **extra_env,
        }
        self._process = subprocess.Popen([sys.executable, str(SDK / "tests" / script)], env=environment)

    @property
    def pid(self) -> int:
        return self._process.pid

    def signal(self, sig: signal.Signals) -> None:
        self._process.send_signal(sig)

    def wait(self) -> int:
        return self._process.wait(TIMEOUT)

    def close(self) -> None:
        if self._process.poll() is None:
            self._process.send_signal(signal.SIGCONT)
            self._process.kill()
            self._process.wait()
