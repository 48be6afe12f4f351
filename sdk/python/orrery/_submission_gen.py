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
    """The longest time to collect payloads, counted from the first submission."""

    key: str
    """Submissions with the same type, queue and key are merged into one job."""

    max: int
    """The job runs as soon as it has collected this many payloads. Defaults to 100."""


class Concurrency(TypedDict, total=False):
    key: str
    """Jobs with the same key share the concurrency limit."""

    key_from: str
    """A CEL expression that computes the `key` field, such as "tenant:" + payload.tenant. It is
    evaluated when the request is received. It can use the variables type, queue, priority,
    payload, tags and metadata. The job stores the computed key, not the expression.
    """
    limit: int
    """The maximum number of units in use at the same time. If a concurrency limit is declared
    for the key, the declared limit takes precedence and you can omit this field.
    """
    units: int
    """The number of units that the job uses. Defaults to 1."""

    when_full: Literal["queue", "drop", "cancel_oldest", "keep_newest"]
    """The action to take if the job is next in line but the concurrency limit is reached. The
    default, queue, makes the job wait.
    """


class DebouncePolicy(TypedDict, total=False):
    wait: timedelta | str
    """The job runs once no further submission has arrived for this long."""

    key: str
    """Submissions with the same type and key are merged into one job."""

    max_wait: timedelta | str
    """The longest delay, counted from the first submission. By default, there is no limit."""


class Dependencies(TypedDict, total=False):
    items: Sequence[int]
    """The zero-based indexes of earlier jobs in the same atomic request."""

    jobs: Sequence[int]
    """The IDs of existing jobs to wait for. As a shorthand, depends_on can be just this array."""

    on_failure: Literal["fail", "continue", "wait"]
    """The action to take if a dependency finishes unsuccessfully: fail this job, continue as if
    the dependency had completed, or wait until the dependency is retried and completes.
    Defaults to "fail".
    """


class Rate(TypedDict, total=False):
    burst: int
    """The number of units that jobs can consume in a single burst after an idle period. By
    default, jobs start at evenly spaced intervals.
    """
    key: str
    """Jobs with the same key share the rate limit."""

    key_from: str
    """A CEL expression that computes the `key` field, such as "tenant:" + payload.tenant. It is
    evaluated when the request is received. It can use the variables type, queue, priority,
    payload, tags and metadata. The job stores the computed key, not the expression.
    """
    n: int
    """The number of units available in each period. A job consumes its units when it starts. If
    a rate limit is declared for the key, the declared limit takes precedence and you can
    omit this field.
    """
    per: timedelta | str
    """The length of the period."""

    units: int
    """The number of units that the job uses. Defaults to 1."""

    when_full: Literal["queue", "drop", "cancel_oldest", "keep_newest"]
    """The action if the rate limit is reached: queue (the default) or drop."""


_RetryPolicyKeywords = TypedDict("_RetryPolicyKeywords", {"except": Sequence[str]}, total=False)


class RetryPolicy(_RetryPolicyKeywords, total=False):
    backoff: Literal["exponential", "linear", "fixed", "list"]
    """How the delay grows. The default is exponential."""

    delays: Sequence[timedelta | str]
    """The delay before each retry, for list backoff. The last delay is repeated for any further
    retries.
    """
    initial: timedelta | str
    """The first delay. The default is 1s."""

    max: timedelta | str
    """The longest delay. The default is 10m."""

    multiplier: float
    """The growth factor for exponential backoff. The default is 2."""

    no_jitter: bool
    """Disables the random jitter of ±25%."""

    on: Sequence[str]
    """Retry only the errors that match one of these patterns: an error kind such as timeout, a
    string of the form "kind: message", an exit code such as exit:75, or an HTTP status such
    as http:429 or http:5xx. In a kind or message, * matches any text. The default is all
    errors. A lost attempt is retried regardless of this field.
    """


class UniquePolicy(TypedDict, total=False):
    by: Sequence[str]
    """The fields to compare. Two jobs are duplicates if they have the same type and all of
    these fields match. You can list payload (the default), queue, tags, or JSON pointers
    into the payload such as /customer/id. To compare jobs by type alone, specify 'type'.
    """
    on_conflict: Literal["return", "reject", "replace"]
    """How to handle a duplicate submission. With 'return' (the default), the existing job is
    returned. With 'reject', the response is 409 with the code not_unique and the existing
    job's ID. With 'replace', the existing job is updated if it is still waiting. If that job
    has already been dispatched, 'replace' creates a new job that runs afterward.
    """
    period: timedelta | str
    """How long the job blocks duplicates, counted from its submission and regardless of its
    state. The job is retained for at least this long. Use this field instead of the states
    field.
    """
    states: Sequence[Literal["scheduled", "pending", "dispatched", "running", "completed", "failed", "timed_out", "cancelled", "expired"]]
    """The states in which the job blocks duplicates. The default is all unfinished states. A
    finished job blocks duplicates only if its state is listed.
    """


@dataclass(kw_only=True)
class SubmissionOptions:
    batch: int | None = None
    """The ID of the batch that the job belongs to. The batch must be open when the job is
    submitted.
    """
    collect: CollectPolicy | None = None
    """Merges submissions into one job whose payload is the list of their payloads. The other
    fields come from the first submission.
    """
    concurrency: Sequence[Concurrency] | None = None
    """Concurrency limits, which cap how many jobs with the same key run at the same time."""

    correlation_id: str | None = None
    """An identifier of your choice that links related jobs."""

    debounce: DebouncePolicy | None = None
    """Delays the job until submissions with the same debounce key stop arriving. Each
    submission restarts the delay, which is set by debounce.wait. Only the last submission
    runs.
    """
    delay: Duration | str | None = None
    """How long from now until the job may run. Use it instead of run_at."""

    depends_on: Sequence[int] | Dependencies | None = None
    """Makes the job wait for other jobs to finish. You can pass just a list of job IDs."""

    expires_at: datetime | None = None
    """The job expires if it has not started by this time. Use it instead of expires_in."""

    expires_in: Duration | str | None = None
    """The job expires if it has not started within this time."""

    fairness_key: str | None = None
    """The tenant that the job belongs to. A queue serves its tenants in proportion to their
    weights, regardless of how many jobs each has.
    """
    fairness_key_from: str | None = None
    """An expression that computes the job's fairness key. It works like the key_from field in
    concurrency and rate limits.
    """
    idempotency_key: str | None = None
    """Repeating a submission with the same key and body returns the original job, for as long
    as that job is retained. Reusing the key with a different body returns 422. You can also
    send the key in the Idempotency-Key header.
    """
    lease: Duration | str | None = None
    """How long the agent may go without a heartbeat before the attempt is considered lost. If
    the cluster's lease setting is longer, that setting applies instead. The minimum is 2s.
    """
    max_attempts: int | None = None
    """The maximum number of attempts that may fail or time out. If you set this field to 1, the
    job runs at most once. Defaults to 5.
    """
    metadata: Mapping[str, str] | None = None
    """Up to 64 key-value pairs for finding the job. The handler also receives them."""

    placement: str | None = None
    """How to choose among the eligible agents: least_loaded, round_robin, pack, lowest GAUGE,
    highest GAUGE, spread LABEL or sticky KEY. Defaults to "least_loaded".
    """
    priority: int | None = None
    """Jobs with a higher priority run first. Jobs with the same priority run in order of
    arrival. Defaults to 4.
    """
    queue: str | None = None
    """The queue. A queue is created automatically when its first job is submitted. Defaults to
    "default".
    """
    rate: Sequence[Rate] | None = None
    """Rate limits, which cap how often jobs with the same key start."""

    requires: str | None = None
    """A selector for the agents that may run the job. It uses the same syntax as the selector
    parameter of GET /v1/agents.
    """
    retention: Duration | str | None = None
    """How long the job is kept after it finishes."""

    retry: RetryPolicy | None = None
    """The errors to retry and the delay between attempts."""

    run_at: datetime | None = None
    """The earliest time at which the job may run."""

    tags: Sequence[str] | None = None
    """Tags for finding the job."""

    timeout: Duration | str | None = None
    """The time limit for each attempt. By default, there is no limit."""

    traceparent: str | None = None
    """The W3C trace context. If this field is omitted, the traceparent header is used."""

    unique: bool | UniquePolicy | None = None
    """Prevents duplicate jobs. Pass true to deduplicate against unfinished jobs with the same
    type and payload.
    """
