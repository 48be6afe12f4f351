"""Translates between the SDK's requests and errors and those of httpx."""

from __future__ import annotations

import copy
import encodings.idna  # noqa: F401 (the first connection would import it, without holding import_lock)
import functools
import itertools
import ssl
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import httpx

from ..errors import OutcomeUnknown, Unavailable
from .config import Config
from .request import Request

_CONNECT_TIMEOUT = 5.0  # seconds
_UPLOAD_BYTES = 1 << 20
# Idle connections expire before the idle timeouts of nodes and common proxies.
_LIMITS = httpx.Limits(max_connections=1, keepalive_expiry=50)
# Without a context, httpx would load the CA certificates for every plain HTTP connection.
_UNUSED_CONTEXT = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)

_parse_url = functools.lru_cache(maxsize=64)(httpx.URL)


def connection_options(config: Config, address: str) -> dict[str, Any]:
    """Returns the arguments for an httpx transport that holds one connection."""
    return {"verify": config.tls.context(address) or _UNUSED_CONTEXT, "limits": _LIMITS, "trust_env": False}


def to_httpx(config: Config, address: str, request: Request, max_silence: float) -> httpx.Request:
    timeout = {"connect": min(_CONNECT_TIMEOUT, config.timeout), "read": max_silence, "write": max_silence}
    try:
        url = _parse_url(address + request.target)
    except httpx.InvalidURL as exc:
        raise ValueError(f"invalid request URL: {exc}") from None
    headers = {**config.headers, **request.headers}
    return httpx.Request(request.method, url, headers=headers, content=request.content, extensions={"timeout": timeout})


def is_upload(request: Request) -> bool:
    """Reports whether a request has a large body, and a response that is not streamed."""
    small = request.content is None or (isinstance(request.content, bytes) and len(request.content) < _UPLOAD_BYTES)
    return request.retryable and not small


def send_upload(
    config: Config, address: str, request: Request, max_silence: float, abandoned: threading.Event
) -> httpx.Response:
    """Sends a request on a blocking socket and reads the response. Setting `abandoned` stops a streamed body.

    A node rejects an oversized body without reading it and closes the connection. A blocking
    socket can still read the rejection after the write fails, but asyncio discards it.
    """
    if not isinstance(request.content, bytes):
        request = copy.copy(request)
        request.content = itertools.takewhile(lambda _: not abandoned.is_set(), request.content)
    with httpx.HTTPTransport(**connection_options(config, address)) as connection:
        response = connection.handle_request(to_httpx(config, address, request, max_silence))
        response.read()
        return response


@contextmanager
def translate_errors(address: str) -> Iterator[None]:
    """Raises Unavailable if the request was not sent, and OutcomeUnknown if it may have been."""
    try:
        yield
    except (httpx.ConnectError, httpx.ConnectTimeout, ssl.SSLCertVerificationError) as exc:
        hint = 'start a node with "orrery dev", or use the address of a running node'
        if "CERTIFICATE_VERIFY_FAILED" in str(exc):
            hint = "set ca_file to the certificate of the cluster's CA"
        raise Unavailable(
            f"cannot reach {address}: {str(exc) or type(exc).__name__}", code="unreachable", hint=hint
        ) from None
    except httpx.TimeoutException:
        hint = "the node may be overloaded or partitioned; the request may still take effect"
        raise OutcomeUnknown(f"the request to {address} timed out", code="slow", hint=hint) from None
    except (httpx.RequestError, ssl.SSLError) as exc:
        hint = "the node may have stopped; the request may have taken effect"
        raise OutcomeUnknown(
            f"{address}: {str(exc) or 'the connection was closed'}", code="no_response", hint=hint
        ) from None
