"""Decides when and where a request is sent, as docs/reference/connections.md specifies. It does no I/O.

Durations are in seconds, and times are values of time.monotonic().
"""

from __future__ import annotations

import math
import random
import time
from dataclasses import dataclass

import httpcore2

from ..errors import Error, OutcomeUnknown, Overloaded, Unauthorized, Unavailable
from .config import Config
from .endpoint import Try
from .health import Health
from .request import Request

_MIN_BACKOFF, _MAX_BACKOFF = 0.05, 0.5
_SCHEMA_TOO_OLD = "schema_too_old"  # has the status 503, but lasts until an hour after an upgrade
# A retry needs this much time before the deadline. Interrupting it would make the outcome unknown.
_MIN_TRY_TIME = 0.1
_MAX_HEDGES = 4
_MAX_SILENCE = 1.0  # without a response before an interrupted request makes the client switch addresses


@dataclass
class _InFlight:
    index: int  # of the address
    token: str
    started_at: float


class Retries:
    """The tries of one request.

    A try is retried if it fails, and hedged if it is silent: another try starts while it continues.
    The caller starts each try that next_try() returns, reports its result, and calls close() at the end.
    """

    def __init__(self, request: Request, config: Config, health: Health) -> None:
        self._request, self._config, self._health = request, config, health
        self._started_at = time.monotonic()
        self._timeout = config.enqueue_timeout if request.is_enqueue else config.timeout
        self._extension = request.transfer_time if config.enqueue_timeout_grows else 0
        self._in_flight: dict[Try, _InFlight] = {}
        self._index: int | None = None  # the address of the latest try
        self._retry_at = self._started_at
        self._hedge_times: list[float] = []
        self._backoff = _MIN_BACKOFF
        self._failed: set[int] = set()  # addresses that have ever failed
        self._round: set[int] = set()  # addresses that have failed since the last backoff
        self._refusals = 0  # consecutive tries that could not connect
        self._error: Error | None = None  # the most informative failure
        self._unknown: Error | None = None  # the latest failure after which a write may have taken effect
        self._rejected = False  # whether _error is final

    @property
    def deadline(self) -> float:
        request = self._request
        start = max(self._started_at, request.content.progressed_at) if request.streams_body else self._started_at
        return (request.deadline or start + self._timeout + request.wait) + self._extension

    @property
    def time_to_start(self) -> float:
        """How long the first try can still be put off."""
        return max(0, self.deadline - _MIN_TRY_TIME - time.monotonic())

    @property
    def wait_time(self) -> float:
        """How long to wait for a result before calling next_try() again."""
        return max(0, min(self.deadline, self._retry_at, *self._hedge_times) - time.monotonic())

    def next_try(self) -> tuple[int, Try, bool] | None:
        """Returns a try if one is due, with its address's index and whether it may use an idle connection.

        Raises the request's final error.
        """
        now = time.monotonic()
        if now >= self.deadline or (self._rejected and not self._in_flight):
            raise self._final_error()
        is_hedge = bool(self._hedge_times) and now >= self._hedge_times[0]
        if is_hedge:
            self._hedge_times = [at for at in self._hedge_times if at > now]
            index = min(self._rotation(), key=lambda i: (i in self._failed, self._is_busy(i)))
            for silent in self._in_flight.values():
                self._health.leave(silent.index)
        elif now >= self._retry_at:
            self._retry_at = math.inf
            index = self._retry_address()
        else:
            return None
        if not self._in_flight:
            self._hedge_times = [now + delay for delay in self._hedge_delays()]
        self._health.silent_since.setdefault(index, now)
        self._index = index
        token = self._config.token.get()
        attempt = new_try(self._config, index, self._request, token, self._timeout + self._extension)
        self._in_flight[attempt] = _InFlight(index, token, now)
        # The node may be closing an idle connection, so use one only if the request can be resent.
        return index, attempt, self._request.retryable and not is_hedge

    def succeeded(self, attempt: Try) -> None:
        flight = self._in_flight.pop(attempt)
        self._health.silent_since.pop(flight.index, None)
        duration = time.monotonic() - flight.started_at
        self._health.record_success(flight.index, duration if self._request.is_enqueue else None)

    def failed(self, attempt: Try, error: Error) -> None:
        flight, request = self._in_flight.pop(attempt), self._request
        self._health.silent_since.pop(flight.index, None)
        if not self._in_flight:
            self._hedge_times = []
        is_unknown = isinstance(error, OutcomeUnknown) or (
            error.code == "proxy_error" and error.status in (502, 503, 504)
        )
        if is_unknown and request.writes:
            self._unknown = error
        is_node_failure = is_unknown or (isinstance(error, Unavailable) and error.code != _SCHEMA_TOO_OLD)
        if is_node_failure:
            self._health.leave(flight.index)
        if self._rejected:
            return
        if error.status or not (self._error and self._error.status):  # a response explains more than a lost connection
            self._error = error
        self._refusals = self._refusals + 1 if error.code == "unreachable" else 0
        if isinstance(error, Unauthorized) and self._config.token.get() != flight.token:
            self._retry_after(0)
        elif isinstance(error, Overloaded):  # nothing was stored, so any request can be resent
            self._health.leader.leave(flight.index)  # all clients prefer it, and can exhaust its memory for requests
            self._hedge_times = []
            self._retry_after(max(error.retry_after, 0.1) * random.uniform(1, 1.25), final_if_late=True)
        elif self._can_fail_over(error, is_node_failure):
            self._fail_over(flight.index, error.retry_after)
        else:
            self._reject()

    def close(self) -> None:
        """Abandons the tries that are in flight."""
        # If the caller's own deadlines are short, no request to a frozen node lasts until its hedge.
        for attempt, flight in self._in_flight.items():
            attempt.abandon()
            silence = time.monotonic() - self._health.silent_since.get(flight.index, math.inf)
            if silence > _MAX_SILENCE + self._request.wait:
                self._health.leave(flight.index)

    def _hedge_delays(self) -> list[float]:
        request = self._request
        if request.is_enqueue:
            delay = self._health.hedge_delay + request.transfer_time
            return [delay * (n + 1) for n in range(_MAX_HEDGES)]
        if request.retryable and not request.streams_body and len(self._config.endpoints) > 1:
            return [request.wait + self._timeout / 2]
        return []

    def _rotation(self) -> list[int]:
        count = len(self._config.endpoints)
        first = self._health.first_index(self._request.is_enqueue) if self._index is None else self._index + 1
        return [(first + offset) % count for offset in range(count)]

    def _is_busy(self, index: int) -> bool:
        return any(flight.index == index for flight in self._in_flight.values())

    def _retry_address(self) -> int:
        return min(self._rotation(), key=lambda i: (self._is_busy(i), i in self._round))

    def _can_fail_over(self, error: Error, is_node_failure: bool) -> bool:
        if error.code == "unreachable":
            return self._request.is_enqueue or self._refusals < max(2, len(self._config.endpoints))
        return self._request.retryable and is_node_failure

    def _fail_over(self, failed: int, retry_after: float) -> None:
        self._failed.add(failed)
        self._round.add(failed)
        if self._retry_address() not in self._round:
            self._retry_after(0)
        elif time.monotonic() - self._started_at > self._request.retry_for:
            self._reject()
        else:
            self._round.clear()
            self._backoff = min(2 * self._backoff, _MAX_BACKOFF)
            self._retry_after(max(self._backoff * random.uniform(0.5, 1), retry_after), final_if_late=retry_after > 0)

    def _retry_after(self, delay: float, final_if_late: bool = False) -> None:
        at = time.monotonic() + delay
        if at + _MIN_TRY_TIME < self.deadline:
            self._retry_at = at if self._retry_at == math.inf else max(at, self._retry_at)
        elif final_if_late:
            self._reject()

    def _reject(self) -> None:
        """Starts no more tries. A write awaits those in flight, because one of them may still succeed."""
        self._rejected = True
        self._retry_at = math.inf
        self._hedge_times = []
        if not self._request.writes and self._error and 400 <= self._error.status < 500:
            raise self._error

    def _final_error(self) -> Error:
        request, error, unknown = self._request, self._error, self._unknown
        for attempt in self._in_flight:
            attempt.abandon()
            timeout = attempt.error(httpcore2.TimeoutException())
            error = error or timeout
            if attempt.sent and request.writes:
                unknown = timeout
        if error is None:
            error = expired_before_sending()
        elif request.is_enqueue and not self._rejected:
            self._health.record_expired_enqueue(self._started_at)
        if unknown:
            later = f"; another try failed: {error.detail}" if error.status and error is not unknown else ""
            detail = f"request {request.id} may have taken effect: {unknown.detail}{later}"
            error = OutcomeUnknown(detail, code="outcome_unknown", status=unknown.status, hint=unknown.hint)
        elif error.code == "unreachable" and self._refusals >= len(self._config.endpoints) > 1:
            addresses = ", ".join(endpoint.address for endpoint in self._config.endpoints)
            error = Unavailable(f"cannot reach any of {addresses}: {error.detail}", code=error.code, hint=error.hint)
        error.request_id = request.id
        return error


def expired_before_sending() -> Error:
    return Unavailable(
        "the request reached its deadline before it could be sent",
        code="unreachable",
        hint="submit fewer jobs concurrently, use submit_many, or raise enqueue_timeout",
    )


def new_try(config: Config, index: int, request: Request, token: str, timeout: float) -> Try:
    endpoint = config.endpoints[index]
    headers = {**config.headers, "Authorization": f"Bearer {token}"} if token else config.headers
    return Try(endpoint, endpoint.encode(request, headers, timeout))


class Backoff:
    """Exponential backoff for resuming a poll or stream.

    Delays grow to 2 s and stop after a minute, unless a node reports that it is waiting for a leader.
    """

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        self._deadline: float | None = None
        self._delay = 0.025

    def delay_or_raise(self, error: Error) -> float:
        """Returns the seconds to wait. Raises the error if it is permanent or the time is up."""
        now = time.monotonic()
        if self._deadline is None or error.code == "no_leader":
            self._deadline = now + 60
        transient = (not error.status and error.code != "bad_response") or error.status in (429, 502, 503, 504)
        if not transient or error.code == _SCHEMA_TOO_OLD or now + error.retry_after > self._deadline:
            raise error
        self._delay = min(2 * self._delay, 2)
        return max(self._delay * random.uniform(0.5, 1), error.retry_after)
