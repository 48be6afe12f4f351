"""A minimal HTTP/1.1 client on asyncio streams, with only the features that are needed to talk
to Orrery nodes.

Connections are pooled. The SDK does not use http.client, because that module would have to
run in threads. Threads are no faster (see tests/measure.py), and every long poll would occupy
a thread.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator
from urllib.parse import urlsplit

from ._addresses import TlsConfig, port_of
from ._timeout import with_timeout

_DIAL_TIMEOUT = 5.0  # seconds
# How long a connection may be idle and still be reused, in seconds. The value is shorter than the
# idle timeouts of nodes and proxies, so a reused connection is probably still open.
_IDLE_TIMEOUT = 50.0
_MAX_IDLE_CONNECTIONS = 128
_READ_BUFFER_BYTES = 256 << 10
_MAX_LINE = 8 << 20


class NotConnected(Exception):
    """The connection could not be established, so the request was not sent."""


class ConnectionBroken(Exception):
    """The connection closed before the response was complete."""


class _StaleConnection(ConnectionBroken):
    """A reused connection closed before any response arrived.

    Usually, the node had already closed the connection while it was idle.
    """


class _Connection:
    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.reader = reader
        self.writer = writer
        self.used = False
        self.idle_since = time.monotonic()

    def abort(self) -> None:
        self.writer.transport.abort()

    @property
    def reusable(self) -> bool:
        fresh = time.monotonic() - self.idle_since < _IDLE_TIMEOUT
        return fresh and not self.writer.is_closing() and not self.reader.at_eof()


class Response:
    """A response whose headers have arrived. The caller must read the whole body or call
    close().
    """

    def __init__(self, pool: ConnectionPool, connection: _Connection, status: int, headers: dict[str, str]) -> None:
        self._pool = pool
        self._connection: _Connection | None = connection
        self.status = status
        self.headers = headers

    async def chunks(self) -> AsyncIterator[bytes]:
        """Yields the body in pieces as it arrives."""
        connection = self._connection
        if connection is None:
            return
        reader = connection.reader
        try:
            if self.headers.get("transfer-encoding", "").lower() == "chunked":
                while size := int((await reader.readline()).split(b";")[0], 16):
                    yield await reader.readexactly(size)
                    await reader.readexactly(2)
                while (await reader.readline()).strip():
                    pass  # skip trailers
            elif "content-length" in self.headers:
                if length := int(self.headers["content-length"]):
                    yield await reader.readexactly(length)
            elif self.status != 204:
                while piece := await reader.read(_READ_BUFFER_BYTES):
                    yield piece
                return  # the body ends when the connection closes
        except (OSError, EOFError, ValueError) as exc:
            raise ConnectionBroken(str(exc) or "the connection was closed") from None
        self._connection = None
        if self.headers.get("connection", "").lower() == "close":
            connection.abort()
        else:
            self._pool.release(connection)

    async def read(self) -> bytes:
        return b"".join([piece async for piece in self.chunks()])

    async def lines(self, idle_timeout: float | None = None) -> AsyncIterator[bytes]:
        """Yields the lines of the body without line endings.

        Raises ConnectionBroken if no data arrives for idle_timeout seconds.
        """
        part, pieces = b"", self.chunks()
        while True:
            try:
                piece = await with_timeout(idle_timeout, _next_chunk(pieces))
            except StopAsyncIteration:
                return
            except asyncio.TimeoutError:
                raise ConnectionBroken("timed out waiting for data") from None
            *complete, part = (part + piece).split(b"\n")
            if len(part) > _MAX_LINE:
                raise ConnectionBroken(f"a line of the stream is longer than {_MAX_LINE} bytes")
            for line in complete:
                yield line.removesuffix(b"\r")

    def close(self) -> None:
        """Closes the connection if the body has not been fully read."""
        if self._connection is not None:
            self._connection.abort()
            self._connection = None


async def _next_chunk(pieces: AsyncIterator[bytes]) -> bytes:
    return await pieces.__anext__()


class ConnectionPool:
    """A pool of connections to one node."""

    def __init__(self, address: str, tls: TlsConfig) -> None:
        url = urlsplit(address)
        self._host, self._port = url.hostname or "", port_of(url)
        self._authority, self._prefix = url.netloc, url.path
        self._address, self._tls = address, tls
        self._idle: list[_Connection] = []

    async def request(self, method: str, path: str, headers: dict[str, str], body: bytes, retryable: bool) -> Response:
        """Sends a request and returns the response as soon as its headers arrive.

        An idle connection is reused only if `retryable` is true, because the node may have
        closed the connection. If a reused connection turns out to be closed:

          - A GET request is resent on a new connection.
          - Any other request raises ConnectionBroken, because it may have taken effect. The
            other idle connections are closed too, so that a retry uses a new connection.
        """
        lines = [f"{method} {self._prefix}{path} HTTP/1.1", f"Host: {self._authority}"]
        lines += [f"{name}: {value}" for name, value in headers.items()]
        if body or method != "GET":
            lines.append(f"Content-Length: {len(body)}")
        head = "\r\n".join(lines)
        if "\n" in head.replace("\r\n", "") or "\r" in head.replace("\r\n", ""):
            raise ValueError("HTTP headers must not contain line breaks")
        request = head.encode("latin-1", "replace") + b"\r\n\r\n" + body
        if retryable and (idle := self._take_idle()) is not None:
            try:
                return await self._round_trip(idle, request)
            except _StaleConnection:
                if method != "GET":
                    self.close()
                    raise
        return await self._round_trip(await self._connect(), request)

    def _take_idle(self) -> _Connection | None:
        while self._idle:
            if (connection := self._idle.pop()).reusable:
                return connection
            connection.abort()
        return None

    async def _connect(self) -> _Connection:
        try:
            dialing = asyncio.open_connection(
                self._host, self._port, ssl=self._tls.context(self._address), limit=_READ_BUFFER_BYTES
            )
            return _Connection(*await with_timeout(_DIAL_TIMEOUT, dialing))
        except asyncio.TimeoutError:
            raise NotConnected("the connection timed out") from None
        except OSError as exc:
            raise NotConnected(str(exc)) from exc

    async def _round_trip(self, connection: _Connection, request: bytes) -> Response:
        used, connection.used = connection.used, True
        try:
            connection.writer.write(request)
            # Start reading the response while the request is still being written. A node may
            # reject a large body without reading it, and then the write would never complete.
            head = await connection.reader.readuntil(b"\r\n\r\n")
            while head.split(b" ", 2)[1].startswith(b"1"):  # 100 Continue
                head = await connection.reader.readuntil(b"\r\n\r\n")
            first, *rest = head.decode("latin-1").split("\r\n")
            status = int(first.split(" ", 2)[1])
        except asyncio.IncompleteReadError as exc:
            connection.abort()
            if used and not exc.partial:
                raise _StaleConnection("the connection was closed") from None
            raise ConnectionBroken("the connection was closed without a response") from None
        except (OSError, ValueError, IndexError, asyncio.LimitOverrunError) as exc:
            connection.abort()
            raise (_StaleConnection if used and isinstance(exc, OSError) else ConnectionBroken)(str(exc)) from None
        except BaseException:  # the caller was cancelled
            connection.abort()
            raise
        headers = {name.strip().lower(): value.strip() for name, _, value in (line.partition(":") for line in rest)}
        return Response(self, connection, status, headers)

    def release(self, connection: _Connection) -> None:
        connection.idle_since = time.monotonic()
        if len(self._idle) < _MAX_IDLE_CONNECTIONS:
            self._idle.append(connection)
        else:
            connection.abort()

    def close(self) -> None:
        while self._idle:
            self._idle.pop().abort()
