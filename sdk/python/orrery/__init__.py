"""Python SDK for Orrery. Use AsyncClient to submit jobs and Agent to run them."""

from ._submission_gen import (
    CollectPolicy,
    Concurrency,
    DebouncePolicy,
    Dependencies,
    Rate,
    RetryPolicy,
    UniquePolicy,
)
from .agent import Agent, RejectedError
from .client import AsyncClient, CallFailed
from .errors import (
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
from .outcomes import Failure, Snooze, Stopped, StopReason
from .records import Batch, CallPart, JobRecord, Submission

__version__ = "0.1.0"

__all__ = [
    "Agent",
    "AsyncClient",
    "Batch",
    "BlockingJob",
    "CallFailed",
    "CallPart",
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
    "JobRecord",
    "LogHandler",
    "NotFound",
    "OutcomeUnknown",
    "Overloaded",
    "Rate",
    "RejectedError",
    "RetryPolicy",
    "Snooze",
    "StopReason",
    "Stopped",
    "Submission",
    "TooLarge",
    "Unauthorized",
    "Unavailable",
    "UniquePolicy",
    "current_job",
]
