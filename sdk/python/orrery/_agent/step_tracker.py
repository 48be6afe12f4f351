"""Records an attempt's durable steps in the cluster, and decides when to suspend the job."""

from __future__ import annotations

import asyncio
import math
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from .. import _text
from ..outcomes import Failure, StopReason
from . import clock, result
from .notifier import Notifier
from .pool import Pool
from .run import RESEND_INTERVAL, Run

# A job is suspended once it has had pending waits, and no running step, for a grace period. The
# durations are in seconds.
_SEQUENTIAL_GRACE = 0.05  # only the handler's own task or thread has used steps, or all its tasks are idle
_CONCURRENT_GRACE = 2.0  # leaves time for the code between the steps of other tasks or threads
_REPLAY_GRACE = 30.0  # the handler is still replaying its steps, and has not reached all its earlier waits
_MAX_UNSUSPENDED_WAIT = 1.0
_POLL_INTERVAL = 0.5


@dataclass
class _Step:
    """A step of any kind that is in progress."""

    handled: list[str] = field(default_factory=list)  # the failures that the handler had seen at the start
    started_at: float = field(default_factory=clock.now)
    acks: Notifier = field(default_factory=Notifier)
    expected: object = None  # the _subject of the acknowledgment that ends the current request
    request_seq: int = 0  # the first message of the current request
    sent_seq: int = 0
    acked_seq: int = 0
    position: int = -1  # the send queue position of the step's last message
    outcome: dict[str, Any] | None = None  # the first acknowledgment that was not pending
    wake_at: float | None = None  # set while the handler is blocked in a pending wait
    remaining: float = math.inf  # seconds, according to the last acknowledgment
    created: int = 0  # the number of children, according to the last acknowledgment
    child_failed: bool = False


def _subject(ack: dict[str, Any]) -> object:
    """Distinguishes the outcome of a child step, each page, and all other acknowledgments."""
    if "page" in ack:
        return "page", ack["page"].get("offset", 0)
    return "children" if "outcome" in ack else None


class StepTracker:
    """Serves the requests of worker.steps.Steps for one attempt."""

    def __init__(self, run: Run, pool: Pool, send: Callable[[int, dict[str, Any]], int]) -> None:
        self._run, self._pool, self._send = run, pool, send
        timeout_ms = run.message.get("timeout_ms") or math.inf
        self._deadline: float = (run.started_at or 0) + timeout_ms / 1000
        self._unreached = set(run.message.get("waits") or ())
        self._active: dict[str, _Step] = {}
        self._concurrent = self._idle = self._has_children = False
        self._handled: set[str] = set()  # child steps whose failures the handler has seen, and are not final
        self._timer: asyncio.TimerHandle | None = None
        self._ending: result.Outcome | None = None

    def close(self, outcome: result.Outcome | None) -> result.Outcome | None:
        """Returns the attempt's outcome, given the handler's outcome."""
        if self._timer is not None:
            self._timer.cancel()
        failed = outcome is not None and outcome.fields["outcome"] == "failed"
        branch_failed = self._run.stop_cause is StopReason.SUSPENDED and self._concurrent and failed
        if not branch_failed:  # a failure takes precedence over another branch's wait
            outcome = self._ending or outcome
        if outcome is not None and self._has_children:
            outcome.fields["has_children"] = True
        return outcome

    def handle_ack(self, ack: dict[str, Any]) -> None:
        step = self._active.get(ack.get("name", ""))
        if step is None or step.outcome is not None:
            return
        seq = ack.get("seq") or step.sent_seq
        if (ack.get("pending") or ack.get("reason")) and seq < step.request_seq:
            return
        if ack.get("pending"):
            step.acked_seq = max(step.acked_seq, seq)
            step.remaining = (ack.get("remaining_ms") or math.inf) / 1000
            step.created = ack.get("created", 0)
        elif ack.get("reason") or _subject(ack) == step.expected:
            step.outcome = ack
            if ack.get("seq") or step.acked_seq:  # a pushed outcome can precede the step's first message
                self._handled.difference_update(step.handled)
        step.acks.notify_all()

    # Requests from the handler.

    def reach(self, name: str, concurrent: bool, active: bool) -> None:
        """Registers a step. It is active if it needs the cluster, and finish() must then follow."""
        self._concurrent |= concurrent
        self._idle = False
        self._unreached.discard(name)
        if active:
            self._active[name] = _Step(sorted(self._handled))
        self._restart_grace_period()

    def note_idle(self) -> None:
        """Records that the handler can do nothing until an active step finishes."""
        self._idle = True
        if self._concurrent:
            self._restart_grace_period()

    async def confirm(self) -> None:
        """Acts as a barrier before a step runs.

        If the job was suspended just before the step, the worker receives the stop message before
        this reply, and does not run the step.
        """

    def finish(self, name: str) -> None:
        if self._active.pop(name).child_failed:
            self._handled.add(name)
        self._idle = False
        self._restart_grace_period()

    async def record(self, name: str, encoded: bytes) -> dict[str, Any]:
        """Records the "result" or "error" in a JSON object, and returns the acknowledgment."""
        step = self._resume(name)
        run_ms = result.seconds_to_ms(clock.now() - step.started_at)
        return await self._request(name, step, {**_text.decode_json(encoded), "run_ms": run_ms})

    async def wait(self, name: str, wait: dict[str, Any]) -> dict[str, Any]:
        """Polls a sleep or wait until it ends, and returns the acknowledgment."""
        step = self._active[name]
        while self._run.stop_cause is None:
            await self._exchange(name, step, {"wait": wait})
            if step.outcome is not None:
                return step.outcome
            await self._pause(step)
        raise asyncio.CancelledError

    async def create_children(self, name: str, children: dict[str, Any], offset: int, page: bytes) -> dict[str, Any]:
        """Sends a page of children. Returns the final acknowledgment, or the next page's offset as "created"."""
        step = self._resume(name)
        step.expected, self._has_children = "children", True
        request = {**children, "offset": offset, "jobs": _text.decode_json(page)}
        while step.outcome is None:
            if self._run.stop_cause is not None:
                raise asyncio.CancelledError
            await self._exchange(name, step, {"children": request})
            if step.outcome is not None:
                break
            if step.created >= children["count"]:
                request = {**children, "offset": step.created}
            elif step.created != request["offset"]:
                self._resume(name)
                return {"created": step.created}
            await self._pause(step)
        step.child_failed = bool(step.outcome.get("outcome", {}).get("error"))
        return step.outcome

    async def read(self, name: str, offset: int) -> list[dict[str, Any]]:
        """Returns at least one outcome of a map's children, from `offset` on, or ends the attempt."""
        step = self._resume(name)
        step.expected, step.outcome, step.handled = ("page", offset), None, []
        ack = await self._request(name, step, {"read": {"offset": offset}})
        if reason := ack.get("reason"):
            self.fail(f"the job's recorded steps cannot be read: {reason}", permanent=True)
        elif outcomes := ack["page"].get("outcomes"):
            return list(outcomes)
        else:  # a restore has removed them, so the handler must start again
            self._end(StopReason.SUSPENDED, result.Outcome({"outcome": "snoozed", "snooze_ms": 1000}))
        raise asyncio.CancelledError

    async def read_history(self, offset: int) -> list[dict[str, Any]]:
        """Like read(), but returns the job's finished steps."""
        self._active[""] = _Step()
        try:
            return await self.read("", offset)
        finally:
            self.finish("")

    async def settle(self, name: str) -> dict[str, Any] | None:
        """Returns the outcome of a cancelled wait, if any. A poll in flight can still consume a signal."""
        step = self._resume(name)
        if not await step.acks.wait_until(lambda: step.outcome or step.acked_seq >= step.sent_seq, RESEND_INTERVAL):
            self.fail(f"wait {name!r} may have received a signal before it was cancelled", permanent=False)
        return step.outcome

    def fail(self, message: str, permanent: bool) -> None:
        self._end(StopReason.STEP_FAILED, result.build_outcome(None, Failure(message, permanent=permanent), None, ""))

    def _resume(self, name: str) -> _Step:
        self._active[name].wake_at = None
        self._restart_grace_period()
        return self._active[name]

    async def _pause(self, step: _Step) -> None:
        """Waits until a pending step's next poll is due or its outcome arrives. The job may be suspended."""
        # After a restore, the cluster can remove the deadline so that the job is suspended.
        if step.wake_at is None or (math.isinf(step.remaining) and not math.isinf(step.wake_at)):
            step.wake_at = clock.now() + step.remaining
            self._restart_grace_period()
        await step.acks.wait_until(lambda: step.outcome, min(step.remaining, _POLL_INTERVAL))

    async def _request(self, name: str, step: _Step, fields: dict[str, Any]) -> dict[str, Any]:
        while step.outcome is None:
            await self._exchange(name, step, fields)
        return step.outcome

    async def _exchange(self, name: str, step: _Step, fields: dict[str, Any]) -> None:
        """Sends a step message repeatedly until it is acknowledged or the handler must stop."""
        first = step.request_seq = step.sent_seq + 1
        if step.handled:
            fields = {**fields, "handled": step.handled}
        while True:
            step.sent_seq += 1
            step.position = self._send(step.position, {"name": name, "seq": step.sent_seq, **fields})
            if await step.acks.wait_until(lambda: step.outcome or step.acked_seq >= first, RESEND_INTERVAL):
                return
            if self._run.stop_cause is not None:
                raise asyncio.CancelledError

    # Suspension.

    def _restart_grace_period(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        if self._active and all(step.wake_at is not None for step in self._active.values()):
            busy = self._concurrent and not self._idle
            grace = _REPLAY_GRACE if self._unreached else _CONCURRENT_GRACE if busy else _SEQUENTIAL_GRACE
            self._timer = asyncio.get_running_loop().call_later(self._limit_by_timeout(grace), self._suspend)

    def _limit_by_timeout(self, delay: float) -> float:
        return min(delay, (self._deadline - clock.now()) / 2)

    def _suspend(self) -> None:
        """Suspends the job, unless a wait is about to end and restart the grace period."""
        soon = clock.now() + self._limit_by_timeout(_MAX_UNSUSPENDED_WAIT)
        if all(step.outcome is None and (step.wake_at or 0) > soon for step in self._active.values()):
            self._end(StopReason.SUSPENDED, result.Outcome({"outcome": "snoozed", "waits": sorted(self._active)}))

    def _end(self, cause: StopReason, outcome: result.Outcome | None) -> None:
        if self._run.stop_cause is None:
            self._ending = outcome
            self._pool.unwind(self._run, cause)
