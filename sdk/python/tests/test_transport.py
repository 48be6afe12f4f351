"""Tests the client's retry logic, without starting a node."""

from __future__ import annotations

import asyncio
import unittest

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
            ("POST", "/v1/calls", 1),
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
