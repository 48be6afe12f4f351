"""Tracks the attempts that an agent holds and their unacknowledged results."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Iterator
from typing import Any

from .attempt import AttemptState, Phase

# The agent starts no new handlers while the unacknowledged results in the outbox total at least
# this many bytes.
_MAX_OUTBOX_BYTES = 64 << 20

# The number of removed attempts to remember. If a remembered attempt is dispatched again, the
# agent recognizes the duplicate and does not run it.
_MAX_RECENT = 4096


class AttemptRegistry:
    """Holds each attempt from its dispatch until its result is acknowledged."""

    def __init__(self) -> None:
        self._newest: dict[int, AttemptState] = {}  # job ID to newest attempt; `previous` links to older ones
        self._recent: OrderedDict[tuple[int, int], None] = OrderedDict()
        self._last_outbox_seq = 0  # sequence number of the newest result
        self._outbox_bytes = 0  # total size of the results in the outbox

    def __bool__(self) -> bool:
        return bool(self._newest)

    def __iter__(self) -> Iterator[AttemptState]:
        """Yields all attempts. The caller may remove attempts while iterating."""
        for job in list(self._newest):
            yield from self.for_job(job)

    def for_job(self, job: int) -> Iterator[AttemptState]:
        """Yields the attempts of a job, newest first. The caller may remove them while
        iterating.
        """
        attempt = self._newest.get(job)
        while attempt is not None:
            older = attempt.previous
            yield attempt
            attempt = older

    def find(self, job: int, fence: int) -> AttemptState | None:
        return next((attempt for attempt in self.for_job(job) if attempt.fence == fence), None)

    def has_seen(self, job: int, fence: int) -> bool:
        """Reports whether the attempt is in the registry or was removed recently."""
        return (job, fence) in self._recent or self.find(job, fence) is not None

    def add(self, attempt: AttemptState) -> None:
        """Adds an attempt to the registry, where it becomes the newest attempt of its job."""
        attempt.previous, self._newest[attempt.id] = self._newest.get(attempt.id), attempt

    def add_result(self, attempt: AttemptState, result: bytes) -> None:
        """Adds the attempt's encoded result to the outbox."""
        self._last_outbox_seq += 1
        attempt.result, attempt.outbox_seq = result, self._last_outbox_seq
        attempt.retained_bytes = 512 + len(result) + (attempt.recent_output.cost if attempt.recent_output else 0)
        self._outbox_bytes += attempt.retained_bytes

    def remove(self, attempt: AttemptState) -> None:
        self._outbox_bytes -= attempt.retained_bytes
        attempt.retained_bytes = 0
        self._recent[attempt.id, attempt.fence] = None
        if len(self._recent) > _MAX_RECENT:
            self._recent.popitem(last=False)
        if self._newest.get(attempt.id) is attempt:
            if attempt.previous is None:
                del self._newest[attempt.id]
            else:
                self._newest[attempt.id] = attempt.previous
            return
        for newer in self.for_job(attempt.id):
            if newer.previous is attempt:
                newer.previous = attempt.previous

    @property
    def outbox_full(self) -> bool:
        """Whether the outbox has reached its size limit. No handler may start while the outbox
        is full.
        """
        return self._outbox_bytes >= _MAX_OUTBOX_BYTES

    def outbox(self) -> list[AttemptState]:
        """Returns the attempts with unacknowledged results, in the order in which they finished."""
        finished = [attempt for attempt in self if attempt.phase is Phase.FINISHED and not attempt.revoked]
        return sorted(finished, key=lambda attempt: attempt.outbox_seq)

    def attempt_lists(self) -> dict[str, Any]:
        """Returns the two attempt lists for a heartbeat or hello message.

        "assigned" lists the queued and running attempts. "outbox" lists the attempts whose
        results are unacknowledged.

        Once an unfinished attempt is missing from "assigned", the cluster may dispatch its job to
        another agent. So that a job does not run twice concurrently, an attempt stays in
        "assigned" while any of its code may run, even if it is revoked or its lease has expired.
        """
        assigned: list[dict[str, Any]] = []
        for attempt in self:
            if attempt.phase is Phase.QUEUED or (attempt.awaiting_worker and not attempt.revoked):
                assigned.append({**attempt.key, "waiting": True})
            elif attempt.phase is Phase.RUNNING:
                assigned.append(attempt.key)
        return {"assigned": assigned, "outbox": [attempt.key for attempt in self.outbox()]}
