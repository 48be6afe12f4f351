"""TCP and TLS connections for the two clients. Timeouts are in seconds.

Connecting raises Unavailable, because no request was sent. Later failures raise OutcomeUnknown.
"""

from __future__ import annotations

import asyncio
import itertools
import select
import socket
import threading
from contextlib import closing
from typing import Any

from .._timeout import with_timeout
from .http import Decoder, Endpoint
from .request import Request

_READ_BYTES = 64 << 10


class Socket:
    def __init__(self, endpoint: Endpoint, sock: socket.socket) -> None:
        self._endpoint, self._socket = endpoint, sock

    @classmethod
    def connect(cls, endpoint: Endpoint) -> Socket:
        tls = endpoint.tls_context()
        try:
            sock = socket.create_connection((endpoint.host, endpoint.port), endpoint.connect_timeout)
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            return cls(endpoint, tls.wrap_socket(sock, server_hostname=endpoint.host) if tls else sock)
        except OSError as exc:
            raise endpoint.unreachable(exc) from None

    def send(self, data: bytes, max_silence: float) -> bool:
        """Sends data, and sets the timeout of receive(). Returns False if the node has closed the connection."""
        if self._socket.gettimeout() != max_silence:
            self._socket.settimeout(max_silence)
        unsent = memoryview(data)
        try:
            while unsent:  # sendall would apply the timeout to the whole transfer
                unsent = unsent[self._socket.send(unsent) :]
        except TimeoutError as exc:
            raise self._endpoint.no_response(exc) from None
        except OSError:
            return False  # the node may have responded first
        return True

    def receive(self) -> bytes:
        try:
            return self._socket.recv(_READ_BYTES)
        except OSError as exc:
            raise self._endpoint.no_response(exc) from None

    def is_broken(self) -> bool:
        """Reports whether the peer has closed or written to an idle connection."""
        return _is_readable(self._socket)

    def close(self) -> None:
        self._socket.close()


class _Reader(asyncio.StreamReader):
    """Counts buffered bytes, which polling the socket cannot detect."""

    unread = 0

    def feed_data(self, data: Any) -> None:
        self.unread += len(data)
        super().feed_data(data)

    async def read(self, n: int = -1) -> bytes:
        data = await super().read(n)
        self.unread -= len(data)
        return data


class AsyncSocket:
    """A Socket for asyncio. It avoids StreamWriter, whose finalizer in a forked child would affect the parent."""

    def __init__(self, endpoint: Endpoint, reader: _Reader, transport: asyncio.Transport) -> None:
        self._endpoint, self._reader, self._transport = endpoint, reader, transport

    @classmethod
    async def connect(cls, endpoint: Endpoint) -> AsyncSocket:
        loop, reader = asyncio.get_running_loop(), _Reader()
        options: dict[str, Any] = {"host": endpoint.host, "port": endpoint.port, "ssl": endpoint.tls_context()}
        if isinstance(loop, asyncio.BaseEventLoop):  # uvloop lacks this option
            options["happy_eyeballs_delay"] = 0.25  # from RFC 8305
        try:
            opening = loop.create_connection(lambda: asyncio.StreamReaderProtocol(reader), **options)
            transport, _ = await with_timeout(endpoint.connect_timeout, opening)
            return cls(endpoint, reader, transport)
        except (OSError, asyncio.TimeoutError) as exc:
            raise endpoint.unreachable(exc) from None

    def send(self, data: bytes, max_silence: float) -> None:
        self._max_silence = max_silence
        if not self._transport.is_closing():
            self._transport.write(data)

    async def receive(self) -> bytes:
        try:
            return await with_timeout(self._max_silence, self._reader.read(_READ_BYTES))
        except (OSError, asyncio.TimeoutError) as exc:
            raise self._endpoint.no_response(exc) from None

    def is_broken(self) -> bool:
        if self._reader.unread or self._transport.is_closing():
            return True
        return _is_readable(self._transport.get_extra_info("socket"))

    def close(self) -> None:
        if not self._transport.is_closing():
            self._transport.abort()


def _is_readable(sock: socket.socket | None) -> bool:
    if sock is None or sock.fileno() < 0:
        return True
    if not hasattr(select, "poll"):  # Windows; elsewhere, select fails for descriptors above 1023
        return bool(select.select([sock], [], [], 0)[0])
    poll = select.poll()
    poll.register(sock, select.POLLIN)
    return bool(poll.poll(0))


def upload(endpoint: Endpoint, request: Request, max_silence: float, abandoned: threading.Event) -> Decoder:
    """Sends a request on a blocking socket and reads the response. Setting `abandoned` stops a streamed body.

    A node rejects an oversized body without reading it and closes the connection. A blocking
    socket can still read the rejection after the write fails, but asyncio discards it.
    """
    decoder, stream = Decoder(endpoint, request), () if isinstance(request.content, bytes) else request.content
    with closing(Socket.connect(endpoint)) as connection:
        for data in itertools.chain([endpoint.encode(request)], stream):
            if abandoned.is_set() or not connection.send(data, max_silence):
                break
        while not (decoder.complete or abandoned.is_set()):
            decoder.feed(connection.receive())
    return decoder
