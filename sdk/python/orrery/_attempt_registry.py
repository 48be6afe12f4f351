"""Which attempts an agent has."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Iterator
from typing import Any

from . import _clock
from ._attempt import AttemptState, Phase

# No handler begins while the results in the outbox keep more, in bytes.
_MAX_OUTBOX_BYTES = 64 << 20

# How many attempts are remembered that were forgotten, so that a dispatch that comes twice doesn't run
# twice.
_MAX_RECENT = 4096


class AttemptRegistry:
    """Has each attempt from its dispatch to the acknowledgement of its result. The executor's lock guards it."""

    def __init__(self) -> None:
        self._newest: dict[int, AttemptState] = {}  # of each job; it links to the older ones
        self._recent: OrderedDict[tuple[int, int], None] = OrderedDict()
        self._last_outbox_seq = 0  # how many there have been
        self._outbox_bytes = 0  # what those in the outbox keep

    def __bool__(self) -> bool:
        return bool(self._newest)

    def __iter__(self) -> Iterator[AttemptState]:
        """Yields all attempts. They may be removed meanwhile."""
        for job in list(self._newest):
            yield from self.for_job(job)

    def for_job(self, job: int) -> Iterator[AttemptState]:
        """Yields the attempts of a job, the newest first. They may be removed meanwhile."""
        at = self._newest.get(job)
        while at is not None:
            older = at.previous
            yield at
            at = older

    def find(self, job: int, fence: int) -> AttemptState | None:
        return next((at for at in self.for_job(job) if at.fence == fence), None)

    def has_seen(self, job: int, fence: int) -> bool:
        """Reports whether an attempt is here, or was."""
        return (job, fence) in self._recent or self.find(job, fence) is not None

    def add(self, at: AttemptState) -> None:
        """Adds the newest attempt of a job."""
        at.previous, self._newest[at.id] = self._newest.get(at.id), at

    def add_result(self, at: AttemptState, result: bytes) -> None:
        """Puts a result into the outbox."""
        self._last_outbox_seq += 1
        at.result, at.outbox_seq, at.retained_bytes = result, self._last_outbox_seq, 512 + len(result)
        self._outbox_bytes += at.retained_bytes

    def remove(self, at: AttemptState) -> None:
        self._outbox_bytes -= at.retained_bytes
        at.retained_bytes = 0
        self._recent[at.id, at.fence] = None
        if len(self._recent) > _MAX_RECENT:
            self._recent.popitem(last=False)
        if self._newest.get(at.id) is at:
            if at.previous is None:
                del self._newest[at.id]
            else:
                self._newest[at.id] = at.previous
            return
        for newer in self.for_job(at.id):
            if newer.previous is at:
                newer.previous = at.previous

    @property
    def outbox_full(self) -> bool:
        """Whether the outbox keeps so much that nothing may begin."""
        return self._outbox_bytes >= _MAX_OUTBOX_BYTES

    def outbox(self) -> list[AttemptState]:
        """Returns the attempts whose results are not acknowledged, in the order of these."""
        ended = [at for at in self if at.phase is Phase.FINISHED and not at.revoked]
        return sorted(ended, key=lambda at: at.outbox_seq)

    def attempt_lists(self, margin: float) -> dict[str, Any]:
        """Returns everything that the agent has, as heartbeats and hellos say it.

        A revoked attempt is listed until its handler has returned, because the cluster may give it to
        another agent after that; but no longer than the lease's margin, or a handler that ignores its end
        would keep the job for ever. One that has lost its lease is listed too, so that nobody else gets it
        before."""
        held: list[dict[str, Any]] = []
        for at in self:
            if at.phase is Phase.QUEUED:
                held.append({**at.key, "waiting": True})
            elif at.phase is Phase.RUNNING and (at.revoked_at is None or _clock.now() - at.revoked_at < margin):
                held.append(at.key)
        return {"held": held, "outbox": [at.key for at in self.outbox()]}
