"""The agent's state for one attempt of a job."""

from __future__ import annotations

import enum
from typing import Any

from .chunks import CREDIT_WINDOW
from .lease import ms_to_seconds
from .log_buffer import LogBuffer, LogUsage
from .recent_output import RecentOutput
from .run import Run
from .step_relay import StepRelay


class Phase(enum.Enum):
    QUEUED = enum.auto()  # waiting in the agent's local queue
    RUNNING = enum.auto()  # some of its code may be running, although the handler may have been asked to stop
    FINISHED = enum.auto()  # the result may still be unacknowledged


class AttemptState:
    """Tracks an attempt from its dispatch until its result is acknowledged."""

    run: Run  # set by the executor

    def __init__(self, dispatch: dict[str, Any], log_usage: LogUsage, received_at: float) -> None:
        self.id: int = dispatch["job"]
        self.type: str = dispatch["type"]
        self.fence: int = dispatch["fence"]
        self.has_secrets = bool(dispatch.get("secrets"))
        self.needs: dict[str, int] = dispatch.get("resources") or {}  # the units of each resource
        self.key = {"job": self.id, "fence": self.fence}
        self.lease = ms_to_seconds(dispatch.get("lease_ms"))  # the job's own lease in seconds, or 0 if none
        self.phase = Phase.QUEUED
        self.steps: StepRelay | None = None  # created when the handler first uses a step
        self.received_at = received_at
        # The latest time at which the handler may start, or None if there is no deadline.
        self.start_deadline: float | None = None
        # True while an attempt with a start deadline has a slot, but its worker
        # has not called its handler yet. Heartbeats list such an attempt as waiting.
        self.awaiting_worker = False
        self.start_sent = self.lease_lost = False
        self.revoked = False  # the agent sends no result or progress for a revoked attempt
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
        self.recent_output: RecentOutput | None = None  # created by the first chunk
        self.checkpoint_seq = 0
        # The status of the last checkpoint: None until it is acknowledged, "" if it was stored,
        # and otherwise the reason it was rejected.
        self.checkpoint_ack: str | None = None
