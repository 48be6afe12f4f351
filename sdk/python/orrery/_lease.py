"""For how long an agent may go on without hearing from the leader.

All times are seconds of _clock.now. A lease runs from the moment at which the heartbeat was
sent that was answered last, because the leader can't have counted from an earlier one.
"""

from __future__ import annotations

from typing import Any, NamedTuple

# How many heartbeats without an answer are remembered. An answer to one that was forgotten
# renews nothing.
_MAX_UNACKED = 64


class LeaseTerms(NamedTuple):
    """What a welcome says of leases, in seconds."""

    duration: float
    margin: float
    heartbeat_interval: float

    @classmethod
    def from_welcome(cls, welcome: dict[str, Any]) -> LeaseTerms:
        length = ms_to_seconds(welcome.get("lease_ms"))
        # An interval of zero would mean heartbeats without a pause.
        heartbeat = ms_to_seconds(welcome.get("heartbeat_ms")) or max(length / 3, 0.1)
        return cls(length, ms_to_seconds(welcome.get("margin_ms")), heartbeat)


def ms_to_seconds(ms: int | None) -> float:
    """Converts a length from the wire; absent ones are zero."""
    return max(ms or 0, 0) / 1000


class _Grant(NamedTuple):
    start: float
    terms: LeaseTerms

    def expires_at(self, own: float) -> float:
        length = max(own, self.terms.duration)
        return self.start + length - min(self.terms.margin, length / 2)


class Lease:
    """The lease of an agent. There is none before the first welcome."""

    def __init__(self) -> None:
        self.terms = LeaseTerms(0, 0, 0)
        # When a heartbeat or hello was sent last.
        self.last_sent_at = 0.0
        # When the one was sent that was answered last.
        self.renewed_at: float | None = None
        # What was granted before, if a shorter lease has taken its place: it holds until it
        # is over.
        self._previous: _Grant | None = None
        self._seq = 0
        self._unacked: dict[int, float] = {}

    def renew(self, terms: LeaseTerms, sent: float) -> None:
        """Begins a session: the hello, sent at the given time, was answered."""
        self.terms, self.last_sent_at = terms, sent
        self._unacked.clear()
        self.renewed_at = sent if self.renewed_at is None else max(self.renewed_at, sent)

    def update_terms(self, terms: LeaseTerms) -> None:
        """Takes a further welcome on the same connection, which renews nothing: the leader has
        changed, or the lease. A new leader may not answer what went to the old one. A shorter
        lease counts from the next heartbeat on that is answered."""
        if self.renewed_at is not None and terms.duration < self.terms.duration:
            now = _Grant(self.renewed_at, self.terms)
            if self._previous is None or now.expires_at(0) > self._previous.expires_at(0):
                self._previous = now
        self.terms = terms
        self._unacked.clear()

    def record_heartbeat(self, now: float) -> int:
        """Numbers a heartbeat that is about to be sent."""
        self._seq += 1
        if len(self._unacked) == _MAX_UNACKED:
            del self._unacked[next(iter(self._unacked))]
        self._unacked[self._seq] = self.last_sent_at = now
        return self._seq

    def handle_ack(self, seq: int) -> None:
        """Takes the answer to a heartbeat. One that was never sent in this session changes
        nothing."""
        sent = self._unacked.get(seq)
        if sent is None or self.renewed_at is None:
            return
        self.renewed_at = max(self.renewed_at, sent)
        for older in [s for s in self._unacked if s <= seq]:
            del self._unacked[older]

    def oldest_unacked(self) -> float | None:
        """Returns when the oldest heartbeat without an answer was sent."""
        return next(iter(self._unacked.values()), None)

    def expires_at(self, own: float = 0) -> float:
        """Returns when work must have stopped whose own lease is the given one."""
        if self.renewed_at is None:
            return 0
        end = _Grant(self.renewed_at, self.terms).expires_at(own)
        return end if self._previous is None else max(end, self._previous.expires_at(own))

    def valid(self, own: float, now: float) -> bool:
        """Reports whether work with that lease may be begun or go on."""
        return self.renewed_at is not None and now < self.expires_at(own)
