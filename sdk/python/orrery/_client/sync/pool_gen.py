# Code generated from ../aio/pool.py by scripts/generate-types.sh. DO NOT EDIT.

"""Keeps the connections to one node.

Each connection is an httpx transport that serves one request at a time. A shared transport scans
all of its connections for every request, which is slow with hundreds of long polls.

Unlike an httpx client, a transport never follows redirects or reads proxy settings, so a token
reaches only the configured addresses.
"""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Iterator

import httpx

from ...errors import Internal, OutcomeUnknown
from ..config import Config
from ..http import connection_options, is_upload, send_upload, to_httpx, translate_errors
from ..request import Request
from . import runtime

_MAX_IDLE_CONNECTIONS = 128
_MAX_LINE_BYTES = 8 << 20


class Pool:
    def __init__(self, config: Config, address: str) -> None:
        self.address = address
        self._config = config
        self._idle: deque[httpx.HTTPTransport] = deque()
        self._closed = False

    def send(self, request: Request, max_silence: float) -> Response:
        """Sends a request once, and returns when the response headers arrive."""
        if is_upload(request):
            return self._upload(request, max_silence)
        message = to_httpx(self._config, self.address, request, max_silence)
        # The node may be closing an idle connection, so use one only if the request can be resent.
        connection = self._take_idle() if request.retryable else None
        connection = connection or httpx.HTTPTransport(**connection_options(self._config, self.address))
        try:
            with translate_errors(self.address):
                return Response(self, connection, connection.handle_request(message))
        except BaseException as exc:
            connection.close()
            if isinstance(exc, OutcomeUnknown):
                self._close_idle()  # they are probably broken too, and the retry must not use one
            raise

    def _upload(self, request: Request, max_silence: float) -> Response:
        abandoned = threading.Event()
        try:
            with translate_errors(self.address):
                response = runtime.run_blocking(
                    send_upload, self._config, self.address, request, max_silence, abandoned
                )
            return Response(self, None, response)
        finally:
            abandoned.set()

    def release(self, connection: httpx.HTTPTransport) -> None:
        if len(self._idle) >= _MAX_IDLE_CONNECTIONS:
            connection.close()
            return
        self._idle.append(connection)
        if self._closed:
            self._close_idle()

    def close(self) -> None:
        """Closes the idle connections now, and the others when their requests finish."""
        self._closed = True
        self._close_idle()

    def _close_idle(self) -> None:
        while connection := self._take_idle():
            connection.close()

    def _take_idle(self) -> httpx.HTTPTransport | None:
        try:
            return self._idle.pop()
        except IndexError:
            return None


class Response:
    """A response whose body has not been read. The caller must close it exactly once."""

    def __init__(self, pool: Pool, connection: httpx.HTTPTransport | None, response: httpx.Response) -> None:
        self.address = pool.address
        self.status = response.status_code
        self.headers = response.headers
        self._pool = pool
        self._connection = connection
        self._chunks: Iterator[bytes] = response.iter_bytes()
        self._finished = False
        self._lines: deque[bytes] = deque()
        self._partial_line = b""

    def read_chunk(self) -> bytes:
        """Returns the next part of the body, or b"" at the end."""
        with translate_errors(self._pool.address):
            for chunk in self._chunks:
                if chunk:
                    return chunk
        self._finished = True
        return b""

    def read_all(self) -> bytes:
        """Returns the whole body and closes the response."""
        try:
            chunks = []
            while chunk := self.read_chunk():
                chunks.append(chunk)
            return b"".join(chunks)
        finally:
            self.close()

    def read_line(self) -> bytes | None:
        """Returns the next complete line, or None at the end.

        The line reader of httpx also splits at U+2028 and U+0085, which JSON strings may contain.
        """
        while not self._lines:
            if not (chunk := self.read_chunk()):
                return None
            *lines, self._partial_line = (self._partial_line + chunk).split(b"\n")
            if len(self._partial_line) > _MAX_LINE_BYTES:
                raise Internal(f"a line of the stream is longer than {_MAX_LINE_BYTES} bytes", code="bad_response")
            self._lines.extend(lines)
        return self._lines.popleft().removesuffix(b"\r")

    def close(self) -> None:
        if self._connection is None:
            return
        if self._finished:
            self._pool.release(self._connection)
        else:
            self._connection.close()
