"""Submission, and the records that the clients return. See Record for the rules that they share."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ._client.record import Record as Record
from ._client.records_gen import *  # noqa: F403
from ._client.records_gen import CallEnd, CallReply, FailureRecord, JobRecord, LogLine, Progress
from ._client.submission import Submission as Submission


class CallPart(Record):
    """One item in a call's response stream. Not counting `agent`, exactly one attribute is set."""

    agent: str | None
    line: LogLine | None
    progress: Progress | None
    data: Any
    """A chunk of output: a JSON value or bytes."""
    reply: CallReply | None
    end: CallEnd | None
    """The call's summary, which is the last item of the stream."""


class StoredJob(JobRecord):
    """The job that a submission created or matched."""

    deduplicated: bool
    """Whether an idempotency key or deduplication matched an existing job, so that none was created."""

    def __init__(self, json: Mapping[str, Any], deduplicated: bool = False) -> None:
        super().__init__(json)
        vars(self)["deduplicated"] = deduplicated

    def __eq__(self, other: object) -> bool:
        return isinstance(other, JobRecord) and other._json == self._json


class SubmittedJob(Record):
    """A job that a bulk submission stored. Pass its ID to a client's get() to read the job."""

    id: int
    existing: bool
    """Whether an idempotency key or deduplication matched an existing job, so that none was created."""
    deduplication: str | None
    """How the submission was merged into the existing job."""

    @property
    def deduplicated(self) -> bool:
        """The same as `existing`, under the name that StoredJob and JobHandle use."""
        return self.existing


class JobEnd(Record):
    """How a watched job finished."""

    state: str
    error: FailureRecord | None


class JobUpdate(Record):
    """One item in the stream of a watched job. Not counting `attempt`, exactly one attribute is set."""

    attempt: int | None
    state: str | None
    line: LogLine | None
    progress: Progress | None
    data: Any
    """A chunk of output: a JSON value or bytes."""
    missing: int | None
    """The number of output bytes that were lost."""
    discard: int | None
    """The number of bytes at the end of this attempt's output that the next attempt replaces."""
    end: JobEnd | None
    """The job's outcome, which is the last item of the stream."""
