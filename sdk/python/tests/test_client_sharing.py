"""Tests one client that is shared by threads, event loops and forked processes."""

from __future__ import annotations

import asyncio
import signal
import socket
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

import orrery
from client_fixtures import Connect, Proxy, cluster, connect, eventually, proxy  # noqa: F401
from nodes import SDK, TIMEOUT, Cluster
from orrery._client.endpoint import Endpoint, Try
from orrery._client.request import Request
from orrery._client.sync.pool_gen import Pool
from orrery._credentials import TlsConfig


def test_threads_get_their_own_results(connect: Connect, proxy: Proxy) -> None:
    client = connect(proxy.address)
    with ThreadPoolExecutor(8) as threads:
        assert list(threads.map(lambda n: client.submit("nobody", n).payload, range(80))) == list(range(80))
    client.close()
    eventually(lambda: not proxy.connections)


def test_submissions_of_threads_are_combined(proxy: Proxy, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("orrery._client.sync.batcher_gen._MAX_QUEUE_TIME", TIMEOUT)
    monkeypatch.setattr("orrery._client.health._MIN_HEDGE_DELAY", TIMEOUT)
    released = threading.Event()
    proxy.rewrite = lambda data: data if released.wait(TIMEOUT) else b""
    with orrery.Client(proxy.address) as client, ThreadPoolExecutor(30) as threads:
        jobs = []
        for n in range(3):  # occupy the direct request and both workers
            jobs.append(threads.submit(client.submit, "nobody", n))
            eventually(lambda: len(proxy.requests) > n)
        jobs += [threads.submit(client.submit, "nobody", n) for n in range(3, 29)]
        invalid = threads.submit(client.submit, orrery.Submission("nobody", priority=77))
        eventually(lambda: len(client._transports.get().batcher._pending) == 27)
        released.set()
    assert [job.result().payload for job in jobs] == list(range(29))
    assert isinstance(invalid.exception(), orrery.Invalid)
    assert len(proxy.requests) <= 5


def test_loop_shutdown_closes_busy_connections(proxy: Proxy, caplog: pytest.LogCaptureFixture) -> None:
    client = orrery.AsyncClient(proxy.address)

    async def abandon_requests() -> object:
        job = await client.submit("nobody")
        waiting, events = asyncio.create_task(client.wait(job.id)), client.events("oldest")
        await anext(events)
        await asyncio.to_thread(eventually, lambda: len(proxy.requests) >= 3)
        return waiting, events

    abandoned = asyncio.run(abandon_requests())
    eventually(lambda: not proxy.connections)
    assert abandoned and not caplog.records


def test_idle_connection_that_the_server_closed(proxy: Proxy, monkeypatch: pytest.MonkeyPatch) -> None:
    endpoint = Endpoint(proxy.address, TlsConfig(None, None))
    pool = Pool(endpoint)

    def send() -> int:
        response = pool.send(Try(endpoint, endpoint.encode(Request("GET", "/v1/jobs"), {}, TIMEOUT)), failed_at=0)
        response.load()
        return response.status

    def disconnect(*_: object) -> None:
        for connection in list(proxy.connections):
            connection.shutdown(socket.SHUT_RDWR)
        eventually(lambda: not proxy.connections)

    assert send() == 200
    disconnect()
    assert send() == 200

    monkeypatch.setattr(Try, "begin_sending", disconnect)  # after the pool has chosen the connection
    with pytest.raises(orrery.Error):
        send()


PRELUDE = """
import asyncio, os, signal, sys, threading, orrery
signal.alarm(100)
signal.signal(signal.SIGINT, signal.default_int_handler)
client = getattr(orrery, sys.argv[1])(sys.argv[2])
run = asyncio.run if sys.argv[1] == "AsyncClient" else lambda result: result
"""

# The first fork happens while the other threads are sending their first requests.
FORK = """
stopped = threading.Event()
def submit_until_stopped():
    while not stopped.is_set():
        assert run(client.submit("nobody", "parent")).payload == "parent"
for _ in range(3):
    threading.Thread(target=submit_until_stopped).start()
for child in range(4):
    if os.fork() == 0:
        signal.alarm(50)
        for n in range(child * 3, child * 3 + 3):
            assert run(client.submit(sys.argv[1], n)).payload == n
        run(client.close())
        os._exit(0)
    os.wait()
stopped.set()
"""

INTERRUPT = """
job = run(client.submit("nobody"))
try:
    run(client.wait(job.id))
except KeyboardInterrupt:
    print(run(client.cancel(job.id)).state)
"""


def start(program: str, kind: str, address: str) -> subprocess.Popen[str]:
    command = [sys.executable, "-Wignore::DeprecationWarning", "-c", PRELUDE + program, kind, address]
    return subprocess.Popen(command, cwd=SDK, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


@pytest.mark.parametrize("kind", ["Client", "AsyncClient"])
def test_fork_during_requests(cluster: Cluster, kind: str) -> None:
    process = start(FORK, kind, cluster.addresses[0])
    assert (process.communicate()[0], process.returncode) == ("", 0)
    assert sorted(job.payload for job in orrery.Client(cluster.addresses, linearizable=True).jobs(type=kind)) == list(
        range(12)
    )


@pytest.mark.parametrize("kind", ["Client", "AsyncClient"])
def test_client_is_usable_after_an_interrupt(proxy: Proxy, kind: str) -> None:
    process = start(INTERRUPT, kind, proxy.address)
    eventually(lambda: len(proxy.requests) >= 2)
    process.send_signal(signal.SIGINT)
    assert (process.communicate()[0], process.returncode) == ("cancelled\n", 0)
