"""HTTP/1.1 over asyncio streams, as far as nodes speak it.

Connections are kept and used again. http.client in threads is no faster (tests/measure.py), and each request
that waits for a job would hold a thread.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator
from urllib.parse import urlsplit

from ._addresses import TlsConfig, port_of
from ._timeout import with_timeout

_DIAL_TIMEOUT = 5.0  # seconds
# How long an unused connection is kept, in seconds; nodes and proxies close theirs later.
_IDLE_TIMEOUT = 50.0
_MAX_IDLE_CONNECTIONS = 128
_READ_BUFFER_BYTES = 256 << 10
_MAX_LINE = 8 << 20


class NotConnected(Exception):
    """The request has certainly reached nobody."""


class ConnectionBroken(Exception):
    """The connection has ended before the answer had."""


class _StaleConnection(ConnectionBroken):
    """A connection that was used before has ended without a word of answer: the node had closed it."""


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
    """An answer whose head has come. It is read to its end, or closed."""

    def __init__(self, pool: ConnectionPool, connection: _Connection, status: int, headers: dict[str, str]) -> None:
        self._pool = pool
        self._connection: _Connection | None = connection
        self.status = status
        self.headers = headers

    async def chunks(self) -> AsyncIterator[bytes]:
        """Yields the body as it comes."""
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
                    pass  # trailers
            elif "content-length" in self.headers:
                if left := int(self.headers["content-length"]):
                    yield await reader.readexactly(left)
            elif self.status != 204:
                while piece := await reader.read(_READ_BUFFER_BYTES):
                    yield piece
                return  # it ends with the connection
        except (OSError, EOFError, ValueError) as why:
            raise ConnectionBroken(str(why) or "the connection was closed") from None
        self._connection = None
        if self.headers.get("connection", "").lower() == "close":
            connection.abort()
        else:
            self._pool.release(connection)

    async def read(self) -> bytes:
        return b"".join([piece async for piece in self.chunks()])

    async def lines(self, silence: float | None = None) -> AsyncIterator[bytes]:
        """Yields the lines of a stream, without their ends. One that says nothing for so many seconds is
        broken."""
        part, pieces = b"", self.chunks()
        while True:
            try:
                piece = await with_timeout(silence, _next_chunk(pieces))
            except StopAsyncIteration:
                return
            except asyncio.TimeoutError:
                raise ConnectionBroken("nothing comes any more") from None
            *whole, part = (part + piece).split(b"\n")
            if len(part) > _MAX_LINE:
                raise ConnectionBroken(f"a line of the stream is longer than {_MAX_LINE} bytes")
            for line in whole:
                yield line.removesuffix(b"\r")

    def close(self) -> None:
        """Ends an answer that was not read to its end."""
        if self._connection is not None:
            self._connection.abort()
            self._connection = None


async def _next_chunk(pieces: AsyncIterator[bytes]) -> bytes:
    return await pieces.__anext__()


class ConnectionPool:
    """The connections to one node."""

    def __init__(self, address: str, tls: TlsConfig) -> None:
        url = urlsplit(address)
        self._host, self._port = url.hostname or "", port_of(url)
        self._authority, self._prefix = url.netloc, url.path
        self._address, self._tls = address, tls
        self._idle: list[_Connection] = []

    async def request(self, method: str, path: str, headers: dict[str, str], body: bytes, repeat: bool) -> Response:
        """Sends a request and returns the answer when its head is there. With repeat a kept connection is
        used: should the node have closed it meanwhile, a GET is sent again over a new one. Anything else may
        have been recorded, which the caller has to know; its next try gets a new connection."""
        lines = [f"{method} {self._prefix}{path} HTTP/1.1", f"Host: {self._authority}"]
        lines += [f"{name}: {value}" for name, value in headers.items()]
        if body or method != "GET":
            lines.append(f"Content-Length: {len(body)}")
        head = "\r\n".join(lines)
        if "\n" in head.replace("\r\n", "") or "\r" in head.replace("\r\n", ""):
            raise ValueError("a header holds a line break")
        request = head.encode("latin-1", "replace") + b"\r\n\r\n" + body
        if repeat and (kept := self._take_idle()) is not None:
            try:
                return await self._round_trip(kept, request)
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
            raise NotConnected("it did not answer in time") from None
        except OSError as why:
            raise NotConnected(str(why)) from why

    async def _round_trip(self, connection: _Connection, request: bytes) -> Response:
        used, connection.used = connection.used, True
        try:
            connection.writer.write(request)
            # Not drained first: a node may refuse a large body before it has read it.
            head = await connection.reader.readuntil(b"\r\n\r\n")
            while head.split(b" ", 2)[1].startswith(b"1"):  # 100 Continue
                head = await connection.reader.readuntil(b"\r\n\r\n")
            first, *rest = head.decode("latin-1").split("\r\n")
            status = int(first.split(" ", 2)[1])
        except asyncio.IncompleteReadError as why:
            connection.abort()
            if used and not why.partial:
                raise _StaleConnection("the connection was closed") from None
            raise ConnectionBroken("it closed the connection without answering") from None
        except (OSError, ValueError, IndexError, asyncio.LimitOverrunError) as why:
            connection.abort()
            raise (_StaleConnection if used and isinstance(why, OSError) else ConnectionBroken)(str(why)) from None
        except BaseException:  # whoever waits has left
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
