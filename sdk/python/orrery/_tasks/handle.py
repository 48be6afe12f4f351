"""The handle that enqueuing a task returns."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from datetime import timedelta
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from ..errors import Conflict, NotFound
from ..outcomes import to_seconds
from ..records import JobRecord
from . import celery_hints
from .clients import Clients
from .deferred import Absence, DeferredJob, Search

R = TypeVar("R", covariant=True)


class JobFailed(Exception):
    """A job failed its last attempt, timed out, expired or was cancelled.

    Attributes:
        job: The finished job. Its state distinguishes these cases.
        kind: The class name of the task's exception, or a kind such as "timeout". It may be "".
        message: The error message, or "".
        traceback: The traceback from the worker, or "".
    """

    def __init__(self, job: JobRecord) -> None:
        super().__init__(job)
        self.job = job
        error = job.to_json().get("error") or {}
        self.kind: str = error.get("kind", "")
        self.message: str = error.get("message", "")
        self.traceback: str = error.get("stack", "")

    def __str__(self) -> str:
        outcome = f"job {self.job.id} ({self.job.type}) {self.job.state.replace('_', ' ')}"
        summary = ": ".join(filter(None, [outcome, self.kind, self.message]))
        return f"{summary}\n\nOn the worker:\n{self.traceback.rstrip()}" if self.traceback else summary


class JobHandle(Generic[R]):
    """A reference to a job whose task returns R. It is safe for concurrent use.

    Every method sends a request. It raises orrery.Error if the request fails, and NotFound if
    the job does not exist, is no longer retained or belongs to another task.

    Until the Django transaction that enqueued the job commits, the state is "pending", and waiting
    or cancelling raises RuntimeError.
    """

    def __init__(
        self,
        job: int | DeferredJob,
        type: str,
        clients: Clients,
        decode: Callable[[Any], R],
        deduplicated: bool = False,
    ) -> None:
        self._job = job
        self._deduplicated = deduplicated
        self._type = type
        self._app_clients = clients
        self._recorders = clients.substitutes
        self._decode = decode

    @property
    def _clients(self) -> Clients:
        if self._recorders and self._recorders[0] not in (self._app_clients.substitutes or ()):
            # A real job may have the same ID.
            raise RuntimeError(f"{self!r} belongs to a JobRecorder that is not active; use it inside the with block")
        return self._app_clients

    @property
    def id(self) -> int:
        """The job's ID. Pass it to Task.handle to rebuild the handle in another process.

        If you read it before the job is stored, it is a provisional 53-bit ID, which stays valid for
        the Python SDK. The job has that ID in metadata["provisional_id"].

        Raises:
            RuntimeError: The job has the unique, debounce or idempotency_key option, and its
                transaction has not committed or uses the outbox.
        """
        return self._job.id if isinstance(self._job, DeferredJob) else self._job

    @property
    def deduplicated(self) -> bool:
        """Whether enqueuing created no job, because the unique, debounce or idempotency_key option matched this one.

        It is False for a handle from Task.handle or Task.find.

        Raises:
            RuntimeError: The job has such an option, and its transaction has not committed or uses the outbox.
        """
        return self._job.deduplicated if isinstance(self._job, DeferredJob) else self._deduplicated

    def __repr__(self) -> str:
        id = (self._job.job_id or "(deferred)") if isinstance(self._job, DeferredJob) else self._job
        return f"<JobHandle {id} of {self._type}>"

    if not TYPE_CHECKING:  # otherwise, type checkers would accept every attribute

        def __getattr__(self, name):
            raise celery_hints.attribute_error(self, name, celery_hints.HANDLE)

    def wait(self, timeout: float | timedelta | None = None) -> R:
        """Waits until the job finishes, including any retries, and returns the task's result.

        Args:
            timeout: The longest wait, in seconds or as a timedelta. None means no limit.

        Raises:
            JobFailed: The job finished without completing.
            TimeoutError: The job has not finished in time. It is not cancelled.
            TypeError: The stored result does not match the task's return annotation.
        """
        search = Search(self._clients, self._job, to_seconds(timeout))
        return self._result(self._clients.job_client.wait(search.run(), timeout=search.remaining))

    async def wait_async(self, timeout: float | timedelta | None = None) -> R:
        """The async version of wait()."""
        search = Search(self._clients, self._job, to_seconds(timeout))
        id = await search.run_async()
        return self._result(await self._clients.async_job_client.wait(id, timeout=search.remaining))

    def state(self) -> str:
        """Returns the job's current state, such as "pending", "running" or "completed"."""
        id = Search(self._clients, self._job).locate()
        if isinstance(id, Absence):
            return "pending"
        return self._check_type(self._clients.job_client.get(id)).state

    async def state_async(self) -> str:
        """The async version of state()."""
        id = await Search(self._clients, self._job).locate_async()
        if isinstance(id, Absence):
            return "pending"
        return self._check_type(await self._clients.async_job_client.get(id)).state

    def cancel(self, reason: str = "", *, force: bool = False) -> None:
        """Cancels the job, unless it has finished. It does not wait for a running job to stop.

        `force` skips or interrupts the cleanup that the task requested with allow_cleanup().
        """
        id = Search(self._clients, self._job).run()
        self._check_type(self._clients.job_client.get(id))
        with contextlib.suppress(Conflict):
            self._clients.job_client.cancel(id, reason, force=force)

    async def cancel_async(self, reason: str = "", *, force: bool = False) -> None:
        """The async version of cancel()."""
        id = await Search(self._clients, self._job).run_async()
        self._check_type(await self._clients.async_job_client.get(id))
        with contextlib.suppress(Conflict):
            await self._clients.async_job_client.cancel(id, reason, force=force)

    def _result(self, job: JobRecord) -> R:
        if not self._check_type(job).completed:
            raise JobFailed(job)
        return self._decode(job.result)

    def _check_type(self, job: JobRecord) -> JobRecord:
        if job.type != self._type:
            raise NotFound(f"job {job.id} belongs to {job.type}, not to the task {self._type}", code="job_not_found")
        return job
