# Code generated from api/openapi.json by scripts/generate-types.sh. DO NOT EDIT.

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Literal, TypedDict

# A number of seconds or a timedelta. Durations are rounded up to whole milliseconds.
Duration = float | timedelta

# The fields of SubmissionOptions that hold a Duration.
DURATION_FIELDS = frozenset(["delay", "expires_in", "lease", "retention", "timeout"])


class CollectPolicy(TypedDict, total=False):
    wait: timedelta | str
    """It runs after so long at the latest, counted from the first submission."""

    key: str
    """Submissions of one type and queue with the same key are one job."""

    max: int
    """The job runs as soon as it has so many payloads. 100 by default."""


class Concurrency(TypedDict, total=False):
    key: str
    """What those share that count together."""

    key_from: str
    """An expression (CEL) that key is computed from when the request is taken, such as
    "tenant:" + payload.tenant. It may name type, queue, priority, payload, tags and
    metadata. Jobs show the key alone.
    """
    limit: int
    """How many units may run at once; without it, what is declared for the key."""

    units: int
    """How much of it the job takes; 1 by default."""

    when_full: Literal["queue", "drop", "cancel_oldest", "keep_newest"]
    """What becomes of the job when its turn comes while the limit is full; queue by default."""


class DebouncePolicy(TypedDict, total=False):
    wait: timedelta | str
    """The job runs when there was no other submission for so long."""

    key: str
    """Submissions of one type with the same key are one job."""

    max_wait: timedelta | str
    """It runs after so long at the latest, counted from the first submission. Without it there
    is no bound.
    """


class Dependencies(TypedDict, total=False):
    items: Sequence[int]
    """Places of earlier jobs in the same atomic batch, counted from 0."""

    jobs: Sequence[int]
    """Ids of jobs that are there. A list of them may stand for the whole."""

    on_failure: Literal["fail", "go_on", "wait"]
    """What becomes of the job when one of them ends and has not completed: it fails, too; it
    goes on; or it waits until that one was run again. "fail" by default.
    """


class Rate(TypedDict, total=False):
    burst: int
    """How many may start at once after a pause; by default they are spread evenly."""

    key: str
    """What those share that count together."""

    key_from: str
    """An expression (CEL) that key is computed from when the request is taken, such as
    "tenant:" + payload.tenant. It may name type, queue, priority, payload, tags and
    metadata. Jobs show the key alone.
    """
    n: int
    """How many units may start every per; without it, what is declared for the key."""

    per: timedelta | str
    """The time for n."""

    units: int
    """How much of it the job takes; 1 by default."""

    when_full: Literal["queue", "drop", "cancel_oldest", "keep_newest"]
    """queue, the default, or drop."""


class RetryPolicy(TypedDict, total=False):
    backoff: Literal["exponential", "linear", "fixed", "list"]
    """How the delay grows. "exponential" by default."""

    delays: Sequence[timedelta | str]
    """Of list: the delay before each attempt; the last one repeats."""

    initial: timedelta | str
    """The first delay; 1s by default."""

    max: timedelta | str
    """The longest delay; 10m by default."""

    multiplier: float
    """Of exponential; 2 by default."""

    no_jitter: bool
    """Switches the jitter (±25 %) off."""


class UniquePolicy(TypedDict, total=False):
    by: Sequence[str]
    """The parts by which two jobs are the same, besides the type: payload (what an absent list
    means), queue, tags, JSON pointers into the payload such as /customer/id, or type for
    nothing else.
    """
    on_conflict: Literal["return", "reject", "replace"]
    """What becomes of a submission that is the same: the answer is the job that is there; it is
    refused (409, not_unique), with the id of that job; or it replaces that job while it
    waits, and waits for its end when an agent has it. "return" by default.
    """
    period: timedelta | str
    """How long it is in the way instead, from its submission and whatever becomes of it. It is
    kept for as long.
    """
    states: Sequence[Literal["scheduled", "pending", "dispatched", "running", "completed", "failed", "timed_out", "cancelled", "expired"]]
    """The states in which the job is in the way of others; all in which it has not ended by
    default. Finished jobs don't count unless they are named.
    """


@dataclass(kw_only=True)
class SubmissionOptions:
    batch: int | None = None
    """The batch that counts the job, which must be open."""

    collect: CollectPolicy | None = None
    """Makes one job of many submissions, with the list of their payloads; everything else is
    that of the first.
    """
    concurrency: Sequence[Concurrency] | None = None
    """Limits on how much runs at once of what names the same key."""

    correlation_id: str | None = None
    """Ties together what belongs together."""

    debounce: DebouncePolicy | None = None
    """Delays the job until nothing has been submitted with its key for a while. The last
    submission is the one that runs.
    """
    delay: Duration | str | None = None
    """How long from now until the job may first run, instead of run_at."""

    depends_on: Sequence[int] | Dependencies | None = None
    """Has the job wait for the end of others. A list of ids is enough."""

    expires_in: Duration | str | None = None
    """The job ends as expired when it was not started within this time."""

    fairness_key: str | None = None
    """The tenant that the job is for. Tenants of a queue take turns, by their weights, however
    many jobs each has.
    """
    fairness_key_from: str | None = None
    """An expression that fairness_key is computed from, as key_from is for the keys of limits."""

    idempotency_key: str | None = None
    """The same key with the same body returns the first job for as long as that is kept; with a
    different body it is refused (422). May be sent as the header Idempotency-Key.
    """
    lease: Duration | str | None = None
    """How long the agent may be silent before the attempt is lost; it lengthens that of the
    cluster, its setting lease, and never shortens it. At least 2s.
    """
    max_attempts: int | None = None
    """How many executions may fail or time out. 1 means that the job runs at most once. 5 by
    default.
    """
    metadata: Mapping[str, str] | None = None
    """Up to 64 keys and values to find the job by; the handler gets them too."""

    placement: str | None = None
    """Which of the agents that may have the job gets it: least_loaded, round_robin, pack,
    lowest GAUGE, highest GAUGE, spread LABEL or sticky KEY. "least_loaded" by default.
    """
    priority: int | None = None
    """Higher first; in order of arrival within one priority. 4 by default."""

    queue: str | None = None
    """The queue; it comes into being with the first job in it. "default" by default."""

    rate: Sequence[Rate] | None = None
    """Limits on how much starts per time of what names the same key."""

    requires: str | None = None
    """Which agents may have the job: a selector as for lists of agents."""

    retention: Duration | str | None = None
    """How long the job is kept after it ended."""

    retry: RetryPolicy | None = None
    """The delays between attempts."""

    run_at: datetime | None = None
    """When the job may first run."""

    start_by: datetime | None = None
    """The job ends as expired when it was not started by then, instead of expires_in."""

    tags: Sequence[str] | None = None
    """Words to find the job by."""

    timeout: Duration | str | None = None
    """Bounds one attempt; without it there is no limit."""

    traceparent: str | None = None
    """W3C trace context; the header of this name is taken when the field is absent."""

    unique: bool | UniquePolicy | None = None
    """Keeps the job from being there twice. true is enough for one with the same payload that
    has not ended.
    """
