"""Tests the client's retry logic and HTTP handling, without starting a node."""

from __future__ import annotations

import asyncio
import re
import unittest
from contextlib import closing, suppress

import pytest

import orrery


class RetryTest(unittest.IsolatedAsyncioTestCase):
    async def test_generic_request_is_resent_only_if_safe(self) -> None:
        received: list[bytes] = []

        async def drop(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            received.append(await reader.readuntil(b"\r\n\r\n"))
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
            with self.assertRaises(orrery.Error if method == "GET" else orrery.OutcomeUnknown):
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


class SilentNodeTest(unittest.IsolatedAsyncioTestCase):
    async def start_node(self, request_ids: list[bytes], *, responses: int = 9, delay: float = 0) -> str:
        """Starts a node that becomes silent after some responses, and keeps its connections open."""

        async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            nonlocal responses
            with closing(writer), suppress(asyncio.IncompleteReadError, ConnectionError, asyncio.CancelledError):
                while True:
                    request_ids.extend(re.findall(rb"Request-Id: (\w+)", await reader.readuntil(b"\r\n\r\n")))
                    if (responses := responses - 1) >= 0:
                        await asyncio.sleep(delay)
                        writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}")

        server = await asyncio.start_server(serve, "127.0.0.1", 0)
        self.addCleanup(server.close)
        return f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"

    async def test_async_client_retries_on_next_node(self) -> None:
        ids: list[bytes] = []
        addresses = [await self.start_node(ids, responses=1), await self.start_node(ids)]
        async with orrery.AsyncClient(addresses, timeout=2) as client:
            for _ in range(2):
                await client.request("POST", "/v1/jobs")
        self.assertEqual(ids[1], ids[2])

    async def test_sync_client_retries_on_next_node(self) -> None:
        ids: list[bytes] = []
        addresses = [await self.start_node(ids, responses=1), await self.start_node(ids)]
        with orrery.Client(addresses, timeout=2) as client:
            for _ in range(2):
                await asyncio.to_thread(client.request, "POST", "/v1/jobs")
        self.assertEqual(ids[1], ids[2])

    async def test_slow_node_gets_whole_timeout_if_others_are_down(self) -> None:
        ids: list[bytes] = []
        async with orrery.AsyncClient(["127.0.0.1:1", await self.start_node(ids, delay=1.1)], timeout=2) as client:
            self.assertEqual(await client.request("POST", "/v1/jobs"), {})


OK = b"HTTP/1.1 200 OK\r\n"
SIZED, CHUNKED = OK + b"Content-Length: 2\r\n\r\n", OK + b"Transfer-Encoding: chunked\r\n\r\n1\r\n4\r\n"

# The method, the response, whether the server then closes, the result, and the connections for two requests.
EXCHANGES = {
    "sized": ("GET", SIZED + b"42", False, 42, 1),
    "chunked": ("GET", CHUNKED + b"1\r\n2\r\n0\r\n\r\n", False, 42, 1),
    "informational": ("GET", b"HTTP/1.1 103 Early Hints\r\n\r\n" + SIZED + b"42", False, 42, 1),
    "no content": ("GET", b"HTTP/1.1 204 No Content\r\n\r\n", False, None, 1),
    "head": ("HEAD", SIZED, False, None, 2),
    "not reusable": ("GET", OK + b"Connection: close\r\nContent-Length: 2\r\n\r\n42", False, 42, 2),
    "ended by closing": ("GET", OK + b"\r\n42", True, 42, 2),
    "truncated": ("GET", SIZED + b"4", True, "no_response", 4),
    "truncated chunks": ("GET", CHUNKED, True, "no_response", 4),
    "two responses": ("GET", (SIZED + b"42") * 2, False, "no_response", 4),
    "endless header": ("GET", OK + b"X: " + b"x" * 200_000, False, "no_response", 4),
    "not HTTP": ("GET", b"SSH-2.0\r\n", False, "no_response", 4),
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
                    requests = client.request(method, "/v1/jobs"), asyncio.to_thread(
                        blocking.request, method, "/v1/jobs"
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
