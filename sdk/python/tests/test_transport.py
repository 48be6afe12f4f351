"""Tests the client's retry logic and HTTP handling, without starting a node."""

from __future__ import annotations

import asyncio
import inspect
import os
import re
import socket
import socketserver
import threading
import unittest
from contextlib import closing, nullcontext, suppress
from typing import Any
from unittest import mock

import pytest

import orrery
from nodes import TIMEOUT
from orrery._proxies import Proxy, proxy_for


class RetryTest(unittest.IsolatedAsyncioTestCase):
    async def test_generic_request_is_resent_only_if_safe(self) -> None:
        received: list[bytes] = []

        async def drop(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            received.append(await reader.readuntil(b"\r\n\r\n"))
            if len(received) > 1:
                writer.write(b"HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n")
            writer.close()

        server = await asyncio.start_server(drop, "127.0.0.1", 0)
        self.addCleanup(server.close)
        client = orrery.AsyncClient([f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"])
        self.addCleanup(client.close)
        for method, path, tries in [
            ("POST", "/v1/call/t", 1),
            ("POST", "/v1/agents/a/call/t", 1),
            ("POST", "/v1/agents/a/messages", 1),
            ("POST", "/v1/cluster/transfer", 1),
            ("POST", "/v1/hooks/h", 1),
            ("POST", "/v1/jobs", 2),
            ("GET", "/v1/cluster", 2),
        ]:
            received.clear()
            with self.assertRaises(orrery.OutcomeUnknown) if tries == 1 else nullcontext():
                await client.request(method, path)
            self.assertEqual(len(received), tries, f"{method} {path}")

    async def test_stored_events_resume_until_end_event(self) -> None:
        bodies = [b'id: 1.0\ndata: {"id":"1.0"}\n\n', b'data: {"id":"2.0"}\n\nevent: end\ndata: {}\n\n']

        async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            await reader.readuntil(b"\r\n\r\n")
            writer.write(b"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n" + bodies.pop(0))
            writer.close()

        server = await asyncio.start_server(serve, "127.0.0.1", 0)
        self.addCleanup(server.close)
        async with orrery.AsyncClient([f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"]) as client:
            self.assertEqual([event.id async for event in client.events("oldest", follow=False)], ["1.0", "2.0"])


@pytest.mark.parametrize("stage", ["DNS", "TLS", "headers", "body"])
@pytest.mark.parametrize("connect", [orrery.Client, orrery.AsyncClient])
def test_deadline_covers_every_stage(connect: Any, stage: str, monkeypatch: pytest.MonkeyPatch) -> None:
    finished = threading.Event()
    prefix = {"TLS": b"\x16\x03\x03\x40\x00", "headers": OK + b"X: ", "body": OK + b"Content-Length: 9999\r\n\r\n"}
    returned = []

    class Trickle(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with suppress(OSError):
                self.request.sendall(prefix[stage])
                while not finished.wait(0.05):
                    self.request.sendall(b"1")

    def resolve_slowly(*args: object, **kwargs: object) -> None:
        finished.wait(TIMEOUT)
        returned.append(True)
        raise socket.gaierror("no such host")

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Trickle) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        address = f"{'https' if stage == 'TLS' else 'http'}://127.0.0.1:{server.server_address[1]}"
        if stage == "DNS":
            monkeypatch.setattr(socket, "getaddrinfo", resolve_slowly)
            address = "localhost:1"

        async def submit(client: orrery.Client | orrery.AsyncClient) -> orrery.Error:
            try:
                with pytest.raises(orrery.Error) as caught:
                    result = client.submit("t")
                    assert inspect.isawaitable(result)
                    await result
                assert not returned
                return caught.value
            finally:
                finished.set()
                server.shutdown()

        error = asyncio.run(submit(connect(address, enqueue_timeout=1.5)))
    assert error.code == ("unreachable" if stage in ("DNS", "TLS") else "outcome_unknown")
    assert error.request_id


@pytest.mark.parametrize(
    "no_proxy, address, proxied",
    [
        ("", "http://node", True),
        ("", "https://node", False),
        ("", "http://localhost", False),
        ("*", "http://node", False),
        ("other, Example.com", "http://a.example.com", False),
        ("example.com", "http://badexample.com", True),
        (".example.com", "http://example.com", True),
        ("node:7700", "http://node:7700", False),
        ("node:7700", "http://node:7701", True),
        ("10.0.0.0/8", "http://10.1.2.3", False),
        ("[fd00::1]:80", "http://[fd00::1]", False),
    ],
)
def test_proxy_exceptions(no_proxy: str, address: str, proxied: bool) -> None:
    with mock.patch.dict(os.environ, {"http_proxy": "u:p%40@proxy:3128", "NO_PROXY": no_proxy}, clear=True):
        expected = Proxy("http", "proxy", 3128, {"Proxy-Authorization": "Basic dTpwQA=="})
        assert proxy_for(address) == (expected if proxied else None)


def test_app_passes_the_enqueue_timeout_only_to_its_clients(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("ORRERY_ENQUEUE_TIMEOUT", "5")
    with pytest.raises(ValueError, match='ORRERY_ENQUEUE_TIMEOUT must be a duration such as "5s"'):
        orrery.App().client
    app = orrery.App(enqueue_timeout="1m0.5s")
    assert app.client._transports.get()._config.enqueue_timeout == 60.5
    assert not app.agent().ready


OK = b"HTTP/1.1 200 OK\r\n"
SIZED, CHUNKED = OK + b"Content-Length: 2\r\n\r\n", OK + b"Transfer-Encoding: chunked\r\n\r\n1\r\n4\r\n"

# The method, the response, whether the server then closes, the result, and the connections for two requests.
EXCHANGES = {
    "sized": ("GET", SIZED + b"42", False, 42, 1),
    "chunked": ("GET", CHUNKED + b"1\r\n2\r\n0\r\n\r\n", False, 42, 1),
    "informational": ("GET", b"HTTP/1.1 103 Early Hints\r\n\r\n" + SIZED + b"42", False, 42, 1),
    "no content": ("GET", b"HTTP/1.1 204 No Content\r\n\r\n", False, None, 1),
    "head": ("HEAD", SIZED, False, None, 1),
    "not reusable": ("GET", OK + b"Connection: close\r\nContent-Length: 2\r\n\r\n42", False, 42, 2),
    "ended by closing": ("GET", OK + b"\r\n42", True, 42, 2),
    "truncated": ("GET", SIZED + b"4", True, "no_response", 2),
    "truncated chunks": ("GET", CHUNKED, True, "no_response", 2),
    "endless header": ("GET", OK + b"X: " + b"x" * 200_000, False, "no_response", 2),
    "not HTTP": ("GET", b"SSH-2.0\r\n\r\n", False, "no_response", 2),
}


@pytest.mark.parametrize("name", EXCHANGES)
def test_response_framing(name: str) -> None:
    method, response, closes, result, connections = EXCHANGES[name]
    accepted = []

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        accepted.append(writer)
        with closing(writer), suppress(asyncio.IncompleteReadError, ConnectionError, asyncio.CancelledError):
            while re.search(rb"(?s) /prefix/v1/jobs .*Accept-Encoding: identity", await reader.readuntil(b"\r\n\r\n")):
                writer.write(response)
                if closes:
                    break

    async def main() -> None:
        with closing(await asyncio.start_server(serve, "127.0.0.1", 0)) as server:
            address = f"127.0.0.1:{server.sockets[0].getsockname()[1]}/prefix"
            with orrery.Client(address) as blocking:
                client = orrery.AsyncClient(address)
                for _ in range(2):
                    requests = (
                        client._send(method, "/v1/jobs", retry_for=0),
                        asyncio.to_thread(blocking._send, method, "/v1/jobs", retry_for=0),
                    )
                    for outcome in await asyncio.gather(*requests, return_exceptions=True):
                        assert getattr(outcome, "code", outcome) == result

    asyncio.run(main())
    assert len(accepted) == 2 * connections


def test_response_on_idle_connection_is_discarded() -> None:
    accepted = []

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        accepted.append(writer)
        with closing(writer), suppress(asyncio.IncompleteReadError, ConnectionError, asyncio.CancelledError):
            while await reader.readuntil(b"\r\n\r\n"):
                writer.write(SIZED + b"42")

    async def main() -> None:
        with closing(await asyncio.start_server(serve, "127.0.0.1", 0)) as server:
            client = orrery.AsyncClient(f"127.0.0.1:{server.sockets[0].getsockname()[1]}")
            await client.request("GET", "/v1/jobs")
            accepted[0].write(SIZED + b"13")
            await asyncio.sleep(0.01)  # lets the event loop drain the socket
            assert await client.request("GET", "/v1/jobs") == 42

    asyncio.run(main())
