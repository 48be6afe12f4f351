"""Assembles the client from the methods for each area of the API."""

from __future__ import annotations

from .artifacts import ArtifactMethods
from .batches import BatchMethods
from .calls import CallMethods
from .events import EventMethods
from .jobs import JobMethods
from .queues import QueueMethods
from .runs import RunMethods
from .schedules import ScheduleMethods
from .twins import TwinMethods
from .workflows import WorkflowMethods


class AsyncClient(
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
    """An asyncio client for Orrery's HTTP API.

    Create one client and share it. It is safe to use from any number of threads and after a
    fork. Concurrent submissions are automatically combined into fewer requests.

    If a node is unreachable, the client tries the next address. Each write has a request ID
    that the cluster deduplicates, so an automatic retry takes effect only once. A failed
    request raises a subclass of orrery.Error.

    Example:
        async with orrery.AsyncClient("http://127.0.0.1:7700") as c:
            job = await c.submit("email.send", {"to": "someone@example.com"})
            job = await c.wait(job.id)
    """

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *exc_info: object) -> None:
        await self.close()
