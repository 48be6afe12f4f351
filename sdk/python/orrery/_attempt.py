"""One attempt of a job that this agent holds."""

from __future__ import annotations

import asyncio
import base64
import enum
from datetime import datetime, timezone
from typing import Any

from ._chunks import CREDIT_WINDOW
from ._lease import ms_to_seconds
from ._log_buffer import LogBuffer, LogUsage
from ._runner import HandlerRun
from .job import HandlerSink, Job


class Phase(enum.Enum):
    QUEUED = enum.auto()  # in the agent's own queue
    RUNNING = enum.auto()  # has a handler that has not returned, whatever it was told
    FINISHED = enum.auto()  # the result may wait for its acknowledgement


class AttemptState:
    """An attempt, from the dispatch to the acknowledgement of its result. The executor's lock
    guards it."""

    job: Job  # set by the executor, and deleted when the handler returns

    def __init__(self, dispatch: dict[str, Any], log_usage: LogUsage, received_at: float) -> None:
        self.id: int = dispatch["job"]
        self.fence: int = dispatch["fence"]
        self.key = {"job": self.id, "fence": self.fence}
        self.lease = ms_to_seconds(dispatch.get("lease_ms"))  # the job's own; zero is the session's
        self.phase = Phase.QUEUED
        self.run: HandlerRun | None = None
        self.received_at, self.started_at = received_at, 0.0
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
        self.log_buffer = LogBuffer(log_usage)
        # How long its output is so far, and how much more may be sent over this connection, in bytes.
        self.output_bytes, self.credit = 0, CREDIT_WINDOW
        self.checkpoint_lock = asyncio.Lock()  # one checkpoint is under way at a time
        self.checkpoint_seq = 0
        # The answer to the last checkpoint: its reason, "" when it is recorded, None before.
        self.checkpoint_ack: str | None = None

    @property
    def revoked(self) -> bool:
        return self.revoked_at is not None


def decode_payload(message: dict[str, Any]) -> Any:
    """Returns a JSON value, bytes, or None."""
    raw = message.get("payload_bytes")
    return base64.b64decode(raw) if raw else message.get("payload")


def datetime_from_ms(ms: int | None) -> datetime | None:
    return datetime.fromtimestamp(ms / 1000, timezone.utc) if ms else None


def job_from_dispatch(d: dict[str, Any], sink: HandlerSink) -> Job:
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
        _sink=sink,
    )
