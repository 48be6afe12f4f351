"""Selects the leader for enqueues, which saves a follower from forwarding them."""

from __future__ import annotations

import math
import time

_CHECK_INTERVAL = 10.0  # the fewest seconds from a check or a failure of the leader's address to the next check


class LeaderPreference:
    """The followers may reach a leader that the client cannot, so an address is used only after it has passed a check.

    Addresses are identified by their indexes. Like Health, it needs no lock.
    """

    def __init__(self, addresses: list[str]) -> None:
        self._addresses = addresses
        self._named: int | None = None  # the configured address that a follower has named most recently
        self._next_check_at = -math.inf
        self.ready: int | None = None  # the named address, once it has passed its check

    def record_hint(self, address: str | None) -> None:
        """Records the leader that a response names. An address that is not configured must never receive the token."""
        if address is None or len(self._addresses) == 1:
            return
        self._named = self._addresses.index(address) if address in self._addresses else None
        if self.ready != self._named:
            self.ready = None

    def start_check(self) -> int | None:
        """Returns the address to check, if a check is due."""
        if self._named is None or self.ready is not None or time.monotonic() < self._next_check_at:
            return None
        self._next_check_at = time.monotonic() + _CHECK_INTERVAL
        return self._named

    def record_ready(self, index: int) -> None:
        if index == self._named:
            self.ready = index

    def leave(self, index: int) -> None:
        """Stops preferring an address that has failed, is silent or is overloaded."""
        if index in (self._named, self.ready):
            self._named = self.ready = None
            self._next_check_at = time.monotonic() + _CHECK_INTERVAL
