"""The request and response types of AsyncClient."""

from __future__ import annotations

import base64
import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, fields
from datetime import datetime, timedelta, timezone
from typing import Any

from ._submission_gen import DURATION_FIELDS, SubmissionOptions
from ._submission_gen import Duration as Duration

_TERMINAL_STATES = frozenset({"completed", "failed", "timed_out", "cancelled", "expired"})


def format_duration(length: Duration | str) -> str:
    """Formats a number of seconds or a timedelta as an API duration, rounded up to whole
    milliseconds.

    If `length` is already a string, it is returned unchanged.
    """
    if isinstance(length, str):
        return length
    seconds = length.total_seconds() if isinstance(length, timedelta) else length
    return f"{math.ceil(round(seconds * 1000, 3))}ms"


def format_timestamp(moment: datetime) -> str:
    """Formats a datetime as an RFC 3339 timestamp in UTC. A naive datetime is taken as local
    time.
    """
    return moment.astimezone(timezone.utc).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def to_json_value(value: Any) -> Any:
    """Recursively converts timedelta and datetime values to the strings that the API expects."""
    if isinstance(value, timedelta):
        return format_duration(value)
    if isinstance(value, datetime):
        return format_timestamp(value)
    if isinstance(value, Mapping):
        return {name: to_json_value(item) for name, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [to_json_value(item) for item in value]
    return value


@dataclass
class Submission(SubmissionOptions):
    """A request to create a job.

    Only `type` is required. Every other field of the API is a keyword argument (see
    SubmissionOptions). If an option is None, the node uses its default. The options are
    listed in docs/guides/jobs.md.
    """

    type: str
    # Any JSON value, or bytes.
    payload: Any = None

    def body(self) -> dict[str, Any]:
        """Returns the submission as a JSON-compatible request body."""
        body: dict[str, Any] = {}
        for f in fields(self):
            value = getattr(self, f.name)
            if value is None or (f.name == "unique" and value is False):  # the API rejects "unique": false
                continue
            if f.name == "payload":
                if isinstance(value, (bytes, bytearray, memoryview)):
                    body["payload_bytes"] = base64.b64encode(value).decode()
                else:
                    body["payload"] = value
            elif f.name in DURATION_FIELDS:
                body[f.name] = format_duration(value)
            else:
                body[f.name] = to_json_value(value)
        return body


@dataclass(frozen=True)
class JobRecord:
    """A snapshot of a stored job.

    The `data` attribute holds the complete JSON response, including the fields that have no
    attribute of their own.
    """

    id: int
    type: str
    queue: str
    state: str  # such as scheduled, pending, running, completed or failed
    payload: Any  # a JSON value, bytes, or None
    result: Any  # a JSON value, bytes, or None
    error: Mapping[str, Any] | None  # has "kind" and "message" keys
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
        """Whether the job is in a terminal state: completed, failed, timed_out, cancelled or
        expired.
        """
        return self.state in _TERMINAL_STATES

    @property
    def completed(self) -> bool:
        """Whether the job finished successfully."""
        return self.state == "completed"


def _json_or_bytes(data: Mapping[str, Any], name: str) -> Any:
    raw = data.get(f"{name}_bytes")
    return base64.b64decode(raw) if raw else data.get(name)


@dataclass(frozen=True)
class Batch:
    """A snapshot of a batch, which is a group of jobs that are tracked together.

    The `data` attribute holds the complete JSON response.
    """

    id: int
    state: str  # open, running, cancelling, succeeded, failed or cancelled
    total: int
    done: int  # number of finished jobs, whether or not they succeeded
    job_ids: Sequence[int]  # IDs of the initial jobs; set only by create_batch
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
        """Whether the batch has succeeded, failed or been cancelled."""
        return self.state not in ("open", "running", "cancelling")


@dataclass(frozen=True)
class CallPart:
    """One item in a call's response stream.

    Not counting `agent`, exactly one field is set. The last item of the stream has `end` set.
    """

    agent: str = ""
    line: Mapping[str, Any] | None = None  # a log line, with "level" and "text" keys
    progress: Mapping[str, Any] | None = None
    data: Any = None  # a chunk of output: a JSON value or bytes
    reply: Mapping[str, Any] | None = None  # an agent's reply: outcome, result, error, duration_ms
    end: Mapping[str, Any] | None = None  # the call's summary: end_reason, agents_called, unresponsive, targets

    @classmethod
    def from_json(cls, part: Mapping[str, Any]) -> CallPart:
        raw = part.get("data_bytes")
        return cls(
            agent=part.get("agent", ""),
            line=part.get("line"),
            progress=part.get("progress"),
            data=base64.b64decode(raw) if raw else part.get("data"),
            reply=part.get("reply"),
            end=part.get("end"),
        )


def call_result(reply: Mapping[str, Any]) -> Any:
    """Returns the result in a reply as a JSON value, bytes or None."""
    return _json_or_bytes(reply, "result")
