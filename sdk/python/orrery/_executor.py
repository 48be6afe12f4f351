"""Executes attempts, from the dispatch to the acknowledgement of the result."""

from __future__ import annotations

import asyncio
import base64
import threading
from collections import OrderedDict
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from . import _clock, _result
from ._attempt import Held, Phase
from ._bell import Bell
from ._holdings import Holdings
from ._lease import Lease, seconds
from ._lines import Kept
from ._log import log
from ._outgoing import Outgoing
from ._output import WINDOW
from ._run import Handler, Run, Runner
from ._within import within
from .outcomes import Stop

# After how many seconds without an answer a checkpoint is sent again: it may have been lost with
# a connection or a leader.
_SAVE_AGAIN = 1.0


class Executor:
    """Runs as many attempts at once as there are slots, and keeps the rest in the order in which
    they came. Its methods may be called by any thread; those that begin with _ want the lock."""

    def __init__(
        self,
        handlers: Mapping[str, Handler],
        slots: int,
        runner: Runner,
        wake_writer: Callable[[], None],
        wake_ticks: Callable[[], None],
    ) -> None:
        self.lock = threading.RLock()
        self.out = Outgoing(wake_writer)
        self.lease = Lease()
        self.holdings = Holdings()
        # The greatest number that a node has sent, over all connections.
        self.seen = 0
        # True between a welcome and the loss of that connection.
        self.linked = False
        # No dispatch is accepted, and no handler begins any more.
        self.draining = self.closed = False
        self.running = 0
        self.last_begun = 0.0  # when a handler was last begun
        self.queue: OrderedDict[Held, None] = OrderedDict()
        # Ticks come with heartbeats only: new work wakes them.
        self.asleep = False
        # A heartbeat is wanted before its time.
        self.soon = False
        self._handlers = handlers
        self._slots = slots
        self._runner = runner
        self.wake = wake_ticks
        self._lines = Kept()
        self._changes = Bell(runner.loop)

    # Dispatches.

    def accept(self, d: dict[str, Any]) -> None:
        """Takes a dispatch. One that is here already is acknowledged again and otherwise ignored."""
        self.seen = max(self.seen, d.get("number", 0))
        job, fence = d["job"], d["fence"]
        if self.holdings.knows(job, fence):
            self.out.send("ack", job=job, fence=fence)
            return
        if any(at.fence > fence for at in self.holdings.of(job)):
            return  # overtaken by a newer attempt
        if self.draining or self.closed:
            self.out.send("reject", job=job, fence=fence, reason="the agent is draining")
            return
        if d["type"] not in self._handlers:
            reason = f"the agent has no handler for the type {d['type']!r}"
            self.out.send("reject", job=job, fence=fence, reason=reason)
            return
        at = Held(d, self, self._lines, _clock.now())
        if (within := d.get("start_within_ms")) and self.lease.base is not None:
            at.start_by = self.lease.base + seconds(within)
        # The cluster has given up on every older attempt. One whose handler still runs has to end
        # first: a job is never executed twice at the same time.
        ahead = None
        for old in self.holdings.of(job):
            if old.phase is Phase.RUNNING:
                ahead = old
            if old.phase is not Phase.ENDED:
                self._revoke(old)
        self.holdings.add(at)
        self.out.send("ack", **at.key)
        if ahead is not None:
            ahead.successor = at
            return
        self.queue[at] = None
        self.fill()

    def fill(self) -> None:
        """Begins what can be begun."""
        runs: list[Run] = []
        while not self.full and (at := self._begin()) is not None:
            runs.append(self._run(at))
        self._runner.start(runs)

    def _begin(self) -> Held | None:
        """Takes the next attempt out of the queue, None when none may begin. An attempt whose lease may
        have ended, as after a pause of the process or a lost connection, stays in the queue until the
        answer to a heartbeat says that it is still this agent's."""
        while not (self.closed or self.holdings.full) and self.queue:
            now = _clock.now()
            for at in self.queue:
                late = at.start_by is not None and now > at.start_by
                # What is late is handed back, which takes a connection.
                if self.lease.valid(at.lease, now) and (self.linked or not late):
                    break
            else:
                self.heartbeat_soon()
                return None
            del self.queue[at]
            if late:
                # This process stood still, or the node did: others may have begun at the rate of this
                # job since.
                self._reject(at, "it came too late for its rate")
                continue
            at.phase, at.started = Phase.RUNNING, now
            self.last_begun = now
            self.running += 1
            if self.asleep:
                self.asleep = False
                self.wake()
            return at
        return None

    def _run(self, at: Held) -> Run:
        at.run = Run(self._handlers[at.job.type], at.job, lambda value, error: self._finish(at, value, error))
        return at.run

    def _finish(self, at: Held, value: Any, error: BaseException | None) -> None:
        """Ends an attempt whose handler has returned. It is called on the program's event loop."""
        assert at.run is not None
        outcome = _result.conclude(value, error, at.run.why, at.run.reason)
        with self.lock:
            at.lines.close()
            self.running -= 1
            successor, at.successor = at.successor, None
            self._complete(at, outcome)
            if successor is not None:
                self.queue[successor] = None
                self.queue.move_to_end(successor, last=False)
            self.fill()

    def _complete(self, at: Held, outcome: _result.Outcome | None) -> None:
        """Puts the result into the outbox. Without one the attempt is forgotten; what its handler
        logged is still sent, unless the attempt was dropped."""
        at.phase = Phase.ENDED
        del at.job  # a result may wait for long, and needs no payload
        if at.revoked:
            self._revoke(at)
            self.heartbeat_soon()  # the cluster may wait for its end
        elif outcome is None:
            self._forget(at)
            self.heartbeat_soon()  # it no longer lists the attempt
        else:
            if at.lines.seq:
                outcome.fields["log_seq"] = at.lines.seq
            if at.sent:
                outcome.fields["sent"] = at.sent
            self.holdings.complete(at, outcome.message("result", at.key))
            at.sent_at = _clock.now()
            self.out.report(at)
        self._changes.ring()

    # What nodes say.

    def acknowledge(self, ack: dict[str, Any]) -> None:
        """Forgets a result that was recorded or refused."""
        at = self.holdings.find(ack["job"], ack["fence"])
        if at is None or at.phase is not Phase.ENDED:
            return
        if not ack.get("accepted"):
            log.info("result refused: job %d, fence %d: %s", at.id, at.fence, ack.get("reason"))
        full = self.holdings.full
        self._forget(at)
        self._changes.ring()
        if full and not self.holdings.full:
            self.fill()

    def logged(self, ack: dict[str, Any]) -> None:
        """Forgets lines that are recorded, and sends the missing ones again."""
        at = self.holdings.find(ack["job"], ack["fence"])
        if at is None:
            return
        resend = bool(ack.get("resend"))
        at.lines.acknowledge(ack["seq"], resend)
        self.out.touch(at)
        if resend and self.linked and at.result:
            at.sent_at = _clock.now()
            self.out.report(at)

    def saved(self, ack: dict[str, Any]) -> None:
        """Takes the answer to a checkpoint."""
        at = self.holdings.find(ack["job"], ack["fence"])
        if at is not None and ack["seq"] == at.checkpoint_seq:
            at.checkpoint_answer = ack.get("reason", "")
            self._changes.ring()

    def allow(self, credit: dict[str, Any]) -> None:
        """Gives an attempt new credit for its output."""
        if (at := self.holdings.find(credit["job"], credit["fence"])) is not None:
            at.credit += credit.get("bytes", 0)
            self._changes.ring()

    def cancel(self, c: dict[str, Any]) -> None:
        """Stops an attempt, as the cluster wants."""
        at = self.holdings.find(c["job"], c["fence"])
        if at is None:
            return
        if c.get("drop"):
            self._revoke(at)
            self._changes.ring()
        elif at.phase is Phase.RUNNING:
            self.stop(at, Stop.CANCELLED, c.get("reason", ""))
        elif at.phase is Phase.WAITING:
            self._unqueue(at)
            self._complete(at, _result.cancelled(c.get("reason", "")))

    def drop(self, held: Iterable[dict[str, Any]]) -> None:
        """Revokes attempts that the leader has given to others."""
        for one in held:
            if (at := self.holdings.find(one["job"], one["fence"])) is not None:
                self._revoke(at)
        self._changes.ring()

    # What handlers say.

    def say(self, at: Held, level: str, text: str) -> None:
        with self.lock:
            at.lines.add(level, text)
            self.out.touch(at)

    def report(self, at: Held, progress: dict[str, Any]) -> None:
        with self.lock:
            at.lines.progress({name: value for name, value in progress.items() if value})
            if at.lines.paced():
                self.out.touch(at)

    def crowded(self, at: Held) -> bool:
        """Whether a handler should wait with more lines: not when waiting is useless."""
        return at.lines.full and self.linked

    def written(self) -> None:
        """Is called after each frame: there is room for more lines."""
        with self.lock:
            self._changes.ring()

    async def save(self, at: Held, data: bytes) -> None:
        """Stores a checkpoint."""
        encoded = base64.b64encode(data).decode()
        async with at.saving:
            at.checkpoint_answer, at.checkpoint_seq = None, at.checkpoint_seq + 1
            while at.checkpoint_answer is None:
                with self.lock:
                    self.out.send("checkpoint", **at.key, seq=at.checkpoint_seq, data=encoded)
                try:
                    await within(_SAVE_AGAIN, self.until(lambda: at.checkpoint_answer is not None))
                except asyncio.TimeoutError:
                    pass
            if at.checkpoint_answer:
                raise ValueError(f"the checkpoint was refused: {at.checkpoint_answer}")

    async def until(self, condition: Callable[[], bool]) -> None:
        """Waits on the program's event loop until something is so."""
        while True:
            with self.lock:
                if condition():
                    return
                change = self._changes.next()
            await change

    # Ends of attempts.

    def _revoke(self, at: Held) -> None:
        """Makes the agent report nothing more about an attempt. It stops the handler if it runs; an
        attempt whose handler doesn't run is forgotten."""
        if at.revoked_at is None:
            at.revoked_at = _clock.now()
            if at.phase is Phase.RUNNING:
                self.stop(at, Stop.DROPPED)
        if at.phase is Phase.RUNNING:
            return
        if at.phase is Phase.WAITING:
            self._unqueue(at)
        at.lines.detach(again=True)  # a moment after the end lines are still taken
        self._forget(at)

    def lose(self, at: Held) -> None:
        """Stops a handler whose lease has ended."""
        at.lease_lost = True
        log.warning("lease lost; the attempt is told to stop: job %d, fence %d", at.id, at.fence)
        self.stop(at, Stop.LEASE_LOST)

    def _reject(self, at: Held, reason: str) -> None:
        """Hands an attempt back that has not begun."""
        self.out.send("reject", **at.key, reason=reason)
        self._revoke(at)

    def hand_back(self, reason: str, which: Callable[[Held], bool] = lambda _: True) -> None:
        """Rejects the chosen attempts, if they have not begun."""
        for at in [at for at in self.holdings if at.phase is Phase.WAITING and which(at)]:
            self._reject(at, reason)

    def _unqueue(self, at: Held) -> None:
        """Takes a waiting attempt out of the queue, or from behind the one that has to end before it."""
        self.queue.pop(at, None)
        for old in self.holdings.of(at.id):
            if old.successor is at:
                old.successor = None

    def _forget(self, at: Held) -> None:
        at.phase = Phase.ENDED
        at.lines.detach(again=False)
        self.out.touch(at)
        self.holdings.remove(at)

    def stop(self, at: Held, why: Stop, reason: str = "") -> None:
        """Tells the handler of an attempt to stop."""
        if at.run is not None:
            self._runner.stop(at.run, why, reason)

    def drain(self, reason: str) -> None:
        """Accepts no more dispatches, and hands back the attempts that have not begun."""
        with self.lock:
            if not self.draining:
                self.draining = True
                self.out.send("drain", reason=reason)
                self.hand_back("the agent is draining")
                self._changes.ring()

    def abort(self) -> None:
        """Tells every handler to stop, and begins nothing any more."""
        with self.lock:
            self.closed = True
            for at in self.holdings:
                if at.phase is Phase.RUNNING:
                    self.stop(at, Stop.SHUTDOWN)

    def unlink(self) -> None:
        """Ends the session. Handlers go on until their lease ends."""
        with self.lock:
            self.linked = False
            self.out.end()
            for at in self.holdings:
                at.credit = WINDOW
            self._changes.ring()
            self.wake()

    # Looking.

    @property
    def full(self) -> bool:
        return self.running >= self._slots

    @property
    def delivered(self) -> bool:
        """Whether every result has been acknowledged, or there is no connection."""
        return not self.linked or not self.holdings.outbox()

    def lists(self) -> dict[str, Any]:
        """Returns everything that the agent has, together with the number up to which it has seen
        dispatches."""
        return {**self.holdings.lists(self.lease.terms.margin), "seen": self.seen}

    def heartbeat_soon(self) -> None:
        """Asks for a heartbeat before its time."""
        if not self.soon:
            self.soon = True
            self.wake()
