"""Sends API requests, with retries and failover between nodes."""

from __future__ import annotations

import asyncio
import json
import random
import re
import secrets
import time
from collections.abc import Mapping, Sequence
from typing import Any
from urllib.parse import urlencode

from . import _text
from ._addresses import TlsConfig
from ._http import ConnectionBroken, ConnectionPool, NotConnected, Response
from ._timeout import with_timeout
from .errors import (
    Error,
    Forbidden,
    Internal,
    OutcomeUnknown,
    Overloaded,
    Unauthorized,
    Unavailable,
    error_from_response,
)

# Matches the paths of endpoints for which resending a write is unsafe. These endpoints ignore the
# request ID, so a resent request could take effect twice.
_IGNORES_REQUEST_ID = re.compile(r"/v1/(calls?|cluster|hooks|agents/[^/]+/(call|messages))([/?]|$)")
# The cluster uses this header to deduplicate a retried request.
_REQUEST_ID_HEADER = "Orrery-Request-Id"
# A try that fails with one of these errors definitely had no effect on the cluster. If the request
# was tried more than once, an earlier try may still have taken effect.
_NO_EFFECT_ERRORS = (Unavailable, Overloaded, Unauthorized, Forbidden)


class Transport:
    """Sends each request to the current node.

    If a request fails and can be retried, the next node becomes the current node.
    """

    def __init__(self, addresses: Sequence[str], headers: Mapping[str, str], tls: TlsConfig, timeout: float) -> None:
        self._addresses = list(addresses)
        self._pools = [ConnectionPool(address, tls) for address in addresses]
        self._headers = dict(headers)
        self._timeout = timeout
        self._current = 0

    def close(self) -> None:
        for pool in self._pools:
            pool.close()

    async def request_json(
        self,
        method: str,
        path: str,
        body: Any = None,
        *,
        query: Mapping[str, Any] | None = None,
        headers: Mapping[str, str] | None = None,
        wait: float = 0,
    ) -> Any:
        """Sends a request and returns the decoded JSON response.

        The body is encoded as JSON unless it is already bytes. The `wait` argument is the
        long-poll duration in seconds, which is added to the timeout.
        """
        data = await self.request_bytes(method, path, body, query=query, headers=headers, wait=wait)
        if not data:
            return None
        try:
            return json.loads(data)
        except ValueError as exc:
            hint = "check that the address belongs to an Orrery node with a compatible version"
            raise Internal(
                f"cannot decode the response to {method} {path}: {exc}", code="bad_response", hint=hint
            ) from None

    async def request_bytes(
        self,
        method: str,
        path: str,
        body: Any = None,
        *,
        query: Mapping[str, Any] | None = None,
        headers: Mapping[str, str] | None = None,
        wait: float = 0,
    ) -> bytes:
        """Sends a request and returns the raw response body."""
        retryable = method == "GET" or not _IGNORES_REQUEST_ID.match(path)
        result = await self._send_with_retries(method, path, body, query, headers, wait, retryable, stream=False)
        assert isinstance(result, bytes)
        return result

    async def stream(
        self,
        method: str,
        path: str,
        body: Any = None,
        *,
        query: Mapping[str, Any] | None = None,
        headers: Mapping[str, str] | None = None,
        wait: float = 0,
        retryable: bool = True,
    ) -> Response:
        """Sends a request and returns the response for streaming.

        If `retryable` is false, the request is retried only when it could not reach a node or
        was rejected with HTTP 429.
        """
        result = await self._send_with_retries(
            method, path, body, query, headers, wait, retryable=retryable, stream=True
        )
        assert isinstance(result, Response)
        return result

    async def _send_with_retries(
        self,
        method: str,
        path: str,
        body: Any,
        query: Mapping[str, Any] | None,
        headers: Mapping[str, str] | None,
        wait: float,
        retryable: bool,
        stream: bool,
    ) -> Response | bytes:
        """Sends a request to the current node, and tries the other nodes after a retryable
        error.

        A request that is safe to retry gets two tries even if there is only one node.
        """
        raw = b"" if body is None else body if isinstance(body, bytes) else _text.encode_json(body)
        request_headers = {"Accept": "application/json", **self._headers, **(headers or {})}
        if raw:
            request_headers.setdefault("Content-Type", "application/json")
        if method != "GET":
            request_headers[_REQUEST_ID_HEADER] = secrets.token_hex(16)  # the same ID is used for all retries
        if query:
            path += "?" + urlencode(query, doseq=True)
        tries, started, unreachable = max(2, len(self._pools)), time.monotonic(), 0
        outcome: Error | None = None  # the latest error after which the request may still have taken effect
        while True:
            index = self._current
            try:
                return await self._send_once(index, method, path, request_headers, raw, wait, retryable, stream)
            except Overloaded as exc:
                # The cluster is overloaded, so wait and then retry the same node. Retrying is safe
                # because nothing was stored, and another node would respond the same way. Add up
                # to 50% of random jitter to the delay, so that clients do not all retry at the
                # same time.
                delay = min(max(exc.retry_after, 0.1), 10) * random.uniform(1, 1.5)
                if time.monotonic() - started + delay > self._timeout:
                    raise outcome or exc
                await asyncio.sleep(delay)
                continue
            except Error as exc:
                tries -= 1
                unreachable += exc.code == "unreachable"
                if method != "GET" and not isinstance(exc, _NO_EFFECT_ERRORS):
                    outcome = exc
                if tries <= 0 or not _can_retry(exc, retryable):
                    if outcome:
                        raise outcome
                    if unreachable == len(self._pools) > 1:
                        addresses = ", ".join(self._addresses)
                        raise Unavailable(
                            f"cannot reach any of {addresses}: {exc.detail}", code=exc.code, hint=exc.hint
                        ) from None
                    raise
                if self._current == index:
                    self._current = (index + 1) % len(self._pools)
                if len(self._pools) > 1 and (not exc.status or exc.code == "shutting_down"):
                    continue
                delay = min(max(exc.retry_after, 0.2), 2)
            await asyncio.sleep(delay)

    async def _send_once(
        self,
        index: int,
        method: str,
        path: str,
        headers: Mapping[str, str],
        body: bytes,
        wait: float,
        retryable: bool,
        stream: bool,
    ) -> Response | bytes:
        """Sends the request once, without retrying.

        For a stream, the timeout covers only the response headers. For any other request, it
        covers the whole response.
        """
        address = self._addresses[index]
        try:
            return await with_timeout(
                self._timeout + wait, self._round_trip(index, method, path, headers, body, retryable, stream)
            )
        except NotConnected as exc:
            hint = 'start a node with "orrery dev", or use the address of a running node'
            raise Unavailable(f"cannot reach {address}: {exc}", code="unreachable", hint=hint) from exc.__cause__
        except asyncio.TimeoutError:
            hint = "the node may be overloaded or partitioned; the request may still take effect"
            raise OutcomeUnknown(f"the request to {address} timed out", code="slow", hint=hint) from None
        except ConnectionBroken as exc:
            hint = "the node may have stopped; the request may have taken effect"
            raise OutcomeUnknown(f"{address}: {exc}", code="no_response", hint=hint) from None

    async def _round_trip(
        self, index: int, method: str, path: str, headers: Mapping[str, str], body: bytes, retryable: bool, stream: bool
    ) -> Response | bytes:
        response = await self._pools[index].request(method, path, dict(headers), body, retryable)
        try:
            if not 200 <= response.status < 300:
                raise error_from_response(
                    self._addresses[index], response.status, response.headers, await response.read()
                )
            if stream:
                return response
            return await response.read()
        except BaseException:
            response.close()
            raise


def _can_retry(error: Error, retryable: bool) -> bool:
    """Reports whether a request that failed with this error is safe to send again."""
    if error.code == "unreachable":
        return True
    return retryable and (error.code in ("no_response", "outcome_unknown") or error.status == 503)


def is_transient(error: Error) -> bool:
    """Reports whether an error is likely to be temporary."""
    return (not error.status and error.code != "bad_response") or error.status in (429, 502, 503, 504)


class Backoff:
    """Exponential backoff for resuming a poll or stream. Delays grow to 2 s, and retries stop
    after 1 minute.
    """

    def __init__(self) -> None:
        self._deadline: float | None = None
        self._delay = 0.05

    async def wait_or_raise(self, error: Error) -> None:
        """Sleeps before the next retry.

        If the error is not transient or the deadline has passed, this method raises the error
        instead.
        """
        now = time.monotonic()
        if self._deadline is None:
            self._deadline = now + 60
        if not is_transient(error) or now > self._deadline:
            raise error
        await asyncio.sleep(self._delay * random.uniform(0.5, 1))
        self._delay = min(2 * self._delay, 2)
