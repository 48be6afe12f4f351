"""Decides whether and when a failed request is sent again."""

from __future__ import annotations

import random
import time

from ..errors import Error, Forbidden, OutcomeUnknown, Overloaded, Unauthorized, Unavailable
from .config import Config
from .request import Request

# A try that fails with one of these errors had no effect. An earlier try may still have had one.
_NO_EFFECT_ERRORS = (Unavailable, Overloaded, Unauthorized, Forbidden)


class Retries:
    """The retry budget of one request: one try for each node, and at least two.

    If a node reports that it is starting or shutting down, the tries continue until the timeout,
    because a rolling restart can affect each node in turn.

    A node that is frozen or has lost power leaves its connections open, so a request that can fail
    over does so after half of the timeout. The request may only be slow, so the tries then start
    again, each with the whole timeout.
    """

    def __init__(self, request: Request, config: Config) -> None:
        self._request = request
        self._addresses = config.addresses
        self._deadline = time.monotonic() + config.timeout
        self._tries = max(2, len(config.addresses))
        self._timeout = config.timeout
        self._fail_over_early = request.retryable and len(config.addresses) > 1
        self._unreachable = 0
        self._restarting = False
        self._outcome: Error | None = None  # the latest error after which the request may have taken effect
        self._no_leader: Error | None = None  # explains more than a failed connection to another node

    @property
    def max_silence(self) -> float:
        """The seconds for which the node may send nothing during the next try."""
        return self._request.wait + (self._timeout / 2 if self._fail_over_early else self._timeout)

    def delay_or_raise(self, error: Error) -> float:
        """Returns the seconds to wait before the next try, or raises the request's final error."""
        if isinstance(error, Overloaded):
            # Nothing was stored, so any request can be resent. Jitter spreads out the clients.
            delay = min(max(error.retry_after, 0.1), 10) * random.uniform(1, 1.5)
            if time.monotonic() + delay > self._deadline:
                raise self._outcome or error
            return delay
        self._tries -= 1
        self._unreachable += error.code == "unreachable"
        if self._request.writes and not isinstance(error, _NO_EFFECT_ERRORS):
            self._outcome = error
        if error.code == "no_leader":
            self._no_leader = error
        if self._fail_over_early and error.code == "slow":
            self._fail_over_early, self._tries, self._unreachable = False, len(self._addresses), 0
            return 0
        self._restarting |= error.code in ("node_joining", "shutting_down")
        delay = min(max(error.retry_after, 0.2), 2)
        exhausted = self._tries <= 0 and (not self._restarting or time.monotonic() + delay > self._deadline)
        if exhausted or not self._can_retry(error):
            raise self._outcome or self._summarize(error)
        if self._tries > 0 and len(self._addresses) > 1 and (not error.status or error.code == "shutting_down"):
            return 0
        return delay

    def _can_retry(self, error: Error) -> bool:
        if error.code == "unreachable":
            return True
        return self._request.retryable and (error.code in ("no_response", "outcome_unknown") or error.status == 503)

    def _summarize(self, error: Error) -> Error:
        if self._no_leader and not error.status:
            return self._no_leader
        if not self._restarting and self._unreachable == len(self._addresses) > 1:
            detail = f"cannot reach any of {', '.join(self._addresses)}: {error.detail}"
            return Unavailable(detail, code=error.code, hint=error.hint)
        return error


def is_node_failure(error: Error) -> bool:
    """Reports whether another node might not have failed in this way."""
    return isinstance(error, (Unavailable, OutcomeUnknown))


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
        if not transient or now > self._deadline:
            raise error
        self._delay = min(2 * self._delay, 2)
        return self._delay * random.uniform(0.5, 1)
