"""Python SDK for Orrery. Use Client or AsyncClient to submit jobs and Agent to run them."""

from ._submission_gen import (
    CollectPolicy,
    Concurrency,
    DebouncePolicy,
    Dependencies,
    JobFilter,
    Rate,
    Retention,
    RetryPolicy,
    RunRequest,
    ScheduleDefinition,
    ScheduleTemplate,
    UniquePolicy,
)
from .agent import Agent, RejectedError
from .client import AsyncClient, Client
from .errors import (
    CallFailed,
    Conflict,
    Error,
    Forbidden,
    Internal,
    Invalid,
    NotFound,
    OutcomeUnknown,
    Overloaded,
    TooLarge,
    Unauthorized,
    Unavailable,
)
from .job import BlockingJob, Job, LogHandler, current_job
from .outcomes import Failure, NoSignal, Snooze, StepError, Stopped, StopReason
from .records import Batch, CallPart, JobRecord, Submission

__version__ = "0.1.0"

__all__ = [
    "Agent",
    "AsyncClient",
    "Batch",
    "BlockingJob",
    "CallFailed",
    "CallPart",
    "Client",
    "CollectPolicy",
    "Concurrency",
    "Conflict",
    "DebouncePolicy",
    "Dependencies",
    "Error",
    "Failure",
    "Forbidden",
    "Internal",
    "Invalid",
    "Job",
    "JobFilter",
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
    "StepError",
    "StopReason",
    "Stopped",
    "Submission",
    "TooLarge",
    "Unauthorized",
    "Unavailable",
    "UniquePolicy",
    "current_job",
]
