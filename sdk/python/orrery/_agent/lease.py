"""Tracks how long the agent may keep running jobs without contact with the leader.

All times are in seconds, as returned by clock.now().

When a heartbeat is acknowledged, the agent restarts its lease from the time that it sent the
heartbeat. The leader restarts its own timer later, after the heartbeat arrives. The lease
therefore never lasts longer on the agent than on the leader.
"""

from __future__ import annotations

from typing import Any, NamedTuple

# The maximum number of unacknowledged heartbeats to track. Beyond this number, the oldest
# heartbeat is discarded, and a late acknowledgment for it does not renew the lease.
_MAX_UNACKED = 64


class LeaseTerms(NamedTuple):
    """The lease parameters from a welcome message, in seconds."""

    duration: float
    margin: float
    heartbeat_interval: float

    @property
    def stop_grace(self) -> float:
        """How long a handler may clean up after its lease expires. The rest of the margin is for killing it."""
        return min(self.margin, self.duration / 2) / 2

    @classmethod
    def from_welcome(cls, welcome: dict[str, Any]) -> LeaseTerms:
        length = ms_to_seconds(welcome.get("lease_ms"))
        # If the welcome has no heartbeat interval, use a default. An interval of zero would send
        # heartbeats in a tight loop.
        heartbeat = ms_to_seconds(welcome.get("heartbeat_ms")) or max(length / 3, 0.1)
        return cls(length, ms_to_seconds(welcome.get("margin_ms")), heartbeat)


def ms_to_seconds(ms: int | None) -> float:
    """Converts a protocol duration to seconds. Missing and negative values become zero."""
    return max(ms or 0, 0) / 1000


class _Grant(NamedTuple):
    start: float
    terms: LeaseTerms

    def expires_at(self, job_lease: float) -> float:
        length = max(job_lease, self.terms.duration)
        return self.start + length - min(self.terms.margin, length / 2)


class Lease:
    """The agent's lease. It is invalid until the first welcome message."""

    def __init__(self) -> None:
        self.terms = LeaseTerms(0, 0, 0)
        # The time at which the last heartbeat or hello was sent.
        self.last_sent_at = 0.0
        # The send time of the most recently acknowledged heartbeat or hello.
        self.renewed_at: float | None = None
        # The previous lease, saved when a welcome message shortens the lease duration. Jobs may
        # keep running until this longer lease expires.
        self._previous: _Grant | None = None
        self._seq = 0
        self._unacked: dict[int, float] = {}

    def renew(self, terms: LeaseTerms, sent: float) -> None:
        """Renews the lease for a new session.

        The `sent` argument is the time at which the hello message was sent.
        """
        self.terms, self.last_sent_at = terms, sent
        self._unacked.clear()
        self.renewed_at = sent if self.renewed_at is None else max(self.renewed_at, sent)

    def update_terms(self, terms: LeaseTerms) -> None:
        """Applies the terms of a later welcome on the same connection.

        The node sends another welcome when the leader or the lease setting changes. Such a
        welcome does not renew the lease.

        Unacknowledged heartbeats are discarded, because a new leader may never acknowledge
        them. If the new lease duration is shorter, the current lease stays valid until it
        expires. The shorter duration applies from the next acknowledged heartbeat.
        """
        if self.renewed_at is not None and terms.duration < self.terms.duration:
            current = _Grant(self.renewed_at, self.terms)
            if self._previous is None or current.expires_at(0) > self._previous.expires_at(0):
                self._previous = current
        self.terms = terms
        self._unacked.clear()

    def record_heartbeat(self, now: float) -> int:
        """Records a heartbeat that is about to be sent and returns its sequence number."""
        self._seq += 1
        if len(self._unacked) == _MAX_UNACKED:
            del self._unacked[next(iter(self._unacked))]
        self._unacked[self._seq] = self.last_sent_at = now
        return self._seq

    def handle_ack(self, seq: int) -> None:
        """Renews the lease from an acknowledged heartbeat. Unknown sequence numbers are ignored."""
        sent = self._unacked.get(seq)
        if sent is None or self.renewed_at is None:
            return
        self.renewed_at = max(self.renewed_at, sent)
        for older in [s for s in self._unacked if s <= seq]:
            del self._unacked[older]

    def oldest_unacked(self) -> float | None:
        """Returns when the oldest unacknowledged heartbeat was sent, or None."""
        return next(iter(self._unacked.values()), None)

    def expires_at(self, job_lease: float = 0) -> float:
        """Returns the time by which a job must stop.

        The `job_lease` argument is the job's own lease duration in seconds, or 0 if it has
        none.
        """
        if self.renewed_at is None:
            return 0
        end = _Grant(self.renewed_at, self.terms).expires_at(job_lease)
        return end if self._previous is None else max(end, self._previous.expires_at(job_lease))

    def valid(self, job_lease: float, now: float) -> bool:
        """Reports whether a job's lease is still valid, so that the job may start or keep
        running.

        `job_lease` is the job's own lease duration in seconds, or 0 if it has none.
        """
        return self.renewed_at is not None and now < self.expires_at(job_lease)
