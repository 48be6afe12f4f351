# Code generated from ../aio/client.py by scripts/typegen/generate-types.sh. DO NOT EDIT.

"""Assembles the client from the methods for each area of the API."""

from __future__ import annotations

from .artifacts_gen import ArtifactMethods
from .batches_gen import BatchMethods
from .calls_gen import CallMethods
from .events_gen import EventMethods
from .jobs_gen import JobMethods
from .queues_gen import QueueMethods
from .runs_gen import RunMethods
from .schedules_gen import ScheduleMethods
from .twins_gen import TwinMethods
from .workflows_gen import WorkflowMethods


class Client(
    ArtifactMethods,
    BatchMethods,
    CallMethods,
    EventMethods,
    JobMethods,
    QueueMethods,
    RunMethods,
    ScheduleMethods,
    TwinMethods,
    WorkflowMethods,
):
    """A synchronous client for Orrery's HTTP API.

    Create one client and share it. It is safe to use from any number of threads and after a
    fork. Concurrent submissions are automatically combined into fewer requests.

    If a node is unreachable, the client tries the next address. Each write has a request ID
    that the cluster deduplicates, so an automatic retry takes effect only once. A failed
    request raises a subclass of orrery.Error.

    Example:
        with orrery.Client("http://127.0.0.1:7700") as c:
            job = c.submit("email.send", {"to": "someone@example.com"})
            job = c.wait(job.id)
    """

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.close()
