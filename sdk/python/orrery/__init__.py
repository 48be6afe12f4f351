"""Python SDK for Orrery. Define tasks with App, or use Client, AsyncClient and Agent directly."""

from . import _frameworks, outbox, records
from ._call_failed import CallFailed
from ._client.submission import workflow
from ._submission_gen import (
    CollectPolicy,
    Concurrency,
    DebouncePolicy,
    Dependencies,
    JobFilter,
    JobOptions,
    Rate,
    Retention,
    RetryPolicy,
    RunRequest,
    ScheduleDefinition,
    ScheduleTemplate,
    UniquePolicy,
)
from ._tasks.app import App
from ._tasks.handle import JobFailed, JobHandle
from ._tasks.task import AsyncTask, SyncTask, Task
from .agent import Agent, RejectedError
from .client import AsyncClient, Client
from .errors import (
    Conflict,
    Error,
    Forbidden,
    Internal,
    Invalid,
    ItemsRejected,
    NotFound,
    OutcomeUnknown,
    Overloaded,
    TooLarge,
    Unauthorized,
    Unavailable,
)
from .job import BlockingJob, FailedJob, Job, LogHandler, current_job
from .outcomes import (
    ChildError,
    Failure,
    JobCancelled,
    NoSignal,
    Snooze,
    SoftTimeLimitExceeded,
    StepError,
    Stopped,
    StopReason,
)
from .records import Batch, CallPart, JobRecord, StoredJob, Submission, SubmittedJob
from .steps import Step, Winner, signal, timer

_frameworks.register()

__version__ = "0.3.0"

__all__ = [
    "Agent",
    "App",
    "AsyncClient",
    "AsyncTask",
    "Batch",
    "BlockingJob",
    "CallFailed",
    "CallPart",
    "ChildError",
    "Client",
    "CollectPolicy",
    "Concurrency",
    "Conflict",
    "DebouncePolicy",
    "Dependencies",
    "Error",
    "FailedJob",
    "Failure",
    "Forbidden",
    "Internal",
    "Invalid",
    "ItemsRejected",
    "Job",
    "JobCancelled",
    "JobFailed",
    "JobFilter",
    "JobHandle",
    "JobOptions",
    "JobRecord",
    "LogHandler",
    "NoSignal",
    "NotFound",
    "OutcomeUnknown",
    "Overloaded",
    "Rate",
    "RejectedError",
    "Retention",
    "RetryPolicy",
    "RunRequest",
    "ScheduleDefinition",
    "ScheduleTemplate",
    "Snooze",
    "SoftTimeLimitExceeded",
    "Step",
    "StepError",
    "StopReason",
    "Stopped",
    "StoredJob",
    "Submission",
    "SubmittedJob",
    "SyncTask",
    "Task",
    "TooLarge",
    "Unauthorized",
    "Unavailable",
    "UniquePolicy",
    "Winner",
    "current_job",
    "outbox",
    "records",
    "signal",
    "timer",
    "workflow",
]
