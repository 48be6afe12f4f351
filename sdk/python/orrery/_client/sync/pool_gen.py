# Code generated from ../aio/pool.py by scripts/typegen/generate-types.sh. DO NOT EDIT.

"""Keeps the connections to one address.

httpcore2's own pool cannot open a new connection on demand, or replace its SSL context.
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

import httpcore2

from ...errors import Internal
from ..endpoint import NETWORK_ERRORS, Endpoint, Try, decode_headers
from . import runtime

_MAX_IDLE_CONNECTIONS = 128
_MAX_LINE_BYTES = 8 << 20


class _Idle(NamedTuple):
    connection: httpcore2.ConnectionInterface
    stream: Any
    since: float


class Pool:
    def __init__(self, endpoint: Endpoint) -> None:
        self._endpoint = endpoint
        self._idle: deque[_Idle] = deque()
        self._closed = False

    def send(self, attempt: Try, failed_at: float | None) -> Response:
        """Sends a try, and returns when the response headers arrive.

        It uses a connection that became idle after `failed_at`, or a new one if that is None.
        """

        def trace(event: str, details: dict[str, Any]) -> None:
            attempt.trace(event, details)

        idle = None if failed_at is None else self._take_idle(failed_at)
        if idle:
            connection, attempt.stream = idle.connection, idle.stream
        else:
            factory = httpcore2.ConnectionPool(**self._endpoint.connection_options())
            connection = factory.create_connection(self._endpoint.origin)
            attempt.message.extensions["trace"] = trace
        try:
            if idle:
                attempt.begin_sending()
            response = connection.handle_request(attempt.message)
        except BaseException as exc:
            if attempt.stream:  # httpcore2 does not close it if a TLS handshake is cancelled
                attempt.stream.close()
            if isinstance(exc, NETWORK_ERRORS):
                raise attempt.error(exc) from None
            raise
        return Response(attempt, response.status, decode_headers(response.headers), (self, connection, response))

    def release(self, connection: httpcore2.ConnectionInterface, attempt: Try) -> None:
        stream, attempt.stream = attempt.stream, None
        if attempt.abandoned or not connection.is_idle() or len(self._idle) >= _MAX_IDLE_CONNECTIONS:
            connection.close()
            return
        self._idle.append(_Idle(connection, stream, time.monotonic()))
        if self._closed:
            self.close()

    def close(self) -> None:
        """Closes the idle connections now, and the others when their requests finish."""
        self._closed = True
        self._take_idle(float("inf"))

    def _take_idle(self, failed_at: float) -> _Idle | None:
        """Closes idle connections until it finds one that is usable."""
        while True:
            try:
                idle = self._idle.pop()
            except IndexError:
                return None
            is_fresh = idle.since > failed_at and not idle.connection.has_expired()
            if is_fresh and not idle.stream.get_extra_info("is_readable"):  # readable if the server closed it
                return idle
            idle.connection.close()


def upload(attempt: Try) -> Response:
    """Sends a try on a blocking socket, and reads the whole response.

    A node rejects an oversized body without reading it and closes the connection. A blocking
    socket can still read the rejection after the write fails, but asyncio discards it.
    """
    status, headers, body = runtime.run_blocking(attempt.exchange)
    response = Response(attempt, status, headers, None)
    response.body = body
    return response


def _chunks_of(response: httpcore2.Response) -> Iterator[bytes]:
    # The response's own iterator wraps this generator in another, which closes it. An event loop that
    # shuts down closes both concurrently, and logs an error because one is already running.
    assert isinstance(response.stream, Iterable)
    return iter(response.stream)


class Response:
    """A response. The caller must close it, unless its body has been loaded."""

    def __init__(
        self,
        attempt: Try,
        status: int,
        headers: dict[str, str],
        source: tuple[Pool, httpcore2.ConnectionInterface, httpcore2.Response] | None,
    ) -> None:
        self.address, self.status, self.headers = attempt.endpoint.address, status, headers
        self.body = b""  # set by load()
        self._attempt, self._source = attempt, source
        self._chunks: Iterator[bytes] | None = _chunks_of(source[2]) if source else None
        self._lines: deque[bytes] = deque()
        self._partial_line = b""

    def read_chunk(self) -> bytes:
        """Returns the next part of the body, or b"" at the end."""
        try:
            return next(self._chunks, b"") if self._chunks else b""
        except NETWORK_ERRORS as exc:
            raise self._attempt.error(exc) from None

    def load(self) -> None:
        """Reads the whole body and closes the response."""
        try:
            chunks = [self.body]
            while chunk := self.read_chunk():
                chunks.append(chunk)
            self.body = b"".join(chunks)
        finally:
            self.close()

    def read_line(self) -> bytes | None:
        """Returns the next complete line, or None at the end."""
        while not self._lines:
            if not (chunk := self.read_chunk()):
                return None
            *lines, self._partial_line = (self._partial_line + chunk).split(b"\n")
            if len(self._partial_line) > _MAX_LINE_BYTES:
                raise Internal(f"a line of the stream is longer than {_MAX_LINE_BYTES} bytes", code="bad_response")
            self._lines.extend(lines)
        return self._lines.popleft().removesuffix(b"\r")

    def close(self) -> None:
        if self._source:
            pool, connection, response = self._source
            self._source = None
            response.close()
            pool.release(connection, self._attempt)
