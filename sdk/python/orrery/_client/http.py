"""Encodes HTTP/1.1 requests, and decodes responses with httptools. It does no I/O."""

from __future__ import annotations

import asyncio
import encodings.idna  # noqa: F401 (if another thread forked during a later import, the child would deadlock)
import functools
import ssl
from collections import deque
from urllib.parse import quote, urlsplit

import httptools

from .._addresses import port_of
from ..errors import OutcomeUnknown, Unavailable
from .config import Config
from .request import Request

_CONNECT_TIMEOUT = 5.0  # seconds
_MAX_HEADER_BYTES = 128 << 10


class Endpoint:
    """The address of one node, and the settings for requests to it."""

    def __init__(self, config: Config, address: str) -> None:
        url = urlsplit(address)
        self.address, self.host, self.port = address, (url.hostname or "").encode("idna").decode(), port_of(url)
        self.connect_timeout = min(_CONNECT_TIMEOUT, config.timeout)
        self.tls_context = functools.partial(config.tls.context, address)
        self._prefix = quote(url.path, safe="/%:,;=+")
        self._headers = {"Host": url.netloc if url.netloc.isascii() else f"{self.host}:{self.port}", **config.headers}
        self._headers["Accept-Encoding"] = "identity"  # otherwise, a proxy may compress (RFC 9110, section 12.5.3)

    def encode(self, request: Request) -> bytes:
        """Returns the bytes of a request. A streamed body is omitted, and needs its own Content-Length."""
        body = request.content if isinstance(request.content, bytes) else b""
        headers = self._headers | request.headers
        if body or request.writes:
            headers.setdefault("Content-Length", str(len(body)))
        lines = "\r\n".join(map(": ".join, headers.items()))
        return f"{request.method} {self._prefix}{request.target} HTTP/1.1\r\n{lines}\r\n\r\n".encode() + body

    def unreachable(self, cause: Exception) -> Unavailable:
        hint = 'start a node with "orrery dev", or use the address of a running node'
        if isinstance(cause, ssl.SSLCertVerificationError):
            hint = "set ca_file to the certificate of the cluster's CA"
        return Unavailable(
            f"cannot reach {self.address}: {str(cause) or type(cause).__name__}", code="unreachable", hint=hint
        )

    def no_response(self, cause: Exception | str) -> OutcomeUnknown:
        if isinstance(cause, (TimeoutError, asyncio.TimeoutError)):
            hint = "the node may be overloaded or partitioned; the request may still take effect"
            return OutcomeUnknown(f"the request to {self.address} timed out", code="slow", hint=hint)
        hint = "the node may have stopped; the request may have taken effect"
        return OutcomeUnknown(f"{self.address}: {cause}", code="no_response", hint=hint)


class Decoder:
    """Collects one response. httptools calls the methods whose names start with "on_"."""

    def __init__(self, endpoint: Endpoint, request: Request) -> None:
        self.status = 0  # until all headers have arrived
        self.headers: dict[str, str] = {}  # with lowercase names
        self.chunks: deque[bytes] = deque()
        self.complete = self.keep_alive = False
        self._endpoint, self._method, self._received = endpoint, request.method, 0
        self._parser = httptools.HttpResponseParser(self)

    def feed(self, data: bytes) -> None:
        """Decodes the result of one read. Raises OutcomeUnknown if the response is invalid or truncated."""
        if not data:
            if not self.status or self.headers.keys() & {"content-length", "transfer-encoding"}:
                raise self._endpoint.no_response("the connection was closed")
            self.complete = True
        try:
            self._parser.feed_data(data)
        except (httptools.HttpParserError, httptools.HttpParserUpgrade) as exc:
            raise self._endpoint.no_response(f"invalid HTTP response: {exc}") from None
        self._received += len(data)
        if not self.status and self._received > _MAX_HEADER_BYTES:
            raise self._endpoint.no_response("the response headers are too large")

    def on_message_begin(self) -> None:
        if self.complete:
            raise ValueError("data follows the response")

    def on_header(self, name: bytes, value: bytes) -> None:
        self.headers[name.decode().lower()] = value.decode("latin-1")

    def on_headers_complete(self) -> None:
        if (status := self._parser.get_status_code()) >= 200:
            self.status, self.complete = status, self._method == "HEAD"

    def on_body(self, chunk: bytes) -> None:
        if chunk:
            self.chunks.append(chunk)

    def on_message_complete(self) -> None:
        if self.status:
            self.complete, self.keep_alive = True, self._parser.should_keep_alive()
