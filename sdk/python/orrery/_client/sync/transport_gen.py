# Code generated from ../aio/transport.py by scripts/generate-types.sh. DO NOT EDIT.

"""Sends API requests, with retries and failover between nodes."""

from __future__ import annotations

import logging
import time
from dataclasses import dataclass
from typing import Any

from ...errors import Error, error_from_response
from ..config import Config
from ..request import Request
from ..retries import Retries, is_node_failure
from . import runtime
from .batcher_gen import Batcher
from .pool_gen import Pool, Response

_MAX_SILENCE = 1.0  # seconds without a response before a cancelled request makes the client switch nodes
_MAX_PROBE_TIMEOUT = 3.0  # seconds to wait for a node when the client already has a stale response
_STALE_HEADER = "orrery-stale"

log = logging.getLogger("orrery.client")


@dataclass
class CurrentNode:
    """The node to which all of a client's transports send their next request."""

    index: int = 0
    silent_since: float | None = None  # when the first request since the last response was sent
    stale: bool = False  # whether the last response was stale


class Transport:
    """A client's connections and queued submissions in one process or event loop."""

    def __init__(self, config: Config, current: CurrentNode) -> None:
        self._config = config
        self._current = current
        self._pools = [Pool(config, address) for address in config.addresses]
        self.batcher = Batcher(self)

    def close(self) -> None:
        for pool in self._pools:
            pool.close()

    def send(self, request: Request) -> Any:
        """Sends a request and returns the decoded JSON response."""
        return request.decode(self._send_with_retries(request, stream=False))

    def stream(self, request: Request) -> Response:
        """Sends a request and returns the unread response, which the caller must close."""
        response: Response = self._send_with_retries(request, stream=True)
        return response

    def _send_with_retries(self, request: Request, stream: bool) -> Any:
        retries, index = Retries(request, self._config), self._current.index
        while True:
            try:
                response = self._send_to(index, request, retries.max_silence)
                if _STALE_HEADER in response.headers:
                    response = self._prefer_current(index, request, response)
                self._current.stale = _STALE_HEADER in response.headers
                return response if stream else response.read_all()
            except Error as exc:
                if is_node_failure(exc):
                    index = self._fail_over_from(index)
                delay = retries.delay_or_raise(exc)
            runtime.sleep(delay)

    def leave(self, address: str) -> None:
        """Sends later requests to the node after the one with this address."""
        self._fail_over_from(self._config.addresses.index(address))

    def _fail_over_from(self, failed: int) -> int:
        index = (failed + 1) % len(self._pools)
        if self._current.index == failed:
            self._current.index = index
        return index

    def _prefer_current(self, index: int, request: Request, stale: Response) -> Response:
        """Returns another node's response if it is current, or else `stale` with a warning."""
        try:
            current = self._probe_others(index, request)
        except BaseException:
            stale.close()
            raise
        if current:
            stale.close()
        elif not self._current.stale:
            log.warning("%s cannot catch up with a leader, so its data may be stale", stale.address)
        return current or stale

    def _probe_others(self, index: int, request: Request) -> Response | None:
        """Switches to the first other node that has a current response, and returns that response."""
        max_silence = request.wait + min(_MAX_PROBE_TIMEOUT, self._config.timeout / 2)
        for other in (*range(index + 1, len(self._pools)), *range(index)):
            try:
                response = _send_once(self._pools[other], request, max_silence)
            except Error as exc:
                if is_node_failure(exc):
                    continue
                raise
            if _STALE_HEADER not in response.headers:
                self._current.index = other
                return response
            response.close()
        return None

    def _send_to(self, index: int, request: Request, max_silence: float) -> Response:
        """Sends a request once. If it is cancelled while the node is silent, later requests go to the next node."""
        current = self._current
        if current.silent_since is None:
            current.silent_since = time.monotonic()
        try:
            response = _send_once(self._pools[index], request, max_silence)
        except Exception:
            current.silent_since = None
            raise
        except BaseException:
            # If the caller's deadlines are shorter than the timeout, no request to a frozen node times out.
            since = current.silent_since
            if current.index == index and since is not None and time.monotonic() - since > _MAX_SILENCE + request.wait:
                current.index, current.silent_since = (index + 1) % len(self._pools), None
            raise
        current.silent_since = None
        return response


def _send_once(pool: Pool, request: Request, max_silence: float) -> Response:
    response = pool.send(request, max_silence)
    if 200 <= response.status < 300:
        return response
    raise error_from_response(pool.address, response.status, response.headers, response.read_all())
