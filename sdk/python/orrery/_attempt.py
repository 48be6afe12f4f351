"""One attempt of a job that this agent holds."""

from __future__ import annotations

import asyncio
import base64
import enum
from datetime import datetime, timezone
from typing import TYPE_CHECKING, Any

from . import _text
from ._lease import ms_to_seconds
from ._log_buffer import MAX_PROGRESS_BYTES, LogUsage, LogBuffer
from ._chunks import CREDIT_WINDOW, EncodedChunk
from .job import Job
from .outcomes import Stop

if TYPE_CHECKING:
    from ._executor import Executor
    from ._runner import HandlerRun


class Phase(enum.Enum):
    QUEUED = enum.auto()  # in the agent's own queue
    RUNNING = enum.auto()  # has a handler that has not returned, whatever it was told
    FINISHED = enum.auto()  # the result may wait for its acknowledgement


class AttemptState:
    """An attempt, from the dispatch to the acknowledgement of its result. The executor's lock
    guards it."""

    def __init__(self, dispatch: dict[str, Any], executor: Executor, kept: LogUsage, came: float) -> None:
        self._executor = executor
        self.id: int = dispatch["job"]
        self.fence: int = dispatch["fence"]
        self.key = {"job": self.id, "fence": self.fence}
        self.lease = ms_to_seconds(dispatch.get("lease_ms"))  # the job's own; zero is the session's
        self.job = job_from_dispatch(dispatch, self)
        self.phase = Phase.QUEUED
        self.run: HandlerRun | None = None
        self.received_at, self.started_at = came, 0.0
        # When it is too late for the handler to begin; None is never.
        self.start_deadline: float | None = None
        self.start_sent = self.lease_lost = False
        # Since when nothing more is reported about the attempt; None while it is the agent's.
        self.revoked_at: float | None = None
        # The newest of the other attempts of the same job that are still here, and the one that
        # waits for the end of this one.
        self.previous: AttemptState | None = None
        self.successor: AttemptState | None = None
        # The message, its place in the outbox, and when it was last given to a connection.
        self.result = b""
        self.outbox_seq, self.sent_at = 0, 0.0
        self.retained_bytes = 0  # what it counts in the outbox, in bytes
        self.log_buffer = LogBuffer(kept)
        # How long its output is so far, and how much more may be sent over this connection, in bytes.
        self.output_bytes, self.credit = 0, CREDIT_WINDOW
        self.checkpoint_lock = asyncio.Lock()  # one checkpoint is under way at a time
        self.checkpoint_seq = 0
        # The answer to the last checkpoint: its reason, "" when it is recorded, None before.
        self.checkpoint_ack: str | None = None

    @property
    def revoked(self) -> bool:
        return self.revoked_at is not None

    # What follows implements job.HandlerSink.

    @property
    def stop_cause(self) -> Stop | None:
        return self.run.stop_cause if self.run else None

    def write_log(self, level: str, text: str) -> None:
        self._executor.write_log(self, level, text)

    def report_progress(self, progress: dict[str, Any]) -> None:
        progress["message"] = _text.truncate(progress["message"], MAX_PROGRESS_BYTES)
        self._executor.report_progress(self, progress)

    @property
    def log_full(self) -> bool:
        return self._executor.log_full(self)

    async def wait_for_log_space(self) -> None:
        await self._executor.wait_until(lambda: not self._executor.log_full(self))

    async def save_checkpoint(self, data: bytes) -> None:
        await self._executor.save_checkpoint(self, data)

    async def send(self, part: Any) -> None:
        """Sends output as soon as there is credit. Without a connection it is missing for who follows later."""
        e, encoded = self._executor, EncodedChunk.encode(part)
        if not e.connected or self.revoked:
            await asyncio.sleep(0)  # a handler that only sends can still be stopped
        await e.wait_until(lambda: self.credit > 0 or self.revoked)
        with e.lock:
            if e.connected and encoded.length and self.phase is Phase.RUNNING and not self.revoked:
                self.credit -= encoded.cost
                e.send_queue.send_encoded(
                    encoded.message(**self.key, at=self.output_bytes, log_seq=self.log_buffer.seq)
                )
            self.output_bytes += encoded.length

    async def read_input(self) -> list[Any]:
        """Returns nothing: only calls have input."""
        return []


def decode_payload(message: dict[str, Any]) -> Any:
    """Returns a JSON value, bytes, or None."""
    raw = message.get("payload_bytes")
    return base64.b64decode(raw) if raw else message.get("payload")


def datetime_from_ms(ms: int | None) -> datetime | None:
    return datetime.fromtimestamp(ms / 1000, timezone.utc) if ms else None


def job_from_dispatch(d: dict[str, Any], told: AttemptState) -> Job:
    """Returns the job of a dispatch as its handler sees it."""
    saved = d.get("checkpoint")
    return Job(
        type=d["type"],
        payload=decode_payload(d),
        id=d["job"],
        fence=d["fence"],
        queue=d.get("queue", ""),
        attempt=d.get("attempt", 1),
        max_attempts=d.get("max_attempts", 1),
        snoozed=d.get("snoozed", 0),
        priority=d.get("priority", 0),
        last_checkpoint=base64.b64decode(saved) if saved else None,
        created_at=datetime_from_ms(d.get("created_at_ms")) or datetime.fromtimestamp(0, timezone.utc),
        timeout=ms_to_seconds(d.get("timeout_ms")),
        metadata=d.get("metadata") or {},
        tags=d.get("tags") or [],
        correlation_id=d.get("correlation_id", ""),
        traceparent=d.get("traceparent", ""),
        schedule=d.get("schedule", ""),
        tick=datetime_from_ms(d.get("tick_ms")),
        batch=d.get("batch", 0),
        callback_of=d.get("callback_of", 0),
        _sink=told,
    )
