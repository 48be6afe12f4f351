"""What a client sends and gets."""

from __future__ import annotations

import base64
import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, fields
from datetime import datetime, timedelta, timezone
from typing import Any

# Lengths are seconds, or a timedelta. They are kept to the millisecond, rounded up.
Duration = float | timedelta

_TERMINAL_STATES = frozenset({"completed", "failed", "timed_out", "cancelled", "expired"})


def format_duration(length: Duration | str) -> str:
    """Returns a length as the API reads it."""
    if isinstance(length, str):
        return length
    seconds = length.total_seconds() if isinstance(length, timedelta) else length
    return f"{math.ceil(round(seconds * 1000, 3))}ms"


def format_timestamp(moment: datetime) -> str:
    """Returns a moment as the API reads it. One without a zone is local, as Python has it."""
    return moment.astimezone(timezone.utc).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def to_json_value(value: Any) -> Any:
    """Returns a policy as JSON: lengths and moments in it become text."""
    if isinstance(value, timedelta):
        return format_duration(value)
    if isinstance(value, datetime):
        return format_timestamp(value)
    if isinstance(value, Mapping):
        return {name: to_json_value(one) for name, one in value.items()}
    if isinstance(value, (list, tuple)):
        return [to_json_value(one) for one in value]
    return value


@dataclass(kw_only=True)
class Submission:
    """Asks for a job. Only type is required; what is None is left to the node. docs/policies.md says what
    each of the policies promises, and what an object of them has."""

    type: str = field(kw_only=False)
    # Any JSON value, or bytes.
    payload: Any = field(default=None, kw_only=False)
    queue: str | None = None
    priority: int | None = None  # 0 to 9, higher first; 4 by default
    # When the job may first run, or how long from now.
    run_at: datetime | None = None
    delay: Duration | None = None
    # How many executions may fail or time out; 5 by default.
    max_attempts: int | None = None
    # {"backoff": "fixed", "initial": timedelta(seconds=30)}, for example.
    retry: Mapping[str, Any] | None = None
    timeout: Duration | None = None  # of one attempt
    # The job ends as expired when it was not started within that time, or by that moment.
    expires_in: Duration | None = None
    start_by: datetime | None = None
    # How long an agent may be silent before its attempt counts as lost, if that shall be longer.
    lease: Duration | None = None
    tags: Sequence[str] | None = None
    metadata: Mapping[str, str] | None = None
    correlation_id: str | None = None
    traceparent: str | None = None
    # Makes a repeated submission return the first job.
    idempotency_key: str | None = None
    retention: Duration | None = None
    concurrency: Sequence[Mapping[str, Any]] | None = None
    rate: Sequence[Mapping[str, Any]] | None = None
    fairness_key: str | None = None
    fairness_key_from: str | None = None
    # Which agents may have it: a selector.
    requires: str | None = None
    # Which of them gets it: "round_robin", "pack", "lowest GAUGE", "spread LABEL", "sticky KEY".
    placement: str | None = None
    unique: bool | Mapping[str, Any] | None = None
    debounce: Mapping[str, Any] | None = None
    collect: Mapping[str, Any] | None = None
    depends_on: Sequence[int] | Mapping[str, Any] | None = None
    batch: int | None = None

    def body(self) -> dict[str, Any]:
        """Returns the submission as the API reads it."""
        body: dict[str, Any] = {}
        for f in fields(self):
            value = getattr(self, f.name)
            if value is None:
                continue
            if f.name == "payload":
                if isinstance(value, (bytes, bytearray, memoryview)):
                    body["payload_bytes"] = base64.b64encode(value).decode()
                else:
                    body["payload"] = value
            elif f.name in _DURATION_FIELDS:
                body[f.name] = format_duration(value)
            else:
                body[f.name] = to_json_value(value)
        return body


_DURATION_FIELDS = frozenset({"delay", "timeout", "expires_in", "lease", "retention"})


@dataclass(frozen=True)
class JobRecord:
    """A job as the cluster has it. data is all that the node has told, as JSON."""

    id: int
    type: str
    queue: str
    state: str  # scheduled, pending, dispatched, running, or one of those in which it has ended
    payload: Any  # a JSON value, bytes, or None
    result: Any  # the same
    error: Mapping[str, Any] | None  # with kind and message
    revision: int
    data: Mapping[str, Any] = field(repr=False)

    @classmethod
    def from_json(cls, data: Mapping[str, Any]) -> JobRecord:
        return cls(
            id=data["id"],
            type=data.get("type", ""),
            queue=data.get("queue", ""),
            state=data.get("state", ""),
            payload=_json_or_bytes(data, "payload"),
            result=_json_or_bytes(data, "result"),
            error=data.get("error"),
            revision=data.get("revision", 0),
            data=data,
        )

    @property
    def ended(self) -> bool:
        """Whether the job has ended, well or badly."""
        return self.state in _TERMINAL_STATES

    @property
    def completed(self) -> bool:
        return self.state == "completed"


def _json_or_bytes(data: Mapping[str, Any], name: str) -> Any:
    raw = data.get(f"{name}_bytes")
    return base64.b64decode(raw) if raw else data.get(name)


@dataclass(frozen=True)
class Batch:
    """Jobs that are counted together. data is all that the node has told, as JSON."""

    id: int
    state: str  # open, running, or one of those in which it has ended
    total: int
    done: int  # how many of them have ended, well or badly
    job_ids: Sequence[int]  # those of its first jobs, right after it was made
    data: Mapping[str, Any] = field(repr=False)

    @classmethod
    def from_json(cls, data: Mapping[str, Any]) -> Batch:
        progress = data.get("progress") or {}
        return cls(
            id=data["id"],
            state=data.get("state", ""),
            total=progress.get("total", 0),
            done=progress.get("ended", 0),
            job_ids=data.get("job_ids") or [],
            data=data,
        )

    @property
    def ended(self) -> bool:
        return self.state not in ("open", "running", "cancelling")


@dataclass(frozen=True)
class CallPart:
    """One thing that comes while a call is answered. Besides agent one field is set; the last part is the
    end."""

    agent: str = ""
    line: Mapping[str, Any] | None = None  # of the handler's log: level, text
    progress: Mapping[str, Any] | None = None
    data: Any = None  # a part of the answer: a JSON value, or bytes
    answer: Mapping[str, Any] | None = None  # outcome, result, error, took_ms
    end: Mapping[str, Any] | None = None  # ended, asked, silent

    @classmethod
    def from_json(cls, part: Mapping[str, Any]) -> CallPart:
        raw = part.get("data_bytes")
        return cls(
            agent=part.get("agent", ""),
            line=part.get("line"),
            progress=part.get("progress"),
            data=base64.b64decode(raw) if raw else part.get("data"),
            answer=part.get("answer"),
            end=part.get("end"),
        )


def call_result(answer: Mapping[str, Any]) -> Any:
    """Returns what a handler has answered: a JSON value, bytes, or None."""
    return _json_or_bytes(answer, "result")
