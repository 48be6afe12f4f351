"""Tests that the client leaves a node that accepts connections but never responds."""

from __future__ import annotations

import asyncio
import contextlib
import socket
import unittest

from orrery import AsyncClient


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
