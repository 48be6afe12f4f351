# Code generated from ../aio/transport.py by scripts/typegen/generate-types.sh. DO NOT EDIT.

"""Sends API requests, with retries and failover between addresses.

Each try runs in its own task or thread. The caller only waits for results, so nothing that blocks a
try, such as a DNS query or a response that trickles, can make it miss its deadline.
"""

from __future__ import annotations

import functools
import logging
import time
from collections.abc import Iterable
from contextlib import suppress
from typing import Any, NamedTuple

from ...errors import Error, error_from_response
from ...records import StoredJob
from .. import isolation
from ..config import Config
from ..endpoint import Try
from ..health import Health
from ..request import Request
from ..retries import Retries, expired_before_sending, new_try
from . import runtime
from .batcher_gen import Batcher
from .pool_gen import Pool, Response, upload

_CHECK_TIMEOUT = 0.5  # seconds to wait for /readyz
_MAX_ENQUEUES = 32  # in flight
_MAX_PROBE_TIMEOUT = 3.0  # seconds to wait for other nodes when the client already has a stale response
_STALE_HEADER = "orrery-stale"

log = logging.getLogger("orrery.client")


class _Result(NamedTuple):
    attempt: Try
    outcome: Response | Exception


class Transport:
    """A client's connections and queued submissions in one process or event loop."""

    def __init__(self, config: Config, health: Health) -> None:
        self._config = config
        self._health = health
        self._pools = [Pool(endpoint) for endpoint in config.endpoints]
        self._check: runtime.Future[None] | None = None
        self._turns: list[runtime.Future[None]] = []  # the enqueues in flight, followed by those that wait
        self.batcher = Batcher(self, config.enqueue_timeout)

    def close(self) -> None:
        for pool in self._pools:
            pool.close()

    def send(self, request: Request) -> Any:
        """Sends a request and returns the decoded JSON response."""
        return request.decode((self._send(request, stream=False)).body)

    def submit(self, request: Request) -> StoredJob:
        """Sends a request that submits one job."""
        response = self._send(request, stream=False)
        return StoredJob(request.decode(response.body), "content-location" in response.headers)

    def stream(self, request: Request) -> Response:
        """Sends a request and returns the unread response, which the caller must close.

        The deadline ends with the headers. After them, the timeout limits only silence.
        """
        return self._send(request, stream=True)

    def leave(self, address: str) -> None:
        """Sends later requests to the address after this one."""
        self._health.leave([endpoint.address for endpoint in self._config.endpoints].index(address))

    def _send(self, request: Request, stream: bool) -> Response:
        isolation.check(request, self._config)
        retries = Retries(request, self._config, self._health)
        response = (self._enqueue if request.is_enqueue else self._run_tries)(request, retries, stream)
        if _STALE_HEADER in response.headers:
            response = self._prefer_current(request, response, retries.deadline, stream)
        self._health.stale = _STALE_HEADER in response.headers
        return response

    def _enqueue(self, request: Request, retries: Retries, stream: bool) -> Response:
        if self._health.in_outage:
            self._check_outage(retries.deadline)
        if (leader := self._health.leader.start_check()) is not None:
            runtime.spawn(functools.partial(self._check_leader, leader))
        turn: runtime.Future[None] = runtime.Future()
        try:
            self._turns.append(turn)
            if turn not in self._turns[:_MAX_ENQUEUES]:
                runtime.wait(turn, retries.time_to_start)
                if not (turn.done() and retries.time_to_start):
                    raise expired_before_sending()
            response = self._run_tries(request, retries, stream)
            self._health.leader.record_hint(response.headers.get("orrery-leader"))
            return response
        finally:
            with suppress(ValueError):  # the caller was interrupted before it joined
                self._turns.remove(turn)
            for other in self._turns[:_MAX_ENQUEUES]:
                if not other.done():
                    with suppress(runtime.InvalidStateError):  # another thread was faster
                        other.set_result(None)

    def _run_tries(self, request: Request, retries: Retries, stream: bool) -> Response:
        group = runtime.Group[_Result]()
        try:
            while True:
                if due := retries.next_try():
                    group.start(functools.partial(self._try, request, *due, stream))
                if result := group.result(retries.wait_time):
                    attempt, outcome = result
                    if isinstance(outcome, Response) and _is_success(outcome):
                        retries.succeeded(attempt)
                        return outcome
                    retries.failed(attempt, _error_of(outcome))
        finally:
            retries.close()
            _discard(group)

    def _try(self, request: Request, index: int, attempt: Try, may_reuse: bool, stream: bool) -> _Result:
        try:
            if request.is_upload:
                return _Result(attempt, upload(attempt))
            response = self._pools[index].send(attempt, self._health.failed_at[index] if may_reuse else None)
            if attempt.abandoned:
                response.close()
            elif not (stream and _is_success(response)):
                response.load()
            return _Result(attempt, response)
        except Exception as exc:
            return _Result(attempt, exc)

    def _first_usable(
        self, request: Request, indexes: Iterable[int], timeout: float, stream: bool
    ) -> tuple[int, Response] | None:
        """Sends a read to several addresses. Returns the first response that is neither stale nor a 5xx."""
        group, deadline, token = runtime.Group[_Result](), time.monotonic() + timeout, self._config.token.get()
        attempts = {new_try(self._config, index, request, token, self._config.timeout): index for index in indexes}
        try:
            for attempt, index in attempts.items():
                group.start(functools.partial(self._try, request, index, attempt, False, stream))
            while attempts and (result := group.result(max(0, deadline - time.monotonic()))):
                index = attempts.pop(result.attempt)
                if isinstance(response := result.outcome, Response):
                    if response.status < 500 and _STALE_HEADER not in response.headers:
                        return index, response
                    response.close()
            return None
        finally:
            for attempt in attempts:
                attempt.abandon()
            _discard(group)

    def _check_outage(self, deadline: float) -> None:
        """Raises an error unless the outage has ended. Concurrent callers share one check."""
        check = self._check
        if (check is None or check.done()) and self._health.check_is_due:
            check = runtime.Future()
            runtime.spawn(functools.partial(self._run_check, check))
            self._check = check
        if check:
            runtime.wait(check, max(0, deadline - time.monotonic()))
        if self._health.in_outage:
            raise self._health.outage_error()

    def _run_check(self, done: runtime.Future[None]) -> None:
        try:
            found = self._first_usable(Request("GET", "/readyz"), range(len(self._pools)), _CHECK_TIMEOUT, False)
            self._health.record_check(found[0] if found else None)
        finally:
            done.set_result(None)

    def _check_leader(self, index: int) -> None:
        found = self._first_usable(Request("GET", "/readyz"), [index], _CHECK_TIMEOUT, False)
        if found and _is_success(found[1]):
            self._health.leader.record_ready(index)

    def _prefer_current(self, request: Request, stale: Response, deadline: float, stream: bool) -> Response:
        """Returns another node's response if it is current, or else `stale` with a warning."""
        others = [index for index, other in enumerate(self._config.endpoints) if other.address != stale.address]
        timeout = min(request.wait + _MAX_PROBE_TIMEOUT, deadline - time.monotonic())
        try:
            found = self._first_usable(request, others, timeout, stream)
        except BaseException:
            stale.close()
            raise
        if not found:
            if not self._health.stale:
                log.warning("%s cannot catch up with a leader, so its data may be stale", stale.address)
            return stale
        stale.close()
        self._health.current, response = found
        if not _is_success(response):
            raise _error_of(response)
        return response


def _is_success(response: Response) -> bool:
    return 200 <= response.status < 300


def _error_of(outcome: Response | Exception) -> Error:
    """Returns the error of a failed try. An exception that is not a request error is raised."""
    if isinstance(outcome, Response):
        return error_from_response(outcome.address, outcome.status, outcome.headers, outcome.body)
    if isinstance(outcome, Error):
        return outcome
    raise outcome


def _discard(group: runtime.Group[_Result]) -> None:
    for result in group.close():
        if isinstance(result.outcome, Response):
            result.outcome.close()
