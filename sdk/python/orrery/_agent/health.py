"""Serves the agent's readiness check, GET /readyz."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable
from contextlib import closing, suppress
from http import HTTPStatus

_REQUEST_TIMEOUT = 5.0  # seconds


class ListenError(OSError):
    """The health address cannot be bound."""


def parse_address(address: str) -> tuple[str, int]:
    """Returns the host and port. An empty host means all interfaces."""
    match = re.fullmatch(r"(?:\[(.+)\]|([^:/]*)):(\d{1,5})", address)
    if not match or int(match[3]) > 65535:
        raise ValueError(f'invalid health address {address!r}: use a host and port, or only a port, as in ":7790"')
    return match[1] or match[2], int(match[3])


async def serve(host: str, port: int, is_ready: Callable[[], bool]) -> asyncio.Server:
    """Starts the server on the agent's own event loop, so that a stalled agent fails the check."""

    async def respond(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        ignored = OSError, EOFError, asyncio.LimitOverrunError, asyncio.CancelledError
        with closing(writer), suppress(*ignored):
            async with asyncio.timeout(_REQUEST_TIMEOUT):
                request = await reader.readuntil(b"\r\n\r\n")
            status = HTTPStatus.NOT_FOUND
            if re.match(rb"(GET|HEAD) /readyz[ ?]", request):
                status = HTTPStatus.OK if is_ready() else HTTPStatus.SERVICE_UNAVAILABLE
            head = f"HTTP/1.1 {status.value} {status.phrase}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
            writer.write(head.encode())

    try:
        return await asyncio.start_server(respond, host or None, port)
    except OSError as exc:
        raise ListenError(f"cannot serve /readyz at {host}:{port}: {exc}; choose another health address") from None
