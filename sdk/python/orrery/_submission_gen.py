# Code generated from api/openapi.json by scripts/typegen/generate-types.sh. DO NOT EDIT.

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Literal, Required, TypedDict

# A number of seconds or a timedelta. Durations are rounded up to whole milliseconds.
Duration = float | timedelta

# The fields of SubmissionOptions that hold a Duration.
DURATION_FIELDS = frozenset(["delay", "expires_in", "lease", "retention", "timeout"])


class CatchUpConfig(TypedDict, total=False):
    max: int
    """The maximum number of overdue ticks to fire when the policy is 'all'. The latest ticks are chosen.
    Defaults to 100."""
    policy: Literal["last", "none", "all"]
    """Which overdue ticks fire. With 'last' (the default), only the latest tick fires. With 'none', overdue
    ticks are skipped, but the latest tick still fires if it is at most a minute late. With 'all', every
    tick fires in order."""
    window: timedelta | str
    """How late a tick may be and still fire. The default is 24h."""


class CollectPolicy(TypedDict, total=False):
    key: str
    """Submissions with the same type, queue and key are merged into one job."""
    max: int
    """The job runs as soon as it has collected this many payloads. Defaults to 100."""
    wait: Required[timedelta | str]
    """The longest time to collect payloads, counted from the first submission."""


class Concurrency(TypedDict, total=False):
    key: str
    """Jobs with the same key share the concurrency limit."""
    key_from: str
    """A CEL expression that computes the `key` field, such as "tenant:" + payload.tenant. It is evaluated
    when the request is received. It can use the variables type, queue, priority, payload, tags and
    metadata. The job stores the computed key, not the expression."""
    limit: int
    """The maximum number of units in use at the same time. If a concurrency limit is declared for the key,
    the declared limit takes precedence and you can omit this field."""
    units: int
    """The number of units that the job uses. Defaults to 1."""
    when_full: Literal["queue", "drop", "cancel_oldest", "keep_newest"]
    """The action to take if the job is next in line but the concurrency limit is reached. The default,
    queue, makes the job wait."""


class DebouncePolicy(TypedDict, total=False):
    key: str
    """Submissions with the same type and key are merged into one job."""
    max_wait: timedelta | str
    """The longest delay, counted from the first submission. By default, there is no limit."""
    wait: Required[timedelta | str]
    """The job runs once no further submission has arrived for this long."""


class Dependencies(TypedDict, total=False):
    items: Sequence[int]
    """The zero-based indexes of earlier jobs in the same atomic request."""
    jobs: Sequence[int]
    """The IDs of existing jobs to wait for. As a shorthand, depends_on can be just this array."""
    on_failure: Literal["fail", "continue", "wait"]
    """The action to take if a dependency finishes unsuccessfully: fail this job, continue as if the
    dependency had completed, or wait until the dependency is retried and completes. Defaults to "fail"."""


class Rate(TypedDict, total=False):
    burst: int
    """The number of units that jobs can consume in a single burst after an idle period. By default, jobs
    start at evenly spaced intervals."""
    key: str
    """Jobs with the same key share the rate limit."""
    key_from: str
    """A CEL expression that computes the `key` field, such as "tenant:" + payload.tenant. It is evaluated
    when the request is received. It can use the variables type, queue, priority, payload, tags and
    metadata. The job stores the computed key, not the expression."""
    n: int
    """The number of units available in each period. A job consumes its units when it starts. If a rate
    limit is declared for the key, the declared limit takes precedence and you can omit this field."""
    per: timedelta | str
    """The length of the period."""
    units: int
    """The number of units that the job uses. Defaults to 1."""
    when_full: Literal["queue", "drop", "cancel_oldest", "keep_newest"]
    """The action if the rate limit is reached: queue (the default) or drop."""


class Retention(TypedDict, total=False):
    cancelled: timedelta | str
    """How long to keep jobs in the cancelled state. If omitted, the period is inherited from a broader
    retention policy."""
    completed: timedelta | str
    """How long to keep jobs in the completed state. If omitted, the period is inherited from a broader
    retention policy."""
    expired: timedelta | str
    """How long to keep jobs in the expired state. If omitted, the period is inherited from a broader
    retention policy."""
    failed: timedelta | str
    """How long to keep jobs in the failed state. If omitted, the period is inherited from a broader
    retention policy."""
    timed_out: timedelta | str
    """How long to keep jobs in the timed_out state. If omitted, the period is inherited from a broader
    retention policy."""


_RetryPolicyKeywords = TypedDict("_RetryPolicyKeywords", {"except": "Sequence[str]"}, total=False)


class RetryPolicy(_RetryPolicyKeywords, total=False):
    backoff: Literal["exponential", "linear", "fixed", "list"]
    """How the delay grows. The default is exponential."""
    delays: Sequence[timedelta | str]
    """The delay before each retry, for list backoff. The last delay is repeated for any further retries."""
    initial: timedelta | str
    """The first delay. The default is 1s."""
    max: timedelta | str
    """The longest delay. The default is 10m."""
    multiplier: float
    """The growth factor for exponential backoff. The default is 2."""
    no_jitter: bool
    """Disables the random jitter of ±25%."""
    on: Sequence[str]
    """Retry only the errors that match one of these patterns: an error kind such as timeout, a string of
    the form "kind: message", an exit code such as exit:75, or an HTTP status such as http:429 or
    http:5xx. In a kind or message, * matches any text. The default is all errors. A lost attempt is
    retried regardless of this field."""


class RunRequest(TypedDict, total=False):
    idempotency_key: str
    """Repeating a request with the same key and body returns the original run, for as long as that run is
    retained. You can also send the key in the Idempotency-Key header."""
    input: Any
    """The run's input, as declared by the workflow. Omitted fields get their declared defaults."""
    tags: Sequence[str]
    """Tags for finding the run."""
    version: int
    """The workflow version to run. The default is the latest version. You can run an older version only if
    the latest definition sets allow_old_versions. Otherwise the request returns 409
    old_version_not_allowed."""


class ScheduleDefinition(TypedDict, total=False):
    catch_up: CatchUpConfig
    """How to handle ticks that could not fire on time. You can pass just the policy name as a string."""
    description: str
    """A human-readable description."""
    end: datetime
    """No ticks are planned at or after this time."""
    exclude: Sequence[str]
    """Dates and weekly time windows in which the schedule does not fire."""
    expressions: Required[str | Sequence[str]]
    """When the schedule fires: cron expressions with 5 or 6 fields, macros such as @daily, intervals such
    as @every 90s, or fixed times such as @at 2027-01-31T08:00:00Z. A time that matches several
    expressions fires once."""
    input: Any
    """The input for the workflow runs."""
    jitter: timedelta | str
    """The upper bound of a pseudorandom delay added to each tick, at most 24h. A given tick always gets the
    same delay."""
    overlap: Literal["allow", "skip", "queue_one", "cancel_running"]
    """How to handle a tick while earlier jobs of the schedule are unfinished. With 'allow' (the default),
    the tick submits another job. With 'skip', the tick is skipped. With 'queue_one', one tick waits for
    the earlier jobs to finish. With 'cancel_running', the earlier jobs are cancelled and then the tick
    fires. Except with 'allow', retries, manual runs and backfills wait and run one at a time."""
    run_as: str
    """The identity that is responsible for the schedule's jobs and runs. The default is the identity that
    last changed the definition. Only an administrator can name another identity."""
    start: datetime
    """No ticks are planned before this time."""
    template: ScheduleTemplate | SubmissionOptions
    """The job that each tick submits. It accepts the same fields as POST /v1/jobs, except run_at,
    expires_at, idempotency_key, debounce, collect, depends_on and batch. Required unless the workflow
    field is set."""
    timezone: str
    """The IANA time zone in which the expressions are evaluated. Defaults to "UTC"."""
    workflow: str
    """The workflow that each tick runs, instead of submitting a job."""


class ScheduleTemplate(TypedDict, total=False):
    concurrency: Sequence[Concurrency]
    """Concurrency limits, which cap how many jobs with the same key run at the same time."""
    correlation_id: str
    """An identifier of your choice that links related jobs."""
    delay: timedelta | str
    """How long after its tick the job may run."""
    expires_in: timedelta | str
    """The job expires if it has not started within this time after its tick."""
    fairness_key: str
    """The tenant that the job belongs to. A queue serves its tenants in proportion to their weights,
    regardless of how many jobs each has."""
    fairness_key_from: str
    """An expression that computes the job's fairness key. It works like the key_from field in concurrency
    and rate limits."""
    lease: timedelta | str
    """How long the agent may go without a heartbeat before the attempt is considered lost. If the cluster's
    lease setting is longer, that setting applies instead. The minimum is 2s. By default, the lease grows
    with the time that the attempt has run, up to 5m. An exec job with one attempt starts with 5m."""
    max_attempts: int
    """The maximum number of attempts that may fail or time out. If you set this field to 1, the job runs at
    most once. The default is 5. It is 20 for a job with an ordering key, unless a schedule, a workflow
    or a waiting parent creates it, and 1 for an exec job without a retry policy."""
    metadata: Mapping[str, str]
    """Up to 64 key-value pairs for finding the job. The handler also receives them."""
    on_failure: str
    """The type of a job to create each time this job ends as failed, timed out or expired. That job gets
    this job's queue, priority, fairness key, correlation ID, payload and metadata, and 25 attempts by
    default."""
    ordering_key: str
    """Jobs with the same ordering key in a namespace run one at a time, in the order in which they were
    accepted. A job keeps its place until it finishes. Cannot be combined with depends_on, debounce,
    collect or a replacing unique."""
    ordering_key_from: str
    """An expression that computes the job's ordering key. It works like the key_from field in concurrency
    and rate limits."""
    payload: Any
    """Any JSON value. It is the same for every tick. The handler also receives the schedule's name and the
    planned time."""
    placement: str
    """How to choose among the eligible agents: least_loaded, round_robin, pack, lowest GAUGE, highest
    GAUGE, spread LABEL or sticky KEY. Defaults to "least_loaded"."""
    priority: int
    """Jobs with a higher priority run first. Jobs with the same priority run in order of arrival. Defaults
    to 4."""
    queue: str
    """The queue. A queue is created automatically when its first job is submitted. Defaults to "default"."""
    rate: Sequence[Rate]
    """Rate limits, which cap how often jobs with the same key start."""
    requires: str
    """A selector for the agents that may run the job. It uses the same syntax as the selector parameter of
    GET /v1/agents."""
    resources: Mapping[str, int]
    """The units of named resources that each attempt takes on its agent, in addition to a slot. The job
    runs only on an agent that declares them. The job takes each resource that it does not name from its
    type or task. To do without one, ask for zero units."""
    retention: timedelta | str
    """How long the job is kept after it finishes."""
    retry: RetryPolicy
    """The errors to retry and the delay between attempts."""
    secrets: Sequence[str]
    """The names of the secrets that the handler needs. Only the agent that executes the job receives their
    values."""
    tags: Sequence[str]
    """Tags for finding the job."""
    timeout: timedelta | str
    """The time limit for each attempt. By default, there is no limit."""
    traceparent: str
    """The W3C trace context."""
    type: Required[str]
    """The job type, which selects the handler."""
    unique: UniquePolicy
    """Prevents duplicate jobs. A tick is skipped while a duplicate exists, even if the schedule did not
    submit it."""
    without: Sequence[str]
    """The options that the job does not take from its task: unique, debounce, collect, ordering_key or
    delay. The defaults of the job's type still apply."""


class UniquePolicy(TypedDict, total=False):
    by: Sequence[str]
    """The fields to compare. Two jobs are duplicates if they have the same type and all of these fields
    match. You can list payload (the default), queue, tags, metadata, correlation_id, or JSON pointers
    into the payload such as /customer/id. To compare jobs by type alone, specify 'type'."""
    on_conflict: Literal["return", "reject", "replace"]
    """How to handle a duplicate submission. With 'return' (the default), the existing job is returned. With
    'reject', the response is 409 with the code not_unique and the existing job's ID. With 'replace', the
    existing job is updated if it is still waiting. If that job has already been dispatched, 'replace'
    creates a new job that runs afterward."""
    period: timedelta | str
    """How long the job blocks duplicates, counted from its submission and regardless of its state. The job
    is retained for at least this long. Use this field instead of the states field."""
    states: Sequence[Literal["scheduled", "pending", "dispatched", "running", "completed", "failed", "timed_out", "cancelled", "expired"]]
    """The states in which the job blocks duplicates. The default is all unfinished states. A finished job
    blocks duplicates only if its state is listed."""


class JobFilter(TypedDict, total=False):
    agent: str | Sequence[str]
    """Only jobs whose current or last attempt is on one of these agents. This filter is not indexed, so it
    requires a scan. See the scanned field of the response."""
    batch: int | Sequence[int]
    """Only jobs in one of these batches."""
    correlation_id: str
    """Only jobs with this correlation ID."""
    created_after: datetime | timedelta | str
    """Only jobs submitted at or after this time. Use an RFC 3339 timestamp, or a duration before now such
    as 24h."""
    created_before: datetime | timedelta | str
    """Only jobs submitted before this time."""
    error: str
    """Only jobs whose last error contains this string, in any case. Unlike text, it does not search
    payloads. This filter is not indexed, so it requires a scan. See the scanned field of the response."""
    error_group: str
    """Only dead-letter jobs in this error group. An error group contains jobs that failed in a similar way.
    GET /v1/dead-letters lists the groups."""
    error_kind: str | Sequence[str]
    """Only jobs whose last error is of one of these kinds. This filter is not indexed, so it requires a
    scan. See the scanned field of the response."""
    finished_after: datetime | timedelta | str
    """Only jobs that finished at or after this time. This filter is not indexed, so it requires a scan. See
    the scanned field of the response."""
    finished_before: datetime | timedelta | str
    """Only jobs that finished before this time. This filter is not indexed, so it requires a scan. See the
    scanned field of the response."""
    metadata: Mapping[str, str]
    ordering_key: str
    """Only jobs with this ordering key. This filter is not indexed, so it requires a scan. See the scanned
    field of the response."""
    owned: str
    """Only unsuccessful jobs that can be retried only through their run or root job."""
    pinned_version: str
    """Only jobs that are pinned to this handler version. Completed jobs are not pinned."""
    queue: str | Sequence[str]
    """Only jobs in one of these queues."""
    retrying: str
    """Only jobs that wait for another attempt after a failure. Paused jobs are excluded."""
    schedule: str | Sequence[str]
    """Only jobs created by one of these schedules."""
    state: str | Sequence[str]
    """Only jobs in one of these states."""
    tag: str | Sequence[str]
    """Only jobs with all of these tags. This filter is not indexed, so it requires a scan. See the scanned
    field of the response."""
    text: str
    """Only jobs that contain this string in their type, queue, tags, metadata, correlation ID, error or
    payload. This filter is not indexed, so it requires a scan. See the scanned field of the response."""
    type: str | Sequence[str]
    """Only jobs of one of these types."""


class JobOptions(TypedDict, total=False):
    batch: int | None
    """The ID of the batch that the job belongs to. The batch must be open when the job is submitted."""
    collect: CollectPolicy | None
    """Merges submissions into one job whose payload is the list of their payloads. The other fields come
    from the first submission."""
    concurrency: Sequence[Concurrency] | None
    """Concurrency limits, which cap how many jobs with the same key run at the same time."""
    correlation_id: str | None
    """An identifier of your choice that links related jobs."""
    debounce: DebouncePolicy | None
    """Delays the job until submissions with the same debounce key stop arriving. Each submission restarts
    the delay, which is set by debounce.wait. Only the last submission runs."""
    delay: Duration | str | None
    """How long from now until the job may run. Use it instead of run_at."""
    depends_on: Sequence[int] | Dependencies | None
    """Makes the job wait for other jobs to finish. You can pass just a list of job IDs."""
    expires_at: datetime | None
    """The job expires if it has not started by this time. Use it instead of expires_in."""
    expires_in: Duration | str | None
    """The job expires if it has not started within this time."""
    fairness_key: str | None
    """The tenant that the job belongs to. A queue serves its tenants in proportion to their weights,
    regardless of how many jobs each has."""
    fairness_key_from: str | None
    """An expression that computes the job's fairness key. It works like the key_from field in concurrency
    and rate limits."""
    idempotency_key: str | None
    """Repeating a submission with the same key and body returns the original job, for as long as that job
    is retained. Reusing the key with a different body returns 422. You can also send the key in the
    Idempotency-Key header."""
    lease: Duration | str | None
    """How long the agent may go without a heartbeat before the attempt is considered lost. If the cluster's
    lease setting is longer, that setting applies instead. The minimum is 2s. By default, the lease grows
    with the time that the attempt has run, up to 5m. An exec job with one attempt starts with 5m."""
    max_attempts: int | None
    """The maximum number of attempts that may fail or time out. If you set this field to 1, the job runs at
    most once. The default is 5. It is 20 for a job with an ordering key, unless a schedule, a workflow
    or a waiting parent creates it, and 1 for an exec job without a retry policy."""
    metadata: Mapping[str, str] | None
    """Up to 64 key-value pairs for finding the job. The handler also receives them."""
    on_failure: str | None
    """The type of a job to create each time this job ends as failed, timed out or expired. That job gets
    this job's queue, priority, fairness key, correlation ID, payload and metadata, and 25 attempts by
    default."""
    ordering_key: str | None
    """Jobs with the same ordering key in a namespace run one at a time, in the order in which they were
    accepted. A job keeps its place until it finishes. Cannot be combined with depends_on, debounce,
    collect or a replacing unique."""
    ordering_key_from: str | None
    """An expression that computes the job's ordering key. It works like the key_from field in concurrency
    and rate limits."""
    placement: str | None
    """How to choose among the eligible agents: least_loaded, round_robin, pack, lowest GAUGE, highest
    GAUGE, spread LABEL or sticky KEY. Defaults to "least_loaded"."""
    priority: int | None
    """Jobs with a higher priority run first. Jobs with the same priority run in order of arrival. Defaults
    to 4."""
    queue: str | None
    """The queue. A queue is created automatically when its first job is submitted. Defaults to "default"."""
    rate: Sequence[Rate] | None
    """Rate limits, which cap how often jobs with the same key start."""
    requires: str | None
    """A selector for the agents that may run the job. It uses the same syntax as the selector parameter of
    GET /v1/agents."""
    resources: Mapping[str, int] | None
    """The units of named resources that each attempt takes on its agent, in addition to a slot. The job
    runs only on an agent that declares them. The job takes each resource that it does not name from its
    type or task. To do without one, ask for zero units."""
    retention: Duration | str | None
    """How long the job is kept after it finishes."""
    retry: RetryPolicy | None
    """The errors to retry and the delay between attempts."""
    run_at: datetime | None
    """The earliest time at which the job may run."""
    secrets: Sequence[str] | None
    """The names of the secrets that the handler needs. Only the agent that executes the job receives their
    values."""
    tags: Sequence[str] | None
    """Tags for finding the job."""
    timeout: Duration | str | None
    """The time limit for each attempt. By default, there is no limit."""
    traceparent: str | None
    """The W3C trace context. If this field is omitted, the traceparent header is used."""
    unique: bool | UniquePolicy | None
    """Prevents duplicate jobs. Pass true to deduplicate against unfinished jobs with the same type and
    payload."""
    without: Sequence[str] | None
    """The options that the job does not take from its task: unique, debounce, collect, ordering_key or
    delay. The defaults of the job's type still apply."""


@dataclass(kw_only=True)
class SubmissionOptions:
    batch: int | None = None
    """The ID of the batch that the job belongs to. The batch must be open when the job is submitted."""
    collect: CollectPolicy | None = None
    """Merges submissions into one job whose payload is the list of their payloads. The other fields come
    from the first submission."""
    concurrency: Sequence[Concurrency] | None = None
    """Concurrency limits, which cap how many jobs with the same key run at the same time."""
    correlation_id: str | None = None
    """An identifier of your choice that links related jobs."""
    debounce: DebouncePolicy | None = None
    """Delays the job until submissions with the same debounce key stop arriving. Each submission restarts
    the delay, which is set by debounce.wait. Only the last submission runs."""
    delay: Duration | str | None = None
    """How long from now until the job may run. Use it instead of run_at."""
    depends_on: Sequence[int] | Dependencies | None = None
    """Makes the job wait for other jobs to finish. You can pass just a list of job IDs."""
    expires_at: datetime | None = None
    """The job expires if it has not started by this time. Use it instead of expires_in."""
    expires_in: Duration | str | None = None
    """The job expires if it has not started within this time."""
    fairness_key: str | None = None
    """The tenant that the job belongs to. A queue serves its tenants in proportion to their weights,
    regardless of how many jobs each has."""
    fairness_key_from: str | None = None
    """An expression that computes the job's fairness key. It works like the key_from field in concurrency
    and rate limits."""
    idempotency_key: str | None = None
    """Repeating a submission with the same key and body returns the original job, for as long as that job
    is retained. Reusing the key with a different body returns 422. You can also send the key in the
    Idempotency-Key header."""
    lease: Duration | str | None = None
    """How long the agent may go without a heartbeat before the attempt is considered lost. If the cluster's
    lease setting is longer, that setting applies instead. The minimum is 2s. By default, the lease grows
    with the time that the attempt has run, up to 5m. An exec job with one attempt starts with 5m."""
    max_attempts: int | None = None
    """The maximum number of attempts that may fail or time out. If you set this field to 1, the job runs at
    most once. The default is 5. It is 20 for a job with an ordering key, unless a schedule, a workflow
    or a waiting parent creates it, and 1 for an exec job without a retry policy."""
    metadata: Mapping[str, str] | None = None
    """Up to 64 key-value pairs for finding the job. The handler also receives them."""
    on_failure: str | None = None
    """The type of a job to create each time this job ends as failed, timed out or expired. That job gets
    this job's queue, priority, fairness key, correlation ID, payload and metadata, and 25 attempts by
    default."""
    ordering_key: str | None = None
    """Jobs with the same ordering key in a namespace run one at a time, in the order in which they were
    accepted. A job keeps its place until it finishes. Cannot be combined with depends_on, debounce,
    collect or a replacing unique."""
    ordering_key_from: str | None = None
    """An expression that computes the job's ordering key. It works like the key_from field in concurrency
    and rate limits."""
    placement: str | None = None
    """How to choose among the eligible agents: least_loaded, round_robin, pack, lowest GAUGE, highest
    GAUGE, spread LABEL or sticky KEY. Defaults to "least_loaded"."""
    priority: int | None = None
    """Jobs with a higher priority run first. Jobs with the same priority run in order of arrival. Defaults
    to 4."""
    queue: str | None = None
    """The queue. A queue is created automatically when its first job is submitted. Defaults to "default"."""
    rate: Sequence[Rate] | None = None
    """Rate limits, which cap how often jobs with the same key start."""
    requires: str | None = None
    """A selector for the agents that may run the job. It uses the same syntax as the selector parameter of
    GET /v1/agents."""
    resources: Mapping[str, int] | None = None
    """The units of named resources that each attempt takes on its agent, in addition to a slot. The job
    runs only on an agent that declares them. The job takes each resource that it does not name from its
    type or task. To do without one, ask for zero units."""
    retention: Duration | str | None = None
    """How long the job is kept after it finishes."""
    retry: RetryPolicy | None = None
    """The errors to retry and the delay between attempts."""
    run_at: datetime | None = None
    """The earliest time at which the job may run."""
    secrets: Sequence[str] | None = None
    """The names of the secrets that the handler needs. Only the agent that executes the job receives their
    values."""
    tags: Sequence[str] | None = None
    """Tags for finding the job."""
    timeout: Duration | str | None = None
    """The time limit for each attempt. By default, there is no limit."""
    traceparent: str | None = None
    """The W3C trace context. If this field is omitted, the traceparent header is used."""
    unique: bool | UniquePolicy | None = None
    """Prevents duplicate jobs. Pass true to deduplicate against unfinished jobs with the same type and
    payload."""
    without: Sequence[str] | None = None
    """The options that the job does not take from its task: unique, debounce, collect, ordering_key or
    delay. The defaults of the job's type still apply."""
