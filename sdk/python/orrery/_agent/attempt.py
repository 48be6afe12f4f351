"""The agent's state for one attempt of a job."""

from __future__ import annotations

import asyncio
import base64
import enum
from datetime import datetime, timezone
from typing import Any

from ..job import HandlerSink, Job
from .chunks import CREDIT_WINDOW
from .lease import ms_to_seconds
from .log_buffer import LogBuffer, LogUsage
from .runner import HandlerRun


class Phase(enum.Enum):
    QUEUED = enum.auto()  # waiting in the agent's local queue
    RUNNING = enum.auto()  # the handler has not returned, although it may have been asked to stop
    FINISHED = enum.auto()  # the result may still be unacknowledged


class AttemptState:
    """Tracks an attempt from its dispatch until its result is acknowledged.

    The executor's lock guards all fields.
    """

    job: Job  # set by the executor, and deleted when the handler returns

    def __init__(self, dispatch: dict[str, Any], log_usage: LogUsage, received_at: float) -> None:
        self.id: int = dispatch["job"]
        self.fence: int = dispatch["fence"]
        self.key = {"job": self.id, "fence": self.fence}
        self.lease = ms_to_seconds(dispatch.get("lease_ms"))  # the job's own lease in seconds, or 0 if none
        self.phase = Phase.QUEUED
        self.run: HandlerRun | None = None
        self.received_at, self.started_at = received_at, 0.0
        # The latest time at which the handler may start, or None if there is no deadline.
        self.start_deadline: float | None = None
        # True while an attempt with a start deadline has a slot, but the application's event loop
        # has not called its handler yet. Heartbeats list such an attempt as waiting.
        self.awaiting_loop = False
        self.start_sent = self.lease_lost = False
        # The time at which the attempt was revoked, or None if it has not been revoked. The agent
        # sends no result or progress for a revoked attempt.
        self.revoked_at: float | None = None
        # True if the agent has left the cluster that dispatched the attempt.
        self.abandoned = False
        # An agent can have several attempts of the same job at once. They form a linked list, in
        # which `previous` points to the next older attempt.
        #
        # If a newer attempt is waiting for this attempt's handler to return, `successor` points to
        # that newer attempt.
        self.previous: AttemptState | None = None
        self.successor: AttemptState | None = None
        # `result` is the encoded result message, and `sent_at` is when it was last queued for
        # sending. `outbox_seq` is a sequence number that orders the agent's unacknowledged results
        # by when they finished.
        self.result = b""
        self.outbox_seq, self.sent_at = 0, 0.0
        self.retained_bytes = 0  # bytes counted toward the outbox limit
        self.log_buffer = LogBuffer(log_usage)
        # `output_bytes` is the size of the attempt's output so far. `credit` is the attempt's
        # remaining flow control credit on the current connection. Both are in bytes.
        self.output_bytes, self.credit = 0, CREDIT_WINDOW
        self.checkpoint_lock = asyncio.Lock()  # allows only one checkpoint in flight
        self.checkpoint_seq = 0
        # The status of the last checkpoint: None until it is acknowledged, "" if it was stored,
        # and otherwise the reason it was rejected.
        self.checkpoint_ack: str | None = None

    @property
    def revoked(self) -> bool:
        return self.revoked_at is not None


def decode_payload(message: dict[str, Any]) -> Any:
    """Returns the payload of a dispatch or call as a JSON value, bytes or None."""
    raw = message.get("payload_bytes")
    return base64.b64decode(raw) if raw else message.get("payload")


def datetime_from_ms(ms: int | None) -> datetime | None:
    return datetime.fromtimestamp(ms / 1000, timezone.utc) if ms else None


def job_from_dispatch(d: dict[str, Any], sink: HandlerSink) -> Job:
    """Converts a dispatch message into the Job that is passed to the handler."""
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
