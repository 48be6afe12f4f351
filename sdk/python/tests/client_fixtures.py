"""A node and a faulty network for the tests of the clients."""

from __future__ import annotations

import asyncio
import inspect
import re
import socket
import socketserver
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any, cast

import pytest

import orrery
from nodes import TIMEOUT, Cluster


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    cluster = Cluster()
    yield cluster
    cluster.close()


Connect = Callable[..., orrery.Client]


@pytest.fixture(params=["sync", "async"])
def connect(request: pytest.FixtureRequest) -> Connect:
    """Runs a test once with each client. The value takes the arguments of their constructors."""
    return orrery.Client if request.param == "sync" else cast(Connect, _BlockingAsyncClient)


class _BlockingAsyncClient:
    """Calls each method of one AsyncClient in a new event loop."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        self._client = orrery.AsyncClient(*args, **kwargs)

    def __getattr__(self, name: str) -> Any:
        async def call(*args: Any, **kwargs: Any) -> Any:
            result = getattr(self._client, name)(*args, **kwargs)
            return [item async for item in result] if inspect.isasyncgen(result) else await result

        return lambda *args, **kwargs: asyncio.run(call(*args, **kwargs))


def eventually(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT
    while not condition():
        assert time.monotonic() < deadline, "the condition did not become true"
        time.sleep(0.01)


class Proxy(socketserver.ThreadingTCPServer):
    """A TCP proxy that records requests and can damage responses."""

    daemon_threads = True
    request_queue_size = 128

    def __init__(self, node: str) -> None:
        super().__init__(("127.0.0.1", 0), socketserver.BaseRequestHandler)
        self.address = f"http://127.0.0.1:{self.server_address[1]}"
        self.requests: list[str] = []  # such as "GET /v1/jobs"
        self.connections: set[socket.socket] = set()
        self.rewrite: Callable[[bytes], bytes] = lambda data: data
        self.cut_after: int | None = None  # closes one connection after this many more response bytes
        self._node = "127.0.0.1", int(node.rpartition(":")[2])

    def finish_request(self, request: Any, client_address: Any) -> None:
        self.connections.add(request)
        with suppress(OSError), socket.create_connection(self._node) as node:
            for side in (request, node):
                side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            threading.Thread(target=self._copy_responses, args=(node, request), daemon=True).start()
            while data := request.recv(1 << 16):
                if line := re.match(rb"[A-Z]+ /v1/[^ ?]*", data):
                    self.requests.append(line[0].decode())
                node.sendall(data)
            node.shutdown(socket.SHUT_RDWR)
        self.connections.remove(request)

    def _copy_responses(self, node: socket.socket, client: socket.socket) -> None:
        with suppress(OSError):
            while data := self.rewrite(node.recv(1 << 16)):
                if self.cut_after is not None:
                    if self.cut_after < len(data):
                        data, self.cut_after = data[: self.cut_after], None
                        client.sendall(data)
                        break
                    self.cut_after -= len(data)
                client.sendall(data)
            client.shutdown(socket.SHUT_RDWR)


@pytest.fixture
def proxy(cluster: Cluster) -> Iterator[Proxy]:
    with Proxy(cluster.addresses[0]) as proxy:
        threading.Thread(target=proxy.serve_forever, args=(0.01,), daemon=True).start()
        yield proxy
        proxy.shutdown()
