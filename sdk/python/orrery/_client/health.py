"""What a client has observed about its cluster. Durations are in seconds."""

from __future__ import annotations

import math
import time

from ..errors import Error, Unavailable
from .leader import LeaderPreference

_MIN_HEDGE_DELAY = 1.0
_MAX_OUTAGE = 30.0  # after this time, an enqueue is sent without a check
_FAILED_CHECK_LIFETIME = 1.0


class Health:
    """Shared by all of a client's threads and event loops. It has no lock, because a race costs at most one try."""

    def __init__(self, addresses: list[str]) -> None:
        self._addresses = addresses
        self.current = 0  # the index of the address for the next request
        self.leader = LeaderPreference(addresses)
        self.failed_at = [-math.inf] * len(addresses)  # connections that were idle at this time are not used
        self.hedge_delay = _MIN_HEDGE_DELAY
        self.silent_since: dict[int, float] = {}  # by address: when the first try since its last response started
        self.stale = False  # whether the last response was stale
        self._accepted_at = self._outage_ends_at = self._check_failed_at = -math.inf

    def first_index(self, is_enqueue: bool) -> int:
        """Returns the index of the address for a request's first try."""
        leader = self.leader.ready
        return leader if is_enqueue and leader is not None else self.current

    def leave(self, index: int) -> None:
        """Makes later requests avoid an address and the idle connections to it."""
        self.failed_at[index] = time.monotonic()
        self.silent_since.pop(index, None)
        self.leader.leave(index)
        if self.current == index:
            self.current = (index + 1) % len(self._addresses)

    def record_success(self, index: int, enqueue_duration: float | None) -> None:
        if enqueue_duration is None or index != self.leader.ready:  # other requests do not follow to the leader
            self.current = index
        self._accepted_at = time.monotonic()
        self._outage_ends_at = -math.inf
        if enqueue_duration is not None:
            self.hedge_delay = max(_MIN_HEDGE_DELAY, 2 * enqueue_duration)

    def record_expired_enqueue(self, started_at: float) -> None:
        if self._accepted_at < started_at:
            self._outage_ends_at = time.monotonic() + _MAX_OUTAGE

    def record_check(self, responsive: int | None) -> None:
        """Records the address that responded to a check of /readyz, if any did."""
        if responsive is None:
            self._check_failed_at = time.monotonic()
        else:
            self.current = responsive
            self._outage_ends_at = -math.inf

    @property
    def in_outage(self) -> bool:
        return time.monotonic() < self._outage_ends_at

    @property
    def check_is_due(self) -> bool:
        return time.monotonic() >= self._check_failed_at + _FAILED_CHECK_LIFETIME

    def outage_error(self) -> Error:
        addresses = ", ".join(self._addresses)
        return Unavailable(
            f"the request was not sent, because an earlier one timed out and no node is ready at {addresses}",
            code="unreachable",
            hint='check the cluster with "orrery cluster status"',
        )
