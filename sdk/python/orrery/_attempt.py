"""One attempt of a job that this agent holds."""

from __future__ import annotations

import asyncio
import base64
import enum
from datetime import datetime, timezone
from typing import TYPE_CHECKING, Any

from . import _text
from ._lease import seconds
from ._lines import MAX_PROGRESS, Kept, LineBuffer
from ._output import WINDOW, Part
from .job import Job
from .outcomes import Stop

if TYPE_CHECKING:
    from ._executor import Executor
    from ._run import Run


class Phase(enum.Enum):
    WAITING = enum.auto()  # in the agent's own queue
    RUNNING = enum.auto()  # has a handler that has not returned, whatever it was told
    ENDED = enum.auto()  # the result may wait for its acknowledgement


class Held:
    """An attempt, from the dispatch to the acknowledgement of its result. The executor's lock
    guards it."""

    def __init__(self, dispatch: dict[str, Any], executor: Executor, kept: Kept, came: float) -> None:
        self._executor = executor
        self.id: int = dispatch["job"]
        self.fence: int = dispatch["fence"]
        self.key = {"job": self.id, "fence": self.fence}
        self.lease = seconds(dispatch.get("lease_ms"))  # the job's own; zero is the session's
        self.job = job_of(dispatch, self)
        self.phase = Phase.WAITING
        self.run: Run | None = None
        self.came, self.started = came, 0.0
        # When it is too late for the handler to begin; None is never.
        self.start_by: float | None = None
        self.start_sent = self.lease_lost = False
        # Since when nothing more is reported about the attempt; None while it is the agent's.
        self.revoked_at: float | None = None
        # The newest of the other attempts of the same job that are still here, and the one that
        # waits for the end of this one.
        self.older: Held | None = None
        self.successor: Held | None = None
        # The message, its place in the outbox, and when it was last given to a connection.
        self.result = b""
        self.order, self.sent_at = 0, 0.0
        self.kept = 0  # what it counts in the outbox, in bytes
        self.lines = LineBuffer(kept)
        # How long its output is so far, and how much more may be sent over this connection, in bytes.
        self.sent, self.credit = 0, WINDOW
        self.saving = asyncio.Lock()  # one checkpoint is under way at a time
        self.checkpoint_seq = 0
        # The answer to the last checkpoint: its reason, "" when it is recorded, None before.
        self.checkpoint_answer: str | None = None

    @property
    def revoked(self) -> bool:
        return self.revoked_at is not None

    # What follows implements job.Told.

    @property
    def why(self) -> Stop | None:
        return self.run.why if self.run else None

    def say(self, level: str, text: str) -> None:
        self._executor.say(self, level, text)

    def report(self, progress: dict[str, Any]) -> None:
        progress["message"] = _text.clip(progress["message"], MAX_PROGRESS)
        self._executor.report(self, progress)

    @property
    def crowded(self) -> bool:
        return self._executor.crowded(self)

    async def room(self) -> None:
        await self._executor.until(lambda: not self._executor.crowded(self))

    async def save(self, data: bytes) -> None:
        await self._executor.save(self, data)

    async def send(self, part: Any) -> None:
        """Sends output as soon as there is credit. Without a connection it is missing for who follows later."""
        e, encoded = self._executor, Part.of(part)
        if not e.linked or self.revoked:
            await asyncio.sleep(0)  # a handler that only sends can still be stopped
        await e.until(lambda: self.credit > 0 or self.revoked)
        with e.lock:
            if e.linked and encoded.length and self.phase is Phase.RUNNING and not self.revoked:
                self.credit -= encoded.cost
                e.out.send_encoded(encoded.chunk(**self.key, at=self.sent, log_seq=self.lines.seq))
            self.sent += encoded.length

    async def read(self) -> list[Any]:
        """Returns nothing: only calls have input."""
        return []


def payload_of(message: dict[str, Any]) -> Any:
    """Returns a JSON value, bytes, or None."""
    raw = message.get("payload_bytes")
    return base64.b64decode(raw) if raw else message.get("payload")


def moment(ms: int | None) -> datetime | None:
    return datetime.fromtimestamp(ms / 1000, timezone.utc) if ms else None


def job_of(d: dict[str, Any], told: Held) -> Job:
    """Returns the job of a dispatch as its handler sees it."""
    saved = d.get("checkpoint")
    return Job(
        type=d["type"],
        payload=payload_of(d),
        id=d["job"],
        fence=d["fence"],
        queue=d.get("queue", ""),
        attempt=d.get("attempt", 1),
        max_attempts=d.get("max_attempts", 1),
        snoozed=d.get("snoozed", 0),
        priority=d.get("priority", 0),
        saved=base64.b64decode(saved) if saved else None,
        created_at=moment(d.get("created_at_ms")) or datetime.fromtimestamp(0, timezone.utc),
        timeout=seconds(d.get("timeout_ms")),
        metadata=d.get("metadata") or {},
        tags=d.get("tags") or [],
        correlation_id=d.get("correlation_id", ""),
        traceparent=d.get("traceparent", ""),
        schedule=d.get("schedule", ""),
        tick=moment(d.get("tick_ms")),
        batch=d.get("batch", 0),
        callback_of=d.get("callback_of", 0),
        _told=told,
    )
