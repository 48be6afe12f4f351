"""Tests that the client leaves a node that accepts connections but never responds."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import socket
import unittest
from collections.abc import AsyncIterator
from unittest import mock

from orrery import AsyncClient
from orrery._client.retries import Backoff
from orrery.errors import Unavailable


async def respond(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with contextlib.closing(writer), contextlib.suppress(asyncio.IncompleteReadError):
        await reader.readuntil(b"\r\n\r\n")
        writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\n{}")


class FrozenNodeTest(unittest.IsolatedAsyncioTestCase):
    async def test_leaves_the_node_if_every_request_is_cancelled_before_the_timeout(self) -> None:
        with socket.create_server(("127.0.0.1", 0)) as frozen:
            async with await asyncio.start_server(respond, "127.0.0.1", 0) as healthy:
                addresses = [f"http://127.0.0.1:{s.getsockname()[1]}" for s in (frozen, healthy.sockets[0])]
                async with AsyncClient(addresses) as client:
                    for _ in range(3):
                        with contextlib.suppress(asyncio.TimeoutError):
                            await asyncio.wait_for(client.request("GET", "/v1/cluster"), 0.6)
                    self.assertEqual(await asyncio.wait_for(client.request("GET", "/v1/cluster"), 10), {})

    async def test_leaves_a_frozen_leader_while_a_follower_answers_other_requests(self) -> None:
        frozen = asyncio.Event()

        async def serve(is_leader: bool, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            with contextlib.closing(writer), contextlib.suppress(asyncio.IncompleteReadError, ConnectionError):
                request = await reader.readuntil(b"\r\n\r\n")
                if is_leader and request.startswith(b"POST"):
                    frozen.set()
                else:
                    headers = f"Orrery-Leader: {addresses[1]}\r\nContent-Length: 2\r\nConnection: close"
                    writer.write(f"HTTP/1.1 200 OK\r\n{headers}\r\n\r\n{{}}".encode())
                await reader.read()

        async def enqueue_and_read() -> bool:
            try:
                await asyncio.wait_for(client.request("POST", "/v1/jobs"), 0.6)
                return True
            except TimeoutError:
                return False
            finally:
                await client.request("GET", "/v1/cluster")

        follower = await asyncio.start_server(functools.partial(serve, False), "127.0.0.1", 0)
        leader = await asyncio.start_server(functools.partial(serve, True), "127.0.0.1", 0)
        addresses = [f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}" for server in (follower, leader)]
        async with follower, leader, AsyncClient(addresses) as client:
            while not frozen.is_set():
                await enqueue_and_read()
            self.assertIn(True, [await enqueue_and_read() for _ in range(5)])

    async def test_resumes_a_silent_stream_on_the_next_node(self) -> None:
        with mock.patch("orrery._client.aio.events._KEEPALIVE_INTERVAL", 0):
            async with client_of(b"\r\n", b'\r\ndata: {"id":"1.0"}\n\n') as client:
                async with contextlib.aclosing(client.events("oldest")) as events:
                    self.assertEqual((await asyncio.wait_for(anext(events), 15)).id, "1.0")


class StaleNodeTest(unittest.IsolatedAsyncioTestCase):
    async def test_returns_stale_data_only_if_no_node_is_current(self) -> None:
        stale = b'Orrery-Stale: true\r\nContent-Length: 5\r\n\r\n"old"'
        async with client_of(stale, stale, b'Content-Length: 5\r\n\r\n"new"') as client:
            with self.assertNoLogs("orrery.client"):
                self.assertEqual(await client.request("GET", "/v1/jobs"), "new")
        async with client_of(stale, b"not a header\r\n\r\n") as client:
            with self.assertLogs("orrery.client", "WARNING"):
                self.assertEqual(await client.request("GET", "/v1/jobs"), "old")

    async def test_keeps_waiting_while_a_node_reports_no_leader(self) -> None:
        backoff = Backoff()
        for now in (0, 600):
            with mock.patch("time.monotonic", return_value=now):
                self.assertGreater(backoff.delay_or_raise(Unavailable("", code="no_leader", status=503)), 0)


@contextlib.asynccontextmanager
async def client_of(*responses: bytes) -> AsyncIterator[AsyncClient]:
    """Starts a node for each response. It sends those headers and body, and keeps the connection open."""

    async def serve(response: bytes, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer):
            await reader.readuntil(b"\r\n\r\n")
            writer.write(b"HTTP/1.1 200 OK\r\n" + response)
            await reader.read()

    async with contextlib.AsyncExitStack() as stack:
        addresses = []
        for response in responses:
            server = await asyncio.start_server(functools.partial(serve, response), "127.0.0.1", 0)
            await stack.enter_async_context(server)
            addresses.append(f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}")
        yield await stack.enter_async_context(AsyncClient(addresses, timeout=4))
