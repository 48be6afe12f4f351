"""Heartbeats, and everything else of an agent that depends on time."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from . import _clock
from ._attempt import Held, Phase
from ._executor import Executor
from ._lease import Terms
from ._log import log

# All of these are in seconds.
_START_AFTER = 1.0  # how long an attempt runs before the cluster is told
# How long an attempt waits for a free slot before it is handed back, and all of them once no
# handler has begun for so long. The cluster sends more than there are slots while jobs are short;
# when they turn out to be long, another agent may be idle.
_HAND_BACK_AFTER = 2.0
_TICK = 0.1  # between two ticks while there is work
_RESEND_AFTER = 5.0  # the least time that sent lines wait for their acknowledgement
_SOON = 0.2  # the least time between heartbeats that are sent early
_DOUBT = 0.3  # how long the agent still listens after an answer was found to be missing

# How many ticks without work there are before the next one waits for the next heartbeat.
_IDLE_TICKS = 20

_MOST_GAUGES = 64


class Due(NamedTuple):
    """What a tick leaves to be done."""

    heartbeat: bool
    silent: bool  # the node seems to be gone
    wait: float  # to the next tick; infinite while there is nothing at all to do


class Heartbeats:
    """Is used by the thread of the connection only."""

    def __init__(self, executor: Executor, gauges: Callable[[], Mapping[str, float]] | None) -> None:
        self._e = executor
        self._gauges = gauges
        self._now = False  # one is due at once
        self._idle = 0  # ticks without work
        self._doubt: float | None = None  # since when an answer is missing

    def tick(self) -> Due:
        """Does what is due for each attempt, and returns what else is."""
        e = self._e
        with e.lock:
            e.asleep = False
            now = _clock.now()
            attempts = list(e.holdings)
            for at in attempts:
                if at.phase is Phase.RUNNING:
                    self._watch(at, now)
                elif at.phase is Phase.ENDED:
                    self._repeat(at, now)
            if e.linked and e.queue:
                e.fill()
                self._unstick(now)
            self._idle = 0 if attempts else self._idle + 1
            return self._plan(now)

    def _repeat(self, at: Held, now: float) -> None:
        """Sends a result again whose answer may have been lost with a leader. Because of the fence a
        result that is sent twice counts once."""
        if self._e.linked and now - at.sent_at > max(2 * self._e.lease.terms.heartbeat, 1):
            at.sent_at = now
            at.lines.resend()
            self._e.out.report(at)

    def _watch(self, at: Held, now: float) -> None:
        """Checks the lease of a running attempt, and reports its start, progress and logs."""
        e = self._e
        if not at.lease_lost and not e.lease.valid(at.lease, now):
            e.lose(at)
        ran = now - at.started
        if e.linked and not at.start_sent and ran >= _START_AFTER and not at.revoked:
            at.start_sent = True
            e.out.send("start", **at.key, running_ms=int(ran * 1000))
        if e.linked:
            at.lines.resend(max(2 * e.lease.terms.heartbeat, _RESEND_AFTER))
        e.out.touch(at)

    def _unstick(self, now: float) -> None:
        """Hands back what waits for long while nothing can begin."""
        e = self._e
        if e.full:
            reason = "every slot has been taken for long"
        elif e.holdings.full:
            reason = "too many results wait to be recorded"
        else:
            return
        if e.lease.valid(0, now):
            every = now - e.last_begun >= _HAND_BACK_AFTER
            e.hand_back(reason, lambda at: at in e.queue and (every or now - at.came >= _HAND_BACK_AFTER))

    def _plan(self, now: float) -> Due:
        """Decides whether a heartbeat is due, and when the next tick comes."""
        e, wait, heartbeat, silent = self._e, math.inf, False, False
        if e.linked:
            pace, since = e.lease.terms.heartbeat, now - e.lease.last
            heartbeat = since >= pace or self._now or (e.soon and since >= _SOON)
            wait = pace if heartbeat else pace - since
            sent = e.lease.unanswered()
            silent = self._silent(now, sent is not None and now - sent >= max(pace, 1))
        if self._idle < _IDLE_TICKS or e.soon or self._doubt is not None:
            wait = min(wait, _TICK, max(e.lease.terms.margin / 4, 0.01))
        else:
            e.asleep = True
        return Due(heartbeat, silent, wait)

    def _silent(self, now: float, missing: bool) -> bool:
        """Reports whether an answer is missing for long enough to give the connection up. This process
        may have stood still itself: then the answer is there, and about to be read."""
        if not missing:
            self._doubt = None
            return False
        if self._doubt is None:
            self._doubt = now
        return now - self._doubt >= _DOUBT

    def send(self) -> None:
        """Sends a heartbeat."""
        gauges = self._read_gauges()
        e = self._e
        with e.lock:
            if not e.linked:
                return
            self._now = e.soon = False
            # The time is taken before the message is sent: the lease may be longer than the agent
            # believes, but never shorter.
            seq = e.lease.send(_clock.now())
            e.out.send("heartbeat", seq=seq, **e.lists(), gauges=gauges)

    def _read_gauges(self) -> dict[str, float]:
        if self._gauges is None:
            return {}
        try:
            every = [(name, float(value)) for name, value in self._gauges().items()]
        except Exception:
            log.exception("the gauges cannot be read")
            return {}
        return dict([(name, value) for name, value in every if math.isfinite(value)][:_MOST_GAUGES])

    def answered(self, beat: dict[str, Any]) -> None:
        """Handles the leader's answer to a heartbeat."""
        e = self._e
        e.seen = max(e.seen, beat.get("number", 0))
        e.drop(beat.get("drop") or ())  # before any of them can begin
        if not e.lease.valid(0, now := _clock.now()):
            e.last_begun = now  # nothing could begin until now, however many slots were free
        e.lease.answered(beat.get("seq", 0))
        e.fill()

    def welcome(self, w: dict[str, Any], sent: float) -> None:
        """Begins a session whose hello was sent at the given time."""
        e = self._e
        with e.lock:
            e.seen = max(e.seen, w.get("number", 0))
            e.drop(w.get("drop") or ())
            e.lease.renew(Terms.of(w), sent)
            e.linked, e.soon = True, False
            self._now = True  # the leader waits for what a heartbeat over this connection lists
            e.out.begin(self._resend_all())
            if e.draining:
                e.out.send("drain")
            e.fill()
            e.wake()

    def welcome_again(self, w: dict[str, Any]) -> None:
        """Handles the welcome of a new leader on the same connection. It may not know what the old one
        was told."""
        e = self._e
        e.seen = max(e.seen, w.get("number", 0))
        e.drop(w.get("drop") or ())
        e.lease.again(Terms.of(w))
        e.out.again(self._resend_all())
        e.fill()
        e.heartbeat_soon()

    def _resend_all(self) -> list[Held]:
        """Has everything reported again that the leader may not know, and returns the outbox."""
        for at in self._e.holdings:
            at.start_sent = False
            at.lines.resend()
            self._e.out.touch(at)
        outbox = self._e.holdings.outbox()
        for at in outbox:
            at.sent_at = _clock.now()
        return outbox
