"""Adapts requests to httpcore2, and its failures to the SDK's errors. Timeouts are in seconds."""

from __future__ import annotations

import encodings.idna  # noqa: F401 (if another thread forked during a later import, the child would deadlock)
import math
import socket
import ssl
from collections.abc import Iterable, Mapping
from contextlib import closing, suppress
from typing import Any
from urllib.parse import quote, urlsplit

import httpcore2

from .._addresses import port_of
from .._credentials import TlsConfig
from .._proxies import proxy_for
from ..errors import Error, OutcomeUnknown, Unavailable, error_from_tunnel
from .request import Request

NETWORK_ERRORS = (
    httpcore2.ConnectionNotAvailable,  # the server closed an idle connection just before its reuse
    httpcore2.NetworkError,
    httpcore2.ProtocolError,
    httpcore2.ProxyError,
    httpcore2.TimeoutException,
    ssl.SSLError,
)

_CONNECT_TIMEOUT = 5.0
_MAX_IDLE_TIME = 50.0  # less than the idle timeouts of nodes and common proxies
_MAX_EXCHANGE_BYTES = 1 << 20


class Endpoint:
    """One address, and the settings for connections to it. Redirects are never followed."""

    def __init__(self, address: str, tls: TlsConfig) -> None:
        url = urlsplit(address)
        host = (url.hostname or "").encode("idna")
        self.address = address
        self.origin = httpcore2.Origin(url.scheme.encode(), host, port_of(url))
        self.proxy = proxy_for(address)
        self._tls = tls
        self._prefix = quote(url.path, safe="/%:,;=+")
        self._headers = {
            "Host": url.netloc if url.netloc.isascii() else f"{host.decode()}:{port_of(url)}",
            "Accept-Encoding": "identity",  # otherwise, a proxy may compress (RFC 9110, section 12.5.3)
        }

    def connection_options(self) -> dict[str, Any]:
        """Returns the arguments of an httpcore2 pool that creates the next connection."""
        options: dict[str, Any] = {"ssl_context": self._tls.context(self.address), "keepalive_expiry": _MAX_IDLE_TIME}
        if proxy := self.proxy:
            url = httpcore2.URL(scheme=proxy.scheme, host=proxy.host, port=proxy.port, target="/")
            options["proxy"] = httpcore2.Proxy(
                url, headers=list(proxy.headers.items()), ssl_context=proxy.tls_context()
            )
        return options

    def encode(self, request: Request, headers: Mapping[str, str], timeout: float) -> httpcore2.Request:
        """Converts a request. `timeout` limits each read and write. A streamed body needs its own Content-Length."""
        headers = {**self._headers, **headers, **request.headers}
        if request.content or request.writes:
            headers.setdefault("Content-Length", str(len(request.content) if isinstance(request.content, bytes) else 0))
        origin = self.origin
        url = httpcore2.URL(
            scheme=origin.scheme, host=origin.host, port=origin.port, target=self._prefix + request.target
        )
        silence = timeout + request.wait
        timeouts = {"connect": min(_CONNECT_TIMEOUT, timeout), "read": silence, "write": silence}
        return httpcore2.Request(
            request.method,
            url,
            headers=list(headers.items()),
            content=request.content,
            extensions={"timeout": timeouts},
        )


class Try:
    """One transmission of a request to an endpoint.

    One thread or task sends it, and another may abandon it. Each side sets its own field before it
    reads the other's, so a try that is not `sent` when abandon() returns is never sent.
    """

    def __init__(self, endpoint: Endpoint, message: httpcore2.Request) -> None:
        self.endpoint, self.message = endpoint, message
        self.sent = False  # whether the request may have arrived
        self.abandoned = False
        self.stream: Any = None  # httpcore2's network stream, while this try owns it
        self._tunnel_response: tuple[int, dict[str, str]] = 0, {}

    def begin_sending(self) -> None:
        self.sent = True
        if self.abandoned:
            raise httpcore2.ConnectError("the request was abandoned")

    def abandon(self) -> None:
        """Prevents the request from being sent, and wakes a thread that is blocked on its socket."""
        self.abandoned = True
        stream = self.stream
        with suppress(OSError):
            if isinstance(stream, httpcore2.NetworkStream):
                # SSLSocket.shutdown would make a concurrent write unencrypted.
                socket.socket.shutdown(stream.get_extra_info("socket"), socket.SHUT_RDWR)

    def trace(self, event: str, details: dict[str, Any]) -> None:
        """Follows the setup of a new connection, through httpcore2's "trace" extension."""
        if event.endswith(("connect_tcp.complete", "start_tls.complete")):
            self.stream = details["return_value"]
        elif event == "http11.send_request_headers.started" and details["request"].method != b"CONNECT":
            self.begin_sending()
        elif event == "http11.receive_response_headers.complete" and not self.sent:
            _, status, _, headers = details["return_value"]
            self._tunnel_response = status, decode_headers(headers)

    def error(self, exc: Exception) -> Error:
        """Converts one of NETWORK_ERRORS."""
        address, proxy = self.endpoint.address, self.endpoint.proxy
        timed_out = isinstance(exc, httpcore2.TimeoutException)
        reason = "timed out" if timed_out else str(exc) or "the connection was closed"
        if isinstance(exc, httpcore2.ProxyError):
            return error_from_tunnel(str(proxy), address, *self._tunnel_response)
        if self.sent and timed_out:
            hint = "the node may be overloaded or partitioned"
            return OutcomeUnknown(f"the request to {address} timed out", code="slow", hint=hint)
        if self.sent:
            return OutcomeUnknown(f"{address}: {reason}", code="no_response", hint="the node may have stopped")
        hint = 'start a node with "orrery dev", or use the address of a running node'
        if exc.args and isinstance(exc.args[0], ssl.SSLCertVerificationError):
            hint = "set ca_file to the certificate of the cluster's CA"
        elif proxy:
            hint = f"check the proxy {proxy}, or add the host to NO_PROXY"
        return Unavailable(f"cannot reach {address}: {reason}", code="unreachable", hint=hint)

    def exchange(self, max_bytes: float = math.inf) -> tuple[int, dict[str, str], bytes]:
        """Sends the request on a new blocking connection. Returns the status, headers and body, or raises an Error."""
        self.message.extensions["trace"] = self.trace
        pool = httpcore2.ConnectionPool(**self.endpoint.connection_options())
        try:
            with closing(pool.create_connection(self.endpoint.origin)) as connection:
                response, body = connection.handle_request(self.message), bytearray()
                for chunk in response.iter_stream():
                    body += chunk
                    if len(body) > max_bytes:
                        raise httpcore2.RemoteProtocolError("the response is too large")
                return response.status, decode_headers(response.headers), bytes(body)
        except NETWORK_ERRORS as exc:
            raise self.error(exc) from None


def decode_headers(headers: Iterable[tuple[bytes, bytes]]) -> dict[str, str]:
    """Returns the headers by lowercase name."""
    return {name.decode().lower(): value.decode("latin-1") for name, value in headers}


def exchange(address: str, tls: TlsConfig, request: Request, timeout: float) -> tuple[int, dict[str, str], bytes]:
    """Sends one request without a token or retries. See Try.exchange."""
    endpoint = Endpoint(address, tls)
    return Try(endpoint, endpoint.encode(request, {}, timeout)).exchange(_MAX_EXCHANGE_BYTES)
