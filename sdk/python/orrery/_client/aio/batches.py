"""The client's methods for batches."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from ..._submission_gen import Duration
from ...records import Batch, CreatedBatch, Submission, SubmittedJob
from ..request import api_path
from .jobs import JobMethods


class BatchMethods(JobMethods):
    async def create_batch(
        self,
        jobs: Sequence[Submission] = (),
        *,
        open: bool = False,
        description: str = "",
        parent: int | None = None,
        tags: Sequence[str] = (),
        metadata: Mapping[str, str] | None = None,
        on_success: Submission | None = None,
        on_failure: Submission | None = None,
        on_complete: Submission | None = None,
    ) -> CreatedBatch:
        """Atomically creates a batch and its initial jobs.

        Each callback job is created at most once.

        Args:
            jobs: The initial jobs.
            open: If true, you can add jobs with add_to_batch() until you call close_batch().
            description: A description for display and search.
            parent: The ID of an open batch, which then does not finish before this batch.
            tags: Tags for filtering batches.
            metadata: Key-value pairs to store with the batch.
            on_success: A job to create if the batch succeeds.
            on_failure: A job to create if the batch finishes and not every job completed.
            on_complete: A job to create when the batch finishes, regardless of the outcome.
        """
        body = {
            "jobs": [job.body() for job in jobs],
            "open": open,
            "description": description,
            "parent": parent,
            "tags": tags,
            "metadata": metadata,
            "on_success": on_success and on_success.body(),
            "on_failure": on_failure and on_failure.body(),
            "on_complete": on_complete and on_complete.body(),
        }
        return CreatedBatch(
            await self._send("POST", "/v1/batches", {name: value for name, value in body.items() if value})
        )

    async def add_to_batch(self, id: int, jobs: Sequence[Submission], *, atomic: bool = False) -> list[SubmittedJob]:
        """Adds jobs to an open batch.

        The `atomic` argument, the return value and ItemsRejected are as in submit_many().
        """
        return await self._submit_many(api_path("batches", id, "jobs"), jobs, atomic)

    async def close_batch(self, id: int) -> Batch:
        """Closes an open batch. The batch then finishes as soon as all of its jobs have
        finished.
        """
        return Batch(await self._send("POST", api_path("batches", id, "close")))

    async def cancel_batch(self, id: int, reason: str = "") -> Batch:
        """Cancels the unfinished jobs of a batch. Cancellation may still be in progress when
        this returns.
        """
        return Batch(await self._send("POST", api_path("batches", id, "cancel"), {"reason": reason}))

    async def batch(self, id: int) -> Batch:
        """Returns the current state of a batch. Raises NotFound if the batch does not exist."""
        return Batch(await self._send("GET", api_path("batches", id)))

    async def wait_batch(self, id: int, *, timeout: Duration | None = None) -> Batch:
        """Waits until a batch has finished, successfully or not. See wait() for the timeout."""
        return await self._wait(Batch, api_path("batches", id), timeout)
