# Code generated from api/openapi.json by scripts/typegen/generate-types.sh. DO NOT EDIT.

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any, Literal

from .record import JobBase, Record, RunBase, Waitable


class Action(Record):
    args: dict[str, str]
    """The other arguments that are known, such as a step's name or a list's filters."""
    body: str | None
    """The request's JSON text, if it has a body."""
    command: list[str]
    """The arguments of the equivalent orrery command, without the namespace."""
    kind: Literal["approve_request", "approve_step", "cancel_job", "change_setting", "close_batch", "create_namespace", "declare_limit", "delete_agent", "delete_alert", "delete_schedule", "explain_job", "explain_run", "force_cancel_job", "force_delete_job", "force_retry_run", "force_retry_run_from", "label_agent", "list_agents", "list_alerts", "list_batches", "list_channels", "list_dead_letters", "list_deliveries", "list_jobs", "list_limits", "list_operations", "list_queues", "list_retrying_jobs", "list_runs", "list_schedules", "list_ticks", "list_types", "list_workflows", "pause_type", "pin_job", "promote_job", "release_job", "restart_agent", "resume_cluster", "resume_job", "resume_limit", "resume_queue", "resume_run", "resume_type", "retry_dead_letters", "retry_job", "retry_job_from", "retry_job_only", "retry_job_recorded", "retry_run", "retry_run_from", "roll_back_job", "run_schedule", "set_concurrency", "set_rate", "set_twin", "set_weight", "show_channel", "show_cluster", "show_job", "show_quotas", "show_run", "show_schedule", "shut_down_agent", "signal_job", "signal_run", "terminate_run", "test_channel", "uncordon_agent", "wait_for_job", "watch_rollout"]
    """What to do. Later versions may add kinds."""
    method: str
    """The method of the HTTP request that performs the action."""
    namespace: str | None
    """The namespace to act in. If omitted, it is that of the request that returned the action."""
    path: str
    """The request's path and query, without the namespace."""
    placeholders: list[str]
    """The words, such as STEP, that the user must replace in the request or the command."""
    subject: str | None
    """The ID or name of the resource to act on. Omitted if there is none, or the user must choose it."""


class Advice(Record):
    parts: list[AdvicePart]
    """The same sentence, split around its actions and commands. Omitted if it has none."""
    text: str
    """The whole sentence."""


class AdvicePart(Record):
    action: Action | None
    """What the text stands for. A client can show it in its own way, such as with a button."""
    command: list[str]
    """The arguments of an orrery command that has no equivalent action, and may be incomplete. It applies
    to the namespace of the request."""
    text: str
    """The part's wording. For an action, it is an HTTP request or a command line."""


class AgentActionResult(Record):
    agents: list[str]
    """The IDs of the matching agents."""
    changed: int
    """The number of agents that the action changed."""
    dry_run: bool
    """True if this was a dry run and nothing was changed."""
    offline: list[str]
    """The IDs of the matching agents that are offline. The change is stored for them, but they have not
    received it."""


class Approval(Record):
    allow_self: bool
    """Whether the identity that started the run may approve the step."""
    by: list[str]
    """The identities that may vote."""
    count: int
    """The number of approvals required."""
    form: Any
    """The JSON Schema of the form that voters fill in."""
    roles: list[str]
    """Roles and single sign-on groups, of which a voter needs one. If both `by` and `roles` are empty,
    anyone with the approve permission may vote."""


class Artifact(Record):
    created_at: datetime
    """When the first upload finished."""
    created_by: str | None
    """The name of the token that uploaded the artifact."""
    digest: str
    """The artifact's identifier: sha256: followed by the SHA-256 hash of the content in lowercase
    hexadecimal."""
    expires_at: datetime
    """The earliest time at which retention deletes the artifact. The time is postponed while the artifact
    is referenced."""
    name: str | None
    """The label from the first upload, usually a file name. It does not have to be unique."""
    size: int
    """The size of the content in bytes."""


class Attempt(Record):
    agent: str
    """The agent that ran the attempt."""
    dispatched_at: datetime
    """When the attempt was dispatched to the agent."""
    error: FailureRecord | None
    fence: int
    """The attempt's fencing token, which is the Raft log index at which the attempt was dispatched."""
    finished_at: datetime | None
    """When the attempt finished. Omitted while it is in progress."""
    has_log: bool
    """Set once the attempt has a log."""
    kept_running: bool
    """Set if the handler did not stop when its lease expired, so it may have overlapped a retry."""
    lease: timedelta | None
    """The length to which the attempt's lease has grown. It is omitted until the first extension."""
    node: str | None
    """The node that the agent was connected to."""
    number: int
    """The attempt number, starting at 1."""
    outcome: Literal["completed", "failed", "timed_out", "lost", "revoked", "cancelled", "snoozed", "suspended", "replay", "not_ready"] | None
    """How the attempt finished. Omitted while it is in progress."""
    output_kept: int | None
    """The size of the output when the attempt last completed a step's function, saved a checkpoint or
    continued as new. The next attempt replaces only the output after that point."""
    output_size: int | None
    """The size of the output that the handler streamed, in bytes."""
    released: bool
    """Set if an operator asked to end the attempt before its lost agent's lease expired."""
    started_at: datetime | None
    """When the handler started. The agent reports this after about a second, or with the result."""
    wait: timedelta | None
    """How long the job had been ready when the handler started."""


class BackfillResult(Record):
    count: int
    """The number of planned times in the range."""
    dry_run: bool
    """True if this was a dry run and no jobs were submitted."""
    first: datetime | None
    """The first planned time in the range."""
    jobs: list[int]
    """The IDs of the submitted jobs, ordered by planned time. If workflow is set, these are the IDs of
    runs."""
    last: datetime | None
    """The last planned time in the range."""
    workflow: str | None
    """The workflow that the schedule starts. Absent if the schedule submits jobs."""


class Batch(Waitable):
    batches: NestedCounts | None
    """The number of nested batches, by outcome."""
    callbacks: Callbacks | None
    """The callback jobs that were created when the batch finished."""
    cancel_reason: str | None
    """The reason given for the cancellation."""
    closed_at: datetime | None
    """When the batch was closed. A closed batch accepts new jobs only from running jobs that belong to it."""
    created_at: datetime
    """When the batch was created."""
    created_by: str | None
    """The identity that created the batch."""
    description: str | None
    """A human-readable description."""
    finished_at: datetime | None
    """When the batch first finished."""
    id: int
    """The batch's ID, which is lower than the IDs of its jobs."""
    jobs: dict[str, int]
    """The number of jobs in each state. States with no jobs are omitted. Finished jobs are still counted
    after they are deleted."""
    metadata: dict[str, str]
    """Key-value pairs for your own use."""
    namespace: str | None
    """The namespace of the batch and its jobs. Omitted for the default namespace."""
    on_complete: Template | None
    """The job to create when the batch finishes, regardless of the outcome."""
    on_failure: Template | None
    """The job to create if the batch finishes and not every job has completed."""
    on_success: Template | None
    """The job to create when every job in the batch has completed."""
    parent: int | None
    """The parent batch, which does not finish until this batch has finished."""
    progress: BatchProgress
    """The progress of the batch."""
    state: Literal["open", "running", "cancelling", "succeeded", "failed", "cancelled"]
    """The batch's state. An open batch accepts jobs and cannot finish. A running batch finishes when its
    last job does. A cancelling batch is stopping its jobs. The terminal states are succeeded, failed and
    cancelled. A failed batch changes to succeeded if its unsuccessful jobs are retried and complete."""
    tags: list[str]
    """Tags that you can filter batches by."""


class BatchProgress(Record):
    ended: int
    """The number of finished jobs, whether successful or not."""
    percent: float
    """The percentage of jobs that have finished, or 0 if the batch has no jobs."""
    total: int
    """The number of jobs in the batch."""


class CallReply(Record):
    agent: str
    """The ID of the agent that replied."""
    duration_ms: int
    """The elapsed time in milliseconds."""
    error: FailureRecord | None
    """The error, if the handler did not complete."""
    outcome: str
    """The outcome: completed, failed, timed_out or cancelled."""
    result: Any
    """The handler's result as JSON."""
    retry_after: timedelta | None
    """The delay before a retry, if a failed handler requested one."""


class CallTarget(Record):
    agent: str
    """The ID of the agent."""
    reason: str | None
    """Why the agent is unreachable, skipped or unknown. For a failed agent, see the error in its reply."""
    status: Literal["succeeded", "failed", "unreachable", "skipped", "unknown"]
    """What happened on the agent. The handler did not run on an unreachable or skipped agent. If the status
    is unknown, it may have run."""


class Callbacks(Record):
    complete: int | None
    """The ID of the job created from on_complete."""
    failure: int | None
    """The ID of the job created from on_failure."""
    success: int | None
    """The ID of the job created from on_success."""


class CatchUp(Record):
    max: int | None
    """The maximum number of overdue ticks to fire when the policy is `all`. The most recent ticks are
    chosen."""
    policy: Literal["last", "none", "all"]
    """Which overdue ticks to fire: `last` fires only the most recent tick, `all` fires every tick in order,
    and `none` fires a tick only if it is at most one minute late."""
    window: timedelta | None
    """The maximum delay after which a tick can still fire."""


class Checkpoint(Record):
    at: datetime
    """When the checkpoint was saved."""
    bytes: int
    """The size of the checkpoint data, in bytes."""
    fence: int
    """The fencing token of the attempt that saved the checkpoint."""


class ChildStep(Record):
    after: int | None
    """As in a finished step."""
    at: datetime | None
    """When the step was cancelled."""
    awaited: bool
    """Whether the step is new since the last suspension, or that suspension waited for it."""
    blocked: str | None
    """Why the remaining children cannot be created yet, such as a quota."""
    children: Children
    """Counts the step's children."""
    digest: str | None
    """As in a finished step."""
    error: FailureRecord | None
    """The error of the first child that failed."""
    kind: str
    """Invoke, map or race."""
    name: str
    """The name of the step."""
    reopened: bool
    """True from a retry of the job until its handler reaches the step again."""
    reuse: str | None
    """How a retry of the job treats the children on record. Omitted for a plain retry, which keeps the
    completed children and resumes the others."""
    started_at: datetime
    """When the step began."""
    state: str
    """Waiting or cancelled."""
    until: datetime | None
    """When the step times out. Omitted if it has no timeout."""
    waits: list[StepWait]
    """The signals and timers of a race."""


class Children(Record):
    child: int | None
    """The ID of the job or run that produced the step's result, or else of the first that failed."""
    completed: int
    """The number of children that succeeded."""
    count: int
    """The number of children that the handler asked for."""
    created: int
    """The number of children that have been created."""
    failed: int
    """The number of children that finished in any other state."""
    index: int | None
    """The position of that child in the step. The signals and timers of a race follow its children."""
    stored: int
    """The number of children on record. After a retry of the job, it can exceed `created`."""


class Cleanup(Record):
    step: str | None
    """The first step that failed because of the cancellation. Omitted until there is one."""
    timeout: timedelta
    """How long the handler may take to clean up."""
    until: datetime | None
    """When the cancellation is forced. Omitted until the job is cancelled."""


class ClosedSaga(Record):
    finished: bool
    """Whether the block ended normally."""
    name: str
    """The name of the block."""
    standing: list[str]
    """Names the steps whose work was not undone."""
    unknown: list[str]
    """Names the steps that did not complete, but may have done their work."""


class CollectPolicy(Record):
    key: str | None
    """Submissions with the same type, queue and key are merged into one job."""
    max: int | None
    """The job runs as soon as it has collected this many payloads. Defaults to 100."""
    wait: timedelta
    """The longest time to collect payloads, counted from the first submission."""


class Collected(Record):
    payloads: list[Any]
    """The collected payloads, in submission order."""


class Concurrency(Record):
    key: str | None
    """Jobs with the same key share the concurrency limit."""
    key_from: str | None
    """A CEL expression that computes the `key` field, such as "tenant:" + payload.tenant. It is evaluated
    when the request is received. It can use the variables type, queue, priority, payload, tags and
    metadata. The job stores the computed key, not the expression."""
    limit: int | None
    """The maximum number of units in use at the same time. If a concurrency limit is declared for the key,
    the declared limit takes precedence and you can omit this field."""
    units: int | None
    """The number of units that the job uses. Defaults to 1."""
    when_full: Literal["queue", "drop", "cancel_oldest", "keep_newest"] | None
    """The action to take if the job is next in line but the concurrency limit is reached. The default,
    queue, makes the job wait."""


class CreatedBatch(Batch):
    job_ids: list[int]
    """The IDs of the initial jobs, in request order."""


class DeadLetterGroup(Record):
    count: int
    error_group: str | None
    """The group's identifier. Pass it as the error_group filter to select the group's jobs."""
    error_kind: str
    message: str | None
    """The error message of the newest job in the group."""
    newest: datetime
    """The latest finish time of any job in the group. Jobs that have since been retried or deleted still
    count."""
    oldest: datetime
    """When the error was first seen: the earliest finish time of any job in the group. Jobs that have since
    been retried or deleted still count."""
    owned: int | None
    """How many of the jobs can be retried only through their run or root job."""
    summary: str | None
    """The message with its exception class, if it has one. Only the 50 largest groups have it."""
    title: str
    """The schedule or the "workflow/step" of jobs with a generic type such as exec, and otherwise the type."""
    trend: list[int]
    """The number of jobs that entered the group in each of the last 48 hours, oldest first. The first hour
    starts at trend_since, and the last is the current hour."""
    type: str


class DeadLetterResult(Record):
    awaiting_turn: int | None
    """The number of retried jobs that are waiting because of their schedule's overlap policy. Each schedule
    runs them one at a time."""
    cancelled_sagas: int | None
    """The number of jobs that the dry run of a retry left out of matched, because they were cancelled
    during a saga that is still undecided."""
    changed: int
    """The number of jobs that were retried or purged. It is 0 in a dry run."""
    dependency_deleted: list[int]
    """The IDs of the first 100 jobs that a retry leaves out of matched, because a dependency that they need
    was deleted. POST /v1/jobs/{id}/retry runs such a job without it."""
    dry_run: bool
    ids: list[int]
    """The IDs of the first 100 matching jobs."""
    matched: int
    """The number of dead letters that matched."""
    need_step: list[int]
    """The IDs of the first 100 jobs that a retry skips because they can be retried only from a step. A dry
    run leaves them out of matched. GET /v1/jobs/{id}/explain names the step."""
    operation: Operation | None
    """The bulk operation that processes the jobs in the background. Present only if many jobs match. When
    it is present, the changed field is 0 and the ids field is empty."""
    owned: int | None
    """The number of jobs that the dry run of a retry left out of matched, because they can be retried only
    through their run or root job."""
    undecided_sagas: int | None
    """The number of matched jobs whose undecided sagas the retry would continue. Their steps with an
    unknown outcome run again. Present only in a dry run."""


class DeadLetters(Record):
    groups: list[DeadLetterGroup]
    """The matching jobs grouped by type and error, largest group first. At most 200 groups are listed."""
    incident_ended_at: datetime | None
    """Set if finished_after is the start of an incident that has ended. Pass it as finished_before to leave
    out later failures."""
    jobs: list[JobRecord]
    """One page of the matching jobs, newest first."""
    next_cursor: str | None
    """Pass this value as the cursor parameter to get the next page. Absent on the last page."""
    omitted_groups: int | None
    """The number of smaller groups that are not listed."""
    owned: int | None
    """How many of the total can be retried only through their run or root job."""
    scanned: int | None
    """The number of dead letters that were scanned because no index covers the whole filter."""
    total: int
    """The number of dead letters that match the filter."""
    total_is_lower_bound: bool
    """True if counting stopped after half a second, so the actual total is higher."""
    trend_since: datetime
    """The start of the first hour in each group's trend."""


class DebouncePolicy(Record):
    key: str | None
    """Submissions with the same type and key are merged into one job."""
    max_wait: timedelta | None
    """The longest delay, counted from the first submission. By default, there is no limit."""
    wait: timedelta
    """The job runs once no further submission has arrived for this long."""


class Dependencies(Record):
    items: list[int]
    """The zero-based indexes of earlier jobs in the same atomic request."""
    jobs: list[int]
    """The IDs of existing jobs to wait for. As a shorthand, depends_on can be just this array."""
    on_failure: Literal["fail", "continue", "wait"] | None
    """The action to take if a dependency finishes unsuccessfully: fail this job, continue as if the
    dependency had completed, or wait until the dependency is retried and completes. Defaults to "fail"."""


class Event(Record):
    agent: str | None
    """The agent that the attempt was dispatched to."""
    attempt: int | None
    """The number of the attempt that the event is about."""
    data: Any
    """The data of a custom event."""
    detail: str | None
    """Human-readable details, such as an error message or a reason."""
    fence: int | None
    from_queue: str | None
    """The job's previous queue, if the event moved the job."""
    id: str
    """The event's position in the feed, which is the same on every node."""
    job: int | None
    """The ID of the job that the event is about. If the event is about a resource that created a job, such
    as a schedule, this is the created job."""
    job_type: str | None
    """The job's type."""
    queue: str | None
    """The job's queue."""
    run: int | None
    """The ID of the run whose emit step emitted the custom event."""
    schedule: str | None
    """The schedule that created the job or run. Omitted for the step jobs and child runs of a scheduled
    run."""
    state: Literal["scheduled", "pending", "dispatched", "running", "completed", "failed", "timed_out", "cancelled", "expired"] | None
    """The job's state after the event."""
    subject: Subject
    """The resource that the event is about."""
    time: datetime
    """When the event occurred, according to the leader's clock."""
    type: str
    """The event type: a built-in type, such as job.completed, or a custom type."""


class Explanation(Record):
    job: int
    reasons: list[Reason]
    """Sentences that explain why the job is not running, or how it finished."""
    retry: RetryAdvice | None
    """The retry that can recover an unsuccessful job. Omitted if there is none."""
    state: Literal["scheduled", "pending", "dispatched", "running", "completed", "failed", "timed_out", "cancelled", "expired"]
    stuck: bool
    """True if the job cannot make progress until an operator intervenes or a suitable agent connects."""
    suggestions: list[Advice]
    """Suggested actions, one sentence each. Empty if no action is needed."""
    suspended: bool
    """True if the job is scheduled because it waits for a durable step."""
    warnings: list[str]
    """The reasons that an operator caused, even if they end automatically: a paused queue, type or limit,
    or cordons on all eligible agents."""


class FailedJob(Record):
    error: FailureRecord | None
    """Why the job failed or timed out. Omitted if it expired."""
    id: int
    """The failed job's ID."""
    state: Literal["scheduled", "pending", "dispatched", "running", "completed", "failed", "timed_out", "cancelled", "expired"]
    """Failed, timed_out or expired. The job may have been retried since."""


class FailureRecord(Record):
    base_kinds: list[str]
    """Lists other kinds that error patterns match, such as the base classes of an exception."""
    exit_code: int | None
    """The exit code, if the job ran a process."""
    http_status: int | None
    """The status code of the HTTP response that caused the failure, if the handler reported one."""
    kind: str
    """The category of the failure: error, panic, timeout, exit, lost, no_handler, dependency, or a kind
    that the handler defines."""
    message: str
    """The error message."""
    permanent: bool
    """Whether the handler marked the failure as not retryable."""
    stack: str | None
    """The stack trace of a panic."""
    step: str | None
    """The durable step that caused the failure, if any."""


class FieldError(Record):
    detail: str
    """A description of the error."""
    line: int | None
    """The 1-based line of the error in a workflow definition."""
    message: str | None
    """The description without its location. Present only if detail starts with a line or a position."""
    pointer: str
    """The location of the error: a JSON pointer into the body, ?name for a query parameter, or the name of
    a header."""
    position: int | None
    """The 1-based character position of the error in the field's value. Omitted if the error applies to the
    whole field."""


class JobRecord(JobBase):
    agent: str | None
    """The ID of the agent that received the current or last attempt."""
    agent_lost: bool
    """That the job's agent is gone, so that the attempt only waits for its lease to expire or for the job
    to be released."""
    attempts: list[Attempt]
    """The most recent attempts, oldest first. The last attempt is unfinished while the job is dispatched or
    running."""
    attempts_dropped: int | None
    """The number of older attempts that are no longer stored."""
    awaits_turn: bool
    """Whether the overlap policy of the job's schedule keeps the job in the scheduled state until the
    schedule's earlier jobs have finished. Promoting the job overrides the policy."""
    batch: int | None
    """The ID of the batch that the job belongs to. The batch must be open when the job is submitted."""
    callback_of: int | None
    """The batch that created this job as a callback."""
    cancel_reason: str | None
    """The reason given for the cancellation."""
    cancel_requested: bool
    """Whether cancellation was requested and the job has not stopped yet."""
    checkpoint: Checkpoint | None
    """The checkpoint that an attempt saved for the next attempt. GET /v1/jobs/{id}/checkpoint returns its
    data."""
    collect: CollectPolicy | None
    """Merges submissions into one job whose payload is the list of their payloads. The other fields come
    from the first submission."""
    collected: Collected | None
    """The payloads that the job's collect policy has gathered so far. When collection ends, they become the
    job's payload."""
    concurrency: list[Concurrency]
    """Concurrency limits, which cap how many jobs with the same key run at the same time."""
    correlation_id: str | None
    """An identifier of your choice that links related jobs."""
    created_at: datetime
    """When the job was created."""
    created_by: str | None
    """The identity that is responsible for the job: its submitter, or the identity that its schedule or
    workflow runs as. Omitted on a node without tokens."""
    debounce: DebouncePolicy | None
    """Delays the job until submissions with the same debounce key stop arriving. Each submission restarts
    the delay, which is set by debounce.wait. Only the last submission runs."""
    depends_on: Dependencies | None
    """Makes the job wait for other jobs to finish. You can pass just a list of job IDs."""
    error: FailureRecord | None
    """Why the job or its last attempt did not succeed."""
    error_group: str | None
    """An identifier shared by jobs in the dead-letter queue that failed in the same way. Omitted for other
    jobs."""
    expires_at: datetime | None
    """The job expires if it has not started by this time."""
    failure_handler: int | None
    """The job that on_failure created after this job's latest failure."""
    failure_of: FailedJob | None
    """The job that named this job's type in on_failure. Omitted unless this job is a failure handler."""
    failures: int
    """The number of attempts that failed or timed out. max_attempts limits this number."""
    fairness_key: str | None
    """The tenant that the job belongs to. A queue serves its tenants in proportion to their weights,
    regardless of how many jobs each has."""
    fence: int | None
    """The fencing token of the latest attempt. The token never decreases, and requests with an older token
    are rejected."""
    finished_at: datetime | None
    """When the job reached a terminal state."""
    held_until: datetime | None
    """The time until which the work of the last attempt may continue outside its agent. The job does not
    run again before then, unless it is released. If other work must not overlap it, its state stays
    running."""
    id: int
    """The job's ID. IDs increase in the order in which jobs are created."""
    idempotency_key: str | None
    """Repeating a submission with the same key and body returns the original job, for as long as that job
    is retained. Reusing the key with a different body returns 422. You can also send the key in the
    Idempotency-Key header."""
    initiators: list[str]
    """The identities whose jobs led to this job. They count as initiators of the runs that it starts."""
    job_ahead: int | None
    """The job that directly precedes this one under their ordering key. While it is set, the job stays
    scheduled."""
    keeps_keys_for: int | None
    """An unfinished descendant of this finished job. While it is set, the job keeps its locks and its
    ordering key."""
    lease: timedelta | None
    """How long the agent may go without a heartbeat before the attempt is considered lost. If the cluster's
    lease setting is longer, that setting applies instead. The minimum is 2s. By default, the lease grows
    with the time that the attempt has run, up to 5m. An exec job with one attempt starts with 5m."""
    lost: int
    """The number of attempts whose agent was lost."""
    max_attempts: int
    """The maximum number of attempts that may fail or time out. If you set this field to 1, the job runs at
    most once."""
    metadata: dict[str, str]
    """Up to 64 key-value pairs for finding the job. The handler also receives them."""
    namespace: str | None
    """The namespace of the job and of its queue, agent and schedule. Omitted for the default namespace."""
    on_failure: str | None
    """The type of a job to create each time this job ends as failed, timed out or expired. That job gets
    this job's queue, priority, fairness key, correlation ID, payload and metadata, and 25 attempts by
    default."""
    ordering_key: str | None
    """Makes the jobs with the same key run one at a time, in the order in which they were accepted."""
    ordering_key_from: str | None
    """An expression that computes the ordering key. A job keeps only the result."""
    parent: Parent | None
    """The durable step that created the job and waits for it. Omitted if there is none."""
    paused: Paused | None
    """Details of the pause. Omitted if the job is not paused."""
    payload: Any
    """The handler's input, exactly as submitted."""
    pinned_version: str | None
    """The only handler version that may continue the job. It is set when the job is dispatched to a handler
    that pins, and removed when the job completes, or when an attempt or a retry leaves no saved
    progress."""
    placement: str | None
    """How to choose among the eligible agents: least_loaded, round_robin, pack, lowest GAUGE, highest
    GAUGE, spread LABEL or sticky KEY."""
    priority: int
    """Jobs with a higher priority run first. Jobs with the same priority run in order of arrival."""
    progress: Progress | None
    """The latest progress that the handler reported."""
    queue: str
    """The queue. A queue is created automatically when its first job is submitted."""
    rate: list[Rate]
    """Rate limits, which cap how often jobs with the same key start."""
    ready_at: datetime | None
    """The earliest time at which a waiting job can run. Omitted while the job waits for dependencies."""
    requires: str | None
    """A selector for the agents that may run the job. It uses the same syntax as the selector parameter of
    GET /v1/agents."""
    resources: dict[str, int]
    """The units of named resources that each attempt takes on its agent, in addition to a slot."""
    result: Any
    """The value that the handler returned."""
    result_discarded: bool
    """True if the job completed, but its return value could not be stored. The warning gives the reason."""
    retention: timedelta | None
    """How long the job is kept after it finishes."""
    retry: RetryPolicy | None
    """The errors to retry and the delay between attempts."""
    revision: int
    """A number that increases with every stored change. It is the first part of the ETag."""
    run_at: datetime | None
    """The earliest time at which the job may run."""
    run_step: StepRef | None
    """The workflow step that the job executes. Omitted if the job is not part of a run."""
    schedule: str | None
    """The schedule that created the job, or that started the job's workflow run."""
    secrets: list[str]
    """The names of the secrets that the handler needs. Only the agent that executes the job receives their
    values."""
    snoozed: int | None
    """The number of attempts that were snoozed by the handler or by an error rule of the job type."""
    started_at: datetime | None
    """When the latest attempt's handler started. Omitted until its agent reports that."""
    state: Literal["scheduled", "pending", "dispatched", "running", "completed", "failed", "timed_out", "cancelled", "expired"]
    """The job's current state."""
    steps: Steps | None
    """The state of the handler's steps. Omitted if the handler does not use steps."""
    tags: list[str]
    """Tags for finding the job."""
    tick: datetime | None
    """The scheduled time of the tick that created the job or its run. Omitted for a job that was started
    manually."""
    timeout: timedelta | None
    """The time limit for each attempt. By default, there is no limit."""
    traceparent: str | None
    """The W3C trace context. If this field is omitted, the traceparent header is used."""
    trimmed: bool
    """Whether the payload, result and logs of this completed job were removed to keep the database within
    the retention_size setting."""
    type: str
    """The job type, which selects the handler."""
    unique: UniquePolicy | None
    """Prevents duplicate jobs. Pass true to deduplicate against unfinished jobs with the same type and
    payload."""
    waiting_for: list[int]
    """The dependencies that the job is still waiting for, or was waiting for when it finished."""
    warning: str | None
    """A problem that the last finished attempt reported, and that did not affect its outcome."""
    workflow: str | None
    """The workflow that run_step belongs to. Omitted for the steps of a rollout."""


class JobChange(Record):
    delay: timedelta | None
    """The new start delay, measured from the time at which each job is changed."""
    payload: Any
    """The new JSON payload."""
    pinned_version: str | None
    """The handler version to pin the job to, or "none" to remove its pin."""
    priority: int | None
    """The new priority. Jobs with a higher priority run first."""
    queue: str | None
    """The new queue."""
    run_at: datetime | None
    """The new earliest start time."""


class JobError(Record):
    job: int
    """The job's ID."""
    message: str
    """The reason that the job could not be changed."""


class LogLine(Record):
    attempt: int
    """The number of the attempt that logged the line."""
    continued: bool
    """True if the text did not end with a newline. The rest follows in the next line with the same level."""
    dropped_bytes: int | None
    """The approximate size of the dropped lines."""
    dropped_lines: int | None
    """The number of lines dropped immediately before this one."""
    fence: int
    level: str
    """The severity: debug, info, warn or error. For the output of a process, it is stdout or stderr."""
    seq: int
    """The line's number within its attempt, starting at 1. Dropped lines also use up numbers, so the
    sequence can have gaps."""
    text: str
    time: datetime
    """When the line was logged, by the agent's clock."""


class LoopProgress(Record):
    cancelled: int | None
    """The number of items that were stopped because the step or the run stopped."""
    completed: int
    """The number of completed items."""
    failed: int
    """The number of items that failed or timed out."""
    running: int
    """The number of items in progress."""
    skipped: int | None
    total: int
    """The total number of items."""
    unreachable: int | None
    """These fields are used only by a step with an "agents" field. They count the targets whose agent was
    offline, according to the step's "offline" option."""
    waiting: int | None


class MaintenanceResult(Record):
    also_paused: list[PausedSchedule]
    """The matching schedules that have other pauses, and so stay paused after the window."""
    changed: int
    """The number of schedules that changed. Unlike the lists, it is the same for a resent request."""
    denied: list[str]
    """The names of the matching schedules that you may view but not change."""
    dry_run: bool
    """True if this was a dry run and nothing was changed."""
    schedules: list[str]
    """The names of the schedules for which the window starts or ends."""
    window: str | None
    """The name of the maintenance window. Omitted if there was no window to end."""


class NestedCounts(Record):
    failed: int | None
    """The number of nested batches that failed or were cancelled."""
    succeeded: int | None
    """The number of nested batches that succeeded."""
    unfinished: int | None
    """The number of nested batches that have not finished."""


class NextTicks(Record):
    next: list[PlannedTime]
    """The upcoming ticks, in order. If there are fewer than requested, the schedule has no further ticks."""
    paused: bool
    """True if the schedule is paused. If the pause has no end time, none of these ticks fire until the
    schedule is resumed."""
    paused_until: datetime | None
    """When the pause ends automatically. Ticks up to this time are omitted."""


class Operation(Record):
    action: Literal["cancel", "retry", "delete", "set"]
    """The action to apply to each job."""
    awaiting_turn: int | None
    """The number of retried jobs that had to wait because of their schedule's overlap policy."""
    created_at: datetime
    """The time at which the operation was started."""
    created_by: str | None
    """The identity that started the operation."""
    done: int
    """The number of jobs that were changed."""
    error: str | None
    """The error that stopped the operation."""
    errors: list[JobError]
    """The errors for the first jobs that could not be changed."""
    failed: int
    """The number of jobs that could not be changed."""
    filter: str
    """The filter that selects the jobs, in the query syntax of GET /v1/jobs."""
    finished_at: datetime | None
    """The time at which the operation finished."""
    force: bool
    """Whether the jobs that the operation cancels skip their cleanup."""
    id: int
    """The operation's ID, from the same sequence as job IDs."""
    max_job_id: int
    """The highest job ID at the time the operation started. The operation ignores jobs with a higher ID."""
    namespace: str | None
    """The namespace of the operation's jobs. Omitted for the default namespace."""
    per_second: int | None
    """The maximum number of jobs to change per second."""
    position: int
    """The ID of the last job that the operation has examined."""
    progress: float
    """The progress as a percentage, from 0 to 100."""
    reason: str | None
    """The reason given when the operation was started."""
    revision: int
    """Increases each time the operation makes progress."""
    set: JobChange | None
    """The changes to apply to each job. A payload larger than 1 KiB is removed from this field when the
    operation finishes."""
    skipped: int
    """The number of jobs that were skipped because the action no longer applied to their state."""
    state: Literal["running", "completed", "cancelled", "failed"]
    """The operation's current state."""
    total: int
    """The number of jobs that matched the filter when the operation started."""
    total_is_lower_bound: bool
    """True if counting stopped early, so more jobs may have matched than the total field reports."""


class Parent(Record):
    depth: int
    """The number of jobs above the child."""
    index: int
    """The child's position in the step, starting at 0."""
    job: int
    """The ID of the parent job."""
    pinned: bool
    """Whether the child inherited a pinned version, which applies from its first attempt."""
    root: int
    """The ID of the job at the top of the tree."""
    step: str
    """The name of the parent's step."""


class Paused(Record):
    at: datetime
    """When the pause started."""
    by: str | None
    """The identity that requested the pause. Omitted if no token was used."""
    reason: str | None
    """The reason given for the pause."""
    until: datetime | None
    """When the pause expires. Omitted if it is indefinite."""


class PausedSchedule(Record):
    name: str
    """The schedule's name."""
    pauses: list[SchedulePause]
    """The unchanged pauses, oldest first."""


class PlannedStep(Record):
    action: str
    """The predicted action: run, skip, fail, or maybe if it depends on the output of other steps."""
    id: str
    """The step's ID."""
    items: int | None
    """The number of items in a loop step. Omitted if it is not known in advance."""
    reason: str | None
    """The reason for the predicted action, if the action is skip, fail or maybe."""
    targets: list[RolloutTarget]
    """For an agents step, the targets and batches that it would have if it started now. Absent if they
    depend on other steps."""


class PlannedTime(Record):
    fires_at: datetime
    """The time at which the tick fires, including jitter."""
    local: str
    """The planned time in the schedule's time zone."""
    planned_at: datetime
    """The time that the expressions specify. It also identifies the tick in the schedule's history."""
    zone: str
    """The time zone abbreviation at the planned time."""


class Problem(Record):
    code: str
    """A stable, machine-readable error code."""
    detail: str
    """A one-sentence description of the problem. If there are validation errors, it describes the first
    one."""
    errors: list[FieldError]
    """The validation errors of the request."""
    hint: str | None
    """A suggestion for how to fix the problem."""
    hint_parts: list[AdvicePart]
    """The hint, split around its actions. Omitted if it has none."""
    job: int | None
    """The ID of the job that the request conflicts with."""
    reference: str | None
    """An identifier to search for in the node's log, which has more details."""
    status: int
    """The HTTP status code."""
    title: str
    """The HTTP status text."""
    type: str
    """A URN that contains the error code."""


class Progress(Record):
    at: datetime | None
    """When the progress was reported."""
    message: str | None
    """A human-readable progress message."""
    percent: float | None
    """The percentage complete, from 0 to 100."""
    step: int | None
    """The number of the current step."""
    steps: int | None
    """The total number of steps."""


class Queue(Record):
    backlog: int
    """The number of jobs that are pending, dispatched or running, or that wait for an earlier job with
    their ordering key. Waiting jobs do not count while the queue is paused. Delayed, retrying and
    suspended jobs count once they are due."""
    completed_last_minute: int
    """The number of jobs that completed in the last minute. The one-minute window can lag by up to ten
    seconds."""
    counts: dict[str, int]
    """The number of jobs in each state. States with no jobs are omitted."""
    failed_last_minute: int
    """The number of attempts that failed or timed out in the last minute. The one-minute window can lag by
    up to ten seconds."""
    jobs_without_agent: int | None
    """The number of pending jobs that no agent can run, according to the health check no_agent. Present
    only in queue lists."""
    limit: QueueLimit | None
    """The limit that applies to the whole queue. Omitted if none is declared."""
    name: str
    namespace: str | None
    """The queue's namespace. It is "" for the default namespace."""
    oldest_waiting_at: datetime | None
    """When the oldest pending job became ready. Absent if no job is pending. It can also be absent in long
    lists, because a request looks up this timestamp for at most 200 entries."""
    omitted_tenants: int | None
    """The number of tenants that are not listed."""
    omitted_types: int | None
    """The number of job types that are not listed."""
    paused: bool
    paused_at: datetime | None
    paused_by: str | None
    """The identity that paused the queue."""
    paused_until: datetime | None
    """When the pause expires. Omitted if it is indefinite."""
    reason: str | None
    """The reason for the pause."""
    retention: Retention | None
    """How long the queue's finished jobs are kept. If omitted, the namespace's retention applies."""
    tenants: list[TenantStatus]
    """Up to 100 tenants of the queue, in the order in which the fair queue will serve them. Omitted in
    queue lists."""
    types: list[TypeStats]
    """Statistics for up to 100 job types, starting with the type that has the most waiting and running
    jobs. Omitted in queue lists."""
    unused: bool
    """True if the queue does not exist: it has no jobs and no settings, or was deleted. Queue lists omit
    such queues."""


class QueueLimit(Record):
    concurrency: int | None
    """The maximum number of the queue's jobs that run at the same time, across all agents."""
    key: str
    """The key of the declared limit: queue:NAME, or a pattern such as queue:*."""
    rate: RateLimit | None
    """The maximum rate at which the queue's jobs start, across all agents."""
    weight: int | None
    """The queue's share of each agent's slots, relative to the default weight of 1."""


class Rate(Record):
    burst: int | None
    """The number of units that jobs can consume in a single burst after an idle period. By default, jobs
    start at evenly spaced intervals."""
    key: str | None
    """Jobs with the same key share the rate limit."""
    key_from: str | None
    """A CEL expression that computes the `key` field, such as "tenant:" + payload.tenant. It is evaluated
    when the request is received. It can use the variables type, queue, priority, payload, tags and
    metadata. The job stores the computed key, not the expression."""
    n: int | None
    """The number of units available in each period. A job consumes its units when it starts. If a rate
    limit is declared for the key, the declared limit takes precedence and you can omit this field."""
    per: timedelta | None
    """The length of the period."""
    units: int | None
    """The number of units that the job uses. Defaults to 1."""
    when_full: Literal["queue", "drop", "cancel_oldest", "keep_newest"] | None
    """The action if the rate limit is reached: queue (the default) or drop."""


class RateLimit(Record):
    burst: int | None
    """The number of units that jobs can consume in a single burst after an idle period. By default, jobs
    start at evenly spaced intervals."""
    n: int
    """The number of units available in each period. A job consumes its units when it starts."""
    per: timedelta
    """The length of the period."""


class Reason(Record):
    kind: str
    """Classifies the reason, such as queue_paused or finished. Later versions may add kinds."""
    parts: list[AdvicePart]
    """The same sentence, split around its actions and commands. Omitted if it has none."""
    subject: Subject | None
    """The other resource that the reason is about, if any, such as the paused queue."""
    text: str
    """The whole sentence."""


class Retention(Record):
    cancelled: timedelta | None
    """How long to keep jobs in the cancelled state. If omitted, the period is inherited from a broader
    retention policy."""
    completed: timedelta | None
    """How long to keep jobs in the completed state. If omitted, the period is inherited from a broader
    retention policy."""
    expired: timedelta | None
    """How long to keep jobs in the expired state. If omitted, the period is inherited from a broader
    retention policy."""
    failed: timedelta | None
    """How long to keep jobs in the failed state. If omitted, the period is inherited from a broader
    retention policy."""
    timed_out: timedelta | None
    """How long to keep jobs in the timed_out state. If omitted, the period is inherited from a broader
    retention policy."""


class RetryAdvice(Record):
    from_: str | None
    """A durable step to run again, together with the steps that began after it ended. They get new
    idempotency keys, and the job's buffered signals are dropped."""
    job: int
    """The job to retry, which can be an ancestor or a descendant of the explained job."""
    only: str | None
    """A failed durable step to run again. Its completed children and all later steps are kept."""
    use_recorded: bool
    """Resumes a job that has diverged. Its recorded steps keep their input and their outcomes."""


class RetryPolicy(Record):
    backoff: Literal["exponential", "linear", "fixed", "list"] | None
    """How the delay grows. The default is exponential."""
    delays: list[timedelta]
    """The delay before each retry, for list backoff. The last delay is repeated for any further retries."""
    except_: list[str]
    """Never retry the errors that match one of these patterns, even if they match the on field."""
    initial: timedelta | None
    """The first delay. The default is 1s."""
    max: timedelta | None
    """The longest delay. The default is 10m."""
    multiplier: float | None
    """The growth factor for exponential backoff. The default is 2."""
    no_jitter: bool
    """Disables the random jitter of ±25%."""
    on: list[str]
    """Retry only the errors that match one of these patterns: an error kind such as timeout, a string of
    the form "kind: message", an exit code such as exit:75, or an HTTP status such as http:429 or
    http:5xx. In a kind or message, * matches any text. The default is all errors. A lost attempt is
    retried regardless of this field."""


class Rollback(Record):
    decided: bool
    """True once the outcome of every step is known, or an operator has ordered the rollback. The blocks can
    then no longer continue."""
    error: FailureRecord | None
    """The job's error after the rollback."""
    state: Literal["scheduled", "pending", "dispatched", "running", "completed", "failed", "timed_out", "cancelled", "expired"]
    """The job's state after the rollback. If it is pending, only the abandoned blocks are rolled back."""


class RolledBackSaga(Record):
    after: int | None
    """The number of steps that had finished when the rollback ended."""
    caught: bool
    """Whether the handler caught the block's error and continued."""
    name: str
    """The name of the block."""
    steps: list[str]
    """Names the block's steps in the order in which they began, and then the steps of their compensations."""
    undone: list[str]
    """Names the steps whose compensations ran, in the order in which they ran."""


class RolloutTarget(Record):
    agent: str
    """The agent's ID."""
    batch: int | None
    """The batch in which the target last started or, if it is pending, is expected to start. Batches are
    numbered from 1."""
    error: RunError | None
    """Why the target has not succeeded."""
    job: int | None
    """The target's job, if the step runs one job per agent."""
    rollback: str | None
    """One of running, restored or failed. Absent unless a rollback has reached the target and had something
    to undo."""
    rollback_error: RunError | None
    """Why the target could not be restored."""
    rollback_job: int | None
    """The job that restores the target, if its rollback is a single job."""
    rollback_run: int | None
    """The child run that restores the target, if its rollback is not a single job."""
    run: int | None
    """The target's child run, if the step runs several steps or a workflow per agent."""
    state: str
    """One of pending, waiting (for the agent to connect) or running; afterward succeeded, failed,
    unreachable, skipped or unknown."""


class RolloutTargets(Record):
    step: str
    """The ID of the step."""
    targets: list[RolloutTarget]
    """The targets, in their planned order. The list is empty until the step starts."""
    unreachable_after: timedelta | None
    """How long the step, or its rollback, waits for an offline agent whose work has started."""


class Run(RunBase):
    agent: RunAgent | None
    """Set if the run works on one target of a step with an "agents" field. Its jobs and calls then go to
    that agent, unless their step has "pin: false"."""
    awaiting_approval: bool
    """Whether a step of the run, or of one of its loops, is waiting for approval."""
    awaits_turn: bool
    """Whether the overlap policy of the run's schedule keeps the run pending until the schedule's earlier
    runs have finished."""
    cause: RunCause | None
    """The trigger that started the run. Omitted if a client started it directly."""
    compensation_requested: bool
    """Set if the parent run or a user has asked this finished run to roll back, or to repeat the
    compensations that failed."""
    concurrency_key: str | None
    """Runs with the same key share the workflow's concurrency limit."""
    created_at: datetime
    """The time at which the run was created."""
    created_by: str | None
    """The identity that started the run. A run that a step starts inherits it. For an event trigger or a
    signed webhook, it is the workflow's identity."""
    deadline: datetime | None
    """The time at which the run times out. Omitted if it has no timeout."""
    error: RunError | None
    """The error that prevented the run from completing."""
    event: Any
    """The triggering event of a run that was created as failed, because the event was invalid or a quota
    was full. Omitted for every other run."""
    finished_at: datetime | None
    """The time at which the run most recently finished."""
    graph: list[WorkflowStep]
    """All steps of the workflow definition. Present only if the graph parameter was set."""
    id: int
    """The run's ID, which is lower than the IDs of its jobs."""
    idempotency_key: str | None
    """The idempotency key with which the run was created."""
    initiators: list[str]
    """The identities other than created_by that caused the run or chose its input. They cannot approve a
    step unless it has allow_self."""
    input: Any
    """The run's input, with defaults applied."""
    loop_step: str | None
    """If this run is one iteration of a loop, the ID of the loop step. Omitted if the run executes a whole
    workflow."""
    namespace: str | None
    """The namespace of the run and its jobs. Omitted for the default namespace."""
    outcome: Literal["pending", "running", "paused", "stopping", "compensating", "finishing", "completed", "failed", "cancelled", "timed_out"] | None
    """The terminal state that the run will reach. Omitted until the outcome is decided."""
    output: Any
    """The run's output."""
    output_omitted: bool
    """True if the output is too large, or comes from a job whose result was discarded."""
    parent: StepRef | None
    """The step of the parent run that started this run. Omitted if the run has no parent."""
    parent_job: Parent | None
    """The durable step that started the run and waits for it. Omitted if there is none."""
    paused_at: datetime | None
    """The time at which the run was paused. Omitted unless it is paused. A pending run that is paused keeps
    the state pending until it gets its concurrency slot."""
    paused_by: str | None
    """The identity that paused the run."""
    reason: str | None
    """The reason that the run was paused or cancelled."""
    retention: timedelta | None
    """How long the run is retained after it finishes. Defaults to the cluster's retention for completed
    jobs. A rollout's default is 30 days, and a longer cluster or namespace retention extends it."""
    retries: int | None
    """The number of times that the run was retried from the point of failure."""
    run_as: str | None
    """The identity whose permissions the run's steps use. Omitted if the workflow was saved without a
    token."""
    schedule: str | None
    """The schedule that started the run. The run's child runs and jobs inherit the `schedule` and `tick`
    fields."""
    signals: list[Signal]
    """Signals that the run has received but no step has consumed yet."""
    started_at: datetime | None
    """The time at which the run started. Omitted while it is pending."""
    state: Literal["pending", "running", "paused", "stopping", "compensating", "finishing", "completed", "failed", "cancelled", "timed_out"]
    """The run's state. A pending run is waiting for other runs with the same schedule or concurrency key. A
    paused run starts no new steps. A stopping run is waiting for its active steps to finish. A
    compensating run is rolling back its completed steps."""
    steps: list[RunStep]
    """The steps that have started or were skipped, in chronological order. A compensation has the ID of the
    step that it rolls back, prefixed with ~."""
    tags: list[str]
    """Tags by which you can filter runs."""
    tick: datetime | None
    """The planned time of the schedule's tick. Omitted if the schedule was run manually."""
    title: str | None
    """The name to display: the workflow's name, or what an ad hoc rollout does, such as "rollout: uptime"."""
    traceparent: str | None
    """The W3C trace context in which the run was started."""
    unavailable: list[str]
    """Lists which of resume, rollback, delete and retry the run's state does not allow. If a retry is
    allowed, it can also list retry_from:STEP for the first 100 steps. Present only with the graph."""
    version: int
    """The workflow version, which stays the same for the life of the run."""
    waiting: list[WaitingStep]
    """The steps that are waiting for an approval or a signal, including steps inside loops. Lists up to 20
    approvals and 20 signals from the first 1,000 running iterations. Present only if the graph parameter
    was set."""
    warnings: list[RunWarning]
    """The first 16 distinct warnings of the run's jobs. Those of a child run or a loop iteration are added
    when it finishes."""
    workflow: str
    """The name of the workflow."""


class RunAgent(Record):
    id: str
    labels: dict[str, str]
    """The agent's labels when its work started."""


class RunCause(Record):
    id: str | None
    """Identifies the tick, event or webhook delivery."""
    kind: str | None
    """The kind of trigger: schedule, event, webhook or run."""
    name: str | None
    """The name of the schedule or trigger, or the ID of the step."""


class RunError(Record):
    agent: str | None
    """The ID of the target on which the step failed, if it is in a step with an "agents" field."""
    base_kinds: list[str]
    """Lists other kinds that error patterns match, such as the base classes of an exception."""
    exit_code: int | None
    """The exit code of the process that failed, if any."""
    http_status: int | None
    """The status code of the HTTP response that caused the error, if any."""
    item: int | None
    """The number of the item that failed in the innermost loop, starting at 1."""
    kind: str
    """A machine-readable error kind."""
    message: str
    """A human-readable error message."""
    retry_after: timedelta | None
    """The minimum delay before the step is retried, if a response or handler requested one."""
    step: str | None
    """The ID of the step that failed."""


class RunExplanation(Record):
    reasons: list[Reason]
    """Sentences that explain why the run is unfinished and what you can do, or how it finished."""
    state: Literal["pending", "running", "paused", "stopping", "compensating", "finishing", "completed", "failed", "cancelled", "timed_out"]
    """The run's current state."""


class RunItem(Record):
    child: int | None
    """The ID of the child run that processes the item."""
    error: RunError | None
    """The error that prevented the item from completing."""
    finished_at: datetime | None
    """The time at which the item finished."""
    item: int | None
    """The loop item's number, starting at 1. Omitted if the step is not a loop."""
    job: int | None
    """The ID of the job that processes the item."""
    output: Any
    """The item's output."""
    output_omitted: bool
    """True if the output is too large, or comes from a job whose result was discarded."""
    run: int
    """The run's ID."""
    state: Literal["running", "waiting", "completed", "skipped", "failed", "cancelled", "timed_out"]
    """The item's state."""
    step: str
    """The step's ID."""


class RunStep(Record):
    branch: int | None
    """The number of the selected branch, starting at 1. In a race, this is the winning branch."""
    catch: int | None
    """The number of the catch handler that was selected for the step's failure, starting at 1."""
    caught_error: RunError | None
    """The error that the catch handler handles."""
    consecutive_failures: int | None
    """The number of times that the step has failed since it last succeeded."""
    error: RunError | None
    """The error that prevented the step from completing."""
    finished_at: datetime | None
    """The time at which the step finished."""
    id: str
    """The step's ID in the workflow definition."""
    items: LoopProgress | None
    """The progress of a loop step."""
    job: int | None
    """The ID of the job that executes the step."""
    outcome: Literal["running", "waiting", "completed", "skipped", "failed", "cancelled", "timed_out"] | None
    """The step's result before its `finally` steps ran. The step stays in the running state until its
    `finally` steps have finished."""
    output: Any
    """The step's output."""
    output_omitted: bool
    """True if the output is too large to include in the run. The step's job or child run has the full
    value."""
    reason: str | None
    """The reason that the step was skipped or is waiting."""
    repetitions: int | None
    """The number of completed repetitions of a step with a repeat field."""
    run: int | None
    """The ID of the child run that executes the step."""
    signal: str | None
    """The name of the signal that a wait step waits for."""
    start_count: int | None
    """The number of times that the step has been started."""
    started_at: datetime | None
    """The time at which the step started."""
    state: Literal["running", "waiting", "completed", "skipped", "failed", "cancelled", "timed_out"]
    """The step's state. A waiting step is waiting for a timer, a signal, an event or an approval."""
    steps: Steps | None
    """The durable steps that the job's handler recorded while executing this workflow step. Lists up to
    about 70 steps, without their results. Includes any wait in progress."""
    stopping: Literal["running", "waiting", "completed", "skipped", "failed", "cancelled", "timed_out"] | None
    """The state in which the step will finish after being asked to stop. It is zero if the step was not
    asked to stop."""
    until: datetime | None
    """The time at which the step stops waiting or times out."""
    votes: list[Vote]
    """The votes cast on an approval step."""


class RunWarning(Record):
    job: int
    """The ID of the step's first job with this warning."""
    message: str
    """The text of the warning."""
    repeated: bool
    """Whether other jobs of the step had the same warning."""
    step: str
    """The ID of the job's step, in the run that created the job."""


class SagaOutcome(Record):
    running: list[str]
    """Names the other steps whose functions or children have not finished."""
    standing: list[str]
    """Names the steps whose work is done and has not been undone. It includes a step that has completed
    only some of its children."""
    undone: list[str]
    """Names the steps whose compensations have completed, in that order."""
    unknown: list[str]
    """Names the steps that have not completed, but may have done their work."""


class SagaStep(Record):
    after: int | None
    """The number of steps that had finished when this one began."""
    awaits_compensation: bool
    """True until the compensation that the handler builds from the step's result is stored."""
    call: int | None
    """The number of that call."""
    compensation: str | None
    """The job type of the stored compensation. Omitted if there is none."""
    compensation_step: str | None
    """The name of the step whose child is the compensation. Omitted until it starts."""
    completed: bool
    """Whether the step's function, or the children that it needed, have succeeded."""
    fence: int | None
    """The fencing token of the attempt whose call of the step's function has not reported yet."""
    has_completed_child: bool
    """Whether one of the step's children has completed."""
    interrupted: bool
    """Whether a call or a child may have done its work without succeeding: it crashed, timed out, was
    cancelled while it ran, or failed with an error that is not permanent."""
    name: str
    """The name of the step."""
    no_effect: bool
    """Whether the handler has declared that the step changes nothing."""
    saga: str
    """The name of the block."""
    undone: bool
    """Whether the compensation has completed."""
    unfinished_children: int | None
    """The number of the step's children that have not finished."""


class Sagas(Record):
    abandoned: list[str]
    """Names the blocks whose errors the handler has caught. They are rolled back before it continues."""
    cancel_requested: bool
    """True while a cancellation waits for the running steps to finish."""
    closed: list[ClosedSaga]
    """The finished and rolled-back blocks that have left work in place, or may have. It is limited to the
    latest 100 blocks and 1,000 steps."""
    more_closed: int | None
    """The number of earlier blocks that `closed` and `outcome` omit."""
    outcome: SagaOutcome | None
    """Lists the steps of all blocks by what has become of their work. Omitted if its lists would be empty."""
    rollback: Rollback | None
    """Present from the start of a rollback to its end. If the job has finished, the rollback has stopped."""
    rolled_back: list[RolledBackSaga]
    """The blocks whose rollbacks are complete."""
    steps: list[SagaStep]
    """The function and child steps of the unfinished blocks, in the order in which they began."""


class Schedule(Record):
    anchor: datetime
    """The time from which intervals are measured."""
    catch_up: CatchUp
    """The policy for ticks that could not fire on time."""
    command: str | None
    """A one-line description of a job of a built-in type, such as its command line or its HTTP method and
    URL. Omitted for other types and for workflows."""
    created_at: datetime
    """The time at which the schedule was created."""
    description: str | None
    """A human-readable description."""
    end: datetime | None
    """The schedule has no ticks at or after this time."""
    exclude: list[str]
    """Dates and weekly time windows in which the schedule does not fire."""
    expressions: list[str]
    """The expressions that define when the schedule fires. A time that matches several expressions fires
    only once."""
    failing: bool
    """True if the schedule has failed since its last success, has missed its latest tick, or is overdue,
    hung or blocked."""
    host: str | None
    """The host label, agent ID or agent name that the job template requires. Omitted if the schedule is not
    tied to one host."""
    id: int
    """The schedule's ID. IDs increase in creation order."""
    inherited: list[str]
    """Names the fields of the template that the schedule does not set. They show the current defaults of
    the job type, or the options of its task."""
    input: Any
    """The input for each run of the workflow."""
    jitter: timedelta | None
    """Delays each tick by a pseudorandom amount less than this duration. The delay is deterministic for a
    given tick."""
    last_duration: timedelta | None
    """The run time of the latest finished job or run that has one."""
    last_job: int | None
    """The ID of the most recent job or run that the schedule created."""
    last_tick: datetime | None
    """The planned time of the most recent tick that created a job or run."""
    name: str
    """The schedule's name."""
    namespace: str | None
    """The namespace of the schedule and its jobs. Omitted for the default namespace."""
    next_at: datetime | None
    """The planned time of the next tick. Omitted if there are no more ticks or the schedule is paused
    indefinitely."""
    open: int
    """The number of the schedule's jobs or runs that have not finished."""
    open_jobs: list[int]
    """The IDs of the 100 most recent unfinished jobs or runs, oldest first."""
    outcomes: ScheduleOutcomes | None
    """How the schedule's jobs or runs have ended. Omitted until the first tick or manual run."""
    overdue: bool
    """Whether a tick should have been recorded by now. The health report gives the cause."""
    overlap: Literal["allow", "skip", "queue_one", "cancel_running"]
    """The policy for a tick that is due while earlier jobs of the schedule are unfinished."""
    pause_reason: str | None
    """The reason that the schedule was paused."""
    paused: bool
    """Whether the schedule is paused."""
    paused_at: datetime | None
    """The time at which the schedule was paused."""
    paused_by: str | None
    """The identity that paused the schedule. Omitted if no token was used."""
    paused_until: datetime | None
    """The time at which the schedule resumes automatically. Omitted if the pause is indefinite."""
    pauses: list[SchedulePause]
    """The schedule's own pause and its maintenance windows, oldest first. The schedule is paused until all
    of them have ended. The other pause fields describe the one that lasts longest."""
    queued: datetime | None
    """The planned time of the tick that is waiting for earlier jobs or runs to finish."""
    rejection: str | None
    """The warning that explains why the schedule's job or run would be rejected, if any."""
    revision: int
    """Changes when the schedule is edited, paused or resumed, but not when it fires. The ETag starts with
    this value."""
    run_as: str | None
    """The identity that is responsible for the schedule's jobs and runs. If omitted, the identity in
    updated_by is responsible."""
    start: datetime | None
    """The schedule has no ticks before this time."""
    state: Literal["active", "paused", "ended"]
    """The schedule's state: active, paused or ended. A schedule has ended if it is not paused and has no
    future or queued ticks."""
    summary: str
    """A plain-English description of when the schedule fires."""
    template: Template | None
    """The job that each tick creates."""
    ticks: TickCounts
    """The number of ticks by outcome."""
    timezone: str
    """The IANA time zone in which the expressions are evaluated."""
    updated_at: datetime
    """The time at which the definition was last changed."""
    updated_by: str | None
    """The identity that last changed the definition."""
    warnings: list[str]
    """Warnings about potentially surprising behavior of the schedule. Omitted in schedule lists."""
    workflow: str | None
    """The workflow that each tick starts, instead of creating a job."""


class ScheduleOutcomes(Record):
    consecutive_failures: int
    """The number of failures that were planned after the last success. Every state except completed and
    cancelled is a failure."""
    durations: list[timedelta]
    """The run times of the last 30 successes, most recently finished first. It is cleared when the
    schedule's job type or workflow changes."""
    failing_since: datetime | None
    """When consecutive_failures last rose above zero. Absent while it is zero."""
    failures: int
    """The total number of failures, including those that were retried later."""
    last_error: str | None
    """The first 256 bytes of the summary of the error of last_failure."""
    last_failure: ScheduleResult | None
    """The failure with the latest planned time."""
    last_overrun: datetime | None
    """The planned time of the last tick in overrun_ticks."""
    last_success: ScheduleResult | None
    """The successful result with the latest planned time."""
    missed_since: datetime | None
    """The planned time of the first tick in missed_ticks."""
    missed_ticks: int | None
    """The number of missed or unknown ticks since the schedule last created a job or run."""
    open_since: datetime | None
    """The schedule has had unfinished jobs or runs continuously since this time. Absent if it has none."""
    overrun_since: datetime | None
    """The planned time of the first tick in overrun_ticks."""
    overrun_ticks: int | None
    """The number of ticks that were due while an earlier job or run was unfinished. It is reset when a job
    or run finishes in time."""
    recent: list[ScheduleResult]
    """The 10 results with the latest planned times, newest first. When a retried job or run finishes, its
    result is replaced."""
    successes: int
    """The total number of successful results."""


class SchedulePause(Record):
    at: datetime
    """When the pause started."""
    by: str | None
    """The identity that requested the pause. Omitted if no token was used."""
    reason: str | None
    """The reason given for the pause."""
    until: datetime | None
    """When the pause expires. Omitted if it is indefinite."""
    window: str | None
    """The name of the maintenance window. Omitted for the schedule's own pause."""


class SchedulePreview(Record):
    next: list[PlannedTime]
    """The upcoming ticks, in order. If there are fewer than requested, the schedule has no further ticks."""
    normalized: list[str]
    """The expressions, with month names, weekday names and hashed (H) values replaced by numbers."""
    summary: str
    """A plain-English description of when the schedule would fire."""
    warnings: list[str]
    """Warnings about potentially surprising behavior of the schedule."""


class ScheduleResult(Record):
    duration: timedelta | None
    """The run time of the job or run. Absent for a retried run."""
    finished_at: datetime
    """When the job or run finished."""
    job: int | None
    """The ID of the job, which may have been deleted since."""
    manual: bool
    """True if the schedule was run manually."""
    planned_at: datetime
    """The planned time of the tick. For a manual run, this is the time of the request."""
    run: int | None
    """The ID of the run, which may have been deleted since."""
    state: Literal["completed", "failed", "timed_out", "expired", "cancelled", "rejected"]
    """The final state of the job or run, or rejected if the tick could not create one."""
    warning: bool
    """True if the job has a warning."""


class Signal(Record):
    at: datetime
    """When the signal was received."""
    by: str | None
    """The identity that sent the signal."""
    name: str
    """The name of the signal."""
    payload: Any
    """The JSON value sent with the signal."""


class StartRunResult(Record):
    existing: bool
    """True if a run with this idempotency key already existed."""
    id: int | None
    """The ID of the run."""
    problem: Problem | None
    """The error, if the run was not started."""


class Step(Record):
    after: int | None
    """The number of the latest step whose outcome the handler had received when it began this one."""
    at: datetime
    """When the step finished."""
    attempts: int | None
    """The number of times that the step's function ran to its end. Omitted if it was not retried."""
    binary: bool
    """Whether the child returned bytes, in which case result is a base64 string."""
    children: Children | None
    """Counts the children of an invoke, map or race."""
    digest: str | None
    """Identifies the step's input. Its format depends on the SDK."""
    epoch: int | None
    """Part of the idempotency key of a failed function, which a manual retry keeps."""
    error: FailureRecord | None
    """The step's final failure. For a wait that received no signal, the kind is `timeout`."""
    kind: str
    """Step, sleep, wait, invoke, map, race, detach or compensation."""
    name: str
    """The name of the step."""
    number: int
    """The step's position in the order of finishing, starting at 1."""
    output_attempt: int | None
    """The attempt in which the job's kept output ended when the step's function succeeded. A retry from the
    next step replaces the output after that point. Omitted if the job had no output."""
    output_size: int | None
    """The size of that attempt's kept output at the time."""
    previous: str | None
    """The name of the step with the preceding number. Omitted for the steps in a job's `done` list."""
    result: Any
    """The value that the step or its child returned, the payload of its signal, or the ID of its detached
    job or run. Omitted for a sleep, a map and a failure."""
    signal: str | None
    """The name of the signal that a wait was for, or that won a race."""
    started_at: datetime
    """When the step began."""


class StepRef(Record):
    item: int | None
    """The loop item's number, starting at 1. Omitted if the step is not a loop."""
    run: int
    """The run's ID."""
    step: str
    """The step's ID."""


class StepRetry(Record):
    attempts: int
    """The number of attempts so far, including those that were snoozed."""
    epoch: int | None
    """Part of the step's idempotency key."""
    error: FailureRecord | None
    """The error of the last attempt. A long message is truncated."""
    failures: int
    """The number of attempts that count toward the step's max_attempts."""


class StepWait(Record):
    after: int | None
    """As in a finished step."""
    retry: StepRetry | None
    """Set if the step's function has failed, and runs again at `until`."""
    signal: str | None
    """The name of the awaited signal. Omitted if the step is only sleeping."""
    started_at: datetime
    """When the sleep or wait began."""
    step: str
    """The name of the waiting step."""
    until: datetime | None
    """When the sleep ends or the wait for the signal times out. Omitted if there is no deadline."""


class Steps(Record):
    abandoned_waits: list[StepWait]
    """Unfinished sleeps and waits that the handler was not waiting for when the job was last suspended.
    They keep their deadlines, but do not wake the job."""
    child_steps: list[ChildStep]
    """The invoke, map and race steps that have no final outcome yet."""
    cleanup: Cleanup | None
    """Set if the handler has asked to clean up when the job is cancelled."""
    continuations: int | None
    """The number of times that the job has continued as new."""
    done: list[Step]
    """The first finished steps, in order, up to about 32 KiB. GET /v1/jobs/{id}/steps lists all."""
    more: int | None
    """The number of finished steps that follow those in `done`."""
    sagas: Sagas | None
    """The state of the job's saga blocks. Omitted if there are none."""
    signals: list[Signal]
    """Signals that have been received but not yet consumed by a step."""
    suspended: bool
    """True from the time an attempt ends because of `waits` until the next attempt begins."""
    waits: list[StepWait]
    """The sleeps and waits that have started and not yet ended, and the steps that wait for a retry."""


class Subject(Record):
    id: int | None
    """The resource's ID. Omitted for resources that are identified by name."""
    kind: str
    """The kind of resource, or custom for a custom event."""
    name: str | None
    """The resource's name, if it has one. For a run, this is the name of its workflow. For a custom event,
    it is the subject that the sender chose."""
    namespace: str | None
    """The resource's namespace. Omitted for cluster-wide resources."""


class Template(Record):
    batch: int | None
    """The ID of the batch that the job belongs to. The batch must be open when the job is submitted."""
    collect: CollectPolicy | None
    """Merges submissions into one job whose payload is the list of their payloads. The other fields come
    from the first submission."""
    concurrency: list[Concurrency]
    """Concurrency limits, which cap how many jobs with the same key run at the same time."""
    correlation_id: str | None
    """An identifier of your choice that links related jobs."""
    created_by: str | None
    """The identity that is responsible for the job: its submitter, or the identity that its schedule or
    workflow runs as. Omitted on a node without tokens."""
    debounce: DebouncePolicy | None
    """Delays the job until submissions with the same debounce key stop arriving. Each submission restarts
    the delay, which is set by debounce.wait. Only the last submission runs."""
    delay: timedelta | None
    """How long after its tick the job may run."""
    depends_on: Dependencies | None
    """Makes the job wait for other jobs to finish. You can pass just a list of job IDs."""
    expires_at: datetime | None
    """The job expires if it has not started by this time. Use it instead of expires_in."""
    expires_in: timedelta | None
    """The job expires if it has not started within this time after its tick."""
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
    lease: timedelta | None
    """How long the agent may go without a heartbeat before the attempt is considered lost. If the cluster's
    lease setting is longer, that setting applies instead. The minimum is 2s. By default, the lease grows
    with the time that the attempt has run, up to 5m. An exec job with one attempt starts with 5m."""
    max_attempts: int
    """The maximum number of attempts that may fail or time out. If you set this field to 1, the job runs at
    most once. The default is 5. It is 20 for a job with an ordering key, unless a schedule, a workflow
    or a waiting parent creates it, and 1 for an exec job without a retry policy."""
    metadata: dict[str, str]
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
    payload: Any
    """Any JSON value. It is the same for every tick. The handler also receives the schedule's name and the
    planned time."""
    placement: str | None
    """How to choose among the eligible agents: least_loaded, round_robin, pack, lowest GAUGE, highest
    GAUGE, spread LABEL or sticky KEY."""
    priority: int
    """Jobs with a higher priority run first. Jobs with the same priority run in order of arrival."""
    queue: str
    """The queue. A queue is created automatically when its first job is submitted."""
    rate: list[Rate]
    """Rate limits, which cap how often jobs with the same key start."""
    requires: str | None
    """A selector for the agents that may run the job. It uses the same syntax as the selector parameter of
    GET /v1/agents."""
    resources: dict[str, int]
    """The units of named resources that each attempt takes on its agent, in addition to a slot. The job
    runs only on an agent that declares them. The job takes each resource that it does not name from its
    type or task. To do without one, ask for zero units."""
    retention: timedelta | None
    """How long the job is kept after it finishes."""
    retry: RetryPolicy | None
    """The errors to retry and the delay between attempts."""
    run_at: datetime | None
    """The earliest time at which the job may run."""
    secrets: list[str]
    """The names of the secrets that the handler needs. Only the agent that executes the job receives their
    values."""
    tags: list[str]
    """Tags for finding the job."""
    timeout: timedelta | None
    """The time limit for each attempt. By default, there is no limit."""
    traceparent: str | None
    """The W3C trace context."""
    type: str
    """The job type, which selects the handler."""
    unique: UniquePolicy | None
    """Prevents duplicate jobs. A tick is skipped while a duplicate exists, even if the schedule did not
    submit it."""
    without: list[str]
    """The options that the job does not take from its task: unique, debounce, collect, ordering_key or
    delay. The defaults of the job's type still apply."""


class TenantStatus(Record):
    running: int
    """The number of the tenant's jobs that are dispatched or running."""
    tenant: str
    """The tenant's fairness key. An empty string represents all jobs without one."""
    waiting: int
    """The number of the tenant's jobs that are ready to run."""
    waiting_is_lower_bound: bool
    """True if counting stopped early, so more jobs may be waiting than the `waiting` field reports."""
    weight: int
    """The tenant's share of dispatches, relative to the default weight of 1."""


class Tick(Record):
    action: Literal["fired", "caught_up", "missed", "skipped", "queued", "paused", "changed", "manual", "backfilled", "unknown"]
    """The outcome: fired (on time), caught_up (fired late), missed (too late for the catch-up policy),
    skipped or queued (by the overlap policy), paused, changed (the schedule's times were edited before
    the due tick fired), manual or backfilled. A queued tick gets a second entry when it fires."""
    at: datetime
    """The time at which the entry was recorded."""
    count: int
    """The number of ticks that the entry covers."""
    count_is_lower_bound: bool
    """True if counting stopped early, so the entry may cover more ticks than the count field reports."""
    job: int | None
    """The ID of the job that was created. For a backfill, this is the first job."""
    late: timedelta | None
    """The time between the tick's planned time and when it fired. This delay includes jitter."""
    planned_at: datetime
    """The planned time of the tick, or of the first tick if the entry covers several."""
    reason: str | None
    """A human-readable explanation of the outcome."""
    run: int | None
    """The ID of the run that was started, if the schedule starts a workflow."""
    seq: int
    """The entry's sequence number within the schedule."""
    through: datetime | None
    """The planned time of the last tick, if the entry covers several consecutive ticks."""


class TickCounts(Record):
    fired: int
    """Ticks that created a job, either on time or by catching up."""
    missed: int
    """Ticks that were too late to fire under the catch-up policy."""
    paused: int
    """Ticks that were due while the schedule was paused."""
    skipped: int
    """Ticks that were skipped because of unfinished jobs or a newer tick."""
    unknown: int | None
    """Ticks that may have run between a backup and its restore."""


class TimelineRow(Record):
    incomplete_before: datetime | None
    """Before this time, the slots may lack ticks or results, usually because the tick history has been
    truncated. Omitted if the row is complete."""
    name: str
    """The schedule's name."""
    next_at: datetime | None
    """The planned time of the next tick, which may be after the end of the timeline."""
    slots: list[TimelineSlot]
    """The slots that are not empty, oldest first."""


class TimelineSlot(Record):
    at: datetime
    """The start of the slot."""
    completed: int | None
    """The number of jobs or runs that succeeded."""
    failed: int | None
    """The number of jobs or runs that failed, timed out, expired or were rejected."""
    job: int | None
    """The ID of one of the slot's jobs, if any is known. If the slot has failures, it is one of them."""
    missed: int | None
    """The number of ticks that were too late to fire."""
    paused: int | None
    """The number of past or future ticks that fall within a pause."""
    planned: int | None
    """The number of ticks that are expected to fire."""
    run: int | None
    """Like the job field, for a schedule that starts a workflow."""
    running: int | None
    """The number of those jobs or runs that have not finished."""
    skipped: int | None
    """The number of ticks that were skipped, usually by the overlap policy."""
    started: int | None
    """The number of jobs or runs that were created, including manual runs and backfills."""
    unknown: int | None
    """The number of past ticks whose outcome has not been reported."""


class Twin(Record):
    agent: str
    """The agent's ID."""
    desired: TwinState
    """The state that the agent should reach."""
    difference: Any
    """The desired fields that the agent is not known to have, as a JSON merge patch. Absent if and only if
    the twin has converged."""
    error: str | None
    """Why the agent could not apply its desired state (the version in the observed_version field). Omitted
    if there was no error."""
    namespace: str | None
    """The agent's namespace. Omitted for the default namespace."""
    observed_version: int | None
    """The latest version of the desired state that the agent has applied or failed to apply since it last
    connected."""
    reported: TwinState
    """The state that the agent last reported."""
    unconfirmed: bool
    """True after the agent connects, and after a restore or recovery, until the agent has confirmed its
    reported state. Until then, the difference contains every desired field."""


class TwinState(Record):
    state: Any
    """The state, as a JSON object."""
    updated_at: datetime | None
    """The time of the last change."""
    updated_by: str | None
    """The identity that made the last change. Omitted if the agent made the change itself."""
    version: int | None
    """Increases with every change and is never reused. Send it in If-Match to make an update conditional.
    Omitted if the state has not been set."""


class TwinSummary(Record):
    agent: str
    """The agent's ID."""
    desired_version: int | None
    """The version of the desired state. Absent if no desired state is set."""
    differs: bool
    """True if the twin has not converged: the agent has not applied and confirmed the current desired
    state, or its reported state differs."""
    error: str | None
    """The reason why the agent could not apply the desired state."""
    observed_version: int | None
    """The latest version of the desired state that the agent has applied or failed to apply since it last
    connected."""
    reported_version: int | None
    """The version of the reported state. Absent if the agent has not reported a state."""
    updated_at: datetime
    """When the desired or reported state last changed."""


class TypeStats(Record):
    completed_last_minute: int
    """The number of jobs that completed in the last minute. The one-minute window can lag by up to ten
    seconds."""
    counts: dict[str, int]
    """The number of jobs in each state. States with no jobs are omitted."""
    failed_last_minute: int
    """The number of attempts that failed or timed out in the last minute. The one-minute window can lag by
    up to ten seconds."""
    oldest_waiting_at: datetime | None
    """When the oldest pending job became ready. Absent if no job is pending. It can also be absent in long
    lists, because a request looks up this timestamp for at most 200 entries."""
    type: str


class UniquePolicy(Record):
    by: list[str]
    """The fields to compare. Two jobs are duplicates if they have the same type and all of these fields
    match. You can list payload (the default), queue, tags, metadata, correlation_id, or JSON pointers
    into the payload such as /customer/id. To compare jobs by type alone, specify 'type'."""
    on_conflict: Literal["return", "reject", "replace"] | None
    """How to handle a duplicate submission. With 'return' (the default), the existing job is returned. With
    'reject', the response is 409 with the code not_unique and the existing job's ID. With 'replace', the
    existing job is updated if it is still waiting. If that job has already been dispatched, 'replace'
    creates a new job that runs afterward."""
    period: timedelta | None
    """How long the job blocks duplicates, counted from its submission and regardless of its state. The job
    is retained for at least this long. Use this field instead of the states field."""
    states: list[Literal["scheduled", "pending", "dispatched", "running", "completed", "failed", "timed_out", "cancelled", "expired"]]
    """The states in which the job blocks duplicates. The default is all unfinished states. A finished job
    blocks duplicates only if its state is listed."""


class Vote(Record):
    approve: bool
    """True for an approval and false for a rejection."""
    at: datetime
    """The time of the vote."""
    by: str | None
    """The identity that cast the vote."""
    form: Any
    """The form values submitted with the vote."""
    reason: str | None
    """The reason given for the vote."""


class WaitingStep(Record):
    iteration: int | None
    """The number of the loop's iteration, starting at 1."""
    loop: str | None
    """The ID of the innermost loop step that contains the step. Omitted if the step is not in a loop."""
    message: str | None
    """The message for the approvers."""
    request: str | None
    """The ID of this request for an approval or a signal. Send it with the vote or signal. It changes
    whenever the step waits again."""
    run: int
    """The ID of the run to send the vote or signal to. For an approval inside a loop, this is the ID of the
    run that executes the iteration."""
    signal: str | None
    """The name of the signal. Omitted if the step is waiting for approval."""
    step: str
    """The step's ID."""
    until: datetime | None
    """The time at which the step stops waiting."""
    votes: int | None
    """The number of approvals received so far."""


class WatchToken(Record):
    expires_at: datetime
    """When the token stops working and its streams close."""
    id: str
    """The ID with which you revoke the token. It is not secret."""
    token: str
    """The token itself. The cluster stores only its hash, so you cannot read it again."""


class Workflow(Record):
    created_at: datetime
    """The time at which the first version was saved."""
    description: str | None
    """A human-readable description."""
    has_triggers: bool
    """Whether the workflow has triggers that start runs automatically."""
    input: dict[str, Any]
    """The JSON Schema for the input. Absent if the workflow declares no input."""
    name: str
    """The workflow's name."""
    namespace: str | None
    """The namespace of the workflow and its runs. Omitted for the default namespace."""
    revision: int
    """Changes with every new version. The ETag starts with this value."""
    run_as: str | None
    """The identity whose permissions this version uses. Omitted in workflow lists, and if the version has
    every permission."""
    runs: dict[str, int]
    """The number of runs in each state. States with no runs are omitted."""
    source: str | None
    """The definition's original source. Omitted in workflow lists."""
    steps: list[WorkflowStep]
    """The step graph. Omitted in workflow lists."""
    trigger_error: str | None
    """The most recent error that prevented a trigger from starting a run."""
    trigger_error_at: datetime | None
    """When that error occurred."""
    updated_at: datetime
    """The time at which the latest version was saved."""
    updated_by: str | None
    """The identity that saved the latest version. Omitted if no token was used."""
    version: int
    """The version of the definition. New runs use the latest version by default."""


class WorkflowDiff(Record):
    diff: str
    """The changes in unified diff format. Empty if the versions are identical."""
    from_: int
    """The older version."""
    to: int
    """The newer version."""


class WorkflowPlan(Record):
    input: Any
    """The input with defaults applied. Absent if there is no input."""
    steps: list[PlannedStep]
    """All steps, in definition order."""
    version: int
    """The version of the workflow definition."""


class WorkflowProblem(Record):
    column: int
    """The column number in characters, starting at 1."""
    line: int
    """The line number of the problem, starting at 1."""
    message: str
    """A description of the problem."""
    path: str | None
    """The path of the affected field in the definition."""


class WorkflowStep(Record):
    approval: Approval | None
    """The approval that the step requires."""
    branch: str | None
    """The branch of the parent step that contains this step."""
    finally_: bool
    """Whether the step is in a `finally` list, either directly or nested inside another step. The list can
    belong to the workflow or to a step. You cannot retry a run from a step in a `finally` list."""
    has_compensation: bool
    """Whether the step has a compensation that rolls it back."""
    id: str
    """The step's ID."""
    kind: str
    """The kind of step."""
    loop: bool
    """Whether the step runs once for each item in a list."""
    name: str | None
    """The step's target, such as a job type, a workflow name or a signal name."""
    needs: list[str]
    """The IDs of the steps that must finish before this step starts."""
    parent: str | None
    """The ID of the step that contains this step."""
    rollout: bool
    """Whether the step runs a job, a workflow or nested steps once per agent. `GET /v1/runs/{id}/targets`
    lists the agents of such a step."""
    signal: str | None
    """The name of the signal that the step waits for."""


class WorkflowValidation(Record):
    input: dict[str, Any]
    """The JSON Schema for the input. Absent if the workflow declares no input."""
    plan: list[PlannedStep]
    """The steps that a run would execute. Present if the definition is valid and the input parameter was
    given."""
    problems: list[WorkflowProblem]
    """The validation errors and their locations."""
    steps: list[WorkflowStep]
    """The step graph. Present if the definition is valid."""
    valid: bool
    """True if the definition is valid and can be saved."""


class WorkflowVersion(Record):
    created_at: datetime
    """The time at which the version was saved."""
    created_by: str | None
    """The identity that saved the version. Omitted if no token was used."""
    name: str
    """The workflow's name."""
    namespace: str | None
    """The workflow's namespace. Omitted for the default namespace."""
    run_as: str | None
    """The identity whose permissions the version's steps and triggers use. If it is omitted, they have
    every permission."""
    version: int
    """The version number. Versions start at 1. After a restore or recovery, some version numbers are
    skipped."""


class CallEnd(Record):
    agents_called: int
    """The number of agents that were called."""
    end_reason: str
    """Why the call ended: all_replied (every agent replied), max_replies (the requested number of replies
    arrived), sentinel (an agent sent the sentinel value), timeout, or idle_timeout (no agent sent
    anything within the idle timeout)."""
    targets: list[CallTarget]
    """The status of every target agent, sorted by ID. A call to all agents lists every registered agent
    that matches the selector."""
    unresponsive: list[str]
    """The IDs of the agents that did not reply."""
