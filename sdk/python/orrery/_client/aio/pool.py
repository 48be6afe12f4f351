"""Keeps the connections to one node.

The client never follows redirects or reads proxy settings, so a token reaches only the configured
addresses.
"""

from __future__ import annotations

import threading
import time
from collections import deque

from ...errors import Internal, OutcomeUnknown
from ..config import Config
from ..http import Decoder, Endpoint
from ..request import Request
from ..sockets import AsyncSocket, upload
from . import runtime

_MAX_IDLE_CONNECTIONS = 128
_MAX_IDLE_SECONDS = 50  # less than the idle timeouts of nodes and common proxies
_MAX_LINE_BYTES = 8 << 20


class Pool:
    def __init__(self, config: Config, address: str) -> None:
        self.address = address
        self._endpoint = Endpoint(config, address)
        self._idle: deque[tuple[AsyncSocket, float]] = deque()  # each connection and its expiry time
        self._closed = False

    async def send(self, request: Request, max_silence: float) -> Response:
        """Sends a request once, and returns when the response headers arrive."""
        if request.is_upload:
            return await self._upload(request, max_silence)
        # The node may be closing an idle connection, so use one only if the request can be resent.
        connection = self._take_idle() if request.retryable else None
        connection = connection or await AsyncSocket.connect(self._endpoint)
        try:
            connection.send(self._endpoint.encode(request), max_silence)
            decoder = Decoder(self._endpoint, request)
            while not decoder.status:
                decoder.feed(await connection.receive())
            return Response(self, connection, decoder)
        except BaseException as exc:
            connection.close()
            if isinstance(exc, OutcomeUnknown):
                self._close_idle()  # they are probably broken too, and the retry must not use one
            raise

    async def _upload(self, request: Request, max_silence: float) -> Response:
        abandoned = threading.Event()
        try:
            decoder = await runtime.run_blocking(upload, self._endpoint, request, max_silence, abandoned)
            return Response(self, None, decoder)
        finally:
            abandoned.set()

    def release(self, connection: AsyncSocket, reusable: bool) -> None:
        if not reusable or len(self._idle) >= _MAX_IDLE_CONNECTIONS:
            connection.close()
            return
        self._idle.append((connection, time.monotonic() + _MAX_IDLE_SECONDS))
        if self._closed:
            self._close_idle()

    def close(self) -> None:
        """Closes the idle connections now, and the others when their requests finish."""
        self._closed = True
        self._close_idle()

    def _close_idle(self) -> None:
        while connection := self._take_idle():
            connection.close()

    def _take_idle(self) -> AsyncSocket | None:
        while True:
            try:
                connection, expires_at = self._idle.pop()
            except IndexError:
                return None
            if time.monotonic() < expires_at and not connection.is_broken():
                return connection
            connection.close()


class Response:
    """A response whose body has not been read. The caller must close it exactly once."""

    def __init__(self, pool: Pool, connection: AsyncSocket | None, decoder: Decoder) -> None:
        self.address, self.status, self.headers = pool.address, decoder.status, decoder.headers
        self._pool, self._connection, self._decoder = pool, connection, decoder
        self._lines: deque[bytes] = deque()
        self._partial_line = b""

    async def read_chunk(self) -> bytes:
        """Returns the next part of the body, or b"" at the end."""
        decoder = self._decoder
        while self._connection and not (decoder.chunks or decoder.complete):
            decoder.feed(await self._connection.receive())
        return decoder.chunks.popleft() if decoder.chunks else b""

    async def read_all(self) -> bytes:
        """Returns the whole body and closes the response."""
        try:
            chunks = []
            while chunk := await self.read_chunk():
                chunks.append(chunk)
            return b"".join(chunks)
        finally:
            await self.aclose()

    async def read_line(self) -> bytes | None:
        """Returns the next complete line, or None at the end."""
        while not self._lines:
            if not (chunk := await self.read_chunk()):
                return None
            *lines, self._partial_line = (self._partial_line + chunk).split(b"\n")
            if len(self._partial_line) > _MAX_LINE_BYTES:
                raise Internal(f"a line of the stream is longer than {_MAX_LINE_BYTES} bytes", code="bad_response")
            self._lines.extend(lines)
        return self._lines.popleft().removesuffix(b"\r")

    async def aclose(self) -> None:
        if self._connection:
            self._pool.release(self._connection, self._decoder.keep_alive)
